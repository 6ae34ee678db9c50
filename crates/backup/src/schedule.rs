//! Takes backups regularly, on one node at a time.
//!
//! Each turn reports what it finds in the store. So a problem shows for as long as it lasts, whichever node takes the turn.

use crate::{Entry, Error, Store};
use quorate_runtime::{
    __private::SharedSettings,
    cluster::{Cluster, backup::Lineage},
};
use serde::{Deserialize, Serialize};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::MissedTickBehavior;

/// Interval between two looks at the store.
const LOOK_EVERY: Duration = Duration::from_secs(60);
const LOOK_EVERY_MIN: Duration = Duration::from_millis(10);
/// The keys of [`Options`].
const KEYS: [&str; 3] = ["backup.to", "backup.every", "backup.keep"];

/// When nodes take backups, and where they put them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The store to which scheduled backups are written: `s3://BUCKET/PREFIX`, or a directory that all nodes share. If
    /// it is unset, the nodes take no scheduled backups. See docs/operate/backup.md#scheduled-backups.
    pub to: Option<String>,
    /// The time from one scheduled backup to the next.
    #[serde(with = "humantime_serde")]
    pub every: Duration,
    /// The age at which a backup is deleted from the store. The latest two backups always stay, and so do the backups
    /// of other clusters. See docs/operate/backup.md#whose-store-it-is.
    #[serde(with = "humantime_serde")]
    pub keep: Duration,
}

impl Default for Options {
    fn default() -> Self {
        let day = Duration::from_secs(24 * 3600);
        Self { to: None, every: day, keep: 14 * day }
    }
}

impl Options {
    /// The store, if there is one.
    ///
    /// # Errors
    /// It has no valid name.
    pub fn store(&self) -> Result<Option<Store>, Error> {
        self.to.as_deref().map(Store::open).transpose()
    }

    /// Makes a node compare these options with its cluster's.
    #[doc(hidden)]
    pub fn share(&self, settings: &SharedSettings) {
        let [to, every, keep] = KEYS;
        settings.add(to, self.to.as_deref().map(|store| store.trim_end_matches('/')));
        settings.add_duration(every, Some(self.every));
        settings.add_duration(keep, Some(self.keep));
    }
}

/// Takes backups while this node owns the first shard, until it is dropped.
pub async fn run(cluster: Cluster, store: Store, options: Options) {
    cluster.upkeep().set_backup_interval(options.every);
    let mut tick = tokio::time::interval(options.every.clamp(LOOK_EVERY_MIN, LOOK_EVERY));
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut schedule = Schedule { cluster: &cluster, store: &store, options: &options, pruned: None };
    loop {
        tick.tick().await;
        if owns_first_shard(&cluster) && cluster.check_settings(&KEYS).is_ok() {
            let problem = schedule.turn().await;
            cluster.upkeep().report_schedule(problem.as_deref()).await;
        } else {
            schedule.pruned = None;
        }
        let is_failing = cluster.upkeep().status().backups.failure.is_some();
        metrics::gauge!(quorate_telemetry::names::BACKUP_FAILING).set(f64::from(u8::from(is_failing)));
    }
}

/// The turns of one node.
struct Schedule<'a> {
    cluster: &'a Cluster,
    store: &'a Store,
    options: &'a Options,
    /// The backups that the last pruning has found, if that had no problem. The next one is due when they change.
    pruned: Option<Vec<Entry>>,
}

impl Schedule<'_> {
    /// Takes a backup if one is due, checks that the store has the earlier ones, and prunes it. Returns the problem that an
    /// operator must solve.
    async fn turn(&mut self) -> Option<String> {
        let (lineage, own_latest) = match self.take_if_due().await {
            Ok(latest) => latest,
            Err(error) => {
                tracing::warn!(%error, "a scheduled backup failed; trying again soon");
                return Some(error.to_string());
            }
        };
        let marked = self.store.advance_mark(self.cluster, &lineage).await;
        // The report follows the mark, so the loss of a backup that the status has shown is always noticed.
        if let Some(taken_at) = own_latest {
            self.report_backup(taken_at).await;
        }
        // A store that is not the marked one has none of the marked backups.
        let may_prune = matches!(marked, Ok(true) | Err(Error::Lost { .. }));
        let mut problems = Vec::new();
        if may_prune {
            problems = self.prune(&lineage, own_latest.unwrap_or(UNIX_EPOCH)).await.unwrap_or_else(|error| vec![error]);
        }
        if let Err(error) = marked {
            tracing::warn!(%error, "the earlier backups were not found in the store; trying again soon");
            return Some(format!("new backups are taken, but {error}"));
        }
        let error = problems.first()?;
        tracing::warn!(%error, problems = problems.len(), "the store of backups cannot be pruned; trying again soon");
        let others = if problems.len() > 1 { " (and other files)" } else { "" };
        Some(format!("new backups are taken, but old data may stay in the store: {error}{others}"))
    }

    /// Returns the cluster's lineage, and the time of its own latest backup. Old backups go only after a new one.
    async fn take_if_due(&self) -> Result<(Lineage, Option<SystemTime>), Error> {
        let Self { cluster, store, options, .. } = *self;
        let lineage = cluster.lineage().await.map_err(|error| Error::Unreadable(error.to_string()))?;
        // A backup that this cluster took before its restore is empty, and does not count.
        let is_before_restore =
            |of: &Lineage| of.cluster == lineage.cluster && of.ancestors.is_empty() && !lineage.ancestors.is_empty();
        let latest =
            store.latest_of(&lineage).await?.filter(|entry| !entry.lineage.as_ref().is_some_and(is_before_restore));
        if let Some(Entry { stored: latest, lineage: of, .. }) = latest {
            // Another node may have taken it.
            self.report_backup(latest.taken_at).await;
            if SystemTime::now().duration_since(latest.taken_at).unwrap_or_default() < options.every {
                let is_own = of.is_some_and(|of| of.cluster == lineage.cluster);
                return Ok((lineage, is_own.then_some(latest.taken_at)));
            }
        }
        let backup = cluster.backup().await.map_err(|error| Error::Unreadable(error.to_string()))?;
        let added = store.add(backup.unreported().into_stream()).await?;
        let header = &added.contents.header;
        tracing::info!(
            name = added.name,
            bytes = added.contents.bytes,
            new_bytes = added.new_bytes,
            "took a scheduled backup"
        );
        Ok((header.lineage(), Some(UNIX_EPOCH + Duration::from_millis(header.taken_at_ms))))
    }

    async fn report_backup(&self, taken_at: SystemTime) {
        let taken_at = taken_at.duration_since(UNIX_EPOCH).unwrap_or_default();
        self.cluster.upkeep().report_backup(u64::try_from(taken_at.as_millis()).unwrap_or(u64::MAX)).await;
    }

    /// Returns the problems. A pruning reads all manifests and lists all blocks, so it is not repeated without a reason.
    async fn prune(&mut self, lineage: &Lineage, time: SystemTime) -> Result<Vec<Error>, Error> {
        let entries = self.store.entries().await?;
        if self.pruned.as_ref() == Some(&entries) {
            return Ok(Vec::new());
        }
        self.pruned = None;
        let pruned = self.store.prune_at(lineage, self.options.keep, time).await?;
        if pruned.backups > 0 {
            tracing::info!(pruned = pruned.backups, "deleted old backups");
        }
        self.pruned = pruned.problems.is_empty().then_some(entries);
        Ok(pruned.problems)
    }
}

fn owns_first_shard(cluster: &Cluster) -> bool {
    cluster.shards().first().is_some_and(|shard| shard.owner.is_some() && shard.owner == cluster.status().node)
}
