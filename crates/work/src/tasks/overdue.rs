//! The changes that time alone makes to a task.
//!
//! [`Command::Wake`](super::Command::Wake) stores them, but may come late. Each event has the time at which it was due. So
//! the result does not depend on the time of that command, and a read can compute it beforehand.
//!
//! A lease is the exception. Before the task's deadline only that command ends it, because only the dispatcher knows
//! whether an outage has kept the worker from extending it.

use super::{Event, Fact, Phase, State};
use std::borrow::Cow;

/// A task as it is at a given time.
pub struct Present<'a> {
    /// The events that are due and not stored yet.
    pub overdue: Vec<Event>,
    /// The state after them.
    pub state: Cow<'a, State>,
    /// True if the task has ended and its retention is over. It counts as absent then.
    pub has_expired: bool,
    /// True if the overdue events end the task because its deadline passed while it waited for a worker.
    pub ends_waiting: bool,
}

impl State {
    pub(crate) fn at(&self, now_ms: u64) -> Present<'_> {
        self.present(now_ms, self.is_past_deadline(now_ms))
    }

    /// Like [`State::at`], but a lease that has run out is lost.
    pub(super) fn woken_at(&self, now_ms: u64) -> Present<'_> {
        self.present(now_ms, true)
    }

    pub(super) fn is_past_deadline(&self, at_ms: u64) -> bool {
        self.spec.as_ref().and_then(|spec| spec.deadline_ms).is_some_and(|deadline_ms| deadline_ms <= at_ms)
    }

    fn present(&self, now_ms: u64, ends_lease: bool) -> Present<'_> {
        let (mut state, mut overdue, mut ends_waiting) = (Cow::Borrowed(self), Vec::new(), false);
        while let Some(event) = state.overdue_event(now_ms, ends_lease) {
            ends_waiting = matches!(event.fact, Fact::Failed { .. }) && !matches!(state.phase, Phase::Running(_));
            state.to_mut().apply(&event);
            overdue.push(event);
        }
        let has_expired = state.status().has_ended() && state.delete_at_ms() <= now_ms;
        Present { overdue, state, has_expired, ends_waiting }
    }

    fn overdue_event(&self, now_ms: u64, ends_lease: bool) -> Option<Event> {
        let spec = self.spec.as_ref()?;
        let at_ms = self.due_at_ms().filter(|due_ms| *due_ms <= now_ms)?.max(self.updated_at_ms);
        let is_too_late = self.is_past_deadline(at_ms);
        let fact = match &self.phase {
            Phase::Ended(_) => return None,
            Phase::Running(_) if !ends_lease => return None,
            Phase::Running(lease) => {
                let error = format!("the lease of worker `{}` ran out", lease.worker);
                match self.attempts >= spec.policy.retry.attempts_max || is_too_late {
                    true => Fact::Failed { error },
                    false => Fact::LeaseLost { error },
                }
            }
            Phase::Waiting { .. } if !is_too_late => Fact::Queued,
            Phase::Waiting { .. } | Phase::Ready => Fact::Failed {
                error: match &self.last_error {
                    Some(error) => format!("not done by its deadline; the last attempt: {error}"),
                    None => "its deadline passed before its first attempt".to_owned(),
                },
            },
        };
        Some(Event { at_ms, fact })
    }
}
