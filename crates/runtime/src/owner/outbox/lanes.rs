//! The unsettled tells of a shard, in one lane for each pair of sender and receiver.
//!
//! TELLS-IN-ORDER: a lane is delivered from its front, by one delivery at a time. A tell leaves it when it is settled: its
//! receiver's log has its acceptance or rejection, or its sender's log has made it a dead letter.
//!
//! Lanes exist only in the owner's memory. The next owner builds them from the outbox, where the numbers of effects give
//! the order. It may repeat settled tells, which their receivers recognise.

use super::{pipeline::Pipeline, turns::Turns};
use crate::{owner::retry_limit::RetryLimit, replica::Options, request::CausalChain};
use foldhash::HashMap;
use parking_lot::Mutex;
use quorate_entity::{__private::invariant, EntityKey};
use smallvec::SmallVec;
use std::{
    collections::{BTreeMap, hash_map::Entry},
    time::Duration,
};
use tokio::{
    sync::{Notify, oneshot},
    time::Instant,
};

/// A sender and a receiver of tells.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Pair {
    pub from: EntityKey,
    pub to: EntityKey,
}

pub struct Lanes {
    /// Gets the first tell of each lane that needs a delivery.
    turns: Turns,
    state: Mutex<State>,
    scheduled: Notify,
}

#[derive(Default)]
struct State {
    lanes: HashMap<Pair, Lane>,
    /// The lanes that wait for their turn, by the number under which they wait.
    waiting_for_turn: HashMap<u64, Pair>,
    /// The number of the last tell that is known to be committed.
    committed: u64,
    /// Number of tells that a held-back tell [`blocks`], by their root.
    blocked: HashMap<u32, usize>,
    /// Each is notified when the tell with its number is settled.
    watchers: Watchers,
}

/// The numbers of the tells that one delivery takes from a lane. Most lanes have only one.
pub type Numbers = SmallVec<u64, 1>;

type Watchers = HashMap<u64, SmallVec<oneshot::Sender<()>, 1>>;

#[derive(Default)]
struct Lane {
    tells: BTreeMap<u64, Unsettled>,
    /// Number of its tells that are in the pipeline. Only a lane within the shard has any.
    pipelined: usize,
    pipeline: Pipeline,
    /// True while the lane waits for its turn, and during its delivery.
    is_scheduled: bool,
    /// The chain of its first tell, if the receiver has held that back.
    held_back: Option<CausalChain>,
}

struct Unsettled {
    chain: CausalChain,
    /// `None` before the first refusal.
    retry_limit: Option<RetryLimit>,
}

/// The state of a tell after a refusal.
pub struct Refused {
    pub is_given_up: bool,
    /// The wait before the next attempt.
    pub pause: Duration,
}

impl Lanes {
    pub fn new(turns: Turns) -> Self {
        Self { turns, state: Mutex::default(), scheduled: Notify::new() }
    }

    /// Waits until a lane was added to the turns.
    pub async fn scheduled(&self) {
        self.scheduled.notified().await;
    }

    /// Adds a tell of the outbox, unless its lane has it. Call it in the order of the numbers.
    pub fn add_committed(&self, pair: &Pair, number: u64, chain: CausalChain) {
        let state = &mut *self.state.lock();
        invariant!(number > state.committed, "TELLS-IN-ORDER: tell {number} follows {}", state.committed);
        state.committed = number;
        let lane = state.lanes.entry(pair.clone()).or_default();
        lane.add(number, chain, &mut state.blocked);
        self.advance(state, pair);
    }

    /// Adds a tell within the shard, whose cause was just proposed. Returns the pipeline if the tell has entered it. That
    /// requires a permit, and that all tells before it are in the pipeline.
    pub fn add_proposed(&self, pair: &Pair, number: u64, chain: CausalChain, has_permit: bool) -> Option<Pipeline> {
        let state = &mut *self.state.lock();
        let lane = state.lanes.entry(pair.clone()).or_default();
        let is_next = !lane.is_scheduled && lane.pipelined == lane.tells.len();
        if lane.add(number, chain, &mut state.blocked) && is_next && has_permit {
            lane.pipelined += 1;
            return Some(lane.pipeline.clone());
        }
        self.advance(state, pair);
        None
    }

