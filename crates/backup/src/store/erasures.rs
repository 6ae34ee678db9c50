//! The record of erasures beside the backups. A restore repeats them, so that it brings nobody back.
//!
//! Invariant: a record stays as long as the store has a backup that may lack its erasure.

use super::{AT_ONCE, CLOCK_ERROR_MAX, Error, Store, pruning::BLOCK_AGE_MIN};
use crate::Entry;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_entity::{ClusterId, EntityKey};
use quorate_runtime::cluster::{
    Cluster,
    backup::{BackupHeader, Lineage},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    io,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

const ERASURES: &str = "erasures";
/// Other files in the folder are being written.
const SUFFIX: &str = ".json";

/// Some entities that an erasure has redacted or erased.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Erased {
    /// The id of the erasure.
    pub erasure: String,
    /// Distinguishes the records of one erasure.
    pub part: u64,
    /// The cluster that did it.
    pub cluster: ClusterId,
    /// The clusters that it was restored from. One of them at least, if there are any.
    pub ancestors: BTreeSet<ClusterId>,
    /// A time after the entities were changed.
    #[serde(with = "humantime_serde")]
    pub recorded_at: SystemTime,
    /// The keys of the entities.
    pub entities: Vec<EntityKey>,
}

impl Erased {
    /// Those of the records whose erasures this backup may lack, oldest first.
    pub fn after(mut records: Vec<Self>, backup: &BackupHeader) -> Vec<Self> {
        let (lineage, taken_at) = (backup.lineage(), time(backup.taken_at_ms));
        records.retain(|erased| erased.is_needed_for(&lineage, taken_at));
        records.sort_by_key(|erased| erased.recorded_at);
        records
    }

    /// Like [`Erased::after`], for the backup from which the cluster with this lineage was restored.
    pub fn after_restore(mut records: Vec<Self>, lineage: &Lineage) -> Vec<Self> {
        // The time of a backup matters only for the records of its own cluster.
        records.retain(|erased| erased.cluster != lineage.cluster && erased.is_needed_for(lineage, UNIX_EPOCH));
        records.sort_by_key(|erased| erased.recorded_at);
        records
    }

    /// True if a backup of this cluster, from this time, may have the entities as they were before the erasure.
    fn is_needed_for(&self, lineage: &Lineage, taken_at: SystemTime) -> bool {
        let is_related = |cluster: &ClusterId| *cluster == lineage.cluster || lineage.ancestors.contains_key(cluster);
        let has_history_until = match lineage.cluster == self.cluster {
            true => Some(taken_at),
            false => lineage.ancestors.get(&self.cluster).copied().flatten().map(time),
        };
        let age = has_history_until.and_then(|until| until.duration_since(self.recorded_at).ok());
        self.ancestors.iter().chain([&self.cluster]).any(is_related) && age.is_none_or(|age| age <= CLOCK_ERROR_MAX)
    }
}

impl Store {
    /// Durably records that an erasure has changed these entities. Call this after it has, and before it counts as done.
    /// A later record of the same erasure and part replaces this one.
    ///
    /// # Errors
    /// [`Error::Lost`] if the record is not beside the cluster's earlier backups, which still have the entities.
    pub async fn record_erasure(
        &self,
        cluster: &Cluster,
        erasure: &str,
        part: u64,
        entities: &[EntityKey],
    ) -> Result<(), Error> {
        let lineage = cluster.lineage().await.map_err(|error| self.unusable(&error))?;
        let erased = Erased {
            erasure: erasure.to_owned(),
            part,
            cluster: lineage.cluster,
            ancestors: lineage.ancestors.into_keys().collect(),
            recorded_at: SystemTime::now(),
            entities: entities.to_vec(),
        };
        let checked = self.check_mark(cluster).await;
        // A new store may have backups from before this erasure, too, so it gets the record in any case.
        self.put_erased(&erased).await?;
        checked
    }

