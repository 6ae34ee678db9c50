//! Durable storage of one node: the journal that all its Raft groups share, and the state store for checkpoints.
//!
//! ```text
//! submit(entries, votes, marks) ─▶ journal writer: gather ─▶ one append ─▶ fdatasync ─▶ every `done`
//!                                       ▲                                              │
//!                                       └───── the next group gathers meanwhile ◀──────┘
//! submit(state) ─▶ state writer: a sorted file ─▶ fsync ─▶ its name into sled ─▶ fdatasync ─▶ `done`
//! ```
//!
//! With [`StateEngine::Sled`], the state writer puts the pairs themselves into sled.
//!
//! Journal writes of one caller become durable in the order of submission, and so do state writes. To order one after
//! the other, wait for `done`.
//!
//! POISON-ON-FSYNC-FAILURE: a failed write closes the store. This and every later `done` gets the error, and no write
//! is retried. Reads then still show queued writes, so stop using the store.
//!
//! This crate knows nothing of Raft: entries, votes and purge marks are bytes to it. A *purge mark* says where a Raft
//! log was truncated.
//!
//! | module | purpose |
//! |---|---|
//! | `access` | restricts the data directory to its owner |
//! | `pipeline` | the bounded queue and the writer thread that all stores use |
//! | `admission` | checks writes before they are queued: sizes, consecutive indexes, no gaps |
//! | `journal` | the journal: its files, its writer, and the place of each entry |
//! | `state` | the state engine `runs`: sorted files, and readers that outlive merges |
//! | `sled_state` | the state engine `sled`: pairs in sled, with atomic writes and pins |
//! | `state_engine`, `any_state` | choose the engine of a directory, and open it |
//! | `purge` | the steps that remove deleted data from all files |
//! | `space` | free disk space: stops writes in time, and keeps a reserve |
//! | `disk`, `recover` | the store on disk, read, opened and checked |
//! | `format` | the format of the data directory |
//! | `set_aside` | moves away a store that its cluster refuses |
//! | `copy` | copies a closed store without changing it |
//! | `memory` | a store in memory that can lose unflushed writes |
//! | `faults` | disk faults for tests |
//!
//! docs/internals/storage-format.md has the bytes and the recovery rules.

#![warn(missing_docs)]

#[doc(hidden)]
pub mod __private;
mod access;
mod admission;
mod any_state;
#[cfg(any(test, fuzzing))]
#[cfg_attr(not(test), allow(dead_code, reason = "the fuzz target needs only a part"))]
mod conformance;
mod copy;
mod disk;
mod faults;
mod format;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod journal;
mod memory;
mod options;
mod pipeline;
mod purge;
mod recover;
mod set_aside;
mod sled_copy;
mod sled_state;
mod space;
mod state;
mod state_changes;
mod state_engine;
#[cfg(test)]
mod tests;

pub use access::create_data_dir;
pub use admission::{ENTRY_BYTES_MAX, MARK_BYTES_MAX, STATE_KEY_BYTES_MAX, STATE_VALUE_BYTES_MAX, WRITE_BYTES_MAX};
pub use copy::copy_store;
pub use disk::DiskStorage;
pub use faults::Faults;
pub use format::{FORMAT, FORMAT_MIN};
pub use journal::record::RECORD_BYTES_MAX;
pub use memory::{MemoryStorage, Steps};
pub use options::Options;
pub use purge::PurgeStep;
pub use set_aside::set_aside;
pub use space::{DiskSpace, DiskUsage};
pub use state_changes::StateChanges;
pub use state_engine::StateEngine;

use bytes::Bytes;
use quorate_entity::GroupId;
use std::{ops::Range, sync::Arc};

/// One log entry. `term` is a separate field, so that it can be read without decoding the payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntryRecord {
    /// The entry's index in its group's log.
    pub index: u64,
    /// The Raft term in which the entry was created.
    pub term: u64,
    /// The entry's contents, which this crate does not decode.
    pub payload: Bytes,
}

