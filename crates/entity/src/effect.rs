//! Effects: commands, timers and jobs that an entity requests, committed in the same log entry as its events.
//!
//! EFFECTS-WITH-EVENTS: an effect is delivered at least once. The receiver records (source, effect number) in the same
//! log entry as its own events, so each effect is applied once.

use super::{Asks, Entity, Retry, Task, TimedTask, Versioned};
use serde::{Deserialize, Serialize};
use std::borrow::Borrow;

/// One durable effect. Build it with the constructors below.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    /// Send a command to another entity, or to this one. Tells from one entity to the same receiver arrive in order.
    Tell {
        /// The `Entity::TYPE` of the receiver.
        entity_type: String,
        /// The id of the receiver.
        id: String,
        /// The encoded command.
        command: Versioned,
    },
    /// Send a command to this entity at a given time. A second timer of the same name replaces the first.
    Schedule {
        /// Identifies the timer within this entity.
        name: String,
        /// The due time, in milliseconds since the epoch.
        at_ms: u64,
        /// The encoded command.
        command: Versioned,
    },
    /// Cancel a timer. Does nothing if it has fired or does not exist.
    CancelSchedule {
        /// The name under which the command was scheduled.
        name: String,
    },
    /// Run a registered handler until it succeeds or its retries are used up.
    Task(Task),
    /// Like `Task`, with an earliest start, a deadline, or both.
    TimedTask(TimedTask),
    /// Delete this entity, with the events of this decision.
    Erase,
    /// Delete the events before those of this decision.
    ForgetHistory,
    /// Count the versions of this entity from this number. Only with its first events, or its first after a restore.
    StartVersion(u64),
    /// Add a job to the dead letters, after `attempts` attempts that the runtime did not make.
    DeadLetter {
        /// The job that runs if an operator retries the dead letter.
        task: Task,
        /// Number of failed attempts.
        attempts: u32,
        /// The reason why the job was given up.
        error: String,
    },
    /// Cancel the timers of this entity, and note its last version. The owner puts it first in a decision that erases.
    #[doc(hidden)]
    Retire,
    /// The form of `DeadLetter` in the log from format 7 on. Later dead letters do not push it out.
    #[doc(hidden)]
    KeptLetter {
        /// The job that runs if an operator retries the dead letter.
        task: Task,
        /// Number of failed attempts.
        attempts: u32,
        /// The reason why the job was given up.
        error: String,
    },
    /// Store the events of this decision together. The owner puts it last in a decision with several events.
    #[doc(hidden)]
    JoinEvents,
    /// The form of `Ask` in the log: the next `count` effects are tells whose replies come back together.
    #[doc(hidden)]
    Gather {
        /// See [`Asks::tag`].
        tag: String,
        /// The `Entity::TYPE` of the receivers.
        entity_type: String,
        /// Number of asks.
        count: u16,
    },
    /// Send commands to entities, and give this entity all their replies at once.
    Ask(Asks),
}

impl Effect {
    /// Sends `command` to the entity `id` of type `E`. If the id is invalid, or the command cannot be decoded, the
    /// sender's own decision fails with `InvalidDecision`.
    ///
    /// The effects of different commands take turns. A chain of effects, each caused by the one before, ends in a dead
    /// letter after `shard.chain_max` effects. The count begins again at the retry of that dead letter, after a job,
    /// and after a timer that waits for 100 ms or more. An ask and its reply count as one effect.
    ///
    /// If one command has `shard.outbox_per_cause` effects waiting in a shard, a tell that would cause more than one
    /// new effect waits until there is room. Effects that keep multiplying stop at about twice that limit.
    ///
    /// # Panics
    /// If the command cannot be encoded. Inside `decide`, the panic restarts the entity and returns an internal error;
    /// nothing is written to the log.
    pub fn tell<E: Entity>(id: impl Into<String>, command: &E::Command) -> Self {
        let command = encode_command::<E>(command);
        Self::Tell { entity_type: E::TYPE.to_owned(), id: id.into(), command }
    }

