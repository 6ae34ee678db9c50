//! Collects the parts of a pinned shard in numbered batches.
//!
//! A request waits behind the clients' requests on a busy node, whatever its size. So one request gets many parts, and
//! several requests are in progress at once. They may arrive in any order.

use super::{Part, Pinned};
use quorate_storage::Error;
use std::collections::BTreeMap;

/// Maximum size of the chunks in a batch, in bytes. A larger chunk has a batch of its own. A batch must not fill the
/// default `transport.pipe`, because Raft messages would then wait for it.
pub const BATCH_BYTES_MAX: usize = 768 << 10;
/// Maximum number of batches of one shard that are requested and not received yet.
pub const BATCHES_IN_FLIGHT: usize = 3;
/// A part without a chunk has read entities. A batch may have two such parts, and one more for this many bytes of its size.
const BYTES_PER_EMPTY_PART: usize = 128 << 10;

/// The batches of one pass over a pinned shard.
#[derive(Default)]
pub struct Batches {
    /// The number of the next batch to read.
    next: u64,
    /// The place after the last part that was read. `None` before the first part, and after the last one.
    after: Option<Vec<u8>>,
    /// The part for which the last batch had no room.
    waiting: Option<Part>,
    /// The batches that were read because a request overtook theirs.
    ready: BTreeMap<u64, Vec<Part>>,
    has_ended: bool,
    /// The reader has lost its place with this error.
    error: Option<Error>,
}

impl Batches {
    /// The batch with this number. `None` if it is past the end, too far ahead, or was taken before.
    pub fn take(&mut self, pinned: &Pinned, number: u64, bytes_max: usize) -> Result<Option<Vec<Part>>, Error> {
        if let Some(error) = &self.error {
            return Err(error.clone());
        }
        let oldest = self.ready.keys().next().copied().unwrap_or(self.next);
        if number >= oldest + BATCHES_IN_FLIGHT as u64 {
            return Ok(None);
        }
        while self.next <= number && !self.has_ended {
            let read = self.read(pinned, bytes_max.min(BATCH_BYTES_MAX));
            let batch = read.inspect_err(|error| self.error = Some(error.clone()))?;
            self.ready.insert(self.next, batch);
            self.next += 1;
        }
        Ok(self.ready.remove(&number))
    }

    /// True if all batches of the shard were taken.
    pub fn is_done(&self) -> bool {
        self.has_ended && self.ready.is_empty()
    }

    fn read(&mut self, pinned: &Pinned, bytes_max: usize) -> Result<Vec<Part>, Error> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        let mut empty_parts_left = 2 + bytes_max / BYTES_PER_EMPTY_PART;
        while empty_parts_left > 0 && !self.has_ended {
            let part = match self.waiting.take() {
                Some(part) => part,
                None => pinned.part(self.after.as_deref())?,
            };
            bytes += part.chunk.len();
            if bytes > bytes_max && !batch.is_empty() {
                self.waiting = Some(part);
                break;
            }
            empty_parts_left -= usize::from(part.chunk.is_empty());
            self.after.clone_from(&part.next);
            self.has_ended = part.next.is_none();
            batch.push(part);
        }
        Ok(batch)
    }
}
