//! [`Lanes`]: the requests in progress and the waiting ones of a node. The time is a parameter.

use super::{
    Work,
    rule::{Rule, Target},
};
use foldhash::{HashMap, fast::FixedState};
use quorate_telemetry::names;
use std::{
    collections::{BTreeMap, VecDeque},
    hash::{BuildHasher, Hash},
    time::Duration,
};
use tokio::{sync::oneshot, time::Instant};

/// Number of requests that a node admits beyond the limits of their lanes, except in an overload. A burst of this size
/// never waits, however slow the machine is.
pub(super) const RESERVE: usize = 320;
/// See [`Ticket::shorten`].
const RESERVE_WAIT_MAX: Duration = Duration::from_millis(400);
/// Maximum number of waiting requests in one lane.
pub(super) const WAITING_MAX: usize = 16_384;
/// The node's status reports a refusal for this long.
const REPORTED_FOR: Duration = Duration::from_secs(60);
/// A shard counts as a likely receiver of a kind of work for this long after its last request.
const IN_USE_FOR: Duration = Duration::from_secs(10);
/// The cause of a refusal that no owner has made.
pub(super) const DELAY: &str = "delay";

#[derive(Default)]
pub(super) struct Lanes {
    /// Lanes are never removed. The routes, the entity types and the shards bound their number.
    lanes: Vec<Lane>,
    /// By the hash of the work. If two hashes collide, two kinds of work only share a limit.
    indexes: HashMap<u64, usize>,
    /// The lanes of each kind of work, by the hash of its verb and name.
    kinds: HashMap<u64, Vec<usize>>,
    reserve_used: usize,
    pub target: Target,
}

struct Lane {
    work: metrics::SharedString,
    rule: Rule,
    last_arrival: Instant,
    in_progress: usize,
    reserve_used: usize,
    waiting: VecDeque<Waiter>,
    /// The time of the last refusal, by its cause.
    refusals: BTreeMap<&'static str, Instant>,
    refused_for_delay: metrics::Counter,
}

struct Waiter {
    since: Instant,
    /// Dropped to refuse the request.
    admit: oneshot::Sender<Ticket>,
}

/// The admission of one request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ticket {
    pub(super) lane: usize,
    /// The number of requests in its lane at that time.
    in_progress: usize,
    is_from_reserve: bool,
    is_late: bool,
}

impl Ticket {
    /// Shortens a wait during which the request keeps its place. Otherwise a slow card gateway could use up the reserve,
    /// before any step has shown that the cluster is idle.
    pub fn shorten(self, wait: Duration) -> Duration {
        if self.is_from_reserve && !self.is_late { wait.min(RESERVE_WAIT_MAX) } else { wait }
    }
}

/// The result of [`Lanes::enter`].
pub(super) enum Verdict {
    Admitted(Ticket),
    /// The channel closes if the request is refused after all.
    Waiting {
        lane: usize,
        admitted: oneshot::Receiver<Ticket>,
    },
    Refused,
}

impl Lanes {
    pub fn enter(&mut self, work: Work<'_>, now: Instant) -> Verdict {
        let index = self.index_of(work, now);
        self.lanes[index].last_arrival = now;
        // Earlier requests go first, and those that have left do not count as a queue.
        self.admit_waiting(index, now);
        if let Some(ticket) = self.take(index, now) {
            return Verdict::Admitted(ticket);
        }
        let is_rush = self.lanes[index].rule.is_rush(now) || self.causes_rush(index, now);
        let lane = &mut self.lanes[index];
        let waiting_max = if is_rush { lane.rule.queue_max() } else { WAITING_MAX };
        if lane.waiting.len() < waiting_max {
            let (admit, admitted) = oneshot::channel();
            lane.waiting.push_back(Waiter { since: now, admit });
            return Verdict::Waiting { lane: index, admitted };
        }
        // At the beginning of an overload, the oldest requests could no longer end in time.
        let surplus = lane.waiting.len() - waiting_max;
        lane.waiting.drain(..surplus);
        lane.rule.note_refusal(now);
        lane.count_refusal(DELAY, now);
        Verdict::Refused
    }

    /// Refuses a request whose shard is not known yet, if each shard that gets such requests would refuse it.
    pub fn refuse_early(&mut self, verb: &str, name: &str, now: Instant) -> bool {
        let Some(kind) = self.kinds.get(&hash((verb, name))) else { return false };
        let mut full = Vec::new();
        for &index in kind.iter().filter(|index| now - self.lanes[**index].last_arrival < IN_USE_FOR) {
            if !self.lanes[index].is_full(now) {
                return false;
            }
            full.push(index);
        }
        let Some(&first) = full.first() else { return false };
        self.lanes[first].count_refusal(DELAY, now);
        full.into_iter().for_each(|index| self.lanes[index].rule.note_refusal(now));
        true
    }

