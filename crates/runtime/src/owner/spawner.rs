//! [`Spawner`]: runs the Tokio tasks that a node cannot do without.

use futures::future::BoxFuture;
use quorate_net::__private::supervision::{self, Panicked};
use std::{any::type_name, sync::Arc};
use tokio::runtime::Handle;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// Spawns tasks that run until `stop` is cancelled.
#[derive(Clone)]
pub struct Spawner {
    pub runtime: Handle,
    pub stop: CancellationToken,
    /// Tracks the tasks, because they use the node's storage.
    pub tasks: TaskTracker,
    /// Ends the node after a task has panicked.
    pub escalate: Arc<dyn Fn(Panicked) + Send + Sync>,
}

impl Spawner {
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(&self, task: F) {
        self.spawn_as(supervision::TASK, type_name::<F>(), Box::pin(task));
    }

    /// `kind` and `name` describe the task if it panics.
    pub fn spawn_as(&self, kind: &'static str, name: &'static str, task: BoxFuture<'static, ()>) {
        let (stop, escalate) = (self.stop.clone(), self.escalate.clone());
        supervision::spawn_on(
            &self.runtime,
            self.tasks.track_future(async move {
                tokio::select! {
                    () = stop.cancelled() => {}
                    ended = supervision::watch(kind, name, task) => ended.unwrap_or_else(|panicked| escalate(panicked)),
                }
            }),
        );
    }
}
