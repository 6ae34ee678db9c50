//! [`App`]: entities, handlers and routes that are registered together.

use super::{AppBuilder, Builder};

/// Entities, task handlers and routes that [`Builder::app`] registers together. Make your own with [`app`].
pub trait App: FnOnce(AppBuilder) -> AppBuilder {}

impl<F: FnOnce(AppBuilder) -> AppBuilder> App for F {}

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
    move |runtime: AppBuilder| AppBuilder::from(register(runtime.into()))
}