/// A put (`Some`) or a deletion (`None`) in the state store.
pub type StateChange = (Vec<u8>, Option<Bytes>);

/// A write to the journal or to the state store.
#[derive(Debug, Clone)]
pub enum Write {
    /// Append entries of consecutive indexes after the group's last entry. A group without entries and without a purge
    /// mark accepts any first index. Existing entries at or above the first index are replaced, as if truncated before.
    /// An append without entries is a barrier.
    Append {
        /// The group whose log gets the entries.
        group: GroupId,
        /// The entries, in the order of their indexes.
        entries: Vec<EntryRecord>,
    },
    /// Remove every entry with an index of `from` or above. It is no error if there is none.
    Truncate {
        /// The group whose log loses the entries.
        group: GroupId,
        /// The first index to remove.
        from: u64,
    },
    /// Replace the group's vote.
    Vote {
        /// The group that the vote belongs to.
        group: GroupId,
        /// The encoded vote.
        vote: Bytes,
    },
    /// Remove every entry with an index of `upto` or below. `mark` is the log id of `upto`, kept for
    /// [`GroupState::purged`]. `upto` may be past the last entry, after a snapshot was installed; the group's next
    /// entry is then `upto + 1`. A purge below the present mark changes nothing. If there is no mark yet, the purge
    /// must leave no gap before the first entry.
    Purge {
        /// The group whose log loses the entries.
        group: GroupId,
        /// The last index to remove.
        upto: u64,
        /// The encoded log id of the entry at `upto`.
        mark: Bytes,
    },
    /// Change the state store. The change is atomic once it is durable; until then, a reader may see a part of it. Of
    /// two changes to one key, the later one counts.
    State(Vec<StateChange>),
}

/// The state of one group in the journal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupState {
    /// The last vote that was written; `None` if there was none.
    pub vote: Option<Bytes>,
    /// The last purged index and its mark; `None` if nothing was purged.
    pub purged: Option<(u64, Bytes)>,
    /// Index range of the entries present. Without entries, it is empty and starts at the next index: after the purge
    /// mark, or at 0 if any index may come next.
    pub entries: Range<u64>,
}

/// Called once, from the writer thread, when the write is durable or has failed.
pub type Done = Box<dyn FnOnce(Result<(), Error>) + Send>;

/// A storage error. Every variant except [`Error::Refused`] and [`Error::WrongRow`] is final for this process.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The store cannot be used, for example because its directory is not writable or has another format.
    #[error("{path}: {detail}")]
    Unusable {
        /// The affected file or directory, or the name of a thread that could not start.
        path: String,
        /// The cause, for the operator.
        detail: String,
    },
    /// Another process has the store open.
    #[error("{path} is in use by another process")]
    InUse {
        /// The locked path.
        path: String,
    },
    /// Stored data is damaged.
    #[error("{place} is corrupt: {detail}")]
    Corrupt {
        /// The location of the damage.
        place: String,
        /// A description of the damage.
        detail: String,
    },
    /// The store has read a row as it was written, but the row makes no sense to its reader. This bars one replica, while
    /// other damage stops the node.
    // Replicas hash this text when they compare their rows, so all releases must have the same one.
    #[error("{place} is corrupt: {detail}")]
    WrongRow {
        /// The location of the row.
        place: String,
        /// A description of the fault.
        detail: String,
    },
    /// A failure has closed the store. All later writes fail, too.
    #[error("storage failed and is closed: {detail}")]
    Poisoned {
        /// The failure that closed the store.
        detail: String,
    },
    /// The write violates the contract of [`Write`] (a gap, a value over its limit). Nothing of it was stored, and the
    /// store continues to work.
    #[error("write refused: {detail}")]
    Refused {
        /// The rule that the request violates.
        detail: String,
    },
}

/// Reads the state store: its present state, or a pinned one ([`Storage::pin`]).
pub trait StateRead: Send + Sync + 'static {
    /// A value of the state store, as of the last write that the writer thread has applied.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// Up to `limit` pairs with `start <= key < end`, in key order.
    fn scan(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, Error>;
}

