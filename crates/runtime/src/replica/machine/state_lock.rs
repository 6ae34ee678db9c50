//! The lock of a replica's applied state.
//!
//! APP-CODE-NEVER-STALLS-RAFT: `evolve`, `rows` and `check` run under this lock. If one of them blocks, the Tokio tasks
//! that wait for the lock must not block the other workers of the runtime, too.

use crate::replica::registry::app_code::hand_off;
use parking_lot::{Mutex, MutexGuard};
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

/// Maximum time for which a worker waits for the lock.
const WORKER_WAIT_MAX: Duration = Duration::from_millis(50);

pub struct StateLock<T> {
    state: Mutex<T>,
    /// True if a wait has reached [`WORKER_WAIT_MAX`], and has not ended.
    is_stuck: AtomicBool,
}

impl<T> StateLock<T> {
    pub fn new(state: T) -> Self {
        Self { state: Mutex::new(state), is_stuck: AtomicBool::new(false) }
    }

    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.state.try_lock().unwrap_or_else(|| self.wait())
    }

    #[cold]
    fn wait(&self) -> MutexGuard<'_, T> {
        if !self.is_stuck.load(Ordering::Relaxed)
            && let Some(state) = self.state.try_lock_for(WORKER_WAIT_MAX)
        {
            return state;
        }
        self.is_stuck.store(true, Ordering::Relaxed);
        let state = hand_off(|| self.state.lock());
        self.is_stuck.store(false, Ordering::Relaxed);
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Arc, mpsc};

    #[test]
    fn tasks_that_wait_for_the_lock_leave_the_only_worker_free() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().expect("a runtime");
        let (lock, (began, beginnings)) = (Arc::new(StateLock::new(0)), mpsc::channel());
        let held = lock.lock();
        let waiters: Vec<_> = (0..3)
            .map(|_| {
                let (lock, began) = (lock.clone(), began.clone());
                runtime.spawn(async move {
                    began.send(()).expect("the test waits");
                    *lock.lock() += 1;
                })
            })
            .collect();
        for _ in &waiters {
            beginnings.recv_timeout(Duration::from_secs(60)).expect("the next task runs");
        }
        drop(held);
        runtime.block_on(futures::future::try_join_all(waiters)).expect("no panic");
        assert_eq!(*lock.lock(), 3);
    }
}
