//! Counts the memory of clients' requests in progress against a budget.
//!
//! Each request has an [`Account`]. The HTTP interface adds its parsed body and its response, and the runtime adds the
//! data that it reads from the shards. The sizes are estimates.
//!
//! - A request waits for memory only while it holds none, so requests never wait for each other in a circle.
//! - A request leaves room for smaller ones.
//! - REFUSED-MEANS-UNCHANGED: the steps of a request that may have changed something are never refused.

#[cfg(test)]
mod tests;

use super::may_have_changed;
use crate::request::Unavailable;
use parking_lot::Mutex;
use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};
use tokio::sync::Notify;

/// A request may use this much without an account of it: the share of its connection covers that.
pub const UNCOUNTED_BYTES: usize = 16 << 10;
/// Data from a shard is in memory as it arrived, decoded, and as the response.
const READ_COPIES: usize = 3;
/// The memory for the largest page of a list. A request that reads more keeps no more at a time.
const READ_BYTES_MAX: usize = READ_COPIES * (4 << 20);
/// During a long wait, a request keeps 1/8 of its memory. It has dropped the copies of its body by then.
const WAITING_SHARE: usize = 8;

tokio::task_local! {
    static CURRENT: Account;
}

/// Memory that requests share.
#[derive(Debug)]
pub struct Budget {
    bytes_max: usize,
    used_bytes: AtomicUsize,
    released: Notify,
    /// A queue for each power of two, so that a request does not wait behind much larger ones.
    queues: [tokio::sync::Mutex<()>; usize::BITS as usize + 1],
}

/// The memory of one request. It is released when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct Account(Arc<Holder>);

#[derive(Debug)]
struct Holder {
    budget: Arc<Budget>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    held_bytes: usize,
    /// The memory for the data that was read, since the last long wait or the last part of the response.
    read_bytes: usize,
    stage: Stage,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The request is a write, or may have changed something.
    #[default]
    Writing,
    Reading,
    /// A step of a read has found no room.
    Refused,
    /// The response has begun, and reads its further parts.
    Streaming,
}

impl Budget {
    /// Creates a budget of `bytes_max` bytes. It does not allocate them.
    pub fn new(bytes_max: usize) -> Arc<Self> {
        let queues = std::array::from_fn(|_| tokio::sync::Mutex::default());
        Arc::new(Self { bytes_max, used_bytes: AtomicUsize::new(0), released: Notify::new(), queues })
    }

    /// Opens the account of a request.
    pub fn account(self: &Arc<Self>, is_read: bool) -> Account {
        let stage = if is_read { Stage::Reading } else { Stage::Writing };
        Account(Arc::new(Holder { budget: self.clone(), state: Mutex::new(State { stage, ..State::default() }) }))
    }

    /// A larger estimate counts as half of the budget, so that every request can have its turn.
    fn capped(&self, bytes: usize) -> usize {
        bytes.min(self.bytes_max / 2)
    }

    /// A request must leave as much free as it takes, up to an eighth of the budget.
    fn usable_by(&self, bytes: usize) -> usize {
        self.bytes_max - bytes.min(self.bytes_max / 8)
    }

    /// Changes the memory of one request, unless it grows and all requests would then use more than `used_max`.
    fn resize(&self, held_bytes: &mut usize, bytes: usize, used_max: usize) -> bool {
        if bytes > *held_bytes {
            let grow = |used: usize| used.checked_add(bytes - *held_bytes).filter(|used| *used <= used_max);
            if self.used_bytes.try_update(Ordering::AcqRel, Ordering::Acquire, grow).is_err() {
                return false;
            }
        } else if bytes < *held_bytes {
            self.used_bytes.fetch_sub(*held_bytes - bytes, Ordering::AcqRel);
            self.released.notify_waiters();
        }
        *held_bytes = bytes;
        true
    }
}

