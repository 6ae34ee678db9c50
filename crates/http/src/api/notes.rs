//! [`Notes`]: the facts about a request that the audit log needs, and that only its route sees.
//!
//! The extractors and [`write`](super::resource::write) add them, so a route needs no code for the log. Outside of a logged
//! request, nothing is noted.

use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use serde_json::Value;
use std::sync::Arc;

tokio::task_local! {
    static CURRENT: Notes;
}

/// The notes of one request. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Notes(Arc<Mutex<Noted>>);

/// Each value is `null` until it is known.
#[derive(Default)]
pub(crate) struct Noted {
    /// The JSON body.
    pub request: Value,
    /// True if the route should read the resource before it changes it.
    pub wants_before: bool,
    /// The resource before the change.
    pub before: Value,
    /// The resource directly after the change, without the progress that `Prefer: wait` waits for.
    pub after: Value,
    /// True if the route has taken the request as a dry run.
    pub is_dry_run: bool,
}

impl Notes {
    /// The notes of the request that this task handles, if it is logged.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    /// Runs a route with these as the current notes.
    pub fn during<F: Future>(self, route: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, route)
    }

    pub fn lock(&self) -> MutexGuard<'_, Noted> {
        self.0.lock()
    }
}

pub(super) fn note_body(json: &[u8]) {
    if let Some(notes) = Notes::current() {
        notes.lock().request = serde_json::from_slice(json).unwrap_or_default();
    }
}

/// Says that the present request changes nothing, so that the audit log leaves it out.
pub fn note_dry_run() {
    if let Some(notes) = Notes::current() {
        notes.lock().is_dry_run = true;
    }
}

pub(super) fn json_of(view: impl Serialize) -> Value {
    serde_json::to_value(view).unwrap_or_default()
}
