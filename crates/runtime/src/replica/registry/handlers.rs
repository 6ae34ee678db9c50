//! The functions that run an app's jobs, with their arguments and errors.

use futures::future::BoxFuture;
use quorate_entity::{TimedTask, codec, decode_payload, encode_payload};
use serde::{Serialize, de::DeserializeOwned};
use std::sync::Arc;

/// Information for a job handler about the present attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskContext {
    /// The same for all attempts, also after failovers and restarts. Pass it on to the services that the handler calls.
    pub idempotency_key: String,
    /// The number of the attempt, starting at 1.
    pub attempt: u32,
    /// The entity that requested the job.
    pub entity_type: String,
    /// The id of the entity that requested the job.
    pub entity_id: String,
}

/// The reason why an attempt failed, which decides about a retry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TaskError {
    /// Another attempt may succeed. The job runs again if its retry policy allows it.
    #[error("{0}")]
    Retry(String),
    /// A retry cannot help, so the job fails permanently.
    #[error("{0}")]
    Fatal(String),
    /// Like `Retry`, but the next attempt waits at least `seconds`, or longer if the retry policy says so.
    #[error("{reason}; the next attempt waits at least {seconds} s")]
    RetryAfter {
        /// The reason why the attempt failed.
        reason: String,
        /// Minimum pause before the next attempt.
        seconds: u32,
    },
    /// Only for Quorate's own handlers. The called service has done nothing because of its rate limit. The attempt does
    /// not count, and the jobs of its kind slow down.
    #[doc(hidden)]
    #[error("the rate limit is reached")]
    RateLimited {
        /// The time in which no job of this kind starts.
        pause: std::time::Duration,
    },
    /// Only for Quorate's own handlers. The called service has done nothing, for a reason that concerns only this job.
    /// The attempt does not count.
    #[doc(hidden)]
    #[error("{0}")]
    Postponed(String),
}

impl TaskError {
    /// Creates a [`TaskError::RetryAfter`].
    pub fn retry_after(why: impl std::fmt::Display, seconds: u32) -> Self {
        Self::RetryAfter { reason: why.to_string(), seconds }
    }

    /// The pause of a [`TaskError::RetryAfter`], in milliseconds. It is 0 for other errors.
    pub fn pause_min_ms(&self) -> u64 {
        match self {
            Self::RetryAfter { seconds, .. } => u64::from(*seconds) * 1000,
            Self::Retry(_) | Self::Fatal(_) | Self::RateLimited { .. } | Self::Postponed(_) => 0,
        }
    }
}

/// Reads the kind of a job from its payload. Under a service's rate limit, each kind has its own rate and its own line.
pub type TaskKind = fn(&[u8]) -> &'static str;

pub type TaskHandler =
    Arc<dyn Fn(TaskContext, Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, TaskError>> + Send + Sync>;

/// Runs the jobs that have no handler in this program: see
/// [`Extension::task_fallback`](crate::cluster::Extension::task_fallback).
pub type TaskFallback =
    Arc<dyn Fn(TaskContext, TimedTask) -> BoxFuture<'static, Result<Vec<u8>, TaskError>> + Send + Sync>;

/// Prepares a payload from a backup of format 1 for its handler.
pub type RecodePayload = fn(&[u8]) -> Result<Vec<u8>, codec::Error>;

/// Turns a handler of typed values into a handler of bytes.
pub fn typed_handler<P, R, F, Fut>(handler: F) -> TaskHandler
where
    P: DeserializeOwned + Send + 'static,
    R: Serialize + Send + 'static,
    F: Fn(TaskContext, P) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<R, TaskError>> + Send + 'static,
{
    Arc::new(move |context, bytes| {
        let begun = decode_payload(bytes).map(|payload| handler(context, payload));
        Box::pin(async move {
            // A payload that cannot be decoded now cannot be decoded at the next attempt either.
            let begun = begun.map_err(|e| TaskError::Fatal(format!("the payload cannot be read: {e}")))?;
            let output = begun.await?;
            encode_payload(output).map_err(|e| TaskError::Fatal(format!("done, but its result cannot be kept: {e}")))
        })
    })
}
