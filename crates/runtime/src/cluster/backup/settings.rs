//! Compares the shared settings of a backup with those of the cluster that it is restored into.

use crate::{
    catalog::{CATALOG_ID, Catalog, Command, RestoredChange, SettingDifference, ShortFingerprints},
    cluster::{AskError, Cluster},
    request::Unavailable,
};
use futures::future::BoxFuture;

impl Cluster {
    /// Accepts that this cluster has another value of a setting than the backup from which it was restored. After a
    /// restore with another `gateway.kind`, payments wait for this call. It does nothing if no work waits for the setting.
    ///
    /// # Errors
    /// The catalog has no quorum.
    pub fn accept_setting<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), Unavailable>> {
        Box::pin(async move {
            if self.founded().await?.later.unaccepted.contains_key(key) {
                self.change_restored(RestoredChange::Accept(key.to_owned())).await?;
                tracing::warn!("an operator has accepted that `{key}` differs from the restored backup's value");
            }
            Ok(())
        })
    }

    /// Stores the backup's pinned settings, and suspends job handlers. It must run before the first shard opens.
    pub(super) fn expect_settings<'a>(
        &'a self,
        backup: &'a ShortFingerprints,
    ) -> BoxFuture<'a, Result<(), Unavailable>> {
        Box::pin(async move {
            let mut pinned = backup.clone();
            pinned.retain(|key, _| self.shared_settings().is_pinned(key));
            pinned.extend(self.shared_settings().suspensions());
            self.founded().await?;
            self.change_restored(RestoredChange::Expect(pinned)).await
        })
    }

    /// The differences from a restored backup. One that an operator has accepted blocks nothing.
    pub(super) fn compare_settings<'a>(
        &'a self,
        backup: &'a ShortFingerprints,
    ) -> BoxFuture<'a, Result<Vec<SettingDifference>, Unavailable>> {
        Box::pin(async move {
            let view = self.founded().await?;
            let mut differences = self.shared_settings().differences_from(backup, &view);
            for difference in &mut differences {
                tracing::info!("`{}` {}", difference.key, difference.detail);
                if !view.later.unaccepted.contains_key(&difference.key) {
                    difference.blocks = None;
                }
            }
            Ok(differences)
        })
    }

    pub(super) async fn change_restored(&self, change: RestoredChange) -> Result<(), Unavailable> {
        match self.entity::<Catalog>(CATALOG_ID).ask(Command::ChangeRestored(change)).await {
            Ok(_) => {}
            Err(AskError::Unavailable(why)) => return Err(why),
            Err(_) => return Err(Unavailable::unexpected_reply()),
        }
        // The caller's next request to this node sees the change.
        if let Some(view) = self.node().read_catalog().await {
            self.shared_settings().compare_with(&view);
        }
        Ok(())
    }
}