/// The journal and the state store of one node.
///
/// There are two implementations: one on disk, and one in memory that can lose unflushed writes. One conformance suite
/// tests both.
pub trait Storage: StateRead {
    /// Queues a write and returns at once. Blocks only while the bounded queue is full.
    fn submit(&self, write: Write, done: Done);

    /// Queues changes like a [`Write::State`]. By default, it copies them.
    fn submit_state(&self, changes: Box<dyn StateChanges>, done: Done) {
        self.submit(changes.into(), done);
    }

    /// Submits a write and blocks the thread until it is durable.
    fn write_blocking(&self, write: Write) -> Result<(), Error> {
        let (tx, rx) = std::sync::mpsc::channel();
        self.submit(write, Box::new(move |result| drop(tx.send(result))));
        rx.recv().unwrap_or_else(|_| Err(writer_is_gone()))
    }

    /// The state of `group` in the journal, including queued writes that are not durable yet.
    fn group(&self, group: GroupId) -> GroupState;

    /// The entries in `range`, in order. Absent entries are left out.
    fn entries(&self, group: GroupId, range: Range<u64>) -> Result<Vec<EntryRecord>, Error>;

    /// Index of the group's last entry in a segment that need not be kept any longer ([`Options::journal_kept`],
    /// [`Options::journal_kept_for`]). A segment can be removed only after its entries are purged.
    fn outdated(&self, group: GroupId) -> Option<u64>;

    /// True while outdated entries may stay for a replica that lacks them, because that is cheaper than a snapshot.
    #[doc(hidden)]
    fn may_keep_more(&self) -> bool {
        false
    }

    /// The disk space available to this store.
    fn space(&self) -> &DiskSpace;

    /// A view of the group's state as a reader sees it now: all keys that begin with the group's number, two bytes big
    /// endian. Later writes, merges and deletions do not change it.
    ///
    /// A pin delays nobody, but it uses disk space. Data that it reads and that was merged away since (at most the
    /// group's present size) is deleted when the pin is dropped. Drop the pin before the directory is opened again.
    /// If the disk gets short, the store deletes that data earlier, and the pin's reads return [`Error::Refused`].
    ///
    /// With [`StateEngine::Sled`], a pin keeps the replaced values in memory instead. Beyond 128 MiB, its reads return
    /// [`Error::Refused`].
    fn pin(&self, group: GroupId) -> Arc<dyn StateRead>;

    /// The format with which the store is marked. `None` for a store without files.
    fn format(&self) -> Option<u16> {
        None
    }

    /// Marks the store with a newer format, so that older builds refuse it. Blocks until the mark is durable. The first
    /// write to a store of a format before 6 raises it to 6.
    fn raise_format(&self, _format: u16) -> Result<(), Error> {
        Ok(())
    }

    /// Begins a step of a purge, and calls `done` at its end. It may block while it deletes files. After
    /// [`Error::Refused`], the step can be repeated. A store without files refuses every step.
    fn purge(&self, _step: PurgeStep, done: Done) {
        done(Err(Error::Refused { detail: "this store has no files to purge".into() }));
    }
}

impl dyn Storage {
    /// Submits a write and waits until it is durable.
    pub async fn write(&self, write: Write) -> Result<(), Error> {
        until_done(|done| self.submit(write, done)).await
    }

    /// Submits changes of the state store and waits until they are durable.
    pub async fn write_state(&self, changes: Box<dyn StateChanges>) -> Result<(), Error> {
        until_done(|done| self.submit_state(changes, done)).await
    }
}

async fn until_done(submit: impl FnOnce(Done)) -> Result<(), Error> {
    let (tx, rx) = tokio::sync::oneshot::channel();
    submit(Box::new(move |result| drop(tx.send(result))));
    rx.await.unwrap_or_else(|_| Err(writer_is_gone()))
}

fn writer_is_gone() -> Error {
    Error::Poisoned { detail: "the writer thread is gone".into() }
}
