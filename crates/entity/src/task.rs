//! Jobs: work that a handler does outside the entity, at least once.
//!
//! A payload is any value that can be encoded. A `Vec<u8>` is passed on unchanged; everything else goes through
//! [`codec`].

use super::codec;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{any::Any, time::Duration};

/// A unit of work for a job handler.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// The registered handler's name, which is also the name of its queue.
    pub handler: String,
    /// Chosen by the entity. [`TaskOutcome`] returns it, so that the entity can tell its jobs apart.
    pub tag: String,
    /// The handler's input.
    #[serde(with = "serde_bytes")]
    pub payload: Vec<u8>,
    /// The attempts, and the pauses between them.
    pub retry: Retry,
}

/// A [`Task`] with an earliest start, a deadline, or both.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedTask {
    /// The job to run.
    pub task: Task,
    /// No attempt starts before this time. Milliseconds since the epoch; 0 means at once.
    pub run_at_ms: u64,
    /// The job is given up if it is not done by this time. `None` uses the queue's deadline.
    pub deadline_ms: Option<u64>,
}

/// The retry policy of a job. A field of 0 uses the queue's value, or [`Retry::BUILT_IN`]'s if the queue has none. The
/// default leaves everything to the queue.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retry {
    /// Maximum number of attempts, including the first one.
    pub attempts_max: u32,
    /// Pause before the second attempt. It doubles with each further one, with ±50 % jitter.
    pub backoff_min_ms: u64,
    /// Maximum pause between two attempts.
    pub backoff_max_ms: u64,
    /// Timeout of one attempt.
    pub attempt_timeout_ms: u64,
}

/// The outcome of a job, passed to [`super::Entity::task_finished`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskOutcome {
    /// The name of the handler that has run the job.
    pub handler: String,
    /// The tag that the entity has given to the job.
    pub tag: String,
    /// Number of attempts that were made.
    pub attempts: u32,
    /// The handler's output, or the last error if the job was given up.
    pub result: Result<Vec<u8>, String>,
}

impl Task {
    /// # Panics
    /// If the payload cannot be encoded. Inside `decide`, the panic restarts the entity and returns an internal error;
    /// nothing is written to the log.
    pub fn new<P: Serialize + 'static>(handler: impl Into<String>, tag: impl Into<String>, payload: P) -> Self {
        #[expect(
            clippy::expect_used,
            reason = "a payload that cannot be encoded is a defect of its type, see # Panics"
        )]
        let payload = encode_payload(payload).expect("a payload must be encodable");
        Self { handler: handler.into(), tag: tag.into(), payload, retry: Retry::default() }
    }
}

impl TimedTask {
    /// # Panics
    /// As [`Task::new`].
    pub fn new<P: Serialize + 'static>(handler: impl Into<String>, tag: impl Into<String>, payload: P) -> Self {
        Self { task: Task::new(handler, tag, payload), run_at_ms: 0, deadline_ms: None }
    }

    /// Sets the earliest start. For a delay, use `context.now_ms + …`.
    #[must_use]
    pub fn run_at_ms(mut self, at_ms: u64) -> Self {
        self.run_at_ms = at_ms;
        self
    }

    /// Sets the deadline. The job is given up earlier if the next attempt would start after the deadline, even if
    /// attempts are left.
    #[must_use]
    pub fn deadline_ms(mut self, at_ms: u64) -> Self {
        self.deadline_ms = Some(at_ms);
        self
    }

    /// Gives the job a retry policy of its own.
    #[must_use]
    pub fn retry(mut self, retry: Retry) -> Self {
        self.task.retry = retry;
        self
    }
}

impl Retry {
    /// The values that apply if neither the job nor the queue sets them.
    pub const BUILT_IN: Self =
        Self { attempts_max: 10, backoff_min_ms: 100, backoff_max_ms: 30_000, attempt_timeout_ms: 30_000 };

