//! The methods of [`Cluster`] for operators: the feed's settings, dead letters, holds, receipts, resharding and backups.

use super::{Cluster, DeadLetterStatus, EffectId, FeedError, ReceiptStatus, TaskStatus, receipt};
use crate::{
    backup::{Backup, RestoreError, RestoredBackup, RestoredSettings, restore},
    caller::{Page, Tokens},
    catalog::SettingDifference,
    comparison::Replicas,
    feed::{FeedSettings, FeedStatus, Feeds},
    inspection::{AllEffects, Held, HoldError, Holds, ResolveError, Resolved, effects::Resolution},
    request::{Idempotency, Receipt, Unavailable},
    resharding::{GrowError, Growth, GrowthPlan, Resharding},
};
use bytes::Bytes;
use futures::Stream;
use std::{fmt::Display, time::Duration};

impl Cluster {
    /// Replaces the settings of the feed. Every change that is committed after this call is in the feed. Repeating the
    /// call changes nothing. Without types, it turns the feed off and deletes its changes.
    ///
    /// # Errors
    /// [`FeedError`]. After [`Unavailable::OutcomeUnknown`], the shards may still get the settings.
    pub async fn set_feed(&self, settings: FeedSettings) -> Result<FeedStatus, FeedError> {
        let settings = settings.checked(self.publishable_types())?;
        Feeds(self.caller().await?).set(settings).await
    }

    /// The settings of the feed, and its bounds in each shard.
    ///
    /// # Errors
    /// A shard did not answer.
    pub async fn feed_status(&self) -> Result<FeedStatus, Unavailable> {
        Feeds(self.caller().await?).status().await
    }

    /// Jobs that have not ended, after `after`: at most `limit`, and at most 100.
    pub async fn tasks(&self, after: Option<EffectId>, limit: usize) -> Result<Page<TaskStatus>, Unavailable> {
        self.effects().await?.tasks(after, limit).await
    }

