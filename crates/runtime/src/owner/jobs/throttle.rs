//! Adapts the rate of a handler's attempts to the rate limit of the service that it calls.
//!
//! There is no limit until an attempt is [refused](crate::replica::TaskError::RateLimited). From then on, attempts start
//! evenly spaced. Each refusal lowers their rate by a step, and each success raises it by a much smaller one. So the rate
//! settles just above the service's limit, and the ratio of the steps is the share of refused attempts. The steps favour
//! a low rate, so nodes and kinds of jobs share the service's limit without knowing of each other.

use crate::replica::registry::TaskKind;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;

/// The rate after the first refusal. All rates and steps are in attempts per second.
const RATE_FIRST: f64 = 10.0;
/// Its interval is no whole number of seconds, so the attempts do not always meet the end of the service's window.
const RATE_MIN: f64 = 0.3;
/// Timers cannot space attempts more closely.
const RATE_MAX: f64 = 1_000.0;
/// The step after a refusal, and after a success while the service's limit is not in sight.
const LARGE_STEP: f64 = 0.5;
/// The step after any other success.
const SMALL_STEP: f64 = 0.03;
/// Successes add this much in each second, whatever the rate. That evens out the rates of different nodes.
const GAIN_PER_SECOND: f64 = 0.1;
/// The service's limit is out of sight after this time without a refusal, and after this many successes.
const SEARCH_AFTER: (Duration, u32) = (Duration::from_secs(3), 6);
/// The limit ends after this time without a refusal.
const LIFT_AFTER: Duration = Duration::from_secs(30);
/// The longest pause that a service can ask for.
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// The throttles of one handler on this node.
pub struct Throttles {
    kind_of: TaskKind,
    /// False until the first refusal.
    is_used: AtomicBool,
    by_kind: Mutex<BTreeMap<&'static str, Arc<Throttle>>>,
}

/// Spaces the attempts of one kind.
#[derive(Default)]
pub struct Throttle {
    /// Jobs that were never refused wait here, in order. Only the first of them waits at `front`.
    line: tokio::sync::Mutex<()>,
    /// Its holder starts next.
    front: tokio::sync::Mutex<()>,
    limit: Mutex<Option<Limit>>,
}

/// The effect of the throttle on the start of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// There was no limit, so the outcome says nothing about the present rate.
    Unlimited,
    /// The attempts were slower than the rate, so a success is no reason to raise it.
    AtOnce,
    /// The attempt has waited for the rate.
    Delayed,
}

struct Limit {
    rate: f64,
    last_start: Instant,
    /// The time of the last refusal, or the end of the pause that the service has asked for.
    refused_until: Instant,
    /// Number of successes since the last refusal; `None` before the first refusal under this limit.
    successes: Option<u32>,
}

impl Throttles {
    pub fn new(kind_of: Option<TaskKind>) -> Self {
        Self { kind_of: kind_of.unwrap_or(|_| ""), is_used: AtomicBool::new(false), by_kind: Mutex::default() }
    }

    /// The throttle for which a job must wait; `None` if its kind has no limit.
    pub fn limiting(&self, payload: &[u8]) -> Option<Arc<Throttle>> {
        if !self.is_used.load(Ordering::Relaxed) {
            return None;
        }
        let throttle = self.of(payload);
        throttle.next_start().is_some().then_some(throttle)
    }

    pub fn note_success(&self, payload: &[u8], start: Start) {
        if start == Start::Delayed
            && let Some(limit) = self.of(payload).limit.lock().as_mut()
        {
            limit.raise(Instant::now());
        }
    }

    /// Returns true if this refusal begins a limit.
    pub fn note_refusal(&self, payload: &[u8], start: Start, pause: Duration) -> bool {
        self.is_used.store(true, Ordering::Relaxed);
        let now = Instant::now();
        let throttle = self.of(payload);
        let mut limit = throttle.limit.lock();
        let is_new = limit.is_none();
        let limit = limit.get_or_insert_with(|| Limit::new(now));
        limit.refused_until = limit.refused_until.max(now + pause.min(PAUSE_MAX));
        if start != Start::Unlimited {
            limit.lower();
        }
        is_new
    }

    fn of(&self, payload: &[u8]) -> Arc<Throttle> {
        let kind = (self.kind_of)(payload);
        self.by_kind.lock().entry(kind).or_default().clone()
    }
}

