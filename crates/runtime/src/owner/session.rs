//! [`Session`]: the handles that all Tokio tasks of an owner share.

use super::{lost::OwnerLost, other_shards::OtherShards, proposer::Submitter, threads::Threads};
use crate::{
    clock::ClusterClock,
    features::Feature,
    replica::{Options, ShardMachine, applied::dead_letters::Pool, transfer::moving::Access},
    replication::Group,
};
use futures::future::BoxFuture;
use quorate_entity::{GroupId, ShardId};
use quorate_net::__private::supervision;
use std::{any::type_name, sync::Arc, time::Duration};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// Time between the panic of a task and the end of its session.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// The time in which this node serves a shard without a break, within one term.
pub struct Session {
    pub shard: ShardId,
    pub group_id: GroupId,
    pub number: u64,
    /// True if the hold of the shard was complete when the session began. It ends when that changes.
    pub is_held: bool,
    /// The shard's access when the session began. It ends when that changes.
    pub access: Access,
    pub group: Arc<Group>,
    pub machine: ShardMachine,
    pub submitter: Submitter,
    pub others: Arc<dyn OtherShards>,
    pub options: Arc<Options>,
    pub clock: ClusterClock,
    pub threads: Threads,
    pub running: TaskTracker,
    pub lost: OwnerLost,
    /// Cancelled when the session has ended.
    pub stop: CancellationToken,
}

impl Session {
    /// Runs a task until the session ends. If it panics, a new session begins after a pause.
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(&self, task: F) {
        self.spawn_boxed(type_name::<F>(), Box::pin(task));
    }

    /// The task is boxed, because the futures that wrap it would otherwise copy it.
    fn spawn_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        let (stop, lost) = (self.stop.clone(), self.lost.clone());
        supervision::spawn_on(
            &self.threads.node,
            self.running.track_future(async move {
                tokio::select! {
                    () = stop.cancelled() => return,
                    ended = supervision::watch(supervision::TASK, name, task) => if ended.is_ok() { return },
                }
                // The rest of the session serves meanwhile.
                if Box::pin(tokio::time::timeout(RESTART_PAUSE, stop.cancelled())).await.is_err() {
                    lost.tell();
                }
            }),
        );
    }

    /// The pool of a new dead letter.
    pub fn letter_pool(&self) -> Pool {
        if self.others.supports(Feature::KeptLetters) { Pool::Kept } else { Pool::Limited }
    }

    /// Waits while the changes of this many checkpoints are not written.
    pub async fn wait_for_checkpoints(&self, waiting_max: usize) {
        self.machine.room(self.options.checkpoint_bytes().saturating_mul(waiting_max)).await;
    }
}
