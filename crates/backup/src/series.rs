//! Decides which backups in a store belong to a cluster.
//!
//! ```text
//! a1 ─ a2 ─ a3            cluster A
//!       ╰── b1 ─ b2       cluster B, restored from a2: its series is a1 a2 b1 b2
//! ```
//!
//! Without a3, B continues A, and the store has one series. With a3 it has two, because A may still run.
//!
//! If a2 and a3 are from one hold, a3 has the data of a2, and B continues A. But a3 is not in B's series: it must not
//! count as one of B's latest backups.

use crate::Stored;
use quorate_runtime::cluster::backup::{BackupHeader, Lineage};
use std::{
    collections::HashSet,
    fmt,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// Backups that are kept, however old they are: another process may be adding one that shares blocks with the latest.
pub const KEPT_MIN: usize = 2;

/// A backup in a store, and its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The name and the time of the backup.
    pub stored: Stored,
    /// `None` if the header cannot be read, is damaged, or has a newer format.
    pub lineage: Option<Lineage>,
    /// The reason why the file cannot be read at all.
    pub(crate) read_error: Option<String>,
}

/// The backups of a cluster, and those of its ancestors up to the ones that were restored.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Series {
    /// The cluster, and the clusters that it was restored from.
    pub lineage: Lineage,
    /// The newest backup of the series.
    pub latest: Stored,
    /// The number of backups in the series, including those of the ancestors.
    pub backups: usize,
}

impl Entry {
    pub(crate) fn of(mut stored: Stored, header: Option<&BackupHeader>) -> Self {
        if let Some(header) = header {
            // The name has only whole seconds.
            stored.taken_at = time(header.taken_at_ms);
        }
        Self { stored, lineage: header.map(BackupHeader::lineage), read_error: None }
    }
}

impl fmt::Display for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { lineage, latest, backups } = self;
        let scope = if lineage.ancestors.is_empty() { "" } else { " including those of its ancestors" };
        write!(f, "{} (backups: {backups}{scope}, latest: {}", lineage.cluster, latest.name)?;
        if let Some((parent, _)) = lineage.ancestors.iter().max_by_key(|(_, taken_at_ms)| **taken_at_ms) {
            write!(f, ", restored from {parent}")?;
        }
        f.write_str(")")
    }
}

/// The series of the clusters that no other cluster continues. Here and below, backups are sorted latest first.
pub fn all(entries: &[Entry]) -> Vec<Series> {
    let mut seen = HashSet::new();
    let latest = readable(entries).filter(|(_, lineage)| seen.insert(lineage.cluster));
    let series: Vec<_> = latest.map(|(latest, lineage)| (latest, lineage, of(entries, lineage))).collect();
    let is_continued = |entry: &Entry| {
        series.iter().any(|(latest, lineage, backups)| *latest != entry && continues(lineage, backups, entry))
    };
    let open = series.iter().filter(|(latest, ..)| !is_continued(latest));
    open.map(|(latest, lineage, backups)| Series {
        lineage: (*lineage).clone(),
        latest: latest.stored.clone(),
        backups: backups.len(),
    })
    .collect()
}

/// The series of one cluster.
pub fn of<'a>(entries: &'a [Entry], lineage: &Lineage) -> Vec<&'a Entry> {
    // If the time of a restore is not recorded, it was before the cluster's first backup with ancestors.
    let first = readable(entries).rfind(|(_, of)| of.cluster == lineage.cluster && !of.ancestors.is_empty());
    let first = first.map(|(entry, _)| entry.stored.taken_at);
    let is_in = |(entry, of): &(&Entry, &Lineage)| match lineage.ancestors.get(&of.cluster) {
        Some(restored) => restored.map(time).or(first).is_none_or(|restored| entry.stored.taken_at <= restored),
        None => of.cluster == lineage.cluster,
    };
    readable(entries).filter(is_in).map(|(entry, _)| entry).collect()
}

/// The backups that a cluster may delete when they are old. An ancestor may still run, so all its backups stay if it has
/// gone on after the restore. A later backup that cannot be read may be such a one. Otherwise its latest backup stays
/// until the cluster has enough of its own.
pub fn prunable<'a>(entries: &'a [Entry], lineage: &Lineage) -> Vec<&'a Entry> {
    let series = of(entries, lineage);
    let kept = &series[..series.len().min(KEPT_MIN)];
    // A backup from before the restore has no ancestors, and no data.
    let is_own = |of: &Lineage| of.cluster == lineage.cluster && !of.ancestors.is_empty();
    let has_enough = kept.iter().filter(|entry| entry.lineage.as_ref().is_some_and(is_own)).count() == KEPT_MIN;
    let may_go = |entry: &&Entry| {
        let Some(cluster) = entry.lineage.as_ref().map(|of| of.cluster) else { return false };
        let latest = entries.iter().find(|other| other.lineage.as_ref().is_none_or(|of| of.cluster == cluster));
        cluster == lineage.cluster
            || latest.is_some_and(|latest| (has_enough || latest != *entry) && continues(lineage, &series, latest))
    };
    let continued = entries.iter().filter(|entry| continues(lineage, &series, entry) && !kept.contains(entry));
    continued.filter(may_go).collect()
}

/// The cluster of the latest backup, if no backup is of this cluster, of an ancestor, or of a descendant.
pub fn other_owner<'a>(entries: &'a [Entry], lineage: &Lineage) -> Option<&'a Lineage> {
    let is_related = |other: &Lineage| {
        other.cluster == lineage.cluster
            || lineage.ancestors.contains_key(&other.cluster)
            || other.ancestors.contains_key(&lineage.cluster)
    };
    let mut clusters = readable(entries).map(|(_, lineage)| lineage);
    if clusters.clone().any(is_related) { None } else { clusters.next() }
}

/// True if the cluster with this lineage and series has all writes of a backup.
fn continues(lineage: &Lineage, series: &[&Entry], backup: &Entry) -> bool {
    series.contains(&backup) || backup.lineage.as_ref().is_some_and(|of| lineage.is_restored_from_hold_of(of))
}

fn readable(entries: &[Entry]) -> impl DoubleEndedIterator<Item = (&Entry, &Lineage)> + Clone {
    entries.iter().filter_map(|entry| Some((entry, entry.lineage.as_ref()?)))
}

fn time(ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(ms)
}
