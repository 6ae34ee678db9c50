//! The encodings and names of earlier releases.

#[doc(hidden)]
pub mod format_1;

use crate::{Effect, Retry, codec};
use serde::Serialize;

impl Effect {
    /// Another name for [`Effect::job`].
    pub fn task<P: Serialize + 'static>(handler: impl Into<String>, tag: impl Into<String>, payload: P) -> Self {
        Self::job(handler, tag, payload)
    }

    /// Another name for [`Effect::job_with_retry`].
    pub fn task_with_retry<P: Serialize + 'static>(
        handler: impl Into<String>,
        tag: impl Into<String>,
        payload: P,
        retry: Retry,
    ) -> Self {
        Self::job_with_retry(handler, tag, payload, retry)
    }
}

// RELEASED-IS-FOREVER: programs match `codec::Error`, so it gets no variant for this cause. Its text carries the cause.
impl codec::Error {
    /// True if the value is nested too deeply to be encoded, or to be decoded again.
    pub fn is_too_deep(&self) -> bool {
        matches!(self, Self::Malformed { detail, .. } if detail.ends_with(codec::TOO_DEEP))
    }
}
