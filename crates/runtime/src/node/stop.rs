//! Stops the parts of a node in order, also if nobody asks for it: its last handle or its runtime is dropped.
//!
//! ```text
//! draining ─▶ services finish ─▶ hand leadership over ─▶ actors finish ─▶ leave gossip ─▶ groups ─▶ links ─▶ storage
//! ```

use super::{replicas::leadership, running::Node};
use crate::{hosted, owner::FINISH_MAX};
use futures::future::{BoxFuture, join_all};
use quorate_net::__private::supervision;
use std::{sync::Arc, time::Duration};

const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Releases a node's directory if its runtime ends before the node has stopped.
struct Release(Arc<Node>);

impl Node {
    /// Spawns the Tokio task that keeps this node alive until it has stopped, and that stops it once it is abandoned.
    pub(super) fn stop_when_abandoned(self: &Arc<Self>) {
        let release = Release(self.clone());
        supervision::spawn(async move { release.0.until_stopped().await });
    }

    /// Resolves when this node has stopped. It begins the stop of an abandoned node.
    pub async fn until_stopped(&self) {
        self.lifecycle.abandoned.cancelled().await;
        self.shutdown().await;
    }

    /// Stops the node. A second call waits for the first one.
    pub async fn shutdown(&self) {
        self.lifecycle.stopped.get_or_init(|| self.stop_parts()).await;
        self.lifecycle.abandon();
    }

    fn stop_parts(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.lifecycle.begin_stopping();
            self.lifecycle.awaited_services.let_finish().await;
            if let Some(member) = self.roster.member.get() {
                leadership::drain(member).await;
                if self.until_actors_have_left().await {
                    // The node may have been elected again meanwhile.
                    leadership::drain(member).await;
                    self.until_actors_have_left().await;
                }
                join_all(member.router.hosts().iter().map(|host| hosted::finish_requests(host))).await;
                join_all(member.router.hosts().iter().map(|host| host.finish_work())).await;
                // `post_stop` may ask the entities of a shard that is still here.
                _ = tokio::time::timeout(FINISH_MAX, self.until_actors_have_left()).await;
                // The services of a later session could not send commands, and their callers would get errors.
                member.router.hosts().iter().for_each(|host| host.stop_serving());
                join_all(self.services.hosted.values().map(|actors| actors.until_stopped())).await;
            }
            self.lifecycle.stop_tasks();
            if let Some(gossip) = self.roster.gossip.take() {
                gossip.leave().await;
            }
            // A node that is still starting may open one more replica.
            _ = tokio::time::timeout(CLOSE_TIMEOUT, self.replicas.fitting.lock()).await;
            let hosts = self.roster.member.get().map(|member| member.router.hosts()).unwrap_or_default();
            join_all(hosts.iter().map(|host| host.stop())).await;
            self.roster.transport.close(CLOSE_TIMEOUT).await;
            // The tasks use the storage, so they end before it is closed.
            self.lifecycle.wait_for_tasks(CLOSE_TIMEOUT).await;
            // The same node may have started its gossip meanwhile.
            drop(self.roster.gossip.take());
            self.directory.close().await;
        })
    }

    /// Waits for the hosted actors whose shards have left. Returns `false` if there was none.
    async fn until_actors_have_left(&self) -> bool {
        join_all(self.services.hosted.values().map(|actors| actors.until_left())).await.contains(&true)
    }
}

impl Drop for Release {
    /// The ports close with the runtime's tasks.
    fn drop(&mut self) {
        let node = &self.0;
        if node.lifecycle.stopped.initialized() {
            return;
        }
        node.lifecycle.begin_stopping();
        node.lifecycle.stop_tasks();
        // A session and the router keep each other alive.
        node.roster.hosts().iter().for_each(|host| host.stop_serving());
        node.directory.close_blocking();
    }
}
