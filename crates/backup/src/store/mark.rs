//! Notices that a store has lost a cluster's backups: its file system is not mounted, its bucket was emptied, or the
//! nodes do not share its directory.
//!
//! The catalog has the names of the latest two backups, so an operator may delete a damaged one. That mark does not
//! change while the store lacks both. So the failure ends only when the old store is back, or an operator accepts the new
//! one. Backups go on meanwhile, because they may be the only ones.

use super::{Error, Store};
use crate::series::{self, KEPT_MIN};
use quorate_runtime::{
    __private::StoreMark,
    cluster::{Cluster, backup::Lineage},
};

impl Store {
    /// Fails with [`Error::Lost`] if the store has none of the backups in the cluster's mark.
    pub(super) async fn check_mark(&self, cluster: &Cluster) -> Result<(), Error> {
        let Some(mark) = self.mark_of(cluster).await else { return Ok(()) };
        self.find_marked(&mark, self.list().await?.iter().map(|stored| &stored.name))
    }

    /// Like [`Store::check_mark`], and then moves the mark to the latest backups. Returns `false` if the catalog still has
    /// an older mark, whose backups must not be pruned.
    pub(crate) async fn advance_mark(&self, cluster: &Cluster, lineage: &Lineage) -> Result<bool, Error> {
        let known = self.mark_of(cluster).await;
        // The check and the new mark come from one listing, because the store may vanish at any time.
        let entries = self.entries().await?;
        if let Some(known) = &known {
            self.find_marked(known, entries.iter().map(|entry| &entry.stored.name))?;
        }
        let latest = series::of(&entries, lineage).into_iter().filter(|entry| !entry.stored.is_from_future());
        let backups = latest.take(KEPT_MIN).map(|entry| entry.stored.name.clone()).collect();
        let mark = StoreMark { name: self.name_in_mark().to_owned(), backups };
        if mark.backups.is_empty() || known.as_ref() == Some(&mark) {
            return Ok(true);
        }
        cluster.upkeep().report_store(mark.clone()).await;
        Ok(self.mark_of(cluster).await.is_none_or(|stored| stored == mark))
    }

    /// The mark of another store does not count: an operator has changed `backup.to` since.
    async fn mark_of(&self, cluster: &Cluster) -> Option<StoreMark> {
        cluster.upkeep().latest_status().await.store.filter(|mark| mark.name == self.name_in_mark())
    }

    fn find_marked<'a>(&self, mark: &StoreMark, mut names: impl Iterator<Item = &'a String>) -> Result<(), Error> {
        if names.any(|name| mark.backups.contains(name)) {
            return Ok(());
        }
        Err(Error::Lost { store: self.name.clone(), backup: mark.backups.first().cloned().unwrap_or_default() })
    }

    fn name_in_mark(&self) -> &str {
        self.name.trim_end_matches('/')
    }
}
