//! The place at which the requests to one id meet its present actor.

use super::code::Reply;
use crate::owner::failures::ActorState;
use parking_lot::Mutex;
use quorate_net::__private::supervision;
use ractor::ActorCell;
use std::{sync::Arc, time::Duration};
use tokio::{runtime::Handle, sync::Notify, time::Instant};

/// The longest wait for the end of an actor that has dropped a reply port.
const FAILURE_WAIT: Duration = Duration::from_millis(250);

pub struct Slot {
    pub id: Arc<str>,
    inner: Mutex<Inner>,
    changed: Notify,
}

struct Inner {
    phase: Phase,
    /// Number of [`Waiter`]s.
    waiting: usize,
    used_at: Instant,
}

pub enum Phase {
    Starting,
    Running {
        actor: ActorCell,
        fence: u64,
    },
    Stopping,
    Restarting,
    /// The slot gets no further actor.
    Closed,
}

/// A request that waits for the start of the actor, or for its reply.
pub struct Waiter {
    slot: Arc<Slot>,
    reply: Option<Reply>,
}

impl Slot {
    pub fn new(id: Arc<str>) -> Arc<Self> {
        let inner = Inner { phase: Phase::Starting, waiting: 0, used_at: Instant::now() };
        Arc::new(Self { id, inner: Mutex::new(inner), changed: Notify::new() })
    }

    /// `None` if too many requests wait.
    pub fn admit(self: &Arc<Self>, waiting_max: usize) -> Option<Waiter> {
        let mut inner = self.inner.lock();
        if inner.waiting >= waiting_max {
            return None;
        }
        inner.waiting += 1;
        Some(Waiter { slot: self.clone(), reply: None })
    }

    pub fn set(&self, phase: Phase) {
        self.inner.lock().phase = phase;
        self.changed.notify_waiters();
    }

    pub fn running(&self) -> Option<ActorCell> {
        match &self.inner.lock().phase {
            Phase::Running { actor, .. } => Some(actor.clone()),
            _ => None,
        }
    }

    /// The state for operators, and the fence if there is one.
    pub fn state(&self) -> (ActorState, Option<u64>) {
        match self.inner.lock().phase {
            Phase::Starting => (ActorState::Starting, None),
            Phase::Running { fence, .. } => (ActorState::Running, (fence > 0).then_some(fence)),
            Phase::Restarting => (ActorState::Restarting, None),
            Phase::Stopping | Phase::Closed => (ActorState::Stopped, None),
        }
    }

    /// `None` if the slot is closed.
    pub async fn until_running(&self) -> Option<ActorCell> {
        self.until(|inner| matches!(inner.phase, Phase::Running { .. } | Phase::Closed)).await;
        self.running()
    }

    /// Call it while the actor is stopping.
    pub async fn until_answered(&self) {
        self.until(|inner| inner.waiting == 0).await;
    }

    /// Waits until there has been no request for this time. Later requests do not reach the present actor.
    pub async fn until_idle(&self, idle: Duration) {
        loop {
            let left = {
                let mut inner = self.inner.lock();
                let left = if inner.waiting > 0 { idle } else { idle.saturating_sub(inner.used_at.elapsed()) };
                if left.is_zero() {
                    inner.phase = Phase::Stopping;
                    return;
                }
                left
            };
            tokio::time::sleep(left).await;
        }
    }

    async fn until(&self, holds: fn(&Inner) -> bool) {
        loop {
            let changed = self.changed.notified();
            if holds(&self.inner.lock()) {
                return;
            }
            changed.await;
        }
    }

    fn end_wait(&self) {
        let mut inner = self.inner.lock();
        inner.waiting -= 1;
        inner.used_at = Instant::now();
        if inner.waiting == 0 && matches!(inner.phase, Phase::Stopping) {
            self.changed.notify_waiters();
        }
    }
}

impl Waiter {
    pub fn slot(&self) -> &Slot {
        &self.slot
    }

    pub async fn wait_for(mut self, reply: Reply, from: &ActorCell) -> Option<Vec<u8>> {
        let reply = self.reply.insert(reply).await;
        self.reply = None;
        if reply.is_none() {
            // The actor is probably failing. The caller's next request must not get into the same mailbox.
            _ = Box::pin(from.wait(Some(FAILURE_WAIT))).await;
        }
        reply
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        // A mailbox has no limit of its own. So a request whose caller has left counts until the actor has handled it.
        if let Some(reply) = self.reply.take()
            && Handle::try_current().is_ok()
        {
            let slot = self.slot.clone();
            supervision::spawn(async move {
                reply.await;
                slot.end_wait();
            });
        } else {
            self.slot.end_wait();
        }
    }
}
