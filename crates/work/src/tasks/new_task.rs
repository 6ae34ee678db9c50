//! [`NewTask`]: a task on its way to its queue.

use crate::json::JsonText;
use quorate_entity::Retry;
use serde::{Deserialize, Serialize};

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
}