    /// Dead letters after `after`: at most `limit`, and at most 100.
    pub async fn dead_letters(
        &self,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Page<DeadLetterStatus>, Unavailable> {
        self.effects().await?.dead_letters(after, limit).await
    }

    /// One dead letter, with the payload of its job or the command of its tell.
    pub async fn dead_letter(&self, id: EffectId) -> Result<Option<(DeadLetterStatus, Vec<u8>)>, Unavailable> {
        self.effects().await?.dead_letter(id).await
    }

    /// Retries a dead letter, with its full number of attempts and its full time. A job's handler gets the same key
    /// as before. If it fails permanently again, it becomes a new dead letter.
    pub async fn retry_dead_letter(
        &self,
        id: EffectId,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, ResolveError> {
        self.effects().await?.resolve(id, Resolution::Retry, idempotency).await
    }

    /// Deletes a dead letter permanently.
    pub async fn discard_dead_letter(
        &self,
        id: EffectId,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, ResolveError> {
        self.effects().await?.resolve(id, Resolution::Discard, idempotency).await
    }

    /// Holds the cluster until [`Cluster::end_hold`], also through restarts. Commands get [`Unavailable::Held`], and
    /// timers, jobs and tells wait. Reads and backups go on, so a backup has every write that was ever acknowledged.
    ///
    /// Jobs in progress get `wait` to end, at most 10 minutes. Repeating the call changes nothing.
    ///
    /// # Errors
    /// [`HoldError`].
    pub async fn hold(&self, wait: Duration) -> Result<Held, HoldError> {
        Holds::new(&self.member().await?).begin(wait).await
    }

    /// Ends a hold. Does nothing if the cluster is not held.
    ///
    /// # Errors
    /// A shard did not answer. The others take writes again.
    pub async fn end_hold(&self) -> Result<(), HoldError> {
        Holds::new(&self.member().await?).end().await
    }

    /// Checks a receipt against this node's replica, without a quorum. A write is proven once a majority of the
    /// shard's replicas confirms it.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn check_receipt(&self, receipt: Receipt) -> Result<ReceiptStatus, quorate_storage::Error> {
        receipt::check(self.node().roster.member.get().cloned(), receipt)
    }

    /// Checks a resharding to `shards` shards, and says what it would need. Changes nothing.
    ///
    /// # Errors
    /// Those that [`Cluster::grow`] would have.
    pub async fn plan_growth(&self, shards: u16) -> Result<GrowthPlan, GrowError> {
        let resharding = Resharding(self.member().await?);
        Box::pin(resharding.plan(shards, Replicas(&resharding.0).wrong_shard())).await
    }

    /// Begins a resharding to `shards` shards, which must be a multiple of the present number. The cluster copies its
    /// data in the background, and then switches once, with a short pause. [`Cluster::growth`] shows the progress.
    ///
    /// It does nothing if this resharding is under way, or if the cluster has this number of shards.
    ///
    /// # Errors
    /// [`GrowError`].
    pub async fn grow(&self, shards: u16) -> Result<(), GrowError> {
        let plan = self.plan_growth(shards).await?;
        Resharding(self.member().await?).begin(&plan).await
    }

    /// Cancels the resharding that is under way. The old shards go on, and the copy is deleted. Repeating the call
    /// changes nothing.
    ///
    /// # Errors
    /// [`GrowError::NoMove`] if the cluster has switched before.
    pub async fn cancel_growth(&self) -> Result<(), GrowError> {
        Resharding(self.member().await?).cancel().await
    }

    /// The number of shards, and the progress of a resharding.
    ///
    /// # Errors
    /// The catalog has no quorum.
    pub async fn growth(&self) -> Result<Growth, Unavailable> {
        Resharding(self.member().await?).status().await
    }

    /// Takes a backup of all shards at one moment during this call. Writes wait during the cut: two rounds of
    /// requests to the shards' owners, usually some milliseconds. Read the result at once: a part that is not
    /// requested within a minute is lost.
    ///
    /// # Errors
    /// A shard has no quorum, owners keep changing, or ([`Unavailable::Overloaded`]) other backups are being read.
    pub async fn backup(&self) -> Result<Backup, Unavailable> {
        Backup::take(self.member().await?, &|| self.node().status.format()).await
    }

    /// Restores a backup into this cluster, which must have no entities. The number of shards may differ from the
    /// original one. Shards answer [`Unavailable::Restoring`] during the whole restore. If the restore fails, restore
    /// the same backup again: it continues. Restoring another backup replaces the first one.
    ///
    /// Singletons, consumers and the settings of the feed do not count as data, and those settings stay. If the app
    /// writes by itself, start the new nodes with the environment variable `QUORATE_AWAIT_RESTORE=1`.
    ///
    /// The log names the shared settings that differ from those of the backup. If `gateway.kind` is among them, payments
    /// wait until the nodes have the old value, or until [`Cluster::accept_setting`] is called.
    ///
    /// A cluster with `backup.to` then repeats the erasures that the backup lacks, in the background.
    ///
    /// # Errors
    /// [`RestoreError`].
    pub async fn restore<E: Display>(
        &self,
        file: impl Stream<Item = Result<Bytes, E>> + Unpin,
    ) -> Result<RestoredBackup, RestoreError> {
        self.restore_and_compare(file).await.map(|(restored, _)| restored)
    }

    /// Accepts that this cluster has another value of a setting than the backup from which it was restored. After a
    /// restore with another `gateway.kind`, payments wait for this call. It does nothing if no work waits for the setting.
    ///
    /// With the key `backup.to`, it accepts a store that has lost this cluster's backups.
    ///
    /// # Errors
    /// The catalog has no quorum.
    pub async fn accept_setting(&self, key: &str) -> Result<(), Unavailable> {
        RestoredSettings(&self.catalog_caller().await?).accept(key).await
    }

    /// Like [`Cluster::restore`]. Also returns the settings that differ, or `None` if the backup records no settings.
    #[doc(hidden)]
    pub async fn restore_and_compare<E: Display>(
        &self,
        file: impl Stream<Item = Result<Bytes, E>> + Unpin,
    ) -> Result<(RestoredBackup, Option<Vec<SettingDifference>>), RestoreError> {
        let caller = self.caller().await?;
        let tokens = Tokens::new(caller.clone(), self.node().tokens.clone());
        let oldest = self.members().into_iter().filter_map(|member| Some((member.protocol?, member.name))).min();
        restore(&caller, &tokens, self.node().registry.clone(), oldest, file).await
    }

    async fn effects(&self) -> Result<AllEffects, Unavailable> {
        let (router, timeout) = self.way().await?;
        Ok(AllEffects { router, timeout })
    }
}
