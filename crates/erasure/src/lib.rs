//! Erasures: requests that remove a person from the entities of other apps.
//!
//! ```text
//! POST ─▶ erasure ─▶ job: find the customer's entities ─┐
//!            ▲  └──▶ job: redact or erase a batch, ─────┤ report
//!            │       discard its dead letters, record it│
//!            └── timer, while an entity must wait ◀─────┘
//! ```
//!
//! An app makes an entity type erasable with a [`Kind`]. The erasure stores the keys of a batch before a job changes
//! them, so a repeated job finds them again, also if they have left the customer's list.
//!
//! A search by e-mail address does not go on to the other orders of the customers that it finds. Several people can
//! share an id such as `guest`, and an erasure cannot be undone.
//!
//! An erasure is never deleted. It keeps the customer's id and the e-mail address only until the search has ended.
//! docs/operate/erasure.md says what an erasure does not reach.

#![warn(missing_docs)]

mod entity;
mod job;
mod kind;
mod repetition;
mod request;
mod routes;
mod view;

pub use kind::{Field, Kind, Kinds, Mode, Outcome};
pub use repetition::Repetition;

use futures::future::BoxFuture;
use quorate_entity::EntityKey;
use quorate_http::App;
use quorate_runtime::{Builder, Cluster};
use std::{sync::Arc, time::Duration};

/// One batch of the entities of an erasure. A restore erases them again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The id of the erasure.
    pub erasure: String,
    /// The number of the batch within the erasure, from 0.
    pub part: u64,
    /// Includes entities that must still wait, and named ones that do not exist: a backup may have them.
    pub entities: Vec<EntityKey>,
}

/// Stores a record outside the cluster. It gets each record at least once, and the erasure goes on only after `Ok`.
pub type Recorder = Arc<dyn Fn(Cluster, Record) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// Reads all that a [`Recorder`] has stored, each record as JSON.
pub type Reader = Arc<dyn Fn() -> BoxFuture<'static, Result<Vec<serde_json::Value>, String>> + Send + Sync>;

/// The times after the end of an erasure at which its data is gone.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Delays {
    /// From the files of all nodes that run.
    pub disks: Duration,
    /// From the backups that nodes take by themselves.
    pub backups: Duration,
}

/// Registers the entity of erasures and its job. Do the same on every node.
pub fn register(builder: Builder, kinds: Kinds, recorder: Option<Recorder>) -> Builder {
    let eraser = Arc::new(job::Eraser { kinds, recorder });
    builder.entity::<entity::Erasure>().task_queue(entity::HANDLER, job::queue()).extend(move |node| {
        // A node with another store would not record the erasure beside the backups.
        node.shared_settings().guard_jobs(entity::HANDLER, &["backup.to"]);
        let (eraser, handle) = (eraser.clone(), node.node());
        node.task_handler(entity::HANDLER, move |context, step: entity::Step| {
            let (eraser, handle) = (eraser.clone(), handle.clone());
            async move { Box::pin(eraser.run(&handle, &context.entity_id, step)).await }
        });
    })
}

/// The routes of erasures, and of their records.
pub fn app(kinds: Kinds, delays: Delays, reader: Option<Reader>) -> App {
    let routes = routes::routes().extension(kinds.clone()).extension(delays).extension(reader);
    let mut app = routes.into_app(Default::default());
    if let Some(description) = &mut app.description {
        request::describe_fields(description, &kinds);
    }
    app
}
