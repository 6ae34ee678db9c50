//! Moves the time of a world, and chooses the next of the effects that are due.

use super::{World, millis};
use crate::message::Message;
use rand::RngExt;
use std::{collections::BTreeSet, time::Duration};

/// Maximum number of steps at one point in time.
const STEPS_MAX: usize = 200_000;
/// Maximum number of times that [`World::run_until_idle`] moves the clock.
const WAITS_MAX: usize = 50_000;

impl World {
    /// The virtual time, in milliseconds since the Unix epoch.
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// Lets time pass. Each effect takes place when it is due, including those that other effects lead to. On return,
    /// nothing is due.
    pub fn advance(&mut self, by: Duration) {
        let until_ms = self.now_ms.saturating_add(millis(by));
        self.settle();
        while let Some(next_ms) = self.next_due_ms().filter(|next_ms| *next_ms <= until_ms) {
            self.now_ms = next_ms;
            self.settle();
        }
        self.now_ms = until_ms;
    }

    /// Carries out all effects that are due, and those that they lead to. No time passes, so a job whose attempt fails
    /// keeps waiting for the next one.
    ///
    /// # Panics
    /// If the effects do not end.
    pub fn settle(&mut self) {
        if (0..STEPS_MAX).all(|_| self.step()) {
            self.fail(format!("the effects do not end: {STEPS_MAX} took place while no time passed"));
        }
    }

    /// Lets time pass until no tell, timer or job is left.
    ///
    /// # Panics
    /// If that never happens, as with a timer that always sets the next one. Use [`World::advance`] then.
    pub fn run_until_idle(&mut self) {
        for _ in 0..WAITS_MAX {
            self.settle();
            let Some(next_ms) = self.next_due_ms() else { return };
            self.now_ms = next_ms;
        }
        self.fail("the world never becomes idle: use `advance` for timers that repeat");
    }

    /// Carries out one effect that is due, which the random seed chooses. Returns `false` if none is due.
    pub fn step(&mut self) -> bool {
        let Some(chosen) = self.choose() else { return false };
        match chosen.checked_sub(self.messages.len()) {
            Some(timer) => {
                let timer = self.timers.remove(timer);
                self.deliver(timer);
            }
            None => {
                let message = self.messages.remove(chosen);
                self.carry_out(message, chosen);
            }
        }
        true
    }

    /// Carries out some of the effects that are due; the seed chooses how many. Call it between two commands, so that
    /// the second one races with the effects of the first.
    pub fn run_some(&mut self) {
        while self.random.random_ratio(3, 4) && self.step() {}
    }

    /// Moves the clock and carries out nothing, as during an outage. All that has become due then races.
    pub fn skip(&mut self, by: Duration) {
        self.now_ms = self.now_ms.saturating_add(millis(by));
    }

    pub(super) fn elapsed(&self) -> Duration {
        Duration::from_millis(self.now_ms - Self::START_MS)
    }

    /// The position of the next effect, among the messages followed by the timers.
    fn choose(&mut self) -> Option<usize> {
        let count = self.messages.len() + self.timers.len();
        if count == 0 {
            return None;
        }
        let first = self.random.random_range(0..count);
        (first..count).chain(0..first).find_map(|at| {
            let Some(message) = self.messages.get(at) else {
                return (self.timers[at - self.messages.len()].due_ms <= self.now_ms).then_some(at);
            };
            // TELLS-IN-ORDER: the oldest tell of the pair goes first.
            let is_of_pair = |other: &Message| other.pair() == message.pair();
            let oldest = message.pair().and_then(|_| self.messages.iter().position(is_of_pair)).unwrap_or(at);
            (self.messages[oldest].due_ms <= self.now_ms).then_some(oldest)
        })
    }

    /// The time of the next effect. A tell that waits holds back the later ones of its pair.
    fn next_due_ms(&self) -> Option<u64> {
        let mut pairs = BTreeSet::new();
        let first_of_pairs = self.messages.iter().filter(|&message| message.pair().is_none_or(|p| pairs.insert(p)));
        first_of_pairs.chain(&self.timers).map(Message::due_ms).min()
    }
}