    /// Like [`Effect::tell`], and the reply or the rejection comes back once: [`Entity::replied`] turns it into a command
    /// to the deciding entity. That entity takes other commands in the meantime.
    ///
    /// # Panics
    /// As [`Effect::tell`].
    pub fn ask<E: Entity>(tag: impl Into<String>, id: impl Into<String>, command: &E::Command) -> Self {
        Self::ask_all::<E>(tag, [(id, command)])
    }

    /// Like [`Effect::ask`], for up to [`ASKS_MAX`](crate::ASKS_MAX) pairs of an id and a command. All receivers are asked
    /// at once, and [`Entity::replied`] gets their replies together. With no pairs, it gets empty replies at once.
    ///
    /// # Examples
    /// ```
    /// use quorate_entity::{Context, Decision, Effect, Entity, Replies};
    /// use serde::{Deserialize, Serialize};
    ///
    /// /// Its state is a number of units.
    /// struct Shelf;
    ///
    /// #[derive(Serialize, Deserialize)]
    /// enum Command {
    ///     Collect { from: Vec<String> },
    ///     GiveAll,
    ///     Add(i64),
    /// }
    ///
    /// impl Entity for Shelf {
    ///     fn decide(units: &i64, command: Command, _: &Context<'_>) -> Decision<Self> {
    ///         match command {
    ///             Command::Collect { from } => {
    ///                 let asks = from.into_iter().map(|id| (id, Command::GiveAll));
    ///                 Decision::reply(0).with(Effect::ask_all::<Shelf>("collect", asks))
    ///             }
    ///             Command::GiveAll => Decision::accept(vec![-units], *units),
    ///             Command::Add(more) => Decision::accept(vec![more], more),
    ///         }
    ///     }
    ///
    ///     fn replied(replies: Replies) -> Option<Command> {
    ///         Some(Command::Add(replies.of::<Shelf>().filter_map(Result::ok).sum()))
    ///     }
    /// #   const TYPE: &'static str = "shelf";
    /// #   type State = i64;
    /// #   type Command = Command;
    /// #   type Event = i64;
    /// #   type Reply = i64;
    /// #   type Rejection = String;
    /// #   fn evolve(units: &mut i64, change: &i64) { *units += change }
    /// }
    /// ```
    ///
    /// # Panics
    /// As [`Effect::tell`].
    pub fn ask_all<E: Entity>(
        tag: impl Into<String>,
        commands: impl IntoIterator<Item = (impl Into<String>, impl Borrow<E::Command>)>,
    ) -> Self {
        let commands = commands.into_iter().map(|(id, command)| (id.into(), encode_command::<E>(command.borrow())));
        Self::Ask(Asks { tag: tag.into(), entity_type: E::TYPE.to_owned(), commands: commands.collect() })
    }

    /// Sends `command` to the deciding entity itself at `at_ms` (milliseconds since the epoch).
    ///
    /// A replaced or cancelled timer never fires, even if it was already due. If the entity rejects the command, the
    /// timer is removed. If the entity is stopped or panics, the timer is tried again after up to 10 s, and it becomes
    /// a dead letter when a tell would.
    ///
    /// # Panics
    /// As [`Effect::tell`].
    pub fn schedule<E: Entity>(name: impl Into<String>, at_ms: u64, command: &E::Command) -> Self {
        Self::Schedule { name: name.into(), at_ms, command: encode_command::<E>(command) }
    }

    /// Cancels this entity's timer `name`. Does nothing if it has fired or does not exist.
    pub fn cancel_schedule(name: impl Into<String>) -> Self {
        Self::CancelSchedule { name: name.into() }
    }

    /// Deletes this entity after this decision: its state, its events, its list rows, and the timers that earlier
    /// decisions have set. It is then an entity without events, at version 0. If it is created again, its versions
    /// are above all its earlier ones. Replies under its idempotency keys are kept as usual, and so are its tells and jobs.
    /// A timer that this decision sets still fires.
    pub fn erase() -> Self {
        Self::Erase
    }

