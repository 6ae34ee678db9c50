//! [`Memory`]: the three budgets that the requests of a node share. Each has the size `http.body_memory_max`.
//!
//! | budget | counts | without room |
//! |---|---|---|
//! | bodies | the bytes of request bodies, while they arrive and until they are dropped | the request is refused |
//! | work | parsed bodies, the data that reads collect, and responses until they are sent | the request waits |
//! | heads | the requests of HTTP/2, of which one connection can have many | the request is refused |
//!
//! They are separate, because a request keeps its head and its body while it waits for the memory to work on them.
//!
//! A complete request can wait, because the node itself soon ends the work of the others. It waits only while it holds
//! no memory for work, so no two requests wait for each other.
//!
//! The size of a read is unknown in advance, and reserving the largest size would allow only a few reads at a time. So
//! a read counts its data as it arrives, and begins again with a reservation if the budget is full. A counting
//! allocator would be exact, but it cannot refuse a request, and it would slow down every allocation.

use super::problem::{Code, Problem};
use axum::{extract::Request, http::Version};
use quorate_runtime::__private::memory::{Account, Budget, UNCOUNTED_BYTES};
use std::{sync::Arc, time::Duration};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum time for which a request waits for memory.
pub const WAIT_MAX: Duration = Duration::from_millis(2500);
/// The tasks and buffers of a request of HTTP/2, without its headers.
const STREAM_BYTES: usize = 4 << 10;
/// Small limits on bodies do not lower the number of requests below this budget.
const HEADS_BYTES_MIN: usize = 16 << 20;
/// An entry in a map of headers, without its name and its value.
const HEADER_BYTES: usize = 96;
/// A body is copied into its parsed form, a command, an event, a state, a reply and a response.
const BODY_COPIES: usize = 6;
/// A parsed value of JSON, in a list that has doubled its capacity.
const VALUE_BYTES: usize = 64;
/// A parsed object of JSON: a node of a map, or a struct.
const OBJECT_BYTES: usize = 512;
/// A body up to this size is not examined.
const SMALL_BODY_BYTES: usize = 2 << 10;

/// The memory that all requests of a node share. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Memory(Arc<Budgets>);

#[derive(Debug)]
struct Budgets {
    /// One permit per byte.
    bodies: Arc<Semaphore>,
    work: Arc<Budget>,
    heads: Arc<Budget>,
}

impl Memory {
    /// Creates budgets of `bytes_max` bytes. It does not allocate them.
    pub fn new(bytes_max: u64) -> Self {
        let bytes = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        let bodies = Arc::new(Semaphore::new(bytes.min(Semaphore::MAX_PERMITS)));
        Self(Arc::new(Budgets { bodies, work: Budget::new(bytes), heads: Budget::new(bytes.max(HEADS_BYTES_MIN)) }))
    }

    /// Takes memory for one body. It is released when the permit is dropped.
    ///
    /// # Errors
    /// 503 if not enough is left.
    pub fn take(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Problem> {
        // No request can ask for more than `u32::MAX` bytes.
        let wanted = u32::try_from(bytes).ok().filter(|_| bytes <= self.free_for_bodies());
        wanted.and_then(|bytes| self.0.bodies.clone().try_acquire_many_owned(bytes).ok()).ok_or_else(full)
    }

    /// Takes more memory for a body, which can then hold at most as much as remains free.
    pub(super) fn take_more(&self, held: &mut OwnedSemaphorePermit, bytes: usize) -> Result<(), Problem> {
        let left = self.free_for_bodies().saturating_sub(bytes);
        if held.num_permits() + bytes > left {
            return Err(full());
        }
        held.merge(self.take(bytes)?);
        Ok(())
    }

    pub(super) fn free_for_bodies(&self) -> usize {
        self.0.bodies.available_permits()
    }

    /// Opens the account for the work on a request.
    pub(crate) fn account(&self, is_read: bool) -> Account {
        self.0.work.account(is_read)
    }

    /// Takes memory for a request of HTTP/2 itself. One of HTTP/1 needs none, because its connection is counted.
    ///
    /// # Errors
    /// 503 if not enough is left.
    pub fn take_head(&self, request: &Request) -> Result<Option<Account>, Problem> {
        if request.version() != Version::HTTP_2 {
            return Ok(None);
        }
        let headers = request.headers().iter().map(|(name, value)| HEADER_BYTES + name.as_str().len() + value.len());
        let target = request.uri().path_and_query().map_or(0, |target| target.as_str().len());
        let head = self.0.heads.account(false);
        // Routes copy the headers and parse the query.
        if head.try_hold(STREAM_BYTES + 2 * (headers.sum::<usize>() + target)) { Ok(Some(head)) } else { Err(full()) }
    }
}

/// Waits until the present request has the memory to parse this JSON and to act on it.
///
/// # Errors
/// 503 after [`WAIT_MAX`].
pub(super) async fn reserve_for_json(json: &[u8]) -> Result<(), Problem> {
    if json.len() > SMALL_BODY_BYTES
        && let bytes @ UNCOUNTED_BYTES.. = parsed_bytes(json)
        && let Some(account) = Account::current()
    {
        Box::pin(tokio::time::timeout(WAIT_MAX, account.reserve(bytes))).await.map_err(|_| full())?;
    }
    Ok(())
}

/// The refusal of a request that has changed nothing.
pub(crate) fn full() -> Problem {
    let detail = "other requests use all memory that `http.body_memory_max` allows; nothing happened";
    Problem::new(Code::BodyMemoryFull, detail).retry_after(1)
}

/// An estimate that also counts the punctuation in strings, because that is faster than to find the strings.
fn parsed_bytes(json: &[u8]) -> usize {
    let mut values = 0;
    let mut objects = 0;
    // Counts that fit into a byte let the compiler examine many bytes at once.
    for part in json.chunks(128) {
        values += usize::from(part.iter().map(|byte| u8::from(matches!(byte, b',' | b'['))).fold(0, u8::wrapping_add));
        objects += usize::from(part.iter().map(|byte| u8::from(*byte == b'{')).fold(0, u8::wrapping_add));
    }
    json.len() * BODY_COPIES + values * VALUE_BYTES + objects * OBJECT_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;

    #[test]
    fn json_counts_with_its_values_and_not_only_with_its_size() {
        assert_eq!(parsed_bytes(&[b'x'; 3000]), 18_000);
        assert!(parsed_bytes("[],".repeat(1000).as_bytes()) > 1000 * 2 * size_of::<serde_json::Value>());
        assert!(parsed_bytes("{},".repeat(1000).as_bytes()) > 1000 * OBJECT_BYTES);
    }

    #[test]
    fn requests_of_http2_count_with_their_headers() {
        let memory = Memory::new(1 << 20);
        let head = |version, bytes| {
            let request = Request::get("/").version(version).header("x-large", "x".repeat(bytes));
            memory.take_head(&request.body(Body::empty()).expect("a request"))
        };
        let large: Vec<_> = std::iter::from_fn(|| head(Version::HTTP_2, 60_000).ok()).collect();
        assert_eq!(large.len(), 133, "each counts with 124 kB");
        assert!(head(Version::HTTP_2, 10).is_ok_and(|head| head.is_some()));
        assert!(head(Version::HTTP_11, 60_000).is_ok_and(|head| head.is_none()));
    }
}
