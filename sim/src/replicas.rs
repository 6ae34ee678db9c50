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
use tokio::time::Instant;

/// The time in which all replicas of a held cluster have applied and stored everything.
const STORED_WITHIN: Duration = Duration::from_secs(30);
/// Checkpoints may be behind for this long after the node's own disk was slow.
const BACKLOG_ENDS_WITHIN: Duration = Duration::from_secs(10);
/// A burst of changes may be ahead of the checkpoints for this long.
const BURST: Duration = Duration::from_secs(1);
/// Refusals belong to one backlog if less than this lies between them. A shard can take two checkpoints in that time.
const BACKLOG_GAP_MAX: Duration = Duration::from_millis(500);
/// A request for a checkpoint may have no effect, for example if its replica is barred just then.
const WAITING_CHECKPOINTS_MAX: u32 = 4;
/// The kinds of rows that each replica writes at its own time: progress, hash, receipts, and versions of lists.
const OWN_KINDS: &[u8] = b"mcgv";
/// The records of gauges. Each has the state that the build of its replica had at its last change.
const GAUGES: &[u8] = b"e\x05gauge";
/// The first byte of a row that is stored as a difference. Each replica chooses that form for itself.
const DIFFERENCE: u8 = 0xff;

pub type Rows = BTreeMap<Vec<u8>, Bytes>;

/// MINORITY-NEVER-STALLS: only an owner's own disk may keep its checkpoints back.
pub async fn watch_backlogs(world: Arc<World>, points: &Points) {
    // The first and the last refusal of each machine's present backlog.
    let mut backlogs: BTreeMap<usize, (Instant, Instant)> = BTreeMap::new();
    loop {
        let (point, node) = points.next_of(&[Point::CheckpointsAreBehind, Point::WritesCheckpoint]).await;
        let slot = node.and_then(|node| world.slot_of(node));
        let Some(slot) = slot.filter(|slot| world.was_fast_for(*slot, BACKLOG_ENDS_WITHIN)) else { continue };
        let has_stalled = if point == Point::WritesCheckpoint {
            let (waited, requests) = world.store(slot).expect_checkpoint();
            waited > BURST && requests > WAITING_CHECKPOINTS_MAX
        } else {
            let now = Instant::now();
            let began =
                backlogs.get(&slot).filter(|(_, last)| now - *last < BACKLOG_GAP_MAX).map_or(now, |(began, _)| *began);
            backlogs.insert(slot, (began, now));
            now - began > BURST
        };
        // openraft lets a former leader's truncation, and the later checkpoints, wait for that node's reads of its log.
        if has_stalled && !points.had_slow_read_within(BURST) {
            let name = name(slot);
            return violation(format!("MINORITY-NEVER-STALLS: {name} has a fast disk, and its checkpoints wait"));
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
    let (mut found, first) = (Vec::new(), crate::growth::first_group(&up.cluster));
    until(STORED_WITHIN, || {
        let shards = up.cluster.shards().into_iter();
        let machines =
            |replicas: Vec<_>| replicas.into_iter().filter_map(|node| world.slot_of(node)).collect::<Vec<_>>();
        found =
            shards.filter_map(|shard| difference(world, first + shard.shard.0, &machines(shard.replicas))).collect();
        found.is_empty()
    })
    .await;
    found.extend(up.cluster.end_hold().await.err().map(|error| format!("the hold does not end: {error}")));
    found
}

/// The first row in which a replica differs from the first one.
fn difference(world: &World, shard: u16, machines: &[usize]) -> Option<String> {
    let (first, others) = machines.split_first()?;
    let ours = rows(world, *first, shard);
    others.iter().find_map(|other| {
        let theirs = rows(world, *other, shard);
        let is_shared = |key: &&Vec<u8>| !OWN_KINDS.contains(&key[0]) && !key.starts_with(GAUGES);
        let mut keys = ours.keys().chain(theirs.keys()).filter(is_shared);
        let key = keys.find(|key| !ours.get(*key).zip(theirs.get(*key)).is_some_and(|(a, b)| are_alike(a, b)))?;
        let (key, first, other) = (key.escape_ascii(), name(*first), name(*other));
        let (ours, theirs) = (ours.len(), theirs.len());
        Some(format!("EQUAL-ROWS: shard {shard} has {ours} rows on {first} and {theirs} on {other}; {key} differs"))
    })
}

fn are_alike(one: &Bytes, other: &Bytes) -> bool {
    one == other || one.first() == Some(&DIFFERENCE) || other.first() == Some(&DIFFERENCE)
}

/// The prefix of a replica's rows in its store. docs/internals/storage-format.md has the keys.
pub fn prefix(world: &World, machine: usize, shard: u16) -> Vec<u8> {
    let shard = shard.to_be_bytes();
    let generation = world.store(machine).get(&[&b"generation:"[..], &shard].concat()).expect("memory can be read");
    [&shard[..], generation.as_deref().unwrap_or(&[0; 4])].concat()
}

/// The stored rows of a replica, without their prefix.
pub fn rows(world: &World, machine: usize, shard: u16) -> Rows {
    let prefix = prefix(world, machine, shard);
    let rows = world.store(machine).scan(&prefix, &[&prefix[..], &[u8::MAX]].concat(), usize::MAX);
    rows.expect("memory can be read").into_iter().map(|(key, value)| (key[prefix.len()..].to_vec(), value)).collect()
}
