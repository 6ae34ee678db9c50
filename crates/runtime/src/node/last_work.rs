//! Lets the services and the hosted actors of a node finish when it stops.
//!
//! Most services are loops without an end. So the node waits only for those that have asked to hear of its stop.

use super::Node;
use crate::owner::FINISH_MAX;
use futures::future::join_all;
use std::cell::OnceCell;
use tokio_util::task::task_tracker::TaskTrackerToken;

tokio::task_local! {
    static AWAITED: OnceCell<TaskTrackerToken>;
}

/// Runs a service, which may call [`Node::wait_for_caller`].
pub async fn as_service(service: impl Future<Output = ()>) {
    AWAITED.scope(OnceCell::new(), service).await;
}

impl Node {
    /// Makes the stop wait for the calling service. It does nothing in other tasks.
    pub fn wait_for_caller(&self) {
        _ = AWAITED.try_with(|awaited| _ = awaited.set(self.awaited_services.token()));
    }

    /// Waits for the hosted actors whose shards have left. Returns `false` if there was none.
    pub(super) async fn until_actors_have_left(&self) -> bool {
        join_all(self.services.hosted.values().map(|actors| actors.until_left())).await.contains(&true)
    }

    pub(super) async fn let_services_finish(&self) {
        self.awaited_services.close();
        if tokio::time::timeout(FINISH_MAX, self.awaited_services.wait()).await.is_err() {
            tracing::warn!(services = self.awaited_services.len(), "some services have not finished in time");
        }
    }
}
