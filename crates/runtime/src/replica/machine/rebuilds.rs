//! Runs the pending rebuilds of states in the background, and lets others wait for them.

use super::ShardMachine;
use crate::replica::{applied::Rebuild, registry::app_code::Code};
use quorate_entity::EntityKey;
use tokio::sync::watch;

/// A rebuild lets other tasks run after this number of pages of events.
const PAGES_PER_TURN: usize = 8;

impl ShardMachine {
    /// True if the entity's state is not there yet. Its rebuild then runs, or begins soon.
    pub fn needs_rebuild(&self, key: &EntityKey) -> bool {
        self.pending_rebuild(key).is_some()
    }

    /// Waits until the entity needs no rebuild.
    pub async fn rebuilt(&self, key: &EntityKey) {
        while let Some(mut pending) = self.pending_rebuild(key) {
            // It ends with an error, because the sender is only ever dropped.
            let _ = pending.changed().await;
        }
    }

    /// Waits for a pending rebuild, and returns the future that does it.
    pub async fn next_rebuild(&self) -> impl Future<Output = ()> + Send + use<> {
        loop {
            let begun = self.0.state.lock().begin_rebuild();
            match begun {
                Some((key, rebuild)) => return self.clone().rebuild(key, rebuild),
                None => self.0.rebuild_wanted.notified().await,
            }
        }
    }

    fn pending_rebuild(&self, key: &EntityKey) -> Option<watch::Receiver<()>> {
        // If the entity cannot be read, the caller's own read reports the error.
        let pending = self.0.state.lock().pending_rebuild(key).ok()??;
        self.0.rebuild_wanted.notify_one();
        Some(pending)
    }

    async fn rebuild(self, key: EntityKey, mut rebuild: Rebuild) {
        let code = Code::Rebuild(key.entity_type.clone());
        let call = self.0.app_code.begin(&code, &key).await;
        while call.run(|| (0..PAGES_PER_TURN).all(|_| self.fold_page(&key, &mut rebuild))) {
            quorate_net::yielding::yield_now().await;
        }
        self.0.auditor.note(vec![key.clone()]);
    }

    /// Returns `false` when the rebuild has ended.
    fn fold_page(&self, key: &EntityKey, rebuild: &mut Rebuild) -> bool {
        let next = self.0.state.lock().continue_rebuild(rebuild);
        match next {
            Ok(Some(events)) => rebuild.fold(&events),
            Ok(None) => return false,
            Err(error) => {
                tracing::error!(entity = %key, %error, "the history of an entity cannot be read");
                rebuild.fail();
            }
        }
        true
    }
}
