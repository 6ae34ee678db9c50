//! Ends a node that nobody stops: its last handle or its runtime is dropped, or one of its own tasks panics.

use super::Node;
use crate::owner::Spawner;
use quorate_net::{__private::supervision, membership::View};
use std::sync::Arc;
use tokio::sync::watch;

/// Releases a node's directory if its runtime ends before the node has stopped.
struct Release(Arc<Node>);

impl Node {
    /// Spawns the task that stops this node after [`Node::abandon`].
    pub(super) fn stop_when_abandoned(self: &Arc<Self>) {
        let release = Release(self.clone());
        supervision::spawn(async move { release.0.until_stopped().await });
    }

    /// Resolves when this node has stopped. It begins the stop of an abandoned node.
    pub(crate) async fn until_stopped(&self) {
        self.abandoned.cancelled().await;
        self.shutdown().await;
    }

    /// Stops this node in the background.
    pub fn abandon(&self) {
        self.abandoned.cancel();
    }

    /// Spawns tasks that run until the node stops. The panic of one of them ends the node.
    pub(crate) fn spawner(self: &Arc<Self>) -> Spawner {
        let node = Arc::downgrade(self);
        let escalate = move |panicked: supervision::Panicked| {
            node.upgrade().inspect(|node| node.lose_task(panicked.to_string()));
        };
        let runtime = self.threads.node.clone();
        Spawner { runtime, stop: self.stop.clone(), tasks: self.tasks.clone(), escalate: Arc::new(escalate) }
    }

    /// Like [`Node::spawner`], for an app's tasks.
    pub(crate) fn app_spawner(self: &Arc<Self>) -> Spawner {
        Spawner { runtime: self.threads.app.clone(), ..self.spawner() }
    }

    /// Fails this node, which lacks one of its tasks. It is no longer ready, even if its process goes on.
    pub(super) fn lose_task(&self, why: String) {
        if !self.stop.is_cancelled() {
            self.begin_draining();
            self.fail(why);
        }
    }

    /// Ends this node when its gossip has ended.
    pub(super) async fn follow_gossip(self: Arc<Self>, mut view: watch::Receiver<View>) {
        while view.changed().await.is_ok() {}
        self.lose_task("its gossip has ended".into());
    }
}

impl Drop for Release {
    /// The ports close with the runtime's tasks.
    fn drop(&mut self) {
        let node = &self.0;
        if node.stopped.initialized() {
            return;
        }
        node.stopping.send_replace(true);
        node.begin_draining();
        node.stop.cancel();
        // A session and the router keep each other alive.
        node.hosts().iter().for_each(|host| host.stop_serving());
        node.directory.iter().for_each(|directory| directory.close());
    }
}