    /// This policy, with `other`'s values for the fields that are 0.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        let pick = |own: u64, other: u64| if own == 0 { other } else { own };
        Self {
            attempts_max: if self.attempts_max == 0 { other.attempts_max } else { self.attempts_max },
            backoff_min_ms: pick(self.backoff_min_ms, other.backoff_min_ms),
            backoff_max_ms: pick(self.backoff_max_ms, other.backoff_max_ms),
            attempt_timeout_ms: pick(self.attempt_timeout_ms, other.attempt_timeout_ms),
        }
    }

    /// The mean pause before attempt number `attempt` (the second attempt is 2). A maximum below the minimum counts as
    /// the minimum.
    pub fn backoff(&self, attempt: u32) -> Duration {
        let first = Duration::from_millis(self.backoff_min_ms);
        let max = Duration::from_millis(self.backoff_max_ms).max(first);
        crate::__private::backoff(first, max, attempt.saturating_sub(2).min(20))
    }
}

impl TaskOutcome {
    /// Decodes the handler's output. Output that cannot be decoded is an error, too, because the result of the job is
    /// then unknown.
    pub fn read<T: DeserializeOwned + 'static>(self) -> Result<T, String> {
        decode_payload(self.result?).map_err(|e| e.to_string())
    }
}

/// Encodes a job's input or output.
pub fn encode_payload<P: Serialize + 'static>(mut payload: P) -> Result<Vec<u8>, codec::Error> {
    match (&mut payload as &mut dyn Any).downcast_mut::<Vec<u8>>() {
        Some(bytes) => Ok(std::mem::take(bytes)),
        None => codec::encode("task payload", &payload),
    }
}

/// Decodes a value that [`encode_payload`] encoded.
pub fn decode_payload<P: DeserializeOwned + 'static>(bytes: Vec<u8>) -> Result<P, codec::Error> {
    let mut bytes = Some(bytes);
    if let Some(payload) = (&mut bytes as &mut dyn Any).downcast_mut().and_then(Option::<P>::take) {
        return Ok(payload);
    }
    let bytes = bytes.as_deref().unwrap_or_default();
    match bytes.strip_prefix(codec::format_1::PAYLOAD_PREFIX) {
        Some(bincode) => crate::wire::decode("task payload", bincode),
        None => codec::decode("task payload", bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_stand_for_themselves_and_other_payloads_are_encoded() {
        let bytes = vec![1, 2, 3];
        assert_eq!(encode_payload(bytes.clone()), Ok(bytes.clone()));
        assert_eq!(decode_payload::<Vec<u8>>(bytes.clone()), Ok(bytes));
        let mail = ("ada@example.org".to_owned(), 7_u32);
        let encoded = encode_payload(mail.clone()).expect("encodes");
        assert_eq!(decode_payload::<(String, u32)>(encoded.clone()), Ok(mail));
        assert!(decode_payload::<(String, u32)>(encoded[1..].to_vec()).is_err());
    }

    #[test]
    fn what_a_task_leaves_open_its_queue_says_and_then_the_built_in_policy() {
        let queue = Retry { attempts_max: 3, backoff_max_ms: 500, ..Retry::default() };
        let task = Retry { attempts_max: 7, ..Retry::default() };
        let policy = task.or(queue).or(Retry::BUILT_IN);
        let expected = Retry { attempts_max: 7, backoff_max_ms: 500, ..Retry::BUILT_IN };
        assert_eq!(policy, expected);
    }

    #[test]
    fn the_wait_doubles_up_to_its_bound() {
        let retry = Retry { backoff_min_ms: 100, backoff_max_ms: 700, ..Retry::BUILT_IN };
        let waits: Vec<_> = (2..7).map(|attempt| retry.backoff(attempt).as_millis()).collect();
        assert_eq!(waits, [100, 200, 400, 700, 700]);
        assert_eq!(retry.backoff(u32::MAX).as_millis(), 700);
        let hourly = Retry { backoff_min_ms: 3_600_000, ..Retry::BUILT_IN };
        assert_eq!(hourly.backoff(2).as_secs(), 3600, "whoever asks for an hour gets an hour");
    }

    #[test]
    fn an_outcome_is_read_as_the_handler_gave_it() {
        let outcome = |result| TaskOutcome { handler: "h".into(), tag: "t".into(), attempts: 1, result };
        let sent = encode_payload("message-7".to_owned()).expect("encodes");
        assert_eq!(outcome(Ok(sent)).read::<String>(), Ok("message-7".to_owned()));
        assert_eq!(outcome(Err("no".into())).read::<String>(), Err("no".to_owned()));
        assert!(outcome(Ok(vec![255])).read::<String>().is_err());
    }
}
