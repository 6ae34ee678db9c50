//! The clock for entities, timers and jobs.
//!
//! ```text
//! system clock: can jump ──▶ cluster::clocks compares it with the peers' ──▶ offset
//! monotonic clock: cannot ─────────────────────────────────────────────────────▶ + ──▶ ClusterClock::now_ms
//! ```
//!
//! Only owners read it. Log entries contain the time that the owner chose.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// A longer wait is cut to this one, so that no sum of times overflows.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// A machine's system clock and monotonic clock. Tests and faults can move them.
#[derive(Debug, Clone)]
pub struct Clock {
    started: Instant,
    moved: Option<watch::Sender<Moved>>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Moved {
    passed_ms: u64,
    system_offset_ms: i64,
}

/// Moves the [`Clock`] that was created with it.
#[derive(Debug)]
pub struct ClockHand(watch::Sender<Moved>);

impl Default for Clock {
    /// The clocks of this machine.
    fn default() -> Self {
        Self { started: Instant::now(), moved: None }
    }
}

impl Clock {
    /// The clocks of this machine, and a hand that can move them. For tests of long time spans, and for fault
    /// injection.
    pub fn movable() -> (Self, ClockHand) {
        let moved = watch::Sender::new(Moved::default());
        (Self { moved: Some(moved.clone()), ..Self::default() }, ClockHand(moved))
    }

    pub(crate) fn is_movable(&self) -> bool {
        self.moved.is_some()
    }

    /// Moves each movable clock forward once, even if several nodes share it.
    pub(crate) fn advance_all(clocks: &[Self], by_ms: u64) {
        let hands: Vec<_> = clocks.iter().filter_map(|clock| clock.moved.as_ref()).collect();
        for (at, hand) in hands.iter().enumerate() {
            if !hands[..at].iter().any(|earlier| earlier.same_channel(hand)) {
                hand.send_modify(|moved| moved.passed_ms = moved.passed_ms.saturating_add(by_ms));
            }
        }
    }

    /// The system clock, in milliseconds since the Unix epoch. It can jump.
    pub(crate) fn system_ms(&self) -> u64 {
        let Moved { passed_ms, system_offset_ms } = self.moved();
        super::clock::now_ms().saturating_add(passed_ms).saturating_add_signed(system_offset_ms)
    }

    /// The monotonic clock, in milliseconds since this value was created.
    pub(crate) fn monotonic_ms(&self) -> u64 {
        millis(self.started.elapsed()).saturating_add(self.moved().passed_ms)
    }

    /// The system clock minus the monotonic clock. Only a jump of the system clock changes it.
    pub(crate) fn system_offset_ms(&self) -> i64 {
        // Time that the hand added is in both clocks, so it cancels out.
        difference_ms(super::clock::now_ms(), millis(self.started.elapsed()))
            .saturating_add(self.moved().system_offset_ms)
    }

    fn moved(&self) -> Moved {
        self.moved.as_ref().map_or_else(Moved::default, |moved| *moved.borrow())
    }
}

impl ClockHand {
    /// Moves both clocks forward, and wakes sleepers whose time has come. It does not wait for them;
    /// [`Cluster::advance`](crate::Cluster::advance) does.
    pub fn advance(&self, by: Duration) {
        self.0.send_modify(|moved| moved.passed_ms = moved.passed_ms.saturating_add(millis(by)));
    }

    /// Sets the error of the system clock: positive if it is ahead. The monotonic clock does not change.
    pub fn set_offset_ms(&self, offset_ms: i64) {
        self.0.send_modify(|moved| moved.system_offset_ms = offset_ms);
    }
}

/// The cluster's time on one node: the monotonic clock plus an offset that the members have agreed on. A jump of the
/// system clock does not change it. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ClusterClock(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    machine: Clock,
    offset_ms: watch::Sender<i64>,
    is_compared: watch::Sender<bool>,
}

impl ClusterClock {
    /// Starts with the time of the system clock.
    pub fn new(machine: Clock) -> Self {
        let offset_ms = watch::Sender::new(machine.system_offset_ms());
        Self(Arc::new(Inner { machine, offset_ms, is_compared: watch::Sender::new(false) }))
    }

    pub fn machine(&self) -> &Clock {
        &self.0.machine
    }

    /// Milliseconds since the Unix epoch.
    pub fn now_ms(&self) -> u64 {
        self.0.machine.monotonic_ms().saturating_add_signed(self.offset_ms())
    }