    /// Deletes all events before those of this decision. For types whose latest events alone determine the state: the
    /// state is computed from the remaining events whenever it must be computed again. Does nothing in a decision
    /// without events.
    ///
    /// If the decision's own events lead to another state, it fails with `InvalidDecision`. Watch such an entity with
    /// `EntityRef::changed`, because `EntityRef::new_events` lacks the events that are deleted.
    pub fn forget_history() -> Self {
        Self::ForgetHistory
    }

    /// Makes the versions of this entity begin with the present time in microseconds, and not with 1. On an entity with
    /// events, it has an effect only with the first events after a restore.
    pub fn versions_from(now_ms: u64) -> Self {
        Self::StartVersion(now_ms.saturating_mul(1000))
    }

    /// The version before the first event of an entity with these effects.
    pub fn start_version(effects: &[Self]) -> u64 {
        let starts = effects.iter().filter_map(|effect| match effect {
            Self::StartVersion(version) => Some(*version),
            _ => None,
        });
        starts.max().unwrap_or(0)
    }

    /// Adds a job to the dead letters: work that this entity had done elsewhere and gives up. If an operator retries
    /// it, it runs as a job of this entity.
    pub fn dead_letter(task: Task, attempts: u32, error: impl Into<String>) -> Self {
        Self::DeadLetter { task, attempts, error: error.into() }
    }

    /// Starts a job: runs `handler` with `payload`: any value that can be encoded, or bytes. To set an earliest
    /// start or a deadline, use [`TimedTask`].
    ///
    /// If `tag` contains a NUL character, operators see only the part before it. The entity gets the whole tag.
    ///
    /// # Panics
    /// As [`Effect::tell`].
    pub fn job<P: Serialize + 'static>(handler: impl Into<String>, tag: impl Into<String>, payload: P) -> Self {
        Self::Task(Task::new(handler, tag, payload))
    }

    /// Another name for [`Effect::job`].
    pub fn task<P: Serialize + 'static>(handler: impl Into<String>, tag: impl Into<String>, payload: P) -> Self {
        Self::job(handler, tag, payload)
    }

    /// As [`Effect::job`], with a retry policy of its own.
    ///
    /// # Panics
    /// As [`Effect::tell`].
    pub fn job_with_retry<P: Serialize + 'static>(
        handler: impl Into<String>,
        tag: impl Into<String>,
        payload: P,
        retry: Retry,
    ) -> Self {
        Self::Task(Task { retry, ..Task::new(handler, tag, payload) })
    }
}

impl From<TimedTask> for Effect {
    fn from(task: TimedTask) -> Self {
        Self::TimedTask(task)
    }
}

fn encode_command<E: Entity>(command: &E::Command) -> Versioned {
    super::encode_command::<E>(command)
        .unwrap_or_else(|error| panic!("a command for `{}` cannot be encoded: {error}", E::TYPE))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire;

    #[test]
    fn a_task_is_written_as_it_always_was() {
        let retry = Retry { attempts_max: 8, backoff_min_ms: 100, backoff_max_ms: 10_000, attempt_timeout_ms: 300 };
        let effect = Effect::job_with_retry("h", "t", vec![1_u8], retry);
        // Fixed bytes: existing logs and outboxes contain them.
        let bytes = [3, 1, b'h', 1, b't', 1, 1, 8, 100, 251, 16, 39, 251, 44, 1];
        assert_eq!(wire::encode("effect", &effect).expect("encodes"), bytes);
        assert_eq!(wire::decode::<Effect>("effect", &bytes), Ok(effect));
        let timed = Effect::from(TimedTask::new("h", "t", vec![1_u8]).run_at_ms(7).deadline_ms(9));
        let bytes = [4, 1, b'h', 1, b't', 1, 1, 0, 0, 0, 0, 7, 1, 9];
        assert_eq!(wire::encode("effect", &timed).expect("encodes"), bytes);
    }
}
