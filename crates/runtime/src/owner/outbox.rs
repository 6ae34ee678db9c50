//! Delivers a shard's effects while this node owns it.
//!
//! ```text
//! outbox ─▶ tell ─▶ lane of its pair ─▶ turns ─▶ delivery ─▶ pipeline here, or batch to another shard
//!        ─▶ task ────────────────────▶ turns ─▶ tasks
//! ```
//!
//! EFFECTS-WITH-EVENTS: an effect stays in the outbox until it is in its receiver's log. It may be sent more than once;
//! the receiver recognises it by (source, number).
//!
//! TELLS-IN-ORDER: a tell is decided only after all earlier tells of its pair are settled or proposed.
//!
//! BOUNDED-CAUSES: the effects of different commands are sent in turn, and the length of a chain of tells is limited.

mod batch;
mod delivery;
mod lanes;
mod pipeline;
mod room;
mod settling;

pub use batch::BatchedTell;
pub use lanes::Pair;
pub use pipeline::Pipeline;
pub use room::{Claim, has_room};

use super::{
    jobs,
    session::Session,
    turns::{Turn, Turns},
};
use crate::replica::{applied::Delivery, entry::Item};
use delivery::Deliveries;
use lanes::Lanes;
use parking_lot::Mutex;
use quorate_telemetry::Traceparent;
use room::Room;
use std::{collections::VecDeque, sync::Arc, time::Duration};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc};

/// Number of effects read from the outbox at once.
const STEP: usize = 256;
/// Effects with one root may use 1/8 of `shard.tells_in_flight`.
const ROOT_SHARE: usize = 8;
/// Maximum number of deliveries recorded in one item.
const DONE_MAX: usize = 512;
/// Time for which deliveries are collected before they are recorded. Nothing waits for the record. If it is lost, the
/// effects are sent again and recognised.
const NOTE_AFTER: Duration = Duration::from_millis(200);
/// Maximum number of effects whose trace context is kept. One more drops the oldest context.
const TRACES_MAX: usize = 4096;
/// A shorter wait of tells is no backlog.
const REPLY_DELAY_MIN: Duration = Duration::from_millis(25);
/// A reply that is held back must still arrive in time.
const REPLY_DELAY_MAX: Duration = Duration::from_millis(500);

/// The limits and the bookkeeping of deliveries.
pub struct Outbox {
    /// One permit for each tell in progress.
    window: Arc<Semaphore>,
    turns: Turns,
    /// The entity types that have sent tells in this session.
    senders: Mutex<Vec<Arc<str>>>,
    pub lanes: Lanes,
    pub room: Room,
    pub traces: Traces,
    /// Takes the numbers of effects that need no further delivery.
    done: mpsc::Sender<u64>,
    /// Notified when the deliveries must be recorded at once: there are many, or a command waits for room.
    pub room_wanted: Notify,
}

/// Counts a tell in progress against the limits of its shard and of its root.
pub struct Permit {
    window: OwnedSemaphorePermit,
    turn: Turn,
}

impl Outbox {
    /// Also returns the receiver for [`run`].
    pub fn new(tells_in_flight: usize) -> (Self, mpsc::Receiver<u64>) {
        let (done, delivered) = mpsc::channel(DONE_MAX * 4);
        let window = Arc::new(Semaphore::new(tells_in_flight));
        let turns = Turns::new(tells_in_flight / ROOT_SHARE);
        let (room, traces, room_wanted) = Default::default();
        let lanes = Lanes::new(turns.clone());
        (Self { window, lanes, turns, senders: Mutex::default(), room, traces, done, room_wanted }, delivered)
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
    async fn note(&self, numbers: &[u64]) {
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

/// Reads the outbox, and returns the task that delivers it. Call it before the session takes commands, or their tells
/// could overtake those of earlier sessions.
pub fn run(session: Arc<Session>, delivered: mpsc::Receiver<u64>) -> impl Future<Output = ()> + Send + 'static {
    let mut seen = 0;
    while read_new(&session, &mut seen) {}
    async move {
        session.spawn(note_deliveries(session.clone(), delivered));
        let (outbox, mut deliveries) = (&session.outbox, Deliveries::default());
        loop {
            let first = next(&session, &mut seen).await;
            for (number, turn) in std::iter::once(first).chain(std::iter::from_fn(|| outbox.turns.next())).take(STEP) {
                if let Some(pair) = outbox.lanes.begin_delivery(number) {
                    let window = match outbox.window.clone().try_acquire_owned() {
                        Ok(window) => window,
                        Err(_) => {
                            deliveries.send(&session);
                            let Ok(window) = outbox.window.clone().acquire_owned().await else { return };
                            window
                        }
                    };
                    deliveries.add(&session, pair, Permit { window, turn });
                } else if let Some(task) = session.machine.outgoing(number) {
                    jobs::start(&session, number, task, outbox.done.clone());
                }
            }
            deliveries.send(&session);
        }
    }
}

/// Waits for the turn of a task or of a lane. `seen` is the number of the last effect that was read.
async fn next(session: &Session, seen: &mut u64) -> (u64, Turn) {
    let Outbox { turns, lanes, .. } = &session.outbox;
    loop {
        let has_more = read_new(session, seen);
        if let Some(next) = turns.next() {
            return next;
        }
        if has_more {
            continue;
        }
        tokio::select! {
            () = session.machine.outbox_grew().notified() => {}
            () = turns.freed() => {}
            () = lanes.scheduled() => {}
        }
    }
}

/// Adds the effects after `seen` to the lanes and the turns. Returns `true` if there may be more.
fn read_new(session: &Session, seen: &mut u64) -> bool {
    let Outbox { turns, lanes, senders, .. } = &session.outbox;
    session.machine.look(|state| {
        let mut senders = senders.lock();
        let mut count = 0;
        for (&number, outgoing) in state.outbox.range(*seen + 1..).take(STEP) {
            let chain = outgoing.chain;
            match &outgoing.delivery {
                Delivery::Tell { to, .. } => {
                    if !senders.contains(&outgoing.from.entity_type) {
                        senders.push(outgoing.from.entity_type.clone());
                    }
                    lanes.add_committed(&Pair { from: outgoing.from.clone(), to: to.clone() }, number, chain);
                }
                Delivery::Task(_) => turns.add(number, chain.root),
            }
            *seen = number;
            count += 1;
        }
        count == STEP
    })
}

/// Removes delivered effects from the outbox, many at a time.
async fn note_deliveries(session: Arc<Session>, mut delivered: mpsc::Receiver<u64>) {
    let mut numbers = Vec::with_capacity(DONE_MAX);
    loop {
        if delivered.recv_many(&mut numbers, DONE_MAX).await == 0 {
            return;
        }
        if numbers.len() < DONE_MAX {
            // Later deliveries do not wake this task.
            _ = tokio::time::timeout(NOTE_AFTER, session.outbox.room_wanted.notified()).await;
            let room = DONE_MAX - numbers.len();
            numbers.extend(std::iter::from_fn(|| delivered.try_recv().ok()).take(room));
        }
        // The item of a consequence in this shard has removed its effect.
        let left = session.machine.look(|state| {
            numbers.iter().copied().filter(|number| state.outbox.contains_key(number)).collect::<Vec<_>>()
        });
        if !left.is_empty() {
            session.submitter.upkeep(&Item::EffectsDone(left)).await;
        }
        numbers.clear();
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
