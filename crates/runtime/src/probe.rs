//! Named points on rare paths. The simulation counts them, pauses at them, and begins faults at them.
//!
//! The calls do nothing, unless the build has `--cfg simulation`.

use quorate_entity::NodeId;

macro_rules! points {
    ($($(#[doc = $doc:literal])+ $name:ident,)+) => {
        /// A place in the code.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Point {
            $($(#[doc = $doc])+ $name,)+
        }

        #[cfg(simulation)]
        impl Point {
            /// Every point.
            pub const ALL: &[Self] = &[$(Self::$name),+];
        }
    };
}

points! {
    /// A replica has become the leader of its group.
    Elected,
    /// A leader hands its group over.
    HandsOver,
    /// A leader gives way, because no quorum answers it in time.
    GivesWay,
    /// A replica removes entries that were never committed.
    TruncatesLog,
    /// A leader reads entries for a follower.
    ReadsLog,
    /// A replica writes a checkpoint.
    WritesCheckpoint,
    /// An owner refuses a command, because too many changes wait for a checkpoint.
    CheckpointsAreBehind,
    /// A node refuses a request at once, because more arrive than the cluster can serve.
    RefusedInOverload,
    /// An owner has committed its decision on another shard's ask, and has not sent the reply.
    AskDecided,
    /// An owner has all replies to the asks of an entity, which has not decided on them.
    RepliesGathered,
    /// A leader begins to send a snapshot.
    SendsSnapshot,
    /// A replica stores a chunk of a snapshot.
    StoresChunk,
    /// A leader repeats a request of a transfer after an error.
    RepeatsPiece,
    /// A leader waits for a receiver that still works on an earlier request.
    WaitsForReceiver,
    /// A replica puts a transfer off, because its node receives another shard.
    WaitsForTurn,
    /// A replica continues a transfer that an earlier process began.
    ResumesAfterRestart,
    /// A replica has verified a snapshot.
    InstallsSnapshot,
    /// A replica does not need a snapshot, because its log covers it.
    SkipsSnapshot,
    /// A leader keeps entries for a replica that it fills.
    KeepsEntries,
    /// A node makes the replicas of a group scan their rows.
    ScansRows,
    /// A replica has passed the entry at which it was to pin its rows.
    PinsFurtherAhead,
    /// A replica differs from another one, and no majority agrees with either.
    Disputes,
    /// A majority agrees against a replica.
    IsOutvoted,
    /// A replica is barred, for whatever reason.
    IsBarred,
    /// A node opens a replica that is barred.
    OpensBarred,
    /// A barred replica leads its group.
    LeadsBarred,
    /// A barred replica takes a snapshot that its log covers.
    RefillsBehindLog,
    /// A leader changes the voters or the learners.
    ChangesReplicas,
    /// A node closes a replica that has moved.
    ClosesReplica,
    /// A purge deletes a closed replica.
    EmptiesReplica,
    /// A node opens a replica that a purge has emptied.
    OpensEmptiedReplica,
    /// A node takes a step of a purge.
    Purges,
    /// An owner takes a step of an operator's hold.
    Holds,
    /// A parent begins to track its changes for a resharding.
    TracksChanges,
    /// A parent sends rows of its scan.
    CopiesRows,
    /// A parent sends rows that have changed.
    SendsChanges,
    /// A child takes a chunk.
    TakesChunk,
    /// The catalog's owner asks the parents to finish.
    AttemptsSwitch,
    /// A parent seals itself.
    Seals,
    /// A sealed parent sends its last rows.
    SendsInheritance,
    /// The catalog's owner gives an attempt up.
    AbortsSwitch,
    /// A parent learns of an abort.
    Unseals,
    /// The catalog's owner switches to the new layout.
    Switches,
    /// A child opens.
    OpensChild,
    /// A parent deletes the tracked keys of a cancelled resharding.
    ForgetsMove,
}

/// Reports that a node has reached a point.
#[inline]
pub(crate) fn reached(point: Point, node: impl Into<Option<NodeId>>) {
    #[cfg(simulation)]
    observer::tell(point, node.into());
    #[cfg(not(simulation))]
    let _ = (point, node);
}

/// Like [`reached`], and the simulation may let other Tokio tasks run first.
#[inline]
pub(crate) async fn pause(point: Point, node: impl Into<Option<NodeId>>) {
    reached(point, node);
    #[cfg(simulation)]
    if let Some(pause) = observer::pause_at(point) {
        tokio::time::sleep(pause).await;
    }
}

#[cfg(simulation)]
pub use observer::{Observer, observe};

#[cfg(simulation)]
mod observer {
    use super::{NodeId, Point};
    use std::{sync::OnceLock, time::Duration};

    static OBSERVER: OnceLock<&'static dyn Observer> = OnceLock::new();

    /// The simulation's side of the points. It is called under locks, so it must not call a node.
    pub trait Observer: Sync {
        /// `node` is `None` if the code at the point does not know its node.
        fn reached(&self, point: Point, node: Option<NodeId>);
        /// The time for which the task at this point waits.
        fn pause_at(&self, point: Point) -> Option<Duration>;
    }

    /// Sets the observer of this process. Later calls do nothing.
    pub fn observe(observer: &'static dyn Observer) {
        OBSERVER.get_or_init(|| observer);
    }

    pub(super) fn tell(point: Point, node: Option<NodeId>) {
        OBSERVER.get().inspect(|observer| observer.reached(point, node));
    }

    pub(super) fn pause_at(point: Point) -> Option<Duration> {
        OBSERVER.get()?.pause_at(point)
    }
}
