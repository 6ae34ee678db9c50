//! [`Commands`]: sends commands to the tasks or the runs of a shard, a bounded number at a time.

use super::{Refused, may_have_effect};
use quorate_entity::Entity;
use quorate_runtime::{
    __private::{Attempts, after_partial_effect},
    cluster::{Answer, AskError, AskOptions, Cluster, NodeHandle, OwnedShard, Unavailable},
};
use std::{marker::PhantomData, sync::Arc, time::Duration};
use tokio::sync::{Semaphore, oneshot};

/// Maximum number of commands to tasks that are in progress. It is lower than the usual `shard.commands_in_flight`, so
/// that batches wait for their turn, and are not refused in part.
const COMMANDS_MAX: usize = 1024;
/// Maximum time for a command to a task. A large batch on a slow machine needs more than a client's command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before a task is asked again after a command with an unknown outcome.
pub const ASK_PAUSE: Duration = Duration::from_millis(100);

pub struct Commands<E> {
    pub shard: OwnedShard,
    node: NodeHandle,
    permits: Semaphore,
    of: PhantomData<fn() -> E>,
}

impl<E: Entity<Command: Clone + Sync>> Commands<E> {
    pub fn new(shard: &OwnedShard, node: &NodeHandle) -> Arc<Self> {
        let permits = Semaphore::new(COMMANDS_MAX);
        Arc::new(Self { shard: shard.clone(), node: node.clone(), permits, of: PhantomData })
    }

    pub fn cluster(&self) -> Result<Cluster, Unavailable> {
        self.node.cluster().ok_or(Unavailable::ShuttingDown)
    }

    /// Joins the results for the tasks of a batch. The batch is refused only if none of them has had an effect.
    pub fn join_results<T>(&self, results: Vec<Result<T, Refused>>) -> Result<Vec<T>, Refused> {
        let has_effect = results.iter().any(may_have_effect);
        match results.into_iter().collect::<Result<Vec<T>, Refused>>() {
            Err(Refused::Unavailable(why)) if has_effect => Err(after_partial_effect(why, self.shard.id()).into()),
            joined => joined,
        }
    }

    /// Runs `work` in a task of its own, so that it goes on if the caller gives up.
    pub async fn detached<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, Refused>> + Send + 'static,
    ) -> Result<T, Refused> {
        let (answer, answered) = oneshot::channel();
        self.shard.spawn(async move { _ = answer.send(work.await) });
        answered.await.unwrap_or(Err(Unavailable::OutcomeUnknown { shard: self.shard.id() }.into()))
    }

    /// Sends a command to a task of this shard, when there is a permit for it.
    pub async fn ask(
        &self,
        cluster: &Cluster,
        id: &str,
        command: E::Command,
        options: AskOptions,
    ) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
        // The semaphore is never closed.
        let _permit = self.permits.acquire().await;
        let options = AskOptions { timeout: Some(COMMAND_TIMEOUT), ..options };
        cluster.entity::<E>(id).ask_with(command, options).await
    }

    /// Like [`Self::ask`], for a command that may be repeated. After an unknown outcome, it asks until the task has
    /// answered. The caller can so hold a lock until the command cannot take effect any more.
    pub async fn ask_until_known(
        &self,
        cluster: &Cluster,
        id: &str,
        command: E::Command,
        options: AskOptions,
    ) -> Result<Answer<E::Reply>, AskError<E::Rejection>> {
        let mut attempts = Attempts::default();
        loop {
            match self.ask(cluster, id, command.clone(), options.clone()).await {
                Err(AskError::Unavailable(why)) if why.is_outcome_unknown() => _ = attempts.failed(why),
                Err(AskError::Unavailable(why)) => return Err(attempts.failed(why).into()),
                known => return known,
            }
            tokio::time::sleep(ASK_PAUSE).await;
        }
    }
}
