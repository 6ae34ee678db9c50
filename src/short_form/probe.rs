//! [`Probe`]: tells generated code about a type of which the macro sees only the name.

use std::marker::PhantomData;

/// The compiler prefers an inherent item of `Probe<T>`. If `T` does not have it, it takes the item of a trait.
pub struct Probe<T: ?Sized>(PhantomData<T>);

/// The answer for all types but `Result`.
pub trait NoResult {
    /// See [`Probe::IS_RESULT`].
    const IS_RESULT: bool = false;
}

impl<T, E> Probe<Result<T, E>> {
    /// True if the type is a `Result`.
    pub const IS_RESULT: bool = true;
}

impl<T: ?Sized> NoResult for Probe<T> {}
