//! [`NewTask`]: a task on its way to its queue.

use crate::json::JsonText;
use quorate_entity::Retry;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTask {
    /// Fresh for each request, and the same when the request is sent again.
    pub id: String,
    pub payload: JsonText,
    /// No attempt starts before this time; 0: at once.
    pub run_at_ms: u64,
    pub deadline_ms: Option<u64>,
    pub priority: u8,
    pub unique_key: Option<String>,
    /// A field of 0 takes the queue's value.
    pub retry: Retry,
    pub requested_by: Option<String>,
    /// Sent beside the task, and only if it has any.
    #[serde(skip)]
    pub extras: Extras,
}

/// The options of a new task that are sent beside it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extras {
    pub key: Option<Arc<str>>,
    /// True if the id follows from the idempotency key alone.
    pub is_named_by_key: bool,
}
