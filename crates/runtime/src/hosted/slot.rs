//! The place at which the requests to one id meet its present actor.

use super::{
    ASK_AGAIN, Answer,
    code::Message,
    mailbox::{Cast, Mailbox},
};
use crate::{request::Unavailable, routing::Refusal};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use quorate_entity::EntityKey;
use ractor::ActorCell;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Notify, oneshot},
    time::Instant,
};

/// A request waits this long for further attempts to start an actor whose start has failed.
const FAILED_START_WAIT: Duration = Duration::from_secs(1);
/// After an own message that takes this long, the actor gets all queued requests. Otherwise an actor that always has such a
/// message in its mailbox would handle only one request for each of them.
const SLOW_MESSAGE: Duration = Duration::from_millis(1);

pub struct Slot {
    pub key: EntityKey,
    state: Mutex<State>,
    changed: Notify,
}

pub struct State {
    pub phase: Phase,
    pub mailbox: Mailbox,
    /// `Some` if the next instance runs elsewhere. The present one may begin accepted casts until this time.
    pub leaving: Option<Instant>,
    pub instance: InstanceNotes,
    /// The refusal with the error of the last start, if that has failed.
    pub start_error: Option<Box<Unavailable>>,
    /// The end and the length of the last time for which the actor has blocked its thread.
    pub blocked: Option<(Instant, Duration)>,
    used_at: Instant,
}

pub enum Phase {
    /// An earlier instance may still run.
    Waiting,
    Starting,
    Running {
        actor: ActorCell,
        fence: u64,
    },
    /// The instance gets no further request.
    Stopping,
    Restarting {
        at: Instant,
    },
}

/// The facts about the present instance that its keeper needs after its end.
#[derive(Default)]
pub struct InstanceNotes {
    pub has_begun_request: bool,
    /// The end of a child, if the actor has handled no message since.
    pub child_end: Option<String>,
    /// True if an operator has asked for a restart.
    pub must_restart: bool,
}

/// The caller of a request. Dropping it frees the request's place.
pub struct Waiter {
    slot: Arc<Slot>,
    number: u64,
    /// Gets the answer if that is not the actor's reply. It closes if the outcome is unknown.
    pub answer: oneshot::Receiver<Answer>,
    pub is_answered: bool,
}

pub enum NotAdmitted {
    /// The caller asks again.
    Leaving,
    Refused(Unavailable),
}

impl From<Unavailable> for NotAdmitted {
    fn from(why: Unavailable) -> Self {
        Self::Refused(why)
    }
}