    /// True if the pair has an unsettled tell.
    pub fn has(&self, pair: &Pair) -> bool {
        self.state.lock().lanes.contains_key(pair)
    }

    /// Takes a tell out of the pipeline. It stays in its lane unless it is settled.
    pub fn leave_pipeline(&self, pair: &Pair, number: u64, is_settled: bool) {
        let state = &mut *self.state.lock();
        let Some(lane) = state.lanes.get_mut(pair) else { return };
        lane.pipelined -= 1;
        if is_settled {
            lane.tells.remove(&number);
            notify(&mut state.watchers, number);
        } else {
            lane.pipeline.fail(number);
        }
        self.advance(state, pair);
    }

    /// Begins the delivery of the lane that has waited for its turn under this number. `None` for the number of a job.
    pub fn begin_delivery(&self, number: u64) -> Option<Pair> {
        self.state.lock().waiting_for_turn.remove(&number)
    }

    /// The numbers of up to `limit` committed tells at the front of a lane.
    pub fn front(&self, pair: &Pair, limit: usize) -> Numbers {
        let state = self.state.lock();
        let tells = state.lanes.get(pair).into_iter().flat_map(|lane| lane.tells.range(..=state.committed));
        tells.map(|(number, _)| *number).take(limit).collect()
    }

    /// Puts the first `count` tells of a delivery into the pipeline. `None` after a failure: the first tell must then be
    /// settled alone.
    pub fn enter_pipeline(&self, pair: &Pair, count: usize) -> Option<Pipeline> {
        let mut state = self.state.lock();
        let lane = state.lanes.get_mut(pair).filter(|lane| !lane.pipeline.has_failed())?;
        lane.pipelined += count;
        Some(lane.pipeline.clone())
    }

    /// Ends a delivery, which has settled these tells.
    pub fn end_delivery(&self, pair: &Pair, settled: &[u64]) {
        let state = &mut *self.state.lock();
        let Some(lane) = state.lanes.get_mut(pair) else { return };
        lane.is_scheduled = false;
        if let Some(first) = lane.held_back.take() {
            for root in lane.blocked_by(first) {
                if let Entry::Occupied(mut count) = state.blocked.entry(root) {
                    *count.get_mut() -= 1;
                    if *count.get() == 0 {
                        count.remove();
                    }
                }
            }
        }
        for number in settled {
            lane.tells.remove(number);
            notify(&mut state.watchers, *number);
        }
        if !settled.is_empty() && lane.pipeline.has_failed() {
            lane.pipeline = Pipeline::default();
        }
        self.advance(state, pair);
    }

    /// Counts a refusal of the tell `number`. If the receiver `refuses_all`, it counts for the later tells, too: each of
    /// them would otherwise begin its own time of refusals when it reaches the front.
    pub fn count_refusal(&self, pair: &Pair, number: u64, refuses_all: bool, options: &Options) -> Option<Refused> {
        let (mut state, now) = (self.state.lock(), Instant::now());
        let tells = state.lanes.get_mut(pair)?.tells.range_mut(number..);
        let mut limits = tells.map(|(_, tell)| tell.retry_limit.get_or_insert_with(|| RetryLimit::new(options)));
        let first = limits.next()?;
        let is_given_up = first.ends_at(now);
        if refuses_all && !is_given_up {
            limits.for_each(|limit| _ = limit.ends_at(now));
        }
        Some(Refused { is_given_up, pause: first.pause() })
    }

    /// Records that the first tell of a lane, which has this chain, is held back until the end of its delivery.
    pub fn block(&self, pair: &Pair, first: CausalChain) {
        let state = &mut *self.state.lock();
        let Some(lane) = state.lanes.get_mut(pair).filter(|lane| lane.held_back.is_none()) else { return };
        lane.held_back = Some(first);
        for root in lane.blocked_by(first) {
            *state.blocked.entry(root).or_default() += 1;
        }
    }

