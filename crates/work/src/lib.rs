//! Tasks, schedules and documents for programs in any language, over HTTP.
//!
//! | module | contents |
//! |---|---|
//! | [`tasks`] | units of work, and the routes of the programs that create them and of the workers |
//! | [`queues`] | the settings of queues |
//! | [`schedules`] | tasks at certain times |
//! | [`documents`] | JSON under a name |
//! | `dispatcher` | gives the tasks of a shard to workers |
//! | [`mod@app`] | registers all this with a cluster, and defines the routes |
//!
//! Entities are pure: they use no clock, no randomness and no I/O. docs/tasks.md describes the routes.

pub mod app;
mod dead_letters;
mod dispatcher;
pub mod documents;
mod effects;
mod expiry;
pub mod json;
mod keys;
pub mod openapi;
pub mod queues;
pub mod schedules;
mod span;
pub mod tasks;

pub use app::{app, register};