    /// The cluster's time minus the monotonic clock.
    pub fn offset_ms(&self) -> i64 {
        *self.0.offset_ms.borrow()
    }

    pub fn set_offset_ms(&self, offset_ms: i64) {
        self.0.offset_ms.send_replace(offset_ms);
    }

    /// Records that the time was compared with the peers' clocks, if there are any. Owners may use it from now on.
    pub fn set_compared(&self) {
        self.0.is_compared.send_if_modified(|is_compared| !std::mem::replace(is_compared, true));
    }

    /// Waits for [`ClusterClock::set_compared`].
    pub async fn compared(&self) {
        // The channel cannot be closed, because `self` holds the sender.
        _ = self.0.is_compared.subscribe().wait_for(|is_compared| *is_compared).await;
    }

    /// Sleeps until `at_ms`, also if the time is corrected meanwhile.
    pub async fn sleep_until(&self, at_ms: u64) {
        let mut offset_ms = self.0.offset_ms.subscribe();
        let mut moved = self.0.machine.moved.as_ref().map(watch::Sender::subscribe);
        while let wait_ms @ 1.. = at_ms.saturating_sub(self.now_ms()) {
            tokio::select! {
                () = tokio::time::sleep(Duration::from_millis(wait_ms)) => {}
                _ = offset_ms.changed() => {}
                () = changed(&mut moved) => {}
            }
        }
    }
}

/// Waits until a hand moves the machine's clocks.
async fn changed(moved: &mut Option<watch::Receiver<Moved>>) {
    if let Some(moved) = moved
        && moved.changed().await.is_ok()
    {
        return;
    }
    std::future::pending().await
}

pub(crate) fn difference_ms(a_ms: u64, b_ms: u64) -> i64 {
    i64::try_from(i128::from(a_ms) - i128::from(b_ms)).unwrap_or(i64::MAX)
}

/// The end of a wait that begins now. A caller can pass any duration.
pub(crate) fn deadline_after(timeout: Duration) -> tokio::time::Instant {
    tokio::time::Instant::now() + timeout.min(WAIT_MAX)
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Milliseconds since the Unix epoch.
pub fn now_ms() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since.map_or(0, |d| u64::try_from(d.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: i64 = 3_600_000;
    const DAY: Duration = Duration::from_secs(24 * 3600);

    #[tokio::test]
    async fn who_sleeps_for_a_day_wakes_up_when_the_day_has_passed() {
        let (machine, hand) = Clock::movable();
        let clock = ClusterClock::new(machine);
        let started_ms = clock.now_ms();
        let sleeping = clock.clone();
        let sleeper = tokio::spawn(async move { sleeping.sleep_until(started_ms + 86_400_000).await });
        tokio::task::yield_now().await;
        hand.advance(DAY / 2);
        tokio::task::yield_now().await;
        assert!(!sleeper.is_finished(), "half a day is left");
        hand.advance(DAY / 2);
        tokio::time::timeout(Duration::from_secs(20), sleeper).await.expect("it is time").expect("no panic");
        assert!(clock.now_ms() >= started_ms + 86_400_000);
    }

    #[tokio::test]
    async fn who_sleeps_wakes_up_when_the_time_is_corrected() {
        let clock = ClusterClock::new(Clock::default());
        let (sleeping, in_an_hour) = (clock.clone(), clock.now_ms() + HOUR_MS.unsigned_abs());
        let sleeper = tokio::spawn(async move { sleeping.sleep_until(in_an_hour).await });
        tokio::task::yield_now().await;
        clock.set_offset_ms(clock.offset_ms() + HOUR_MS);
        tokio::time::timeout(Duration::from_secs(20), sleeper).await.expect("it is time").expect("no panic");
    }

    #[tokio::test]
    async fn what_is_past_is_not_waited_for() {
        let clock = ClusterClock::new(Clock::default());
        clock.sleep_until(clock.now_ms()).await;
        clock.sleep_until(0).await;
    }

    #[test]
    fn a_jump_of_the_system_clock_does_not_change_the_time() {
        let (machine, hand) = Clock::movable();
        let clock = ClusterClock::new(machine.clone());
        let (time_ms, system_ms) = (clock.now_ms(), machine.system_ms());
        for offset_ms in [HOUR_MS, -HOUR_MS] {
            hand.set_offset_ms(offset_ms);
            assert!(machine.system_ms().abs_diff(system_ms.saturating_add_signed(offset_ms)) < 60_000);
            assert!(clock.now_ms().abs_diff(time_ms) < 60_000);
        }
    }
}
