//! [`Threads`]: the tokio runtimes for a node's own tasks and for those of its app.

use crate::replica::registry::app_code::AppCode;
use futures::future::BoxFuture;
use quorate_net::__private::supervision;
use quorate_telemetry::Traceparent;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use tracing::{Instrument, Span};

/// APP-CODE-NEVER-STALLS-RAFT: all futures of an app run on `app`, and so do the tasks that they spawn. A node without a
/// network has only one runtime.
#[derive(Clone)]
pub struct Threads {
    pub node: Handle,
    pub app: Handle,
    /// Watches the code that runs on `app`.
    pub app_code: AppCode,
}

impl Threads {
    /// Uses the caller's runtime for both.
    pub fn current() -> Self {
        Self { node: Handle::current(), app: Handle::current(), app_code: AppCode::current() }
    }

    /// Awaits a future on the app's runtime. `None` if it has panicked there, or if that runtime has ended.
    pub async fn on_app<T: Send + 'static>(&self, future: BoxFuture<'static, T>) -> Option<T> {
        let is_there = self.node.id() == self.app.id() || Handle::current().id() == self.app.id();
        if is_there {
            return Some(future.await);
        }
        let future = Traceparent::run(Traceparent::current(), Span::none(), future.in_current_span());
        AbortOnDropHandle::new(supervision::spawn_on(&self.app, future)).await.ok().flatten()
    }
}