impl Slot {
    pub fn new(key: EntityKey) -> Arc<Self> {
        let state = State {
            phase: Phase::Starting,
            mailbox: Mailbox::default(),
            leaving: None,
            instance: InstanceNotes::default(),
            start_error: None,
            blocked: None,
            used_at: Instant::now(),
        };
        Arc::new(Self { key, state: Mutex::new(state), changed: Notify::new() })
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Puts a request into the queue.
    pub fn admit(
        self: &Arc<Self>,
        message: Message,
        time: Duration,
        cast: Option<Cast>,
        waiting_max: usize,
    ) -> Result<Waiter, NotAdmitted> {
        let mut state = self.lock();
        if state.leaving.is_some() {
            return Err(NotAdmitted::Leaving);
        }
        if state.mailbox.is_full(waiting_max) {
            return Err(Unavailable::actor_limit("waiting_max", &self.key.entity_type).into());
        }
        let is_cast = cast.is_some();
        let (number, answer) = state.mailbox.push(message, time, cast);
        if is_cast {
            state.accept_casts();
        }
        state.refuse_after_failed_start();
        state.send_next();
        Ok(Waiter { slot: self.clone(), number, answer, is_answered: false })
    }

    pub fn set(&self, phase: Phase) {
        let mut state = self.lock();
        if let Phase::Running { .. } = phase {
            state.start_error = None;
        }
        state.phase = phase;
        state.accept_casts();
        state.refuse_after_failed_start();
        state.send_next();
    }

    /// Sends the callers of queued requests to the next instance, and all later callers, too.
    pub fn leave(&self, casts_until: Instant) {
        let mut state = self.lock();
        state.leaving = Some(casts_until);
        state.mailbox.refuse(&ASK_AGAIN, |_| true);
        self.changed.notify_waiters();
    }

    /// Takes no further request, and returns the accepted casts that have not begun.
    pub fn close(&self) -> Vec<Bytes> {
        let mut state = self.lock();
        state.leaving.get_or_insert_with(Instant::now);
        state.mailbox.answer_open(&Err(Refusal::Unknown));
        state.mailbox.take_casts()
    }

    /// Kills the instance, or ends the pause before the next one.
    pub fn restart(&self) {
        let mut state = self.lock();
        state.instance.must_restart = true;
        if let Phase::Running { actor, .. } = &state.phase {
            actor.kill();
            state.phase = Phase::Stopping;
        }
        self.changed.notify_waiters();
    }

    pub fn begin_message(&self) {
        let mut state = self.lock();
        state.instance.has_begun_request |= state.mailbox.begin();
        state.instance.child_end = None;
    }

    pub fn finish_message(&self) {
        let state = &mut *self.lock();
        match state.mailbox.finish() {
            None => state.used_at = Instant::now(),
            Some(took) if took >= SLOW_MESSAGE && state.leaving.is_none() => {
                if let Phase::Running { actor, .. } = &state.phase {
                    state.mailbox.send_all(actor);
                }
            }
            Some(_) => {}
        }
        state.send_next();
        self.notify_if_leaving(state);
    }

    pub async fn until_leaving(&self) {
        self.until(|state| state.leaving.is_some()).await;
    }

    pub async fn until_restart(&self) {
        self.until(|state| state.instance.must_restart).await;
    }

    /// Waits until an instance that leaves or is idle has ended its requests, and gets no further one.
    pub async fn until_finished(&self) {
        self.until(|state| !state.mailbox.is_in_use() && (!state.mailbox.has_queued() || !state.may_send())).await;
    }

    /// Waits until there has been no request for this time. Later requests do not reach the present instance.
    pub async fn until_idle(&self, idle: Duration) {
        loop {
            let left = {
                let mut state = self.lock();
                let left = if state.is_busy() { idle } else { idle.saturating_sub(state.used_at.elapsed()) };
                if left.is_zero() {
                    state.phase = Phase::Stopping;
                    return;
                }
                left
            };
            tokio::time::sleep(left).await;
        }
    }

    async fn until(&self, holds: fn(&State) -> bool) {
        loop {
            let changed = self.changed.notified();
            if holds(&self.lock()) {
                return;
            }
            changed.await;
        }
    }

    /// Only a stop waits for the ends of requests.
    fn notify_if_leaving(&self, state: &State) {
        if state.leaving.is_some() {
            self.changed.notify_waiters();
        }
    }
}

impl State {
    /// Accepted casts do not keep an actor that cannot start.
    fn is_busy(&self) -> bool {
        let has_work = self.mailbox.has_queued() && self.start_error.is_none();
        has_work || self.mailbox.is_in_use() || self.mailbox.has_callers()
    }

    fn may_send(&self) -> bool {
        matches!(self.phase, Phase::Running { .. }) && self.leaving.is_none_or(|until| Instant::now() < until)
    }

    fn send_next(&mut self) {
        if self.may_send()
            && let Phase::Running { actor, .. } = &self.phase
        {
            self.mailbox.send_next(actor);
        }
    }

    /// A cast waits for a start, so that its caller learns of a failure. It does not wait for the end of an instance,
    /// because two actors that stop may tell each other.
    fn accept_casts(&mut self) {
        if self.start_error.is_none() && !matches!(self.phase, Phase::Starting | Phase::Restarting { .. }) {
            self.mailbox.accept_casts();
        }
    }

    fn refuse_after_failed_start(&mut self) {
        if let (Phase::Restarting { at }, Some(error)) = (&self.phase, &self.start_error) {
            let answer = Err(Unavailable::clone(error).into());
            self.mailbox.refuse(&answer, |times| times.arrived + FAILED_START_WAIT < *at);
        }
    }
}

impl Waiter {
    pub fn note_closed_port(&self) {
        self.slot.lock().mailbox.note_closed_port(self.number);
    }

    /// Takes the request out of the queue, and returns the reason why it is still there. `None` if it has left the queue.
    pub fn withdraw(&self) -> Option<Unavailable> {
        let mut state = self.slot.lock();
        if !state.mailbox.withdraw(self.number) {
            return None;
        }
        let key = &self.slot.key;
        Some(match (&state.phase, &state.start_error) {
            (Phase::Running { .. }, _) => Unavailable::actor_is_busy(key),
            (_, Some(error)) => Unavailable::clone(error),
            (Phase::Waiting | Phase::Stopping, None) => Unavailable::actor_is_down(key, "the last one may still run"),
            (_, None) => Unavailable::actor_is_down(key, "it has not started in time"),
        })
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let mut state = self.slot.lock();
        // A request that begins later must see that its caller has left.
        self.answer.close();
        state.mailbox.end_wait(self.number, self.is_answered);
        state.used_at = Instant::now();
        self.slot.notify_if_leaving(&state);
    }
}
