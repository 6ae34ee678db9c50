//! Runs each fault from its start until the cluster has recovered.
//!
//! ```text
//! begin ─▶ lasts ─▶ heal ─▶ wait until it is gone (or a violation)
//! ```
//!
//! Only one fault at a time changes a node's process. [`Stage::take`] locks the node for it and marks the end of the
//! process as expected.

mod addresses;
pub mod combined;
mod cut_link;
mod directory;
mod disk;
mod files;
mod filler;
pub mod flood;
mod journal;
mod members;
mod network;
pub mod process;

use super::{
    cluster::{Cluster, Node},
    fault::Fault,
    local::POLL,
    network::Network,
};
use parking_lot::Mutex;
use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};

/// The context of one fault: the cluster and the fault's times.
pub struct Stage<'a> {
    pub cluster: &'a Cluster,
    pub network: &'a Network,
    /// The number of the fault, from 1.
    pub number: u64,
    pub lasts: Duration,
    pub recover_within: Duration,
    /// The load is the user's, so it may write little, and the nodes may have no documents.
    pub has_own_load: bool,
    pub times: &'a Mutex<Times>,
    /// A description of the hits, once a combined fault has hit its phase.
    pub hits: &'a OnceLock<String>,
    /// Called when the fault begins and when it is healed.
    pub news: &'a (dyn Fn(Moment) + Send + Sync),
}

/// The times at which the fault began and was healed.
#[derive(Debug, Clone, Copy, Default)]
pub struct Times {
    pub begun: Option<Instant>,
    pub healed: Option<Instant>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    Begun,
    Healed,
}

/// The reasons why a fault did not end as expected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trouble {
    /// The fault was healed, but the cluster did not recover.
    NotHealed(String),
    /// The product did not react as the fault requires.
    Unexpected(String),
    /// The fault could not be caused. This says nothing about the product.
    NotDone(String),
    /// A combined fault did not hit its phase. This says nothing about the product.
    Missed(String),
}

impl Trouble {
    pub fn reason(&self) -> &str {
        let (Self::NotHealed(why) | Self::Unexpected(why) | Self::NotDone(why) | Self::Missed(why)) = self;
        why
    }
}

/// A locked node. Until this value is dropped, the end of its process is expected.
pub struct Taken<'a> {
    node: &'a Node,
    _turn: tokio::sync::MutexGuard<'a, ()>,
}

impl std::ops::Deref for Taken<'_> {
    type Target = Node;

    fn deref(&self) -> &Node {
        self.node
    }
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        self.node.leave_alone();
    }
}

impl<'a> Stage<'a> {
    pub async fn take(&self, number: u16) -> Taken<'a> {
        let node = self.cluster.node(number);
        let turn = node.busy.lock().await;
        node.meddle();
        Taken { node, _turn: turn }
    }

    pub fn begun(&self) {
        self.times.lock().begun.get_or_insert_with(Instant::now);
        (self.news)(Moment::Begun);
    }

    pub fn healed(&self) {
        self.times.lock().healed.get_or_insert_with(Instant::now);
        (self.news)(Moment::Healed);
    }

    /// Waits for the duration of the fault.
    pub async fn last(&self) {
        tokio::time::sleep(self.lasts).await;
    }

    /// Waits until a node that this fault has not locked is ready. If another fault has locked it, that one waits for it.
    pub async fn wait_ready(&self, node: &Node) -> Result<(), Trouble> {
        let Ok(_turn) = node.busy.try_lock() else { return Ok(()) };
        node.ready_within(self.recover_within).await.map_err(Trouble::NotHealed)
    }

    /// Repeats a check until it holds, for at most the recovery time. Returns its last error.
    pub async fn until<T, F>(&self, check: impl Fn() -> F) -> Result<T, String>
    where
        F: Future<Output = Result<T, String>>,
    {
        let started = Instant::now();
        loop {
            match check().await {
                Err(_) if started.elapsed() < self.recover_within => tokio::time::sleep(POLL * 10).await,
                result => return result,
            }
        }
    }

    /// Starts the nodes together, and waits until all are ready.
    pub async fn bring_back_all(&self, nodes: &[Taken<'_>]) -> Result<(), Trouble> {
        for node in nodes {
            start(node, &[])?;
        }
        for node in nodes {
            node.ready_within(self.recover_within).await.map_err(Trouble::NotHealed)?;
        }
        Ok(())
    }

    /// Starts a node and waits until it is ready.
    pub async fn bring_back(&self, node: &Node) -> Result<(), Trouble> {
        self.bring_back_with(node, &[]).await
    }

    /// Like [`Self::bring_back`], with further arguments for this start only.
    pub async fn bring_back_with(&self, node: &Node, arguments: &[&str]) -> Result<(), Trouble> {
        start(node, arguments)?;
        node.ready_within(self.recover_within).await.map_err(Trouble::NotHealed)
    }
}

/// Runs a fault. Returns when the cluster has recovered.
pub async fn carry_out(stage: &Stage<'_>, fault: &Fault) -> Result<(), Trouble> {
    match fault {
        Fault::Kill { node } => process::kill(stage, *node).await,
        Fault::KillOwner { shard } => process::kill_owner(stage, *shard).await,
        Fault::KillAll => process::kill_all(stage).await,
        Fault::Pause { node } => process::pause(stage, *node).await,
        Fault::Suspend { node } => process::suspend(stage, *node).await,
        Fault::RollingRestart => process::rolling_restart(stage).await,
        Fault::RestartLoop { node, times } => process::restart_loop(stage, *node, *times).await,
        Fault::Partition { .. }
        | Fault::PartitionOneWay { .. }
        | Fault::PartitionPartial { .. }
        | Fault::Loss { .. }
        | Fault::Delay { .. }
        | Fault::Reorder { .. }
        | Fault::Duplicate { .. } => network::change(stage, fault).await,
        Fault::Reset { node } => network::reset(stage, *node).await,
        Fault::SlowDisk { node, delay_ms } => disk::slow(stage, *node, *delay_ms).await,
        Fault::NearlyFullDisk { node } => disk::nearly_full(stage, *node).await,
        Fault::FullDisk { node } => disk::fatal(stage, *node, "full-disk").await,
        Fault::FailedFsync { node } => disk::fatal(stage, *node, "failed-fsync").await,
        Fault::ClockJump { node, offset_ms } => disk::clock(stage, *node, *offset_ms).await,
        Fault::FewFiles { node } => files::few(stage, *node).await,
        Fault::TornWrite { node } => directory::torn_write(stage, *node).await,
        Fault::FlipBytes { node } => directory::flip_bytes(stage, *node).await,
        Fault::Wipe { node } => directory::wipe(stage, *node).await,
        Fault::RestoredCopy { node } => directory::restored_copy(stage, *node).await,
        Fault::Leave { node } => members::leave(stage, *node).await,
        Fault::NewAddresses { nodes } => addresses::change(stage, nodes).await,
        Fault::StrangerAtSeed { node } => addresses::stranger_at_seed(stage, *node).await,
        Fault::CutLink { node, peer } => cut_link::cut(stage, *node, *peer).await,
    }
}

/// Starts a node, unless it runs already.
fn start(node: &Node, arguments: &[&str]) -> Result<(), Trouble> {
    node.start(arguments).map_err(|error| Trouble::NotDone(format!("{} cannot be started: {error}", node.name)))
}
