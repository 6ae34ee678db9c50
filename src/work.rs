//! Tasks, schedules and documents for programs in any language, as an app on the runtime. See [`quorate_work`].

pub use quorate_work::{app, documents, json, queues, runs, schedules, settle_runs, settle_tasks, tasks};

// Internals that a release has exported.
#[doc(hidden)]
pub use quorate_work::{erasure, openapi};

use crate::cluster::{App, AppBuilder, Builder};

/// Tasks, schedules and documents as an app: `builder.app(Work::new())`.
pub enum Work {}

impl Work {
    /// The entities, the dispatcher and the routes.
    #[expect(clippy::new_ret_no_self, reason = "an app is a function")]
    pub fn new() -> impl App {
        quorate_work::register
    }
}

/// Registers the entities and the dispatcher of tasks. Do the same on every node.
pub fn register(builder: Builder) -> Builder {
    builder.app(quorate_work::register)
}

/// True if one of the entities behind this app's routes is registered.
pub(crate) fn is_registered(runtime: &AppBuilder) -> bool {
    runtime.has_entity::<tasks::Task>()
        || runtime.has_entity::<queues::Queue>()
        || runtime.has_entity::<runs::Run>()
        || runtime.has_entity::<schedules::Schedule>()
        || runtime.has_entity::<documents::Document>()
}