    /// Number of tells with this root that a held-back tell [`blocks`].
    pub fn blocked_of(&self, root: u32) -> usize {
        self.state.lock().blocked.get(&root).copied().unwrap_or_default()
    }

    /// Watches a tell until it is settled; `None` if it is settled already. Call it while the applied state is locked
    /// and has the tell in its outbox.
    pub fn watch(&self, pair: &Pair, number: u64) -> Option<oneshot::Receiver<()>> {
        let state = &mut *self.state.lock();
        let is_in_lane = state.lanes.get(pair).is_some_and(|lane| lane.tells.contains_key(&number));
        (is_in_lane || number > state.committed).then(|| {
            let (watcher, settled) = oneshot::channel();
            let watchers = state.watchers.entry(number).or_default();
            watchers.retain(|earlier| !earlier.is_closed());
            watchers.push(watcher);
            settled
        })
    }

    /// Schedules a lane if it needs a delivery, and removes it if it is empty.
    fn advance(&self, state: &mut State, pair: &Pair) {
        let Some(lane) = state.lanes.get_mut(pair) else { return };
        if lane.is_scheduled || lane.pipelined > 0 {
            return;
        }
        match lane.tells.first_key_value().map(|(number, tell)| (*number, tell.chain.root)) {
            None => {
                state.lanes.remove(pair);
            }
            Some((number, root)) if number <= state.committed => {
                lane.is_scheduled = true;
                state.waiting_for_turn.insert(number, pair.clone());
                self.turns.add(number, root);
                self.scheduled.notify_one();
            }
            Some(_) => {}
        }
    }
}

impl Lane {
    /// Returns `false` if the lane has the tell already.
    fn add(&mut self, number: u64, chain: CausalChain, blocked: &mut HashMap<u32, usize>) -> bool {
        let before = self.tells.len();
        self.tells.entry(number).or_insert(Unsettled { chain, retry_limit: None });
        let is_new = self.tells.len() > before;
        if is_new && self.held_back.is_some_and(|first| blocks(first, chain)) {
            *blocked.entry(chain.root).or_default() += 1;
        }
        is_new
    }

    /// The root of each tell that `first` blocks.
    fn blocked_by(&self, first: CausalChain) -> impl Iterator<Item = u32> {
        self.tells.values().filter(move |tell| blocks(first, tell.chain)).map(|tell| tell.chain.root)
    }
}

fn notify(watchers: &mut Watchers, number: u64) {
    for watcher in watchers.remove(&number).into_iter().flatten() {
        // The watcher may no longer wait.
        let _ = watcher.send(());
    }
}

