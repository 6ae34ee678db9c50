//! The job handlers that a restore suspends, because a copy of a cluster must not act on other systems.
//!
//! The jobs of a suspended handler stay in their outboxes, and use up no attempts. The catalog has the suspension before
//! the first shard opens.

use crate::{
    catalog::RestoredChange,
    cluster::{Cluster, Consistency},
    request::Unavailable,
};
use futures::future::BoxFuture;

impl Cluster {
    /// The handlers that are suspended. A catalog without a quorum is no error: this node's copy stands in for it.
    #[doc(hidden)]
    pub fn suspended_handlers(&self, consistency: Consistency) -> BoxFuture<'_, Vec<String>> {
        Box::pin(async move {
            if consistency != Consistency::Local
                && let Some(view) = self.node().read_catalog().await
            {
                self.shared_settings().compare_with(&view);
            }
            self.shared_settings().suspended()
        })
    }

    /// Lets the jobs of a handler run. It does nothing if the handler is not suspended.
    ///
    /// # Errors
    /// The catalog has no quorum.
    #[doc(hidden)]
    pub fn resume_handler<'a>(&'a self, handler: &'a str) -> BoxFuture<'a, Result<(), Unavailable>> {
        Box::pin(self.change_restored(RestoredChange::resume(handler)))
    }
}
