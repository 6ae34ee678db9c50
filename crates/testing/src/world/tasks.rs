//! Runs the attempts of jobs with the retry rules of a cluster, and adds faults that the random seed chooses.

use super::{World, millis};
use crate::message::{Content, Message, Queued};
use quorate_entity::{Retry, Task, TaskOutcome, codec, compare::text, decode_payload, encode_payload};
use quorate_runtime::replica::{TaskContext, TaskError, TaskQueue};
use rand::RngExt;
use serde::{Serialize, de::DeserializeOwned};

/// Each kind of fault happens in one of this many cases.
const FAULT_ODDS: u32 = 5;
const INJECTED: &str = "a failure that the seed has chosen";

/// The outer error is a payload that cannot be decoded, or an output that cannot be encoded.
pub(super) type Handler = Box<dyn FnMut(TaskContext, Vec<u8>) -> Result<Result<Vec<u8>, TaskError>, codec::Error>>;

/// The faults that the random seed adds to jobs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum TaskFaults {
    /// Each attempt calls the handler once.
    None,
    /// Some attempts fail before they reach the handler. Others run twice, as after a failover. The last attempt that
    /// the retry policy and the deadline allow always reaches the handler.
    #[default]
    Transient,
    /// Like `Transient`, and some jobs fail in every attempt. They become dead letters.
    Permanent,
}

impl World {
    /// Registers the handler of the jobs called `name`. It is a plain function, and takes no time. Without a handler,
    /// every attempt fails, as in a cluster.
    pub fn task_handler<P, R>(
        mut self,
        name: &str,
        mut handler: impl FnMut(TaskContext, P) -> Result<R, TaskError> + 'static,
    ) -> Self
    where
        P: Serialize + DeserializeOwned + 'static,
        R: Serialize + 'static,
    {
        let of_bytes: Handler = Box::new(move |context, payload| match handler(context, decode_payload(payload)?) {
            Ok(output) => encode_payload(output).map(Ok),
            Err(error) => Ok(Err(error)),
        });
        self.handlers.insert(name.to_owned(), of_bytes);
        let as_text: fn(&[u8]) -> String =
            |payload| decode_payload::<P>(payload.to_vec()).map_or_else(|e| format!("<{e}>"), |payload| text(&payload));
        self.effect_types.payloads.insert(name.to_owned(), as_text);
        self
    }

    /// Sets the options of the queue for the handler `name`. A world uses `retry` and `deadline`.
    pub fn task_queue(mut self, name: &str, queue: TaskQueue) -> Self {
        self.registry.add_queue(name, queue);
        self
    }

    /// Sets the faults of jobs. The default is [`TaskFaults::Transient`].
    pub fn task_faults(mut self, faults: TaskFaults) -> Self {
        self.task_faults = faults;
        self
    }

    /// Ends a job that the test has taken from [`World::messages_mut`]: with the output of a handler, or with the
    /// error after which it is given up. Its outcome then waits among the messages.
    ///
    /// # Panics
    /// If the message is no job.
    pub fn finish_task(&mut self, task: Message, result: Result<Vec<u8>, String>) {
        self.begin(format!("{}, ended by the test", task.label()));
        let mut queued = self.task_of(&task);
        queued.failures += u32::from(result.is_err());
        self.end(task, queued, result);
    }

    pub(super) fn new_task(&mut self, task: Task, deadline_ms: Option<u64>) -> Queued {
        self.tasks_queued += 1;
        let (number, queued_at_ms) = (self.tasks_queued, self.now_ms);
        let is_unreachable = self.task_faults == TaskFaults::Permanent && self.has_fault();
        Queued { task, number, queued_at_ms, deadline_ms, failures: 0, last_error: None, is_unreachable }
    }

