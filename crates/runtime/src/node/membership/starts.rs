//! The catalog counts the starts on each data directory, so that it recognises an older copy (ONE-INCARNATION).

use crate::catalog::{LastStart, Start};
use parking_lot::Mutex;
use quorate_storage::{self as storage, Storage};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

/// The start of this process.
pub struct ThisStart {
    /// Random number of this process.
    pub boot_id: u64,
    start: Mutex<Start>,
    is_counted: AtomicBool,
}

impl ThisStart {
    /// `restart` is `None` for an empty data directory, whose first start is counted when it joins.
    pub fn new(boot_id: u64, restart: Option<Start>) -> Self {
        let is_counted = AtomicBool::new(restart.is_none());
        Self { boot_id, start: Mutex::new(restart.unwrap_or(Start::FIRST)), is_counted }
    }

    /// This start, as it is sent to the catalog to be counted.
    pub fn get(&self) -> Start {
        *self.start.lock()
    }

    /// True once the catalog has counted this start.
    pub fn is_counted(&self) -> bool {
        self.is_counted.load(Ordering::Acquire)
    }

    /// Records that the catalog has counted a start on this directory.
    pub async fn note_counted(&self, start: Start, storage: &Arc<dyn Storage>) -> Result<(), storage::Error> {
        let number = start.after + 1;
        if start.claim == self.boot_id {
            LastStart { number, claim: None }.save(storage).await?;
            tracing::info!(incarnation = number, "the cluster has counted this start");
            self.is_counted.store(true, Ordering::Release);
            return Ok(());
        }
        // The counted start was that of an earlier process, which ended before it knew. This process needs its own
        // number.
        LastStart { number, claim: Some(self.boot_id) }.save(storage).await?;
        *self.start.lock() = Start { after: number, claim: self.boot_id };
        Ok(())
    }
}