impl Throttle {
    /// Waits for the job's start, and then for `place`. A job that `was_refused` has stood in line already.
    pub async fn pass<T>(&self, was_refused: bool, place: impl Future<Output = T>) -> (T, Start) {
        let _line = if was_refused { None } else { Some(self.line.lock().await) };
        let _front = self.front.lock().await;
        let mut start = Start::AtOnce;
        // A refusal during the sleep moves the start.
        while let Some(at) = self.next_start().filter(|at| *at > Instant::now()) {
            start = Start::Delayed;
            tokio::time::sleep_until(at).await;
        }
        let place = place.await;
        match self.limit.lock().as_mut() {
            Some(limit) => limit.last_start = Instant::now(),
            None => start = Start::Unlimited,
        }
        (place, start)
    }

    /// The earliest start of the next attempt; `None` if there is no limit any more.
    fn next_start(&self) -> Option<Instant> {
        let mut limit = self.limit.lock();
        limit.take_if(|limit| limit.refused_until.elapsed() >= LIFT_AFTER);
        limit.as_ref().map(Limit::next_start)
    }
}

impl Limit {
    fn new(now: Instant) -> Self {
        Self { rate: RATE_FIRST, last_start: now, refused_until: now, successes: None }
    }

    fn next_start(&self) -> Instant {
        self.refused_until.max(self.last_start + Duration::from_secs_f64(1.0 / self.rate))
    }

    fn lower(&mut self) {
        self.rate = (self.rate - self.large_step()).max(RATE_MIN);
        self.successes = Some(0);
    }

    fn raise(&mut self, now: Instant) {
        let (quiet_min, successes_min) = SEARCH_AFTER;
        self.successes = self.successes.map(|count| count.saturating_add(1));
        let is_quiet = now >= self.refused_until + quiet_min;
        let is_searching = self.successes.is_none_or(|count| is_quiet && count >= successes_min);
        let small_step = (SMALL_STEP + GAIN_PER_SECOND / self.rate).min(self.rate / 10.0);
        let step = if is_searching { self.large_step() } else { small_step };
        self.rate = (self.rate + step).min(RATE_MAX);
    }

    fn large_step(&self) -> f64 {
        LARGE_STEP.min(self.rate / 2.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    /// Lets `nodes` with endless backlogs call a service that refuses everything for `outage_s` seconds, and then
    /// serves `allowed` requests in each of 120 seconds. Returns the successes of each node, and the number of refusals.
    fn compete(nodes: usize, allowed: u32, outage_s: u64) -> (Vec<u32>, u32) {
        let began = Instant::now();
        let mut limits: Vec<_> = (0..nodes).map(|_| Limit::new(began)).collect();
        let mut served = vec![0; nodes];
        let mut by_second = BTreeMap::<u64, u32>::new();
        let mut refused = 0;
        let mut now = began;
        loop {
            let (node, limit) = limits.iter_mut().enumerate().min_by_key(|(_, limit)| limit.next_start()).unwrap();
            now = now.max(limit.next_start());
            limit.last_start = now;
            let second = (now - began).as_secs();
            if second >= outage_s + 120 {
                return (served, refused);
            }
            let used = by_second.entry(second).or_default();
            if second >= outage_s && *used < allowed {
                *used += 1;
                served[node] += 1;
                limit.raise(now);
            } else {
                refused += 1;
                limit.refused_until = now;
                limit.lower();
            }
        }
    }

    #[test]
    fn nodes_share_the_allowed_rate_with_few_refusals() {
        for (nodes, allowed, outage_s) in [(1, 25, 0), (3, 25, 0), (6, 100, 0), (1, 5, 0), (1, 25, 600)] {
            let (served, refused) = compete(nodes, allowed, outage_s);
            let all: u32 = served.iter().sum();
            let shown = format!("{allowed} per second: {served:?} served, {refused} refused");
            assert!(all > allowed * 90, "{shown}");
            assert!(refused < all / 5, "{shown}");
            assert!(served.iter().all(|own| *own > all / nodes as u32 / 2), "{shown}");
        }
    }

    #[tokio::test]
    async fn pause_holds_up_only_its_own_kind_and_has_a_maximum() {
        let throttles = Throttles::new(Some(|payload| if payload.is_empty() { "charge" } else { "refund" }));
        assert!(throttles.limiting(b"").is_none());
        assert!(throttles.note_refusal(b"", Start::Unlimited, Duration::MAX));
        assert!(!throttles.note_refusal(b"", Start::Unlimited, Duration::ZERO));
        assert!(throttles.limiting(b"1").is_none());
        let charges = throttles.limiting(b"").expect("it has a limit");
        assert!(charges.pass(true, async {}).now_or_never().is_none());
        let pause = charges.next_start().expect("it has a limit") - Instant::now();
        assert!(pause > PAUSE_MAX / 2 && pause <= PAUSE_MAX, "{pause:?}");
    }
}
