//! The clusters from which a cluster has its data. A store of backups needs them to tell a restored cluster from an
//! unrelated one.
//!
//! A restore records them among the origins of shard 0, which every build stores and copies into its backups. Such an
//! origin covers no effect, names [`NO_SHARD`], and has the time of the restored backup as its offset.
//!
//! A backup of a held cluster records the hold in the same way, with [`HOLD`] and the id of the hold. A restore passes
//! that record on. So a store can tell that a later backup of the old cluster has no other data than the restored one.
//!
//! Equal contents would not prove that, because the original of a restore drill may simply be idle.

use super::{BackupHeader, Origin, ShardHead};
use crate::{caller::known_shards, request::Unavailable, routing::Router};
use quorate_entity::{ClusterId, ShardId};
use std::collections::BTreeMap;

const NO_SHARD: ShardId = ShardId(u16::MAX);
const HOLD: ShardId = ShardId(u16::MAX - 1);

/// A cluster and its ancestors: the cluster whose backup it was restored from, and the ancestors of that one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lineage {
    /// The cluster whose ancestors are listed.
    pub cluster: ClusterId,
    /// For each ancestor, the time of its backup that was restored, in milliseconds since the epoch. Builds of format 2
    /// did not record the time.
    pub ancestors: BTreeMap<ClusterId, Option<u64>>,
    /// The id of the hold during which a cluster's backup was taken: this backup, or the restored one of an ancestor.
    holds: BTreeMap<ClusterId, u64>,
}

impl Lineage {
    /// True if `backup` is the lineage of an ancestor's backup from the same hold as the restored one. Both backups then
    /// have the same data, whichever is later.
    pub fn is_restored_from_hold_of(&self, backup: &Self) -> bool {
        let hold = backup.holds.get(&backup.cluster);
        backup.cluster != self.cluster && hold.is_some() && hold == self.holds.get(&backup.cluster)
    }

    /// The lineage as the replicas on this node know it.
    pub(crate) fn of_replicas(router: &Router) -> Result<Self, Unavailable> {
        known_shards(router)?;
        let heads: Vec<_> =
            router.serving_hosts().iter().map(|host| host.machine().look(|state| state.head())).collect();
        Ok(Self::of(router.cluster(), &heads))
    }

    fn of(cluster: ClusterId, heads: &[ShardHead]) -> Self {
        let mut ancestors = BTreeMap::new();
        for origin in heads.iter().flat_map(|head| &head.origins).filter(|origin| origin.cluster != cluster) {
            let taken_at_ms: &mut Option<u64> = ancestors.entry(origin.cluster).or_default();
            // Another number of shards shifts the copies that are not in the first shards.
            if origin.shard == NO_SHARD && origin.effects == 0 {
                *taken_at_ms = Some(origin.offset);
            }
        }
        let holds = heads.iter().flat_map(|head| &head.origins);
        let holds = holds.filter(|origin| origin.shard == HOLD && origin.effects == 0);
        Self { cluster, ancestors, holds: holds.map(|origin| (origin.cluster, origin.offset)).collect() }
    }
}

impl BackupHeader {
    /// The lineage of the cluster from which the backup was taken.
    pub fn lineage(&self) -> Lineage {
        Lineage::of(self.cluster, &self.shards)
    }

    /// Records that this backup was taken during a hold.
    pub(super) fn record_hold(&mut self, id: u64) {
        if let Some(first) = self.shards.first_mut() {
            first.origins.insert(0, hold_record((self.cluster, id)));
        }
    }

    /// Adds the record of a restore of this backup to the heads of the new cluster's shards.
    pub(super) fn with_record(&self, heads: &[ShardHead]) -> Vec<ShardHead> {
        let Lineage { mut ancestors, holds, .. } = self.lineage();
        ancestors.insert(self.cluster, Some(self.taken_at_ms));
        let records = ancestors.into_iter().filter_map(|(cluster, taken_at_ms)| {
            Some(Origin { effects: 0, cluster, shard: NO_SHARD, offset: taken_at_ms? })
        });
        let mut heads = heads.to_vec();
        for head in &mut heads {
            head.origins.retain(|origin| ![NO_SHARD, HOLD].contains(&origin.shard));
        }
        if let Some(first) = heads.first_mut() {
            first.origins.splice(..0, records.chain(holds.into_iter().map(hold_record)));
        }
        heads
    }
}

fn hold_record((cluster, id): (ClusterId, u64)) -> Origin {
    Origin { effects: 0, cluster, shard: HOLD, offset: id }
}
