//! Named latches that block the code of entities and handlers until a test opens them.

use super::nodes::{PATIENCE, until};
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;

/// The closed latches, with the number of threads that have arrived.
static CLOSED: Mutex<BTreeMap<String, usize>> = Mutex::new(BTreeMap::new());
static OPENED: Condvar = Condvar::new();

/// A latch that is closed until it is dropped.
pub struct Latch(String);

impl Latch {
    pub fn close(name: impl Into<String>) -> Self {
        let name = name.into();
        CLOSED.lock().insert(name.clone(), 0);
        Self(name)
    }

    pub async fn blocks(&self, threads: usize) {
        until(&format!("{threads} threads at `{}`", self.0), async || CLOSED.lock()[&self.0] >= threads).await;
    }
}

impl Drop for Latch {
    fn drop(&mut self) {
        CLOSED.lock().remove(&self.0);
        OPENED.notify_all();
    }
}

/// Blocks the thread while the latch is closed.
pub fn pass(name: &str) {
    let mut closed = CLOSED.lock();
    if let Some(arrived) = closed.get_mut(name) {
        *arrived += 1;
    }
    // A runtime whose threads are all blocked has no timers, so its test could not fail by itself.
    let waited = OPENED.wait_while_for(&mut closed, |closed| closed.contains_key(name), PATIENCE);
    assert!(!waited.timed_out(), "the latch `{name}` was not opened");
}
