//! For Quorate's own crates. It is no API, and may change in any release.

mod backoff;
pub mod shared;

pub use crate::{
    __invariant as invariant,
    list::{IdRange, ListSource, RowBuffer},
};
pub use backoff::backoff;

/// Like `debug_assert!`, but also on in the simulation. That has no debug assertions, because they include the standard
/// library's checks of unsafe code, which keep it from being inlined.
#[doc(hidden)]
#[macro_export]
macro_rules! __invariant {
    ($($assertion:tt)+) => {
        if cfg!(any(debug_assertions, simulation)) {
            assert!($($assertion)+);
        }
    };
}
