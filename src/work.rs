//! Tasks, schedules and documents for programs in any language, as an app on the runtime.

pub use quorate_work::app::app;

use crate::cluster::{App, AppBuilder, Builder};
use quorate_work::{documents::Document, queues::Queue, runs::Run, schedules::Schedule, tasks::Task};

/// Effects with which an entity reaches workflows and actors.
pub mod runs {
    pub use quorate_work::runs::{Invalid, signal_workflow, start_workflow, tell_actor};
}

/// Tasks, schedules and documents as an app: `builder.app(Work::new())`.
#[derive(Default)]
#[must_use = "pass it to `Builder::app`"]
#[non_exhaustive]
pub struct Work;

impl Work {
    /// The entities, the dispatcher and the routes.
    pub fn new() -> Self {
        Self
    }
}

impl App for Work {
    fn register(self, builder: Builder) -> Builder {
        builder.map_runtime(quorate_work::register)
    }
}

/// True if one of the entities behind this app's routes is registered.
pub(crate) fn is_registered(runtime: &AppBuilder) -> bool {
    runtime.has_entity::<Task>()
        || runtime.has_entity::<Queue>()
        || runtime.has_entity::<Run>()
        || runtime.has_entity::<Schedule>()
        || runtime.has_entity::<Document>()
}
