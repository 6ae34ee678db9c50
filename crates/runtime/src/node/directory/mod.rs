//! A node's data directory: the check of a build against it, its free space, its purges, and its release.

mod closable_storage;
pub mod deploy;
pub mod disk;
pub mod purge;

use closable_storage::ClosableStorage;
use quorate_storage::Storage;
use std::sync::Arc;

/// The store of a node.
pub struct Directory {
    pub storage: Arc<dyn Storage>,
    /// The same store, if it is on disk.
    closable: Option<Arc<ClosableStorage>>,
}

impl Directory {
    pub fn new(storage: Arc<dyn Storage>) -> Self {
        if !storage.space().is_on_disk() {
            return Self { storage, closable: None };
        }
        let closable = Arc::new(ClosableStorage::new(storage));
        Self { storage: closable.clone(), closable: Some(closable) }
    }

    /// Releases the directory, so that it can be opened again.
    pub async fn close(&self) {
        if let Some(closable) = self.closable.clone()
            && let Err(error) = tokio::task::spawn_blocking(move || closable.close()).await
        {
            tracing::warn!(%error, "the data directory cannot be closed");
        }
    }

    /// Like [`Directory::close`], without a runtime.
    pub fn close_blocking(&self) {
        self.closable.iter().for_each(|closable| closable.close());
    }
}
