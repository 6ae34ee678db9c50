//! Tasks, workflows, actors, schedules and documents for programs in any language, over HTTP.
//!
//! | module | contents |
//! |---|---|
//! | [`mod@app`] | registers this app with a cluster |
//! | `api`, `console` | all routes; the console's pages |
//! | `erasure` | the entity types that erasures reach |
//! | `jobs` | turns the jobs of entities and schedules into tasks |
//! | `dispatcher` | gives the tasks and runs of a shard to workers |
//! | [`queues`] | the settings of queues |
//! | [`runs`] | workflows and actors |
//! | [`schedules`] | tasks at certain times |
//! | [`tasks`] | units of work |
//! | [`documents`] | JSON under a name |
//!
//! A module imports only those below it. Entities are pure: they use no clock, no randomness and no I/O.
//! docs/reference/tasks.md and docs/reference/runs.md describe the routes.

#![warn(missing_docs)]

mod api;
pub mod app;
mod console;
mod dispatcher;
pub mod documents;
mod duration;
#[doc(hidden)]
pub mod erasure;
mod jobs;
pub mod json;
pub mod queues;
pub mod runs;
#[path = "schedules/mod.rs"]
mod schedule_entity;
pub mod tasks;

/// Tasks that are enqueued at certain times: the entity, and the handler of its jobs.
pub mod schedules {
    // The handler needs the dispatcher, so it cannot be in the entity's folder.
    pub use crate::jobs::occurrences::run;
    pub use crate::schedule_entity::{
        ALL, Command, Event, HANDLER, Missed, Occurrence, Plan, Rejection, Reply, Run, Schedule, State, Timing,
    };
    pub(crate) use crate::schedule_entity::{request, view};
}

#[doc(hidden)]
pub use api::openapi;
pub use app::{app, register};
pub use dispatcher::{settle_runs, settle_tasks};

/// For Quorate's own crates. It is no API, and may change in any release.
#[doc(hidden)]
pub mod __private {
    pub use crate::api::scopes::SCOPED_ROUTES;
    pub mod raw {
        pub use crate::json::raw::{Field, fields, is_named, value_of};
    }
}
