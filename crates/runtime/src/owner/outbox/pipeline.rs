//! Keeps the order of the tells of one pair that are in their receiver's mailbox together.
//!
//! The receiver decides a tell before the one in front of it is committed. That keeps TELLS-IN-ORDER:
//!
//! - If the earlier tell was proposed, the later one follows it in the log, or is lost with it (SESSION-IN-ORDER).
//! - If it was not, it has failed the pipeline before the actor takes the next command. The later one is then cancelled.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

const NO_FAILURE: u64 = u64::MAX;

/// The lowest number of a tell that was not settled. Clones share it.
#[derive(Clone)]
pub struct Pipeline(Arc<AtomicU64>);

impl Default for Pipeline {
    fn default() -> Self {
        Self(Arc::new(AtomicU64::new(NO_FAILURE)))
    }
}

impl Pipeline {
    /// Cancels the tells after this one.
    pub fn fail(&self, number: u64) {
        self.0.fetch_min(number, Ordering::AcqRel);
    }

    pub fn has_failed(&self) -> bool {
        self.0.load(Ordering::Acquire) != NO_FAILURE
    }

    /// True if the tell must not be decided, because an earlier one has failed.
    pub fn cancels(&self, number: u64) -> bool {
        self.0.load(Ordering::Acquire) < number
    }
}