/// True if a tell behind the held-back `first` does not count against its root: it has another root, or it follows from
/// the tells of a first decision, which one log entry bounds. A flood's own tells count.
fn blocks(first: CausalChain, later: CausalChain) -> bool {
    later.root != first.root || first.length == 1 && later.length > 1
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHAIN: CausalChain = CausalChain { root: 1, length: 1 };

    fn pair(to: &str) -> Pair {
        let key = |id: &str| EntityKey::new("guest", id).expect("a valid id");
        Pair { from: key("sender"), to: key(to) }
    }

    /// Begins the next delivery, and returns the front of its lane.
    fn next_delivery(lanes: &Lanes) -> Option<Vec<u64>> {
        let (number, _) = lanes.turns.next()?;
        Some(lanes.front(&lanes.begin_delivery(number).expect("a lane"), 10).to_vec())
    }

    #[test]
    fn lane_has_one_delivery_at_a_time_and_holds_back_no_other_lane() {
        let (lanes, a, b) = (Lanes::new(Turns::new(8)), pair("a"), pair("b"));
        for (pair, number) in [(&a, 1), (&a, 2), (&b, 3)] {
            lanes.add_committed(pair, number, CHAIN);
        }
        assert_eq!(next_delivery(&lanes), Some(vec![1, 2]));
        lanes.add_committed(&a, 4, CHAIN);
        assert_eq!([next_delivery(&lanes), next_delivery(&lanes)], [Some(vec![3]), None]);
        lanes.end_delivery(&a, &[1]);
        assert_eq!(next_delivery(&lanes), Some(vec![2, 4]));
        lanes.end_delivery(&a, &[2, 4]);
        lanes.end_delivery(&b, &[3]);
        assert!(lanes.state.lock().lanes.is_empty());
    }

    #[test]
    fn watch_ends_when_its_tell_is_settled() {
        let (lanes, a) = (Lanes::new(Turns::new(8)), pair("a"));
        let mut unread = lanes.watch(&a, 1).expect("the lane will get it");
        (1..=2).for_each(|number| lanes.add_committed(&a, number, CHAIN));
        let mut later = lanes.watch(&a, 2).expect("it waits");
        assert_eq!(next_delivery(&lanes), Some(vec![1, 2]));
        assert!(unread.try_recv().is_err());
        lanes.end_delivery(&a, &[1]);
        assert_eq!([unread.try_recv().is_ok(), later.try_recv().is_ok()], [true, false]);
        assert!(lanes.watch(&a, 1).is_none());
    }

    #[test]
    fn proposed_tell_does_not_overtake_one_without_a_permit() {
        let (lanes, a) = (Lanes::new(Turns::new(8)), pair("a"));
        let entered = [(1, true), (2, false), (3, true)].map(|(n, permit)| lanes.add_proposed(&a, n, CHAIN, permit));
        assert_eq!(entered.map(|pipeline| pipeline.is_some()), [true, false, false]);
        lanes.leave_pipeline(&a, 1, true);
        assert_eq!(next_delivery(&lanes), None, "the others are not committed");
        lanes.add_committed(&a, 2, CHAIN);
        assert_eq!(next_delivery(&lanes), Some(vec![2]));
    }

    #[test]
    fn failed_tell_cancels_later_ones_and_is_settled_alone() {
        let (lanes, a) = (Lanes::new(Turns::new(8)), pair("a"));
        let [.., pipeline] = [1, 2, 3].map(|number| lanes.add_proposed(&a, number, CHAIN, true).expect("it enters"));
        (1..=3).for_each(|number| lanes.add_committed(&a, number, CHAIN));
        lanes.leave_pipeline(&a, 2, false);
        assert_eq!([pipeline.cancels(1), pipeline.cancels(3)], [false, true]);
        lanes.leave_pipeline(&a, 3, false);
        assert_eq!(next_delivery(&lanes), None, "the first one is still in progress");
        lanes.leave_pipeline(&a, 1, true);
        assert_eq!(next_delivery(&lanes), Some(vec![2, 3]));
        assert!(lanes.enter_pipeline(&a, 2).is_none());
        lanes.end_delivery(&a, &[2]);
        assert_eq!(next_delivery(&lanes), Some(vec![3]));
        assert!(lanes.enter_pipeline(&a, 1).is_some_and(|pipeline| !pipeline.cancels(3)));
    }

    #[test]
    fn refusal_counts_for_later_tells_only_if_the_receiver_refuses_all() {
        let options = Options { refusals_max: 2, refusals_for: Duration::ZERO, ..Options::default() };
        for refuses_all in [false, true] {
            let (lanes, a) = (Lanes::new(Turns::new(8)), pair("a"));
            (1..=2).for_each(|number| lanes.add_committed(&a, number, CHAIN));
            let refuse = |number| lanes.count_refusal(&a, number, refuses_all, &options).expect("it waits").is_given_up;
            assert_eq!([refuse(1), refuse(1)], [false, true]);
            lanes.end_delivery(&a, &[1]);
            assert_eq!(refuse(2), refuses_all);
        }
    }
}
