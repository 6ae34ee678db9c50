//! A yield that cannot be trapped by a blocked thread, and the pace of yields in long work.
//!
//! Tokio keeps a task that has yielded in a list of its worker thread, from which no other worker can take it. If an
//! app's code blocks that thread next, the task waits just as long. [`wake_all`] moves it to another worker.

use std::time::Duration;
use tokio::{sync::Notify, time::Instant};

/// Longest work between two yields of a [`Pace`], apart from its last step.
const WORK_MAX: Duration = Duration::from_millis(10);

static BLOCKED: Notify = Notify::const_new();

/// Gives work in many small steps a fair part of a busy thread.
///
/// A yield on a busy node takes far longer than a step, so work that yields after each step hardly advances. This work
/// goes on for half as long as its last yield took. On an idle node, it yields after each step.
#[derive(Debug, Default)]
pub struct Pace {
    work_until: Option<Instant>,
}

impl Pace {
    /// Call this after each step. It lets other tasks run if the work has had its part.
    pub async fn step(&mut self) {
        let began = Instant::now();
        if self.is_due(began) {
            yield_now().await;
            self.note_yield(began, Instant::now());
        }
    }

    fn is_due(&self, now: Instant) -> bool {
        self.work_until.is_none_or(|until| now >= until)
    }

    fn note_yield(&mut self, began: Instant, ended: Instant) {
        self.work_until = Some(ended + ((ended - began) / 2).min(WORK_MAX));
    }
}

/// Like [`tokio::task::yield_now`], but also ends with [`wake_all`].
pub async fn yield_now() {
    tokio::select! {
        biased;
        () = BLOCKED.notified() => {}
        () = tokio::task::yield_now() => {}
    }
}

/// Wakes all tasks that wait in [`yield_now`]. Call it when a worker thread is blocked.
pub fn wake_all() {
    BLOCKED.notify_waiters();
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of yields in 1,000 steps of 100 µs, if each yield takes this long.
    fn yields(wait_ms: u64) -> usize {
        let mut pace = Pace::default();
        let mut now = Instant::now();
        let mut count = 0;
        for _ in 0..1000 {
            now += Duration::from_micros(100);
            if pace.is_due(now) {
                let began = now;
                now += Duration::from_millis(wait_ms);
                pace.note_yield(began, now);
                count += 1;
            }
        }
        count
    }

    #[test]
    fn work_between_yields_grows_with_their_wait_up_to_a_limit() {
        assert_eq!([0, 2, 20, 500].map(yields), [1000, 100, 10, 10]);
    }
}