    /// Makes one attempt, and queues the next one or the outcome.
    pub(super) fn attempt(&mut self, message: Message) {
        let mut queued = self.task_of(&message);
        self.begin(format!("{}, attempt {}", message.label(), queued.failures + 1));
        let (policy, deadline_ms) = self.limits_of(&queued);
        if self.now_ms >= deadline_ms {
            let error = queued.too_late();
            return self.end(message, queued, Err(error));
        }
        let backoff_ms = millis(policy.backoff(queued.failures + 2));
        let jittered_ms = (backoff_ms / 2).saturating_add(self.random.random_range(0..=backoff_ms));
        let retry_at_ms = self.now_ms.saturating_add(jittered_ms);
        let has_attempts = queued.failures + 1 < policy.attempts_max;
        let may_retry = has_attempts && retry_at_ms < deadline_ms;
        let result = match queued.is_unreachable || (may_retry && self.has_fault()) {
            true => Err(TaskError::Retry(INJECTED.into())),
            false => self.call_handler(&message, &queued),
        };
        if self.has_fault() {
            self.note("its owner is lost, and the next one repeats the attempt".into());
            return self.messages.push(message);
        }
        let error = match result {
            Ok(output) => return self.end(message, queued, Ok(output)),
            Err(error) => error,
        };
        self.note(format!("failed: {error}"));
        (queued.failures, queued.last_error) = (queued.failures + 1, Some(error.to_string()));
        let retry_at_ms = retry_at_ms.max(self.now_ms.saturating_add(error.pause_min_ms()));
        let error = match error {
            TaskError::Fatal(error) => error,
            _ if may_retry && retry_at_ms < deadline_ms => {
                return self.messages.push(Message { content: Content::Task(queued), due_ms: retry_at_ms, ..message });
            }
            _ if has_attempts => queued.too_late(),
            error => error.to_string(),
        };
        self.end(message, queued, Err(error));
    }

    fn call_handler(&mut self, message: &Message, queued: &Queued) -> Result<Vec<u8>, TaskError> {
        let Some(handler) = self.handlers.get_mut(&queued.task.handler) else {
            return Err(TaskError::Retry(format!("no task handler `{}` is registered", queued.task.handler)));
        };
        let context = TaskContext {
            idempotency_key: format!("world-{}", queued.number),
            attempt: queued.failures + 1,
            entity_type: message.sender.entity_type.to_string(),
            entity_id: message.sender.id.to_string(),
        };
        handler(context, queued.task.payload.clone()).unwrap_or_else(|error| {
            self.fail(format!("the payload or the output of the {} cannot be decoded: {error}", message.label()))
        })
    }

    /// Queues the command that tells the entity. A job that is given up always leaves a dead letter.
    fn end(&mut self, message: Message, task: Queued, result: Result<Vec<u8>, String>) {
        let error = result.as_ref().err().cloned();
        let (handler, tag) = (task.task.handler.clone(), task.task.tag.clone());
        let outcome = TaskOutcome { handler, tag, attempts: task.failures + u32::from(result.is_ok()), result };
        let entity_type = self.registry.entity_type(&message.sender.entity_type);
        match (entity_type.and_then(|entity_type| self.require(entity_type.task_finished(outcome))), error) {
            (Some(command), error) => {
                let outcome = Content::Outcome { task, command, error };
                self.messages.push(Message::new(&message.sender, outcome, self.now_ms, 0));
            }
            (None, Some(error)) => self.give_up(Message { content: Content::Task(task), ..message }, error),
            (None, None) => {}
        }
    }

    /// The retry policy and the deadline of a job: its own, or its queue's, or the built-in ones.
    fn limits_of(&self, queued: &Queued) -> (Retry, u64) {
        let queue = self.registry.queue(&queued.task.handler).cloned().unwrap_or_default();
        let of_queue = queue.deadline.map(|deadline| queued.queued_at_ms.saturating_add(millis(deadline)));
        (queued.task.retry.or(queue.retry).or(Retry::BUILT_IN), queued.deadline_ms.or(of_queue).unwrap_or(u64::MAX))
    }

    fn task_of(&self, message: &Message) -> Queued {
        match &message.content {
            Content::Task(queued) => queued.clone(),
            _ => self.fail(format!("the {} is no task", message.label())),
        }
    }

    fn has_fault(&mut self) -> bool {
        self.task_faults != TaskFaults::None && self.random.random_ratio(1, FAULT_ODDS)
    }
}

impl Queued {
    /// Allows all attempts again, and as much time as before.
    pub(super) fn restart(&mut self, now_ms: u64) {
        let allowed_ms = self.deadline_ms.map(|deadline_ms| deadline_ms.saturating_sub(self.queued_at_ms));
        self.deadline_ms = allowed_ms.map(|allowed_ms| now_ms.saturating_add(allowed_ms));
        (self.queued_at_ms, self.failures, self.is_unreachable) = (now_ms, 0, false);
    }

    fn too_late(&self) -> String {
        match &self.last_error {
            Some(error) => format!("not done by its deadline; the last attempt: {error}"),
            None => "its deadline passed before its first attempt".into(),
        }
    }
}
