//! Wakes the Tokio tasks that wait for the next change of an entity.

use foldhash::HashMap;
use parking_lot::Mutex;
use quorate_entity::EntityKey;
use smallvec::SmallVec;
use std::sync::Arc;
use tokio::sync::oneshot;

type Senders = SmallVec<oneshot::Sender<()>, 1>;

/// Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Watchers(Arc<Mutex<HashMap<EntityKey, Senders>>>);

impl Watchers {
    pub fn watch(&self, key: &EntityKey) -> Watch {
        let (tx, change) = oneshot::channel();
        self.0.lock().entry(key.clone()).or_default().push(tx);
        Watch { watchers: self.clone(), key: key.clone(), change }
    }

    pub fn notify(&self, changed: &[EntityKey]) {
        let mut watchers = self.0.lock();
        if watchers.is_empty() {
            return;
        }
        for key in changed {
            for watcher in watchers.remove(key).into_iter().flatten() {
                // The watcher may no longer wait.
                let _ = watcher.send(());
            }
        }
    }
}

/// Waits for the next change of one entity.
pub struct Watch {
    watchers: Watchers,
    key: EntityKey,
    change: oneshot::Receiver<()>,
}

impl Watch {
    pub async fn changed(mut self) {
        // The sender is dropped only after it has sent.
        let _ = (&mut self.change).await;
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.change.close();
        let mut watchers = self.watchers.0.lock();
        if let Some(list) = watchers.get_mut(&self.key) {
            list.retain(|watcher| !watcher.is_closed());
            if list.is_empty() {
                watchers.remove(&self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    #[test]
    fn a_watch_that_ends_leaves_nothing_behind_and_does_not_end_the_others() {
        let watchers = Watchers::default();
        let entity = EntityKey::new("order", "a").expect("a valid id");
        let (first, second) = (watchers.watch(&entity), watchers.watch(&entity));
        drop(first);
        watchers.notify(std::slice::from_ref(&entity));
        assert_eq!(second.changed().now_or_never(), Some(()));
        drop(watchers.watch(&entity));
        assert!(watchers.0.lock().is_empty());
    }
}
