//! The interface of a replicated state machine. It hides openraft.

use bytes::Bytes;
use futures::{
    FutureExt,
    future::{BoxFuture, ready},
};
use quorate_entity::NodeId;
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

/// The number and the checksum of some rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct RowSum {
    /// The number of rows.
    pub rows: u64,
    /// The first 64 bits of a hash over their keys and values, in the order of the keys.
    pub checksum: u64,
}

/// The state that a group replicates.
///
/// DETERMINISTIC-APPLY: the result of `apply` depends only on the entries and on what was applied before.
pub trait Machine: Send + Sync + 'static {
    /// The last applied position, with the voters at that position.
    fn applied(&self) -> Applied;

    /// Applies entries in log order. Returns a reply for each entry, for its proposer on this node. The outcome of an
    /// entry without a reply is unknown. An error is final: the group stops on this node.
    fn apply(&self, entries: Vec<CommittedEntry>) -> Result<Vec<Bytes>, storage::Error>;

    /// Makes everything applied so far durable. The log before it may then be dropped.
    fn checkpoint(&self) -> BoxFuture<'static, Result<Applied, storage::Error>>;

    /// A reader of the last checkpoint. Later checkpoints neither change it nor wait for it. `None` before the first
    /// checkpoint.
    fn snapshot(&self) -> BoxFuture<'static, Result<Option<Box<dyn SnapshotSource>>, storage::Error>>;

    /// Starts to receive another replica's snapshot, and ends any earlier transfer. The present state stays in use.
    fn receive(&self) -> BoxFuture<'static, Result<Box<dyn SnapshotSink>, storage::Error>>;

    /// Atomically replaces the present state by the received one.
    fn install(
        &self,
        received: Box<dyn SnapshotSink>,
        applied: Applied,
    ) -> BoxFuture<'static, Result<(), storage::Error>>;

    /// The position of the last checkpoint; `None` before the first one.
    fn checkpointed(&self) -> BoxFuture<'static, Result<Option<Applied>, storage::Error>> {
        self.snapshot().map(|source| Ok(source?.map(|source| source.applied()))).boxed()
    }

    /// Like [`Machine::receive`], but continues the transfer with this name if a part of it is stored.
    fn receive_named(&self, _transfer: u128) -> BoxFuture<'static, Result<Box<dyn SnapshotSink>, storage::Error>> {
        self.receive()
    }

    /// True if rows are stored that were received and not installed.
    fn has_staged(&self) -> Result<bool, storage::Error> {
        Ok(true)
    }

    /// Ends the transfer, and deletes those rows.
    fn delete_staged(&self) -> BoxFuture<'static, Result<(), storage::Error>> {
        self.receive().map(|sink| sink.map(drop)).boxed()
    }

    /// True if the state is known to be wrong. Only a snapshot ends that.
    fn is_barred(&self) -> bool {
        false
    }

    /// False if the state is wrong or in doubt, so that no other replica may get it.
    fn may_send(&self) -> bool {
        true
    }

    /// Like [`Machine::install`], for a barred machine that is past the snapshot. It replaces only the stored state, so the
    /// group must be opened again.
    fn refill(
        &self,
        _received: Box<dyn SnapshotSink>,
        _applied: Applied,
    ) -> BoxFuture<'static, Result<(), storage::Error>> {
        ready(Err(storage::Error::Refused { detail: "this machine is never barred".into() })).boxed()
    }
}

/// Reads a snapshot in chunks of bounded size.
pub trait SnapshotSource: Send + 'static {
    /// The position and the voters at which the snapshot was taken.
    fn applied(&self) -> Applied;
    /// The next chunk of about `bytes_max`, or `None` at the end.
    fn next_chunk(&mut self, bytes_max: usize) -> Result<Option<Bytes>, storage::Error>;
    /// Reads a part of the next chunk, so that the caller can yield between the parts. False if no part is left.
    #[doc(hidden)]
    fn read_ahead(&mut self, _bytes_max: usize) -> Result<bool, storage::Error> {
        Ok(false)
    }
    /// The sum over the rows of all chunks so far.
    fn sum(&self) -> Option<RowSum> {
        None
    }
}

/// Receives a snapshot in chunks.
pub trait SnapshotSink: Send + 'static {
    /// Stores the next chunk. Chunks arrive in the order in which the source returned them.
    fn put(&mut self, chunk: Bytes) -> BoxFuture<'_, Result<(), storage::Error>>;
    /// Lets the machine that created this sink downcast it to its own type.
    fn into_any(self: Box<Self>) -> Box<dyn std::any::Any + Send>;
    /// The number of chunks that are stored.
    fn chunks(&self) -> u32 {
        0
    }
    /// Checks that the stored rows end at `applied` and have the sender's sum, or without one the sum of what was
    /// received. `origin` is the sender.
    fn verify<'a>(
        &'a mut self,
        _applied: &'a Applied,
        _sent: Option<RowSum>,
        _origin: Option<NodeId>,
    ) -> BoxFuture<'a, Result<(), storage::Error>> {
        ready(Ok(())).boxed()
    }
}
