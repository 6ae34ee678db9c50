//! A node's phase, its end, and the Tokio tasks that run until then.

use super::{
    events::{Fault, Feed},
    last_work::AwaitedServices,
    types::Phase,
};
use crate::owner::{Spawner, Threads};
use quorate_net::__private::supervision::Panicked;
use std::{sync::Arc, time::Duration};
use tokio::sync::{OnceCell, watch};
use tokio_util::{
    sync::CancellationToken,
    task::{TaskTracker, task_tracker::TaskTrackerToken},
};

/// It holds no other part of the node, so every part may hold it.
pub struct Lifecycle {
    name: String,
    feed: Arc<Feed>,
    phase: watch::Sender<Phase>,
    failure: watch::Sender<Option<String>>,
    left: watch::Sender<bool>,
    stopping: watch::Sender<bool>,
    /// Set at the end of the stop.
    pub(super) stopped: OnceCell<()>,
    /// Cancelled when the node has no handle any more, or has stopped.
    pub(super) abandoned: CancellationToken,
    pub awaited_services: AwaitedServices,
    pub threads: Threads,
    stop: CancellationToken,
    /// The tasks that run until `stop` is cancelled.
    tasks: TaskTracker,
}

impl Lifecycle {
    pub fn new(name: String, feed: Arc<Feed>, threads: Threads) -> Self {
        Self {
            name,
            feed,
            phase: watch::Sender::new(Phase::Joining),
            failure: watch::Sender::new(None),
            left: watch::Sender::new(false),
            stopping: watch::Sender::new(false),
            stopped: OnceCell::new(),
            abandoned: CancellationToken::new(),
            awaited_services: AwaitedServices::default(),
            threads,
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        }
    }

    pub fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    pub fn watch_phase(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    pub(super) fn begin_recovering(&self) {
        self.phase.send_replace(Phase::Recovering);
    }

    /// Does nothing if the node drains already.
    pub(super) fn become_ready(&self) {
        self.phase.send_if_modified(|phase| {
            let recovered = *phase == Phase::Recovering;
            if recovered {
                tracing::info!(node = self.name, "ready for requests");
                *phase = Phase::Ready;
            }
            recovered
        });
    }

    /// Starts draining. The node still serves everything.
    pub fn begin_draining(&self) {
        self.phase.send_replace(Phase::Draining);
    }

    pub(super) fn begin_stopping(&self) {
        self.stopping.send_replace(true);
        self.begin_draining();
    }

    /// Resolves once the stop has begun.
    pub async fn stopping(&self) {
        // The channel cannot be closed, because this value holds the sender.
        _ = self.stopping.subscribe().wait_for(|stopping| *stopping).await;
    }

    /// Stops the node in the background.
    pub fn abandon(&self) {
        self.abandoned.cancel();
    }

    pub(super) fn fail(&self, why: String) {
        tracing::error!(node = self.name, why, "this node cannot go on");
        if self.failure.send_if_modified(|first| first.is_none() && first.replace(why.clone()).is_none()) {
            self.feed.fault_began(Fault::NodeFailed(why));
        }
    }

    /// Fails this node, which lacks one of its tasks. It is no longer ready, even if its process goes on.
    pub(super) fn lose_task(&self, why: String) {
        if !self.has_stopped_tasks() {
            self.begin_draining();
            self.fail(why);
        }
    }

    pub fn has_failed(&self) -> bool {
        self.failure.borrow().is_some()
    }

    pub async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        let why = failure.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        match why {
            Some(why) => why,
            None => std::future::pending().await,
        }
    }

    pub(super) fn note_left(&self) {
        self.left.send_replace(true);
    }

    pub fn has_left(&self) -> bool {
        *self.left.borrow()
    }

    /// Resolves once this node has left its cluster.
    pub async fn left(&self) {
        _ = self.left.subscribe().wait_for(|left| *left).await;
    }

    /// Runs a task until the node stops. Its panic ends the node.
    pub fn spawn(self: &Arc<Self>, task: impl Future<Output = ()> + Send + 'static) {
        self.spawner().spawn(task);
    }

    /// Spawns tasks like [`Lifecycle::spawn`].
    pub fn spawner(self: &Arc<Self>) -> Spawner {
        let lifecycle = Arc::downgrade(self);
        let escalate = move |panicked: Panicked| {
            lifecycle.upgrade().inspect(|lifecycle| lifecycle.lose_task(panicked.to_string()));
        };
        let runtime = self.threads.node.clone();
        Spawner { runtime, stop: self.stop.clone(), tasks: self.tasks.clone(), escalate: Arc::new(escalate) }
    }

    /// Like [`Lifecycle::spawner`], for an app's tasks.
    pub fn app_spawner(self: &Arc<Self>) -> Spawner {
        Spawner { runtime: self.threads.app.clone(), ..self.spawner() }
    }

    /// Counts as a task until it is dropped.
    pub(super) fn task_token(&self) -> TaskTrackerToken {
        self.tasks.token()
    }

    pub(super) fn stop_tasks(&self) {
        self.stop.cancel();
    }

    pub(super) fn has_stopped_tasks(&self) -> bool {
        self.stop.is_cancelled()
    }

    pub(super) async fn wait_for_tasks(&self, timeout: Duration) {
        self.tasks.close();
        if tokio::time::timeout(timeout, self.tasks.wait()).await.is_err() {
            tracing::warn!(tasks = self.tasks.len(), "some tasks of the stopped node do not end");
        }
    }
}
