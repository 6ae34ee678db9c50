//! Checks the replicas themselves. Responses alone do not show a wrong replica that never became an owner.

use crate::{
    points::Points,
    violation,
    world::{World, name, until},
};
use bytes::Bytes;
use quorate_runtime::probe::Point;
use quorate_storage::StateRead;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The time in which all replicas of a held cluster have applied and stored everything.
const STORED_WITHIN: Duration = Duration::from_secs(30);
/// Checkpoints may be behind for this long after the node's own disk was slow.
const BACKLOG_ENDS_WITHIN: Duration = Duration::from_secs(10);
/// The kinds of rows that each replica writes at its own time: progress, hash, receipts, and versions of lists.
const OWN_KINDS: &[u8] = b"mcgv";
/// The first byte of a row that is stored as a difference. Each replica chooses that form for itself.
const DIFFERENCE: u8 = 0xff;

pub type Rows = BTreeMap<Vec<u8>, Bytes>;

/// MINORITY-NEVER-STALLS: only an owner's own disk may keep its checkpoints back.
pub async fn watch_backlogs(world: Arc<World>, points: &Points) {
    loop {
        let node = points.next(Point::CheckpointsAreBehind).await;
        if let Some(slot) = world.slot_of(node).filter(|slot| world.was_fast_for(*slot, BACKLOG_ENDS_WITHIN)) {
            return violation(format!(
                "MINORITY-NEVER-STALLS: {} has a fast disk, and its checkpoints wait",
                name(slot)
            ));
        }
    }
}

/// Holds the cluster, and compares the stored rows of each shard's replicas.
pub async fn compare_rows(world: &World) -> Vec<String> {
    let Some(up) = world.nodes().pop() else { return vec!["EQUAL-ROWS: no node runs".into()] };
    if let Err(error) = up.cluster.hold(STORED_WITHIN).await {
        return vec![format!("EQUAL-ROWS: the cluster cannot be held: {error}")];
    }
    tokio::time::sleep(world.settings.config.shard.checkpoint_interval).await;
    let mut found = Vec::new();
    until(STORED_WITHIN, || {
        let shards = up.cluster.shards().into_iter();
        let machines =
            |replicas: Vec<_>| replicas.into_iter().filter_map(|node| world.slot_of(node)).collect::<Vec<_>>();
        found = shards.filter_map(|shard| difference(world, shard.shard.0, &machines(shard.replicas))).collect();
        found.is_empty()
    })
    .await;
    found.extend(up.cluster.end_hold().await.err().map(|error| format!("the hold does not end: {error}")));
    found
}

/// The first row in which a replica differs from the first one.
fn difference(world: &World, shard: u16, machines: &[usize]) -> Option<String> {
    let (first, others) = machines.split_first()?;
    let (_, ours) = rows(world, *first, shard);
    others.iter().find_map(|other| {
        let (_, theirs) = rows(world, *other, shard);
        let mut keys = ours.keys().chain(theirs.keys()).filter(|key| !OWN_KINDS.contains(&key[0]));
        let key = keys.find(|key| !ours.get(*key).zip(theirs.get(*key)).is_some_and(|(a, b)| are_alike(a, b)))?;
        let (key, first, other) = (key.escape_ascii(), name(*first), name(*other));
        let (ours, theirs) = (ours.len(), theirs.len());
        Some(format!("EQUAL-ROWS: shard {shard} has {ours} rows on {first} and {theirs} on {other}; {key} differs"))
    })
}

fn are_alike(one: &Bytes, other: &Bytes) -> bool {
    one == other || one.first() == Some(&DIFFERENCE) || other.first() == Some(&DIFFERENCE)
}

/// The prefix of a replica's rows in its store, and the rows without it. docs/storage-format.md has the keys.
pub fn rows(world: &World, machine: usize, shard: u16) -> (Vec<u8>, Rows) {
    let (store, shard) = (world.store(machine), shard.to_be_bytes());
    let generation = store.get(&[&b"generation:"[..], &shard].concat()).expect("memory can be read");
    let prefix = [&shard[..], generation.as_deref().unwrap_or(&[0; 4])].concat();
    let rows = store.scan(&prefix, &[&prefix[..], &[u8::MAX]].concat(), usize::MAX).expect("memory can be read");
    let rows = rows.into_iter().map(|(key, value)| (key[prefix.len()..].to_vec(), value)).collect();
    (prefix, rows)
}
