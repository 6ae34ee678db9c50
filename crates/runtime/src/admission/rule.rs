//! The rule of admission, as a pure function of times and counts.
//!
//! By Little's law, the delay of a busy cluster grows with the number of requests in progress. So a limit that is scaled
//! by `target / delay` keeps the cluster busy, and its queues short. A request beyond the limit waits. A queue that goes
//! away is a burst. One that stays is an *overload*, in which further requests are refused, as in CoDel (RFC 8289).
//!
//! The delay without load is calculated from round trips and syncs. The lowest delay that a node has seen would be a
//! bad estimate: one quick rejection makes it too low, and a long overload makes it too high.

use std::{collections::VecDeque, time::Duration};
use tokio::time::Instant;

/// The time that one step of a request may wait inside the cluster. An order has about five steps in a row.
const WAIT_TARGET: Duration = Duration::from_millis(50);
/// A forwarded command waits for the log entry before its own. So it takes this many round trips,
const ROUND_TRIPS: u32 = 3;
/// and this many syncs, without any overload.
const SYNCS: u32 = 2;
/// The quickest of this many measurements counts, because a busy processor delays most of them.
const MEASUREMENTS_KEPT: usize = 5;
/// The limit changes at most this often.
const ROUND: Duration = Duration::from_millis(50);
/// Added to each new limit. It lets a small lane grow beside a large one, until both have equal shares.
const HEADROOM: f64 = 8.0;
/// A round multiplies the limit by at most this.
const GROWTH_MAX: f64 = 2.0;
/// The limit of a new lane.
const LIMIT_FIRST: usize = 16;
/// Some requests are always admitted, because their delay shows when the overload ends.
const LIMIT_MIN: usize = 2;
/// A queue in which a request has waited this long is no burst.
const BURST_WAIT_MAX: Duration = Duration::from_millis(200);
/// In an overload, the queue holds 1/4 of the limit. That keeps the passes in use, and adds a quarter to the latency.
const QUEUE_SHARE: usize = 4;
/// An overload ends this long after its last refusal.
const CALM: Duration = Duration::from_secs(1);

/// The delay of a step above which the cluster has too much work. Distance and slow disks are no overload.
#[derive(Debug, Default)]
pub(super) struct Target {
    /// The latest times of a step without any waiting.
    unloaded: VecDeque<Duration>,
}

impl Target {
    /// Adds a measurement of the round trip to a quorum, and of a sync.
    pub fn measure(&mut self, round_trip: Duration, sync: Duration) {
        if self.unloaded.len() == MEASUREMENTS_KEPT {
            self.unloaded.pop_front();
        }
        self.unloaded.push_back(round_trip * ROUND_TRIPS + sync * SYNCS);
    }

    pub fn delay(&self) -> Duration {
        WAIT_TARGET + self.unloaded.iter().min().copied().unwrap_or_default()
    }
}

/// The limit of one lane.
#[derive(Debug)]
pub(super) struct Rule {
    limit: usize,
    round: Round,
    /// True if the last round has missed the target. A shard without an owner ends no step, and so is never late.
    is_late: bool,
    last_refusal: Option<Instant>,
}

/// The sums of the steps that have ended since the last change of the limit.
#[derive(Debug)]
struct Round {
    began: Instant,
    steps: u32,
    delay: Duration,
    in_progress: usize,
}

impl Rule {
    pub fn new(now: Instant) -> Self {
        Self { limit: LIMIT_FIRST, round: Round::new(now), is_late: false, last_refusal: None }
    }

    /// Maximum number of requests in progress.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Maximum number of waiting requests in an overload.
    pub fn queue_max(&self) -> usize {
        self.limit.div_ceil(QUEUE_SHARE)
    }

    /// Records a step. `in_progress` is the number of requests at the time at which its own was admitted.
    pub fn observe(&mut self, now: Instant, delay: Duration, in_progress: usize, target: &Target) {
        let round = &mut self.round;
        round.steps += 1;
        round.delay += delay;
        round.in_progress += in_progress;
        if now - round.began < ROUND {
            return;
        }
        let delay = round.delay / round.steps;
        let in_progress = round.in_progress as f64 / f64::from(round.steps);
        // A delay of zero gives infinity.
        let factor = target.delay().div_duration_f64(delay).min(GROWTH_MAX);
        let fitting = ((in_progress + HEADROOM) * factor) as usize;
        // Half of the way, so that one stall does not empty the cluster.
        self.limit = self.limit.midpoint(fitting).max(LIMIT_MIN);
        self.is_late = factor < 1.0;
        self.round = Round::new(now);
    }

    pub fn is_late(&self) -> bool {
        self.is_late
    }

    /// True if the lane's queue is no burst.
    pub fn queue_stays(&self, now: Instant, oldest_waiting: Instant) -> bool {
        self.is_late && now - oldest_waiting >= BURST_WAIT_MAX
    }

    /// True if the lane must refuse the requests beyond [`Rule::queue_max`], and may not use the node's reserve.
    pub fn is_rush(&self, now: Instant) -> bool {
        self.last_refusal.is_some_and(|at| now - at < CALM)
    }

    pub fn note_refusal(&mut self, now: Instant) {
        self.last_refusal = Some(now);
    }
}

impl Round {
    fn new(began: Instant) -> Self {
        Self { began, steps: 0, delay: Duration::ZERO, in_progress: 0 }
    }
}
