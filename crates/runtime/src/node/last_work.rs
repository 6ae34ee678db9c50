//! Lets the services of a node finish when it stops.
//!
//! Most services are loops without an end. So the node waits only for those that have asked to hear of its stop.

use crate::owner::FINISH_MAX;
use std::cell::OnceCell;
use tokio_util::task::{TaskTracker, task_tracker::TaskTrackerToken};

tokio::task_local! {
    static AWAITED: OnceCell<TaskTrackerToken>;
}

/// Runs a service, which may call [`AwaitedServices::wait_for_caller`].
pub async fn as_service(service: impl Future<Output = ()>) {
    AWAITED.scope(OnceCell::new(), service).await;
}

/// The services that the stop waits for.
#[derive(Default)]
pub struct AwaitedServices(TaskTracker);

impl AwaitedServices {
    /// Makes the stop wait for the calling service. It does nothing in other Tokio tasks.
    pub fn wait_for_caller(&self) {
        _ = AWAITED.try_with(|awaited| _ = awaited.set(self.0.token()));
    }

    pub(super) async fn let_finish(&self) {
        self.0.close();
        if tokio::time::timeout(FINISH_MAX, self.0.wait()).await.is_err() {
            tracing::warn!(services = self.0.len(), "some services have not finished in time");
        }
    }
}
