//! Permanent removal of members.

use super::{
    entity_ref::EntityRef,
    handle::Cluster,
    types::{AskError, AskOptions},
};
use crate::{
    catalog::{CATALOG_ID, Catalog, Command, Rejection, Reply, View},
    request::{Idempotency, Unavailable},
};
use quorate_entity::{__private::invariant, GroupId, ShardId};
use std::time::Duration;
use tokio::time::Instant;

const FOUNDED_TICK: Duration = Duration::from_millis(50);

/// The reason why a member cannot be removed. Nothing happened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RemoveError {
    /// The cluster has no such member.
    #[error("there is no member `{0}`")]
    NotFound(String),
    /// All other members have left or are leaving.
    #[error("{0} is the last member and cannot leave: all data would be lost")]
    LastMember(String),
    /// The idempotency key was used before with another request.
    #[error("the idempotency key was used before with another request")]
    IdempotencyKeyReused,
    /// The runtime could not answer.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// The member is leaving.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Removal {
    /// True if the idempotency key had been used before.
    pub replayed: bool,
}

impl Cluster {
    /// Removes a member permanently; it may be down. First its shards are filled on other nodes, as far as there are
    /// any. Then it is removed from the member list and, if it runs, stops. Returns when the removal is decided;
    /// [`Cluster::members`] shows when it is complete. Repeating the call changes nothing.
    ///
    /// # Errors
    /// [`RemoveError`].
    pub async fn remove(&self, name: &str, idempotency: Option<Idempotency>) -> Result<Removal, RemoveError> {
        self.founded().await?;
        let catalog = EntityRef::<Catalog>::new(self.clone(), CATALOG_ID.into());
        let options = AskOptions { idempotency, ..AskOptions::default() };
        match catalog.ask_with(Command::Leave { name: name.to_owned() }, options).await {
            Ok(answer) => {
                invariant!(matches!(answer.reply, Reply::Member(_)), "{:?}", answer.reply);
                Ok(Removal { replayed: answer.replayed })
            }
            Err(AskError::Rejected(rejection) | AskError::RejectedBefore(rejection)) => Err(match rejection {
                Rejection::LastMember { name } => RemoveError::LastMember(name),
                _ => RemoveError::NotFound(name.to_owned()),
            }),
            Err(AskError::IdempotencyKeyReused) => Err(RemoveError::IdempotencyKeyReused),
            Err(AskError::VersionMismatch { .. }) => Err(RemoveError::NotFound(name.to_owned())),
            Err(AskError::Unavailable(unavailable)) => Err(unavailable.into()),
        }
    }

    /// Waits until the catalog exists, which takes a moment after the cluster was founded. A refusal before that
    /// would be stored under the idempotency key.
    pub(super) async fn founded(&self) -> Result<View, Unavailable> {
        let deadline = Instant::now() + self.config().shard.command_timeout;
        loop {
            if let Some(view) = self.node().read_catalog().await {
                return Ok(view);
            }
            if Instant::now() >= deadline {
                return Err(Unavailable::NoQuorum { shard: ShardId(GroupId::CATALOG.0) });
            }
            tokio::time::sleep(FOUNDED_TICK).await;
        }
    }

    /// Completes when this node has left its cluster, after [`Cluster::remove`] on any node. The node still runs:
    /// [`Cluster::shutdown`] stops it.
    pub async fn left(&self) {
        self.node().left().await;
    }

    /// Leaves the cluster permanently, then stops: [`Cluster::remove`] of this node, then [`Cluster::shutdown`]. It
    /// returns after the node's shards are filled on other nodes, or earlier if the node fails or is shut down. If no
    /// node stays behind (the last node, or a cluster that is entirely in this process), it only stops.
    ///
    /// # Errors
    /// [`Unavailable`]: the cluster cannot decide it at the moment. The node keeps running.
    pub async fn leave(&self) -> Result<(), Unavailable> {
        if self.members_in_process() == 1 {
            match self.remove(self.name(), None).await {
                Ok(_) => tokio::select! {
                    () = self.left() => {}
                    _ = self.failed() => {}
                    () = self.node().stopping() => {}
                },
                Err(RemoveError::Unavailable(unavailable)) => return Err(unavailable),
                Err(RemoveError::LastMember(_) | RemoveError::NotFound(_) | RemoveError::IdempotencyKeyReused) => {}
            }
        }
        self.shutdown().await;
        Ok(())
    }
}
