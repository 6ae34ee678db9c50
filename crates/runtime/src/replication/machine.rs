//! The interface of a replicated state machine. It hides openraft.

use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_storage as storage;

/// A position in a group's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct Position {
    /// The Raft term in which the entry was created.
    pub term: u64,
    /// The entry's index in the log.
    pub index: u64,
}

/// The last applied position, and the voters at that position (opaque to the machine).
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Applied {
    /// `None` before the first entry is applied.
    pub position: Option<Position>,
    /// The membership in replication's own encoding. Empty at first.
    pub membership: Vec<u8>,
}

/// A committed entry for the machine.
#[derive(Debug, Clone)]
pub struct CommittedEntry {
    /// The entry's term and index.
    pub position: Position,
    /// The entry's contents.
    pub kind: EntryKind,
}

/// The contents of a log entry.
#[derive(Debug, Clone)]
pub enum EntryKind {
    /// Marks the start of an owner's term.
    Blank,
    /// A command as proposed, including its tag byte.
    Command(Bytes),
    /// New voters: becomes [`Applied::membership`].
    Membership(Vec<u8>),
}

/// The state that a group replicates.
///
/// DETERMINISTIC-APPLY: the result of `apply` depends only on the entries and on what was applied before.
pub trait Machine: Send + Sync + 'static {
    /// The last applied position, with the voters at that position.
    fn applied(&self) -> Applied;

    /// Applies entries in log order. Returns a reply for each entry, for its proposer on this node. An error is
    /// final: the group stops on this node.
    fn apply(&self, entries: Vec<CommittedEntry>) -> Result<Vec<Bytes>, storage::Error>;

    /// Makes everything applied so far durable. The log before it may then be dropped.
    fn checkpoint(&self) -> BoxFuture<'static, Result<Applied, storage::Error>>;

    /// A reader of the last checkpoint. The checkpoint does not change while the reader exists. `None` before the
    /// first checkpoint.
    fn snapshot(&self) -> BoxFuture<'static, Result<Option<Box<dyn SnapshotSource>>, storage::Error>>;

    /// Starts to receive another replica's snapshot. The present state stays in use.
    fn receive(&self) -> BoxFuture<'static, Result<Box<dyn SnapshotSink>, storage::Error>>;

    /// Atomically replaces the present state by the received one.
    fn install(
        &self,
        received: Box<dyn SnapshotSink>,
        applied: Applied,
    ) -> BoxFuture<'static, Result<(), storage::Error>>;
}

/// Reads a snapshot in chunks of bounded size.
pub trait SnapshotSource: Send + 'static {
    /// The position and the voters at which the snapshot was taken.
    fn applied(&self) -> Applied;
    /// The next chunk of about `bytes_max`, or `None` at the end.
    fn next_chunk(&mut self, bytes_max: usize) -> Result<Option<Bytes>, storage::Error>;
}

/// Receives a snapshot in chunks.
pub trait SnapshotSink: Send + 'static {
    /// Stores the next chunk. Chunks arrive in the order in which the source returned them.
    fn put(&mut self, chunk: Bytes) -> BoxFuture<'_, Result<(), storage::Error>>;
    /// Lets the machine that created this sink downcast it to its own type.
    fn into_any(self: Box<Self>) -> Box<dyn std::any::Any + Send>;
}
