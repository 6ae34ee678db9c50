//! The limits and the bookkeeping of the effects that a session delivers.

mod batch;
mod gatherings;
mod lanes;
mod local_tell;
mod pipeline;
mod room;
mod turns;

pub use batch::{BatchedTell, COMMAND_BYTES_MAX, Fate, Fates, TELLS_MAX};
pub use gatherings::{Gathered, SentReplies};
pub use lanes::{Numbers, Pair};
pub use local_tell::LocalTell;
pub use pipeline::Pipeline;
pub use room::Claim;
pub use turns::Turn;

use gatherings::Gatherings;
use lanes::Lanes;
use parking_lot::Mutex;
use quorate_telemetry::Traceparent;
use room::Room;
use std::{collections::VecDeque, sync::Arc, time::Duration};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc};
use turns::Turns;

/// Effects with one root may use 1/8 of `shard.tells_in_flight`.
const ROOT_SHARE: usize = 8;
/// Maximum number of deliveries recorded in one item.
pub const DONE_MAX: usize = 512;
/// Maximum number of effects whose trace context is kept. One more drops the oldest context.
const TRACES_MAX: usize = 4096;
/// A shorter wait of tells is no backlog.
const REPLY_DELAY_MIN: Duration = Duration::from_millis(25);
/// A reply that is held back must still arrive in time.
const REPLY_DELAY_MAX: Duration = Duration::from_millis(500);

pub struct Outbox {
    /// One permit for each tell in progress.
    pub window: Arc<Semaphore>,
    pub turns: Turns,
    /// The entity types that have sent tells in this session.
    pub senders: Mutex<Vec<Arc<str>>>,
    pub lanes: Lanes,
    pub gatherings: Gatherings,
    pub room: Room,
    pub traces: Traces,
    /// Takes the numbers of effects that need no further delivery.
    pub done: mpsc::Sender<u64>,
    /// The other end of `done`. One Tokio task reads it.
    pub delivered: tokio::sync::Mutex<mpsc::Receiver<u64>>,
    /// Notified when the deliveries must be recorded at once: there are many, or a command waits for room.
    pub room_wanted: Notify,
}

/// Counts a tell in progress against the limits of its shard and of its root.
pub struct Permit {
    pub window: OwnedSemaphorePermit,
    pub turn: Turn,
}

impl Outbox {
    pub fn new(tells_in_flight: usize) -> Self {
        let (done, delivered) = mpsc::channel(DONE_MAX * 4);
        let window = Arc::new(Semaphore::new(tells_in_flight));
        let turns = Turns::new(tells_in_flight / ROOT_SHARE);
        let (gatherings, room, traces, room_wanted) = Default::default();
        let lanes = Lanes::new(turns.clone());
        let delivered = delivered.into();
        Self { window, lanes, turns, senders: Mutex::default(), gatherings, room, traces, done, delivered, room_wanted }
    }

    /// The time for which the reply to a client's command must be held back, because its tells would wait that long. So
    /// the delay that the caller's node measures includes the work that a command causes.
    pub fn reply_delay(&self, entity_type: &str) -> Option<Duration> {
        let wait = self.turns.wait();
        let is_sender = || self.senders.lock().iter().any(|sender| **sender == *entity_type);
        (wait >= REPLY_DELAY_MIN && is_sender()).then(|| wait.min(REPLY_DELAY_MAX))
    }

    /// `None` if a tell with this root must wait for its turn.
    pub fn try_permit(&self, root: u32) -> Option<Permit> {
        let window = self.window.clone().try_acquire_owned().ok()?;
        Some(Permit { window, turn: self.turns.at_once(root)? })
    }

    /// Has these effects removed from the outbox, with the next record of deliveries.
    pub async fn note(&self, numbers: &[u64]) {
        for &number in numbers {
            // The receiver lives as long as the session.
            let _ = self.done.send(number).await;
            if self.done.max_capacity() - self.done.capacity() >= DONE_MAX {
                self.room_wanted.notify_one();
            }
        }
    }
}

/// The trace contexts of the commands that caused the latest effects, by effect number. They are not worth a place in the
/// log: the next owner begins new traces.
#[derive(Default)]
pub struct Traces(Mutex<VecDeque<(u64, Traceparent)>>);

impl Traces {
    /// Stores the cause of the `count` effects after `last_effect`.
    pub fn add(&self, last_effect: u64, count: usize, cause: Traceparent) {
        let mut traces = self.0.lock();
        for number in (last_effect + 1..).take(count) {
            if traces.len() == TRACES_MAX {
                traces.pop_front();
            }
            // Another worker may have been quicker with later numbers.
            let at = traces.iter().rposition(|(earlier, _)| *earlier < number).map_or(0, |before| before + 1);
            traces.insert(at, (number, cause));
        }
    }

    pub fn get(&self, number: u64) -> Option<Traceparent> {
        let traces = self.0.lock();
        traces.binary_search_by_key(&number, |(known, _)| *known).ok().map(|at| traces[at].1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_traces_are_found_in_whatever_order_they_came() {
        let (traces, [early, late]) = (Traces::default(), [Traceparent::random(), Traceparent::random()]);
        traces.add(3, 1, late);
        traces.add(0, 2, early);
        assert_eq!([1, 2, 3, 4].map(|number| traces.get(number)), [Some(early), Some(early), None, Some(late)]);
        traces.add(4, TRACES_MAX - 2, late);
        assert_eq!([1, 2].map(|number| traces.get(number)), [None, Some(early)]);
    }
}