    /// Records the delay of one step of an admitted request.
    pub fn observe(&mut self, ticket: Ticket, delay: Duration, now: Instant) {
        self.lanes[ticket.lane].rule.observe(now, delay, ticket.in_progress, &self.target);
    }

    pub fn leave(&mut self, ticket: Ticket, now: Instant) {
        self.give_back(ticket);
        self.admit_waiting(ticket.lane, now);
    }

    pub fn count_refusal(&mut self, lane: usize, cause: &'static str, now: Instant) {
        self.lanes[lane].count_refusal(cause, now);
    }

    /// One sentence for each cause of recent refusals, with the refused work.
    pub fn warnings(&self, now: Instant) -> Vec<String> {
        let mut works = BTreeMap::<&str, Vec<String>>::new();
        for lane in &self.lanes {
            for (cause, _) in lane.refusals.iter().filter(|(_, at)| now - **at < REPORTED_FOR) {
                works.entry(cause).or_default().push(lane.work.to_string());
            }
        }
        works.into_iter().map(|(cause, works)| warning(cause, works)).collect()
    }

    fn index_of(&mut self, work: Work<'_>, now: Instant) -> usize {
        *self.indexes.entry(hash(work)).or_insert_with(|| {
            self.kinds.entry(hash((work.verb, work.name))).or_default().push(self.lanes.len());
            self.lanes.push(Lane::new(work, now));
            self.lanes.len() - 1
        })
    }

    /// A flood delays the other lanes, too. They go on waiting, because they get the reserve when the flood is refused.
    fn causes_rush(&self, index: usize, now: Instant) -> bool {
        let lane = &self.lanes[index];
        let has_far_more = |other: &Lane| other.rule.is_late() && other.reserve_used > 2 * lane.reserve_used;
        lane.waiting.front().is_some_and(|oldest| lane.rule.queue_stays(now, oldest.since))
            && !self.lanes.iter().any(has_far_more)
    }

    fn take(&mut self, index: usize, now: Instant) -> Option<Ticket> {
        let lane = &mut self.lanes[index];
        let is_from_reserve = lane.in_progress >= lane.rule.limit();
        if is_from_reserve && (self.reserve_used == RESERVE || lane.rule.is_rush(now)) {
            return None;
        }
        lane.in_progress += 1;
        lane.reserve_used += usize::from(is_from_reserve);
        self.reserve_used += usize::from(is_from_reserve);
        Some(Ticket { lane: index, in_progress: lane.in_progress, is_from_reserve, is_late: lane.rule.is_late() })
    }

    fn give_back(&mut self, ticket: Ticket) {
        let lane = &mut self.lanes[ticket.lane];
        lane.in_progress -= 1;
        lane.reserve_used -= usize::from(ticket.is_from_reserve);
        self.reserve_used -= usize::from(ticket.is_from_reserve);
    }

    fn admit_waiting(&mut self, index: usize, now: Instant) {
        while let Some(waiter) = self.lanes[index].waiting.pop_front() {
            if waiter.admit.is_closed() {
                continue;
            }
            let Some(ticket) = self.take(index, now) else {
                return self.lanes[index].waiting.push_front(waiter);
            };
            if let Err(ticket) = waiter.admit.send(ticket) {
                self.give_back(ticket);
            }
        }
    }
}

impl Lane {
    fn new(work: Work<'_>, now: Instant) -> Self {
        let work = metrics::SharedString::from(format!("{} {}", work.verb, work.name));
        Self {
            refused_for_delay: metrics::counter!(names::REQUESTS_REFUSED, "work" => work.clone(), "cause" => DELAY),
            work,
            rule: Rule::new(now),
            last_arrival: now,
            in_progress: 0,
            reserve_used: 0,
            waiting: VecDeque::new(),
            refusals: BTreeMap::new(),
        }
    }

    fn is_full(&self, now: Instant) -> bool {
        self.rule.is_rush(now) && self.waiting.len() >= self.rule.queue_max()
    }

    fn count_refusal(&mut self, cause: &'static str, now: Instant) {
        self.refusals.insert(cause, now);
        if cause == DELAY {
            self.refused_for_delay.increment(1);
        } else {
            metrics::counter!(names::REQUESTS_REFUSED, "work" => self.work.clone(), "cause" => cause).increment(1);
        }
    }
}

fn hash(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}

fn warning(cause: &str, mut works: Vec<String>) -> String {
    works.sort();
    works.dedup();
    let why = match cause {
        DELAY => "more arrived than the cluster could serve in time".to_owned(),
        key => format!("`{key}` was at its limit"),
    };
    format!("This node has refused requests in the last minute, because {why}: {}.", works.join(", "))
}
