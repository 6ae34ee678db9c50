//! [`Node`]: the parts of a running node.

use super::{
    directory::Directory, events::Feed, faults::FaultSwitch, lifecycle::Lifecycle,
    membership::introductions::Introductions, peers::roster::Roster, replicas::Replicas, status::Status, types::Phase,
};
use crate::{
    admission::Door, catalog::KnownTokens, clock::ClusterClock, config::Config, replica::Registry,
    request::Unavailable, routing::Router, services::Services,
};
use parking_lot::Mutex;
use quorate_entity::ShardId;
use std::{
    any::{Any, TypeId},
    collections::HashMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

pub struct Node {
    pub config: Arc<Config>,
    pub registry: Arc<Registry>,
    /// The services and Tokio tasks that apps run at the owner of each shard.
    pub services: Services,
    /// The builder's attachment.
    pub attachment: OnceLock<Option<Arc<dyn Any + Send + Sync>>>,
    /// The values that apps keep for each node, by their types.
    pub locals: Mutex<HashMap<TypeId, Arc<dyn Any + Send + Sync>>>,
    pub clock: ClusterClock,
    pub door: Door,
    pub tokens: Arc<KnownTokens>,
    pub feed: Arc<Feed>,
    pub faults: Option<FaultSwitch>,
    pub lifecycle: Arc<Lifecycle>,
    pub directory: Directory,
    pub roster: Arc<Roster>,
    pub replicas: Arc<Replicas>,
    pub status: Status,
    pub(super) introductions: Introductions,
}

impl Node {
    /// The router to the entities. Waits until the node has joined, but no longer than `timeout`.
    pub async fn router(&self, timeout: Duration) -> Result<Router, Unavailable> {
        if let Some(member) = self.roster.member.get() {
            return match self.lifecycle.has_stopped_tasks() {
                true => Err(Unavailable::ShuttingDown),
                false => Ok(member.router.clone()),
            };
        }
        let mut phase = self.lifecycle.watch_phase();
        // A timeout is detected below.
        let _ = Box::pin(tokio::time::timeout(timeout, phase.wait_for(|p| *p != Phase::Joining))).await;
        let member = self.roster.member.get().ok_or(Unavailable::NoQuorum { shard: ShardId(0) })?;
        Ok(member.router.clone())
    }
}
