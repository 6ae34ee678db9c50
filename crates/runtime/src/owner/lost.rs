//! [`OwnerLost`]: the signal that ends a session.

use std::sync::Arc;
use tokio::sync::Notify;

/// Notified when a session must end.
#[derive(Clone, Default)]
pub struct OwnerLost(Arc<Notify>);

impl OwnerLost {
    pub fn tell(&self) {
        self.0.notify_one();
    }

    pub async fn told(&self) {
        self.0.notified().await;
    }
}
