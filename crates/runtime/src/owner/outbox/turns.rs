//! The order in which the effects of an outbox are delivered: the roots take turns, and the effects of one root keep
//! their order.
//!
//! So a command with thousands of effects delays other commands by only one of them at a time, and has at most
//! `per_root` effects in progress.

use foldhash::HashMap;
use parking_lot::Mutex;
use quorate_entity::__private::invariant;
use std::{collections::VecDeque, sync::Arc, time::Duration};
use tokio::{sync::Notify, time::Instant};

/// The effects stand still if none has had its turn for this long.
const STILL_AFTER: Duration = Duration::from_millis(500);

/// The numbers of waiting effects. Cheap to clone.
#[derive(Clone)]
pub struct Turns(Arc<Inner>);

struct Inner {
    per_root: usize,
    state: Mutex<State>,
    /// Notified when a root that was at its limit may send another effect.
    freed: Notify,
}

#[derive(Default)]
struct State {
    roots: HashMap<u32, Root>,
    /// The roots that have waiting effects and may send one, in order, each with the time since which it may.
    ready: VecDeque<(u32, Instant)>,
    /// The time of the last turn, and its wait.
    last_wait: Option<(Instant, Duration)>,
}

#[derive(Default)]
struct Root {
    waiting: VecDeque<u64>,
    under_way: usize,
}

/// Held while an effect is being delivered.
pub struct Turn {
    turns: Turns,
    root: u32,
}

impl Turns {
    /// `per_root` is the maximum number of effects of one root in progress.
    pub fn new(per_root: usize) -> Self {
        Self(Arc::new(Inner { per_root: per_root.max(1), state: Mutex::default(), freed: Notify::new() }))
    }

    pub fn add(&self, number: u64, root: u32) {
        let state = &mut *self.0.state.lock();
        let entry = state.roots.entry(root).or_default();
        entry.waiting.push_back(number);
        if entry.waiting.len() == 1 && entry.under_way < self.0.per_root {
            state.ready.push_back((root, Instant::now()));
        }
    }

    /// The next effect to send. `None` if no effect waits, or if all their roots are at their limit.
    pub fn next(&self) -> Option<(u64, Turn)> {
        let mut state = self.0.state.lock();
        let (root, since) = state.ready.pop_front()?;
        let now = Instant::now();
        state.last_wait = Some((now, now - since));
        let entry = state.roots.get_mut(&root)?;
        let number = entry.waiting.pop_front()?;
        entry.under_way += 1;
        invariant!(entry.under_way <= self.0.per_root, "BOUNDED-CAUSES: root {root} exceeds its limit");
        if !entry.waiting.is_empty() && entry.under_way < self.0.per_root {
            state.ready.push_back((root, Instant::now()));
        }
        Some((number, Turn { turns: self.clone(), root }))
    }

    /// A turn for an effect that is not in the queue. `None` if others of its root wait, or if the root is at its limit.
    pub fn at_once(&self, root: u32) -> Option<Turn> {
        let state = &mut *self.0.state.lock();
        let entry = state.roots.entry(root).or_default();
        if !entry.waiting.is_empty() || entry.under_way >= self.0.per_root {
            return None;
        }
        entry.under_way += 1;
        Some(Turn { turns: self.clone(), root })
    }

    /// The time for which a root now waits for its turn. Effects that do not move at all wait for something else, such as
    /// a failover.
    pub fn wait(&self) -> Duration {
        let state = self.0.state.lock();
        match state.last_wait {
            Some((at, wait)) if !state.ready.is_empty() && at.elapsed() < STILL_AFTER => wait,
            _ => Duration::ZERO,
        }
    }

    pub async fn freed(&self) {
        self.0.freed.notified().await;
    }

    fn end(&self, root: u32) {
        let mut state = self.0.state.lock();
        let Some(entry) = state.roots.get_mut(&root) else { return };
        let was_full = entry.under_way == self.0.per_root;
        entry.under_way -= 1;
        if entry.waiting.is_empty() && entry.under_way == 0 {
            state.roots.remove(&root);
        } else if !entry.waiting.is_empty() && was_full {
            state.ready.push_back((root, Instant::now()));
            self.0.freed.notify_one();
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.turns.end(self.root);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_root_with_thousands_delays_the_others_by_one_effect_each() {
        let turns = Turns::new(1000);
        (0..5000).for_each(|number| turns.add(number, 1));
        [(5000, 2), (5001, 2), (5002, 3)].into_iter().for_each(|(number, root)| turns.add(number, root));
        let order: Vec<u64> = std::iter::from_fn(|| turns.next()).take(7).map(|(number, _)| number).collect();
        assert_eq!(order, [0, 5000, 5002, 1, 5001, 2, 3]);
    }

    #[test]
    fn a_root_has_a_bounded_number_under_way_and_goes_on_when_one_ends() {
        let turns = Turns::new(2);
        (0..4).for_each(|number| turns.add(number, 1));
        let mut under_way: VecDeque<(u64, Turn)> = std::iter::from_fn(|| turns.next()).collect();
        assert_eq!(under_way.len(), 2);
        turns.add(4, 2);
        assert_eq!(turns.next().map(|(number, _)| number), Some(4), "another root is not held up");
        assert!(turns.at_once(1).is_none(), "it is at its limit");
        under_way.pop_front();
        assert!(turns.at_once(1).is_none(), "others were there first");
        under_way.extend(std::iter::from_fn(|| turns.next()));
        assert_eq!(under_way.iter().map(|(number, _)| *number).collect::<Vec<_>>(), [1, 2]);
        drop(under_way);
        assert_eq!(turns.next().map(|(number, _)| number), Some(3));
        assert!(turns.at_once(1).is_some());
        assert!(turns.0.state.lock().roots.is_empty(), "nothing is kept of a root without effects");
    }
}