impl Account {
    /// The account of the request that this Tokio task handles.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    /// Runs a route with this as the current account.
    pub fn during<F: Future>(self, route: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, route)
    }

    /// Releases the account's memory, and waits until it has `bytes`. The caller sets the deadline.
    pub async fn reserve(&self, bytes: usize) {
        self.try_hold(0);
        let budget = &self.0.budget;
        let bytes = budget.capped(bytes);
        let _turn = budget.queues[bytes.leading_zeros() as usize].lock().await;
        loop {
            let mut released = pin!(budget.released.notified());
            released.as_mut().enable();
            if self.try_hold(bytes) {
                return;
            }
            released.await;
        }
    }

    /// Waits until no step of a read can be refused. The caller sets the deadline.
    pub async fn reserve_for_any_read(&self) {
        self.reserve(READ_BYTES_MAX).await;
    }

    /// Makes `bytes` the account's memory. Returns `false`, and changes nothing, if there is no room.
    pub fn try_hold(&self, bytes: usize) -> bool {
        let budget = &self.0.budget;
        budget.resize(&mut self.0.state.lock().held_bytes, bytes, budget.usable_by(bytes))
    }

    /// Makes the size of the response the account's memory. Returns `false` if there is no room, or if a step of the read
    /// was refused. The response to a write cannot be made again, so those may fill the budget twice.
    pub fn try_hold_response(&self, bytes: usize) -> bool {
        let budget = &self.0.budget;
        let state = &mut *self.0.state.lock();
        let bytes = if bytes > UNCOUNTED_BYTES { bytes } else { 0 };
        match state.stage {
            Stage::Refused => false,
            Stage::Reading => budget.resize(&mut state.held_bytes, budget.capped(bytes), budget.usable_by(bytes)),
            Stage::Writing | Stage::Streaming => {
                budget.resize(&mut state.held_bytes, bytes.min(budget.bytes_max), budget.bytes_max.saturating_mul(2))
            }
        }
    }

    /// Keeps the memory of the data that was read for a response that is sent in parts. Returns `false` if a step was
    /// refused.
    pub fn try_begin_stream(&self) -> bool {
        let state = &mut *self.0.state.lock();
        if state.stage == Stage::Refused {
            return false;
        }
        state.stage = Stage::Streaming;
        self.0.keep_only_read(state);
        state.read_bytes = 0;
        true
    }

    /// Polls a response that is sent in parts. When it waits, or has read new data, it has dropped the earlier data.
    pub fn during_part<T>(&self, poll: impl FnOnce() -> std::task::Poll<T>) -> std::task::Poll<T> {
        let part = CURRENT.sync_scope(self.clone(), poll);
        let state = &mut *self.0.state.lock();
        if state.stage == Stage::Streaming && (part.is_pending() || state.read_bytes > 0) {
            self.0.keep_only_read(state);
        }
        if part.is_ready() {
            state.read_bytes = 0;
        }
        part
    }

    /// Says that the request has changed something, although its method is that of a read.
    pub fn note_change(&self) {
        self.0.state.lock().stage = Stage::Writing;
    }

    /// True if the request has changed nothing, so that it can be refused or repeated.
    pub fn is_read(&self) -> bool {
        matches!(self.0.state.lock().stage, Stage::Reading | Stage::Refused)
    }

    /// True if the account has no memory.
    pub fn is_empty(&self) -> bool {
        self.0.state.lock().held_bytes == 0
    }
}

impl Holder {
    fn add_read(&self, bytes: usize) -> bool {
        let state = &mut *self.state.lock();
        if state.stage == Stage::Writing || may_have_changed() {
            return true;
        }
        state.read_bytes = self.budget.capped((state.read_bytes + bytes * READ_COPIES).min(READ_BYTES_MAX));
        if state.read_bytes <= state.held_bytes.max(UNCOUNTED_BYTES) {
            return true;
        }
        if state.stage == Stage::Streaming {
            return self.budget.resize(
                &mut state.held_bytes,
                state.read_bytes,
                self.budget.bytes_max.saturating_mul(2),
            );
        }
        let fits = self.budget.resize(&mut state.held_bytes, state.read_bytes, self.budget.usable_by(state.read_bytes));
        if !fits {
            state.stage = Stage::Refused;
        }
        fits
    }

    fn keep_only_read(&self, state: &mut State) {
        let bytes = state.read_bytes.min(state.held_bytes);
        self.budget.resize(&mut state.held_bytes, bytes, 0);
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.budget.resize(&mut self.state.get_mut().held_bytes, 0, 0);
    }
}

/// Counts data that has arrived from a shard for the present request, if there is one.
///
/// # Errors
/// There is no room. The caller must drop the data.
pub(crate) fn count_read(bytes: usize) -> Result<(), Unavailable> {
    if CURRENT.try_with(|account| account.0.add_read(bytes)).unwrap_or(true) {
        Ok(())
    } else {
        Err(Unavailable::Overloaded { limit: "http.body_memory_max".into() })
    }
}

/// Releases most memory of the present request, which begins a long wait.
pub(super) fn release_for_wait() {
    _ = CURRENT.try_with(|Account(holder)| {
        let state = &mut *holder.state.lock();
        let bytes = state.held_bytes / WAITING_SHARE;
        holder.budget.resize(&mut state.held_bytes, bytes, 0);
        state.read_bytes = 0;
    });
}
