//! Compares the shared settings of a backup with those of the cluster that it is restored into.
//!
//! A restore also suspends job handlers, because a copy of a cluster must not act on other systems. The jobs of a
//! suspended handler stay in their outboxes, and use up no attempts. The catalog has the suspension before the first shard
//! opens.

use crate::{
    caller::{AskError, AskOptions, Caller, founded},
    catalog::{
        CATALOG_ID, Catalog, Command, RestoredChange, SettingDifference, SharedSettings, ShortFingerprints, StoreMark,
    },
    request::{Consistency, Unavailable},
    routing::InCluster,
};
use futures::future::BoxFuture;

/// The catalog's record of a restored backup's settings, and of the suspended handlers.
pub struct RestoredSettings<'a>(pub &'a Caller);

impl RestoredSettings<'_> {
    /// Does nothing if no work waits for the setting. For `backup.to`, it accepts the store as it is now.
    pub async fn accept(&self, key: &str) -> Result<(), Unavailable> {
        let view = founded(&self.0.member).await?;
        if key == StoreMark::SETTING && view.later.upkeep.store.is_some() {
            self.change(RestoredChange::Accept(key.to_owned())).await?;
            tracing::warn!("an operator has accepted the store in `{key}` as it is now");
        } else if view.later.unaccepted.contains_key(key) {
            self.change(RestoredChange::Accept(key.to_owned())).await?;
            tracing::warn!("an operator has accepted that `{key}` differs from the restored backup's value");
        }
        Ok(())
    }

    /// Stores the backup's pinned settings, and suspends job handlers. It must run before the first shard opens.
    pub(super) async fn expect(&self, backup: &ShortFingerprints) -> Result<(), Unavailable> {
        let mut pinned = backup.clone();
        pinned.retain(|key, _| self.own().is_pinned(key));
        pinned.extend(self.own().suspensions());
        founded(&self.0.member).await?;
        self.change(RestoredChange::Expect(pinned)).await
    }

    /// The differences from a restored backup. One that an operator has accepted blocks nothing.
    pub(super) async fn compare(&self, backup: &ShortFingerprints) -> Result<Vec<SettingDifference>, Unavailable> {
        let view = founded(&self.0.member).await?;
        let mut differences = self.own().differences_from(backup, &view);
        for difference in &mut differences {
            tracing::info!("`{}` {}", difference.key, difference.detail);
            if !view.later.unaccepted.contains_key(&difference.key) {
                difference.blocks = None;
            }
        }
        Ok(differences)
    }

    pub fn change(&self, change: RestoredChange) -> BoxFuture<'_, Result<(), Unavailable>> {
        Box::pin(async move {
            match self.0.ask::<Catalog>(CATALOG_ID, Command::ChangeRestored(change), AskOptions::default()).await {
                Ok(_) => {}
                Err(AskError::Unavailable(why)) => return Err(why),
                Err(_) => return Err(Unavailable::unexpected_reply()),
            }
            // The caller's next request to this node sees the change.
            refresh_settings(&self.0.member).await;
            Ok(())
        })
    }

    fn own(&self) -> &SharedSettings {
        &self.0.router().registry().settings
    }
}

/// Compares this node's settings with the catalog, if its owner answers.
pub fn refresh_settings(member: &InCluster) -> BoxFuture<'_, ()> {
    Box::pin(async move {
        if let Some(view) = member.read_catalog(Consistency::Linearizable).await {
            member.router.registry().settings.compare_with(&view);
        }
    })
}
