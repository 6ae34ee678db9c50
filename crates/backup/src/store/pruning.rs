//! Deletes old backups, and then the blocks and the records of erasures that no backup needs.
//!
//! Invariants: the latest two good backups stay, and so does a file that cannot be read. No block is deleted while a
//! backup that may need it cannot be read. Such a problem stops only the steps that it makes unsafe.

use super::{AT_ONCE, BACKUPS, BLOCKS, Error, Store, references};
use crate::{
    place::PART,
    series::{self, KEPT_MIN},
};
use blake3::Hash;
use futures::{StreamExt as _, stream};
use quorate_runtime::cluster::backup::Lineage;
use std::{
    collections::HashSet,
    io,
    time::{Duration, SystemTime},
};

/// A younger block may belong to a backup that is being added.
pub(super) const BLOCK_AGE_MIN: Duration = Duration::from_secs(24 * 3600);
/// A step ends after this many refused deletions. A store that refuses all of them must not delay the next backup.
const REFUSALS_MAX: usize = 32;

/// The outcome of one pass over a store.
#[derive(Debug, Default)]
pub(crate) struct Pruned {
    /// The number of deleted backups.
    pub backups: usize,
    /// The files and folders that could not be read or deleted. They may have the data of erased people.
    pub problems: Vec<Error>,
}

impl Store {
    /// Like [`Store::prune_for`], for the only series in the store.
    ///
    /// # Errors
    /// [`Error::SeveralClusters`] if it has more than one.
    pub async fn prune(&self, keep: Duration) -> Result<usize, Error> {
        match self.only_series(&self.entries().await?)? {
            Some(series) => self.prune_for(&series.lineage, keep).await,
            None => Ok(0),
        }
    }

    /// Deletes the backups in a cluster's series that were taken more than `keep` ago, and the blocks that only they
    /// need. The latest two good ones stay, and the last one of each ancestor until those two are the cluster's own.
    /// Returns the number of deleted backups.
    /// Records of erasures go after `keep`, once no backup needs them.
    ///
    /// # Errors
    /// The first file that cannot be read or deleted. The other old backups are deleted all the same. No block is deleted
    /// while a backup is unreadable or has a newer format.
    pub async fn prune_for(&self, lineage: &Lineage, keep: Duration) -> Result<usize, Error> {
        let Pruned { backups, problems } = self.prune_at(lineage, keep, SystemTime::now()).await?;
        problems.into_iter().next().map_or(Ok(backups), Err)
    }

    /// Like [`Store::prune_for`], for the backups that were older than `keep` at this time.
    pub(crate) async fn prune_at(&self, lineage: &Lineage, keep: Duration, time: SystemTime) -> Result<Pruned, Error> {
        let mut problems = Vec::new();
        let Some(old) = self.old_backups(lineage, keep, time).await? else { return Ok(Pruned::default()) };
        let backups = self.delete_all(old, &mut problems).await;
        let blocks = self.unused_blocks(&mut problems).await;
        let records = self.expired_records(keep, &mut problems).await;
        for found in [blocks, records] {
            match found {
                Ok(paths) => _ = self.delete_all(paths, &mut problems).await,
                Err(error) => problems.push(error),
            }
        }
        Ok(Pruned { backups, problems })
    }

    /// The paths of the backups to delete. `None` if the cluster has no good backup here, so that it may delete nothing.
    async fn old_backups(
        &self,
        lineage: &Lineage,
        keep: Duration,
        time: SystemTime,
    ) -> Result<Option<Vec<String>>, Error> {
        let mut entries = self.entries().await?;
        let mut good = 0;
        let mut bad = HashSet::new();
        for entry in series::of(&entries, lineage) {
            if self.is_good(&entry.stored).await {
                good += 1;
            } else {
                bad.insert(entry.stored.name.clone());
            }
            if good == KEPT_MIN {
                break;
            }
        }
        for entry in entries.iter_mut().filter(|entry| bad.contains(&entry.stored.name)) {
            entry.lineage = None;
        }
        let mut old = series::prunable(&entries, lineage);
        old.retain(|entry| time.duration_since(entry.stored.taken_at).is_ok_and(|age| age > keep));
        Ok((good > 0).then(|| old.iter().map(|entry| format!("{BACKUPS}/{}", entry.stored.name)).collect()))
    }

    /// The paths of the old blocks that no backup of any cluster needs, and of those that were never completed.
    async fn unused_blocks(&self, problems: &mut Vec<Error>) -> Result<Vec<String>, Error> {
        let needed = self.needed_blocks(problems).await?;
        let mut found = self.place.list(BLOCKS).await.map_err(|error| self.unusable(&format!("{BLOCKS}: {error}")))?;
        found.retain(|(name, written_at)| {
            let is_unused = match Hash::from_hex(name) {
                Ok(hash) => needed.as_ref().is_some_and(|needed| !needed.contains(&hash)),
                Err(_) => name.ends_with(PART),
            };
            is_unused && written_at.elapsed().is_ok_and(|age| age > BLOCK_AGE_MIN)
        });
        Ok(found.into_iter().map(|(name, _)| format!("{BLOCKS}/{name}")).collect())
    }

    /// The blocks of all backups. `None` if those of some backup are unknown.
    async fn needed_blocks(&self, problems: &mut Vec<Error>) -> Result<Option<HashSet<Hash>>, Error> {
        let mut needed = HashSet::new();
        let mut is_known = true;
        for stored in self.list().await? {
            let name = &stored.name;
            if stored.is_from_future() {
                problems.push(self.unusable(&format!("{BACKUPS}/{name} has a time in the future")));
            }
            let Some(manifest) = self.manifest_if_there(name).await.transpose() else { continue };
            match manifest.and_then(|manifest| references(&manifest)) {
                Ok(hashes) => needed.extend(hashes),
                // It cannot be restored, so it needs no block.
                Err(Error::Damaged(why)) => {
                    problems.push(self.unusable(&format!("{BACKUPS}/{name} is damaged: {why}")))
                }
                Err(Error::Newer(why)) => {
                    is_known = false;
                    problems.push(Error::Newer(format!("{}: {BACKUPS}/{name}: {why}", self.name)));
                }
                Err(error) => {
                    is_known = false;
                    problems.push(error);
                }
            }
        }
        Ok(is_known.then_some(needed))
    }

    /// Returns the number of files that are gone.
    async fn delete_all(&self, paths: Vec<String>, problems: &mut Vec<Error>) -> usize {
        let mut outcomes = stream::iter(paths).map(|path| self.delete(path)).buffered(AT_ONCE);
        let problems_max = problems.len() + REFUSALS_MAX;
        let mut deleted = 0;
        while problems.len() < problems_max
            && let Some(outcome) = outcomes.next().await
        {
            match outcome {
                Ok(()) => deleted += 1,
                Err(error) => problems.push(error),
            }
        }
        deleted
    }

    async fn delete(&self, path: String) -> Result<(), Error> {
        match self.place.delete(&path).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(self.unusable(&format!("{path} cannot be deleted: {error}")))
            }
            // Another cluster may prune at the same time.
            _ => Ok(()),
        }
    }
}