    pub(crate) async fn put_erased(&self, erased: &Erased) -> Result<(), Error> {
        let Erased { cluster, erasure, part, .. } = erased;
        if !erasure.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte)) {
            return Err(self.unusable(&format!("`{erasure}` is not the id of an erasure")));
        }
        let json = serde_json::to_vec(erased).map_err(|error| self.unusable(&error))?;
        let name = format!("{ERASURES}/{cluster}-{erasure}-{part}{SUFFIX}");
        self.place.put(&name, json.into()).await.map_err(|error| self.unusable(&format!("{name}: {error}")))
    }

    /// The erasures that this backup may lack, oldest first. These include the erasures of all clusters that share an
    /// ancestor with the backup's.
    ///
    /// # Errors
    /// [`Error::Unusable`] if any record cannot be read. [`Error::Empty`] if the store has neither records nor backups,
    /// as with a wrong name.
    pub async fn erasures_after(&self, backup: &BackupHeader) -> Result<Vec<Erased>, Error> {
        let all = self.erasures().await?;
        if all.is_empty() && self.list().await?.is_empty() {
            return Err(Error::Empty { store: self.name.clone() });
        }
        Ok(Erased::after(all, backup))
    }

    /// All records of erasures.
    ///
    /// # Errors
    /// [`Error::Unusable`] if any record cannot be read.
    pub async fn erasures(&self) -> Result<Vec<Erased>, Error> {
        let names: Vec<String> = self.list_erased().await?.into_iter().map(|(name, _)| name).collect();
        let read = stream::iter(names).map(|name| async move { self.erased(&name).await });
        let all: Vec<Option<Erased>> = read.buffered(AT_ONCE).try_collect().await?;
        Ok(all.into_iter().flatten().collect())
    }

    /// The paths of the records that are older than `keep`, and that no backup needs. A younger one may be needed by a
    /// backup in a file, or by one that is being added. A record that cannot be read stops a restore, so it is a problem.
    pub(super) async fn expired_records(
        &self,
        keep: Duration,
        problems: &mut Vec<Error>,
    ) -> Result<Vec<String>, Error> {
        let is_old = |time: SystemTime| time.elapsed().is_ok_and(|age| age > keep.max(BLOCK_AGE_MIN));
        let (names, entries) = (self.list_erased().await?, self.entries().await?);
        let read =
            |(name, written_at): (String, SystemTime)| async move { (self.erased(&name).await, name, written_at) };
        let mut records = stream::iter(names).map(read).buffered(AT_ONCE);
        let mut expired = Vec::new();
        while let Some((read, name, written_at)) = records.next().await {
            let Some(erased) = read.map_err(|error| problems.push(error)).ok().flatten() else { continue };
            let needs = |entry: &Entry| {
                entry.lineage.as_ref().is_none_or(|lineage| erased.is_needed_for(lineage, entry.stored.taken_at))
            };
            if is_old(written_at) && !entries.iter().any(needs) {
                expired.push(name);
            }
        }
        Ok(expired)
    }

    /// The paths of the records, each with the time when it was written.
    async fn list_erased(&self) -> Result<Vec<(String, SystemTime)>, Error> {
        let found = match self.place.list(ERASURES).await {
            // No record can be below a file.
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => Vec::new(),
            found => found.map_err(|error| self.unusable(&format!("{ERASURES}: {error}")))?,
        };
        let records = found.into_iter().filter(|(name, _)| name.ends_with(SUFFIX));
        Ok(records.map(|(name, written_at)| (format!("{ERASURES}/{name}"), written_at)).collect())
    }

    /// `None` if another process has pruned the record.
    async fn erased(&self, name: &str) -> Result<Option<Erased>, Error> {
        let json = match self.place.get(name).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| self.unusable(&format!("{name}: {error}")))?,
        };
        serde_json::from_slice(&json).map(Some).map_err(|error| self.unusable(&format!("{name} is damaged: {error}")))
    }
}

fn time(ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(ms)
}
