//! [`App`]: entities, handlers and routes that are registered together.

use super::Builder;

/// Entities, job handlers and routes that [`Builder::app`] registers together. Make your own with [`app`].
pub trait App {
    /// Registers the parts of this app.
    fn register(self, builder: Builder) -> Builder;
}

/// Makes an app of a function that registers its parts.
///
/// ```
/// use quorate::prelude::*;
///
/// fn mail(server: String) -> impl App {
///     quorate::app(move |builder| {
///         builder.task_handler("send-email", move |_, to: String| std::future::ready(Ok(format!("{to} via {server}"))))
///     })
/// }
///
/// let builder = Cluster::in_memory(1).app(mail("localhost".into()));
/// ```
pub fn app(register: impl FnOnce(Builder) -> Builder) -> impl App {
    FromFunction(register)
}

struct FromFunction<F>(F);

impl<F: FnOnce(Builder) -> Builder> App for FromFunction<F> {
    fn register(self, builder: Builder) -> Builder {
        (self.0)(builder)
    }
}
