//! Disk faults, injected through a handle that a store gets when it is built. Tests hold back a flush or make it fail;
//! chaos tests also make the disk slow or full.
//!
//! A production store gets [`Faults::none`], which costs one check for `None` per group commit.

use super::Error;
use parking_lot::{Condvar, Mutex};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// A handle that injects faults between writing and syncing. Clones share the same faults.
#[derive(Debug, Clone, Default)]
pub struct Faults(Option<Arc<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    held: bool,
    /// Only flushes of the state store wait.
    state_held: bool,
    /// Number of flushes that wait.
    waiting: usize,
    fail_next: Option<String>,
    /// Extra time that every sync takes.
    slow: Duration,
    full: bool,
    /// Upper limit of the free disk space that is reported.
    free_bytes: Option<u64>,
}

impl Faults {
    /// A handle that cannot inject faults.
    pub const fn none() -> Self {
        Self(None)
    }

    /// A handle that can inject faults, as can its clones.
    pub fn armed() -> Self {
        Self(Some(Arc::default()))
    }

    /// Makes every flush wait until [`Faults::release`] or until the store is dropped.
    pub fn hold(&self) {
        self.change(|state| state.held = true);
    }

    /// Makes every flush of the state store wait. The journal's flushes continue.
    pub fn hold_state(&self) {
        self.change(|state| state.state_held = true);
    }

    /// Lets held flushes continue, and ends all holds and delays.
    pub fn release(&self) {
        self.change(|state| (state.held, state.state_held, state.slow) = (false, false, Duration::ZERO));
    }

    /// Makes the next flush fail with `detail`, as a failed fsync would.
    pub fn fail_next(&self, detail: &str) {
        self.change(|state| state.fail_next = Some(detail.to_owned()));
    }

    /// Cancels [`Faults::fail_next`] if no flush has failed yet.
    pub fn forgive(&self) {
        self.change(|state| state.fail_next = None);
    }

    /// Makes every flush take this much longer. Zero removes the delay.
    pub fn slow_down(&self, by: Duration) {
        self.change(|state| state.slow = by);
    }

    /// Makes writes fail for lack of disk space; `false` ends that.
    pub fn fill_up(&self, full: bool) {
        self.change(|state| state.full = full);
    }

    /// Limits the free disk space that is reported; `None` ends that.
    pub fn limit_free_space(&self, free_bytes: Option<u64>) {
        self.change(|state| state.free_bytes = free_bytes);
    }

    pub(super) fn free_bytes(&self) -> Option<u64> {
        self.0.as_ref().and_then(|inner| inner.state.lock().free_bytes)
    }

    /// Returns `true` while a flush waits. Its writes have left the queue but are not durable.
    pub fn is_holding(&self) -> bool {
        self.0.as_ref().is_some_and(|inner| inner.state.lock().waiting > 0)
    }

    /// Called by a writer thread before it writes.
    pub(super) fn before_write(&self) -> Result<(), Error> {
        match &self.0 {
            Some(inner) if inner.state.lock().full => {
                Err(Error::Poisoned { detail: "the append failed: no space left on device (an injected fault)".into() })
            }
            _ => Ok(()),
        }
    }

    /// Called by the journal's writer thread before it syncs.
    pub(super) fn before_sync(&self) -> Result<(), Error> {
        self.wait_while(|state| state.held)
    }

    /// Like [`Faults::before_sync`], for the state store.
    pub(super) fn before_state_sync(&self) -> Result<(), Error> {
        self.wait_while(|state| state.held || state.state_held)
    }

    fn wait_while(&self, is_held: impl Fn(&State) -> bool) -> Result<(), Error> {
        let Some(inner) = &self.0 else { return Ok(()) };
        let mut state = inner.state.lock();
        state.waiting += 1;
        while is_held(&state) {
            inner.changed.wait(&mut state);
        }
        let began = Instant::now();
        while began.elapsed() < state.slow {
            let ends = began + state.slow;
            inner.changed.wait_until(&mut state, ends);
        }
        state.waiting -= 1;
        match state.fail_next.take() {
            Some(detail) => Err(Error::Poisoned { detail }),
            None => Ok(()),
        }
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        if let Some(inner) = &self.0 {
            change(&mut inner.state.lock());
            inner.changed.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_disk_takes_its_time_until_it_is_released() {
        let faults = Faults::armed();
        let slow = Duration::from_millis(60);
        faults.slow_down(slow);
        let began = Instant::now();
        faults.before_sync().expect("slow, not broken");
        assert!(began.elapsed() >= slow);
        faults.slow_down(Duration::from_secs(3600));
        let theirs = faults.clone();
        let waiting = std::thread::spawn(move || theirs.before_state_sync());
        while !faults.is_holding() {
            std::thread::yield_now();
        }
        faults.release();
        waiting.join().expect("it ends").expect("not broken");
    }

    #[test]
    fn a_full_disk_takes_no_write_until_there_is_space() {
        let faults = Faults::armed();
        faults.fill_up(true);
        let refused = faults.before_write().expect_err("full").to_string();
        assert!(refused.contains("no space left"), "{refused}");
        faults.fill_up(false);
        faults.before_write().expect("space again");
        faults.fail_next("x");
        faults.forgive();
        faults.before_sync().expect("forgiven");
    }

    #[test]
    fn a_store_of_production_has_no_faults() {
        let faults = Faults::none();
        faults.fill_up(true);
        faults.fail_next("x");
        faults.slow_down(Duration::from_secs(3600));
        faults.before_write().expect("no fault");
        faults.before_sync().expect("no fault");
    }
}
