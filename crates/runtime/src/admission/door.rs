//! [`Door`]: shares a node's [`Lanes`], and gives back each place when its request ends.

use super::{
    Work,
    lanes::{DELAY, Lanes, Ticket, Verdict},
};
use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Semaphore, oneshot},
    time::Instant,
};

/// Maximum number of refusals in one round of the runtime's scheduler.
const REFUSALS_PER_ROUND: usize = 16;

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Door(Arc<Shared>);

struct Shared {
    lanes: Mutex<Lanes>,
    refusal_turns: Semaphore,
}

/// The result of [`Door::enter`].
pub(crate) enum Entry {
    Admitted(Pass),
    Waiting(Waiting),
    Refused,
}

/// Counts a request as in progress, until it is dropped.
pub(crate) struct Pass {
    door: Door,
    pub ticket: Ticket,
}

/// A request in the queue of its lane. If it is dropped, the request is never begun.
pub(crate) struct Waiting {
    door: Door,
    lane: usize,
    admitted: oneshot::Receiver<Ticket>,
}

impl Default for Door {
    fn default() -> Self {
        Self(Arc::new(Shared { lanes: Mutex::default(), refusal_turns: Semaphore::new(REFUSALS_PER_ROUND) }))
    }
}

impl Door {
    pub fn enter(&self, work: Work<'_>) -> Entry {
        let verdict = self.0.lanes.lock().enter(work, Instant::now());
        match verdict {
            Verdict::Admitted(ticket) => Entry::Admitted(Pass { door: self.clone(), ticket }),
            Verdict::Waiting { lane, admitted } => Entry::Waiting(Waiting { door: self.clone(), lane, admitted }),
            Verdict::Refused => Entry::Refused,
        }
    }

    /// See [`Lanes::refuse_early`].
    pub fn refuse_early(&self, verb: &str, name: &str) -> bool {
        self.0.lanes.lock().refuse_early(verb, name, Instant::now())
    }

    /// Lets admitted work and replication run before a refusal. Otherwise clients that ask again at once could use up the
    /// processors with refusals alone. An idle runtime does not wait here.
    pub async fn until_refusal_has_its_turn(&self) {
        let _turn = self.0.refusal_turns.acquire().await;
        quorate_net::yielding::yield_now().await;
    }

    /// Records the delay of one step that has begun at `began`.
    pub fn observe(&self, ticket: Ticket, began: Instant) {
        let now = Instant::now();
        self.0.lanes.lock().observe(ticket, now - began, now);
    }

    /// Records that an owner has refused an admitted request at the limit with this configuration key.
    pub fn count_refusal(&self, ticket: Ticket, key: &'static str) {
        self.0.lanes.lock().count_refusal(ticket.lane, key, Instant::now());
    }

    /// Adds a measurement of the round trip to a quorum, and of a sync.
    pub fn measure(&self, round_trip: Duration, sync: Duration) {
        self.0.lanes.lock().target.measure(round_trip, sync);
    }

    pub fn warnings(&self) -> Vec<String> {
        self.0.lanes.lock().warnings(Instant::now())
    }

    fn leave(&self, ticket: Ticket) {
        self.0.lanes.lock().leave(ticket, Instant::now());
    }
}

impl Waiting {
    /// `None` if an overload has begun meanwhile. It is safe to cancel.
    pub async fn admitted(&mut self) -> Option<Pass> {
        let ticket = (&mut self.admitted).await.ok()?;
        Some(Pass { door: self.door.clone(), ticket })
    }

    /// Counts the request as refused.
    pub fn refuse(self) {
        self.door.0.lanes.lock().count_refusal(self.lane, DELAY, Instant::now());
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.admitted.close();
        if let Ok(ticket) = self.admitted.try_recv() {
            self.door.leave(ticket);
        }
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        self.door.leave(self.ticket);
    }
}
