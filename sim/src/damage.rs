//! Changes the rows of a replica behind its back. The cluster must find that, and must bar no other replica.
//!
//! Clients may see wrong rows until they are found. So the damage hits only entities that no check reads, and a mark that
//! travels with the wrong rows.

use crate::{
    conditions::Condition,
    counters,
    points::Points,
    replicas::{prefix, rows},
    settings::one_of,
    violation,
    world::{World, name},
};
use bytes::Bytes;
use quorate::{Context, Decision, Entity, entity::ShardId};
use quorate_entity::GroupId;
use quorate_runtime::cluster::RefillError;
use quorate_runtime::probe::Point;
use quorate_storage::{StateChange, StateRead, Storage, Write};
use rand::{RngExt, rngs::StdRng};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// A row that no build reads.
const MARK: &[u8] = b"z-damaged";
/// The beginning of the keys of the canaries' records.
const CANARIES: &[u8] = b"e\x06canary";
const IDS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const POLL: Duration = Duration::from_millis(500);
/// The operator chooses between replicas that have differed without a majority for this long.
const DISPUTE_TIMEOUT: Duration = Duration::from_secs(8);

const DAMAGES: &str = "rows of a replica are changed";
const LOSES_PROGRESS: &str = "a replica loses its position";
const CHOOSES: &str = "operator chooses between replicas";
const COUNTERS: [&str; 3] = [DAMAGES, LOSES_PROGRESS, CHOOSES];
/// The points that the product reaches only with a damaged replica.
const POINTS: [Point; 6] = [
    Point::Disputes,
    Point::IsBarred,
    Point::IsOutvoted,
    Point::LeadsBarred,
    Point::OpensBarred,
    Point::RefillsBehindLog,
];

/// Counts its commands.
pub struct Canary;

impl Entity for Canary {
    const TYPE: &'static str = "canary";
    type State = u64;
    type Command = ();
    type Event = ();
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![()], ())
    }

    fn evolve(count: &mut u64, (): &()) {
        *count += 1;
    }
}

/// True for a counter that stays at 0 in every world without damage.
pub fn needs_damage(counter: &str) -> bool {
    COUNTERS.contains(&counter) || POINTS.iter().any(|point| counter.ends_with(&format!(" {point:?}")))
}

/// No replica may be barred unless a fault has damaged it. Otherwise its refill would hide a bug.
pub async fn watch_verdicts(world: Arc<World>, points: &Points) {
    COUNTERS.into_iter().for_each(counters::declare);
    let is_sound = |slot: &usize| groups(&world).into_iter().all(|group| !is_marked(&world, *slot, group));
    let outvoted = async {
        loop {
            let slot = points.next(Point::IsOutvoted).await.and_then(|node| world.slot_of(node));
            if let Some(slot) = slot.filter(is_sound) {
                break format!("{} is outvoted", name(slot));
            }
        }
    };
    let barred = async {
        loop {
            points.next(Point::IsBarred).await;
            if (0..world.size()).all(|slot| is_sound(&slot)) {
                break "a replica is barred".to_owned();
            }
        }
    };
    let finding = tokio::select! { biased; finding = outvoted => finding, finding = barred => finding };
    violation(format!("ROWS ARE LOST OR WRONG: {finding}, and no fault has changed its rows"));
}

/// Damages one replica of a settled cluster, and returns when all replicas of its shard agree again.
pub async fn damage_and_wait(world: &Arc<World>, random: &mut StdRng) {
    let groups = groups(world);
    let has_mark = |slot| groups.iter().any(|group| is_marked(world, slot, *group));
    let (slot, group) = (one_of(random, &world.members()), one_of(random, &groups));
    // Two replicas with one mark would be a majority.
    if (0..world.size()).any(has_mark) || !holders(world, group).await.contains(&slot) {
        return;
    }
    use_canaries(world).await;
    damage(world, slot, group, random).await;
    let (mut agreed_at, is_used) = (Instant::now(), random.random_bool(0.5));
    while !has_healed(world, group).await {
        if is_used {
            use_canaries(world).await;
        }
        if !is_disputed(world, group).await {
            agreed_at = Instant::now();
        } else if agreed_at.elapsed() >= DISPUTE_TIMEOUT {
            choose(world, group).await;
        }
        sleep(POLL).await;
    }
}

async fn damage(world: &Arc<World>, slot: usize, group: u16, random: &mut StdRng) {
    counters::count(DAMAGES);
    let down = random.random_bool(0.5).then(|| world.impose(Condition::Down(slot)));
    let (store, prefix): (Arc<dyn Storage>, _) = (world.store(slot), prefix(world, slot, group));
    let canaries = rows(world, slot, group).into_keys().filter(|key| key.starts_with(CANARIES));
    let replacement = one_of(random, &[None, Some(&b"no record"[..])]).map(Bytes::from_static);
    let mut changes: Vec<StateChange> = canaries.map(|key| (key, replacement.clone())).collect();
    // With a whole log, it would apply everything again, and serve the result until that is found.
    if down.is_some() && store.group(GroupId(group)).purged.is_some() && random.random_bool(0.5) {
        counters::count(LOSES_PROGRESS);
        changes.push((b"m".to_vec(), None));
    }
    changes.push((MARK.to_vec(), Some(Bytes::new())));
    tracing::info!(node = slot, group, rows = changes.len(), "rows are changed");
    let changes = changes.into_iter().map(|(key, value)| ([&prefix[..], &key].concat(), value)).collect();
    // A crash may lose the damage.
    let _ = store.write(Write::State(changes)).await;
}

/// Sends a command to each canary, so that a damaged replica applies it to other rows than its peers do.
async fn use_canaries(world: &World) {
    let Some(up) = world.nodes().pop() else { return };
    let canaries = IDS.map(|id| up.cluster.entity::<Canary>(id));
    up.gone.run_until_cancelled(futures::future::join_all(canaries.iter().map(|canary| canary.ask(())))).await;
}

/// True if no replica is barred, and none or all of them have the mark. An owner can pass it to all before it is found.
async fn has_healed(world: &World, group: u16) -> bool {
    let Some(up) = world.nodes().pop().filter(|_| world.is_settled()) else { return false };
    let are_quiet = up.cluster.replicas().await.iter().all(|one| one.bar.is_none() && one.differs_from.is_empty());
    let marks: Vec<bool> = holders(world, group).await.into_iter().map(|slot| is_marked(world, slot, group)).collect();
    let are_equal = are_quiet && world.is_settled() && marks.len() > 1 && marks.iter().all(|mark| *mark == marks[0]);
    are_equal && (marks[0] || !has_open_mark(world, group).await)
}

/// Asks each marked machine itself whether its replica is open, because a response to another node may be lost.
async fn has_open_mark(world: &World, group: u16) -> bool {
    for slot in world.members().into_iter().filter(|slot| is_marked(world, *slot, group)) {
        let Some(up) = world.node(slot) else { return true };
        let replicas = up.cluster.replicas().await;
        if replicas.iter().any(|replica| replica.shard.0 == group && world.slot_of(replica.node) == Some(slot)) {
            return true;
        }
    }
    false
}

async fn is_disputed(world: &World, group: u16) -> bool {
    let Some(up) = world.nodes().pop() else { return false };
    up.cluster.replicas().await.iter().any(|replica| replica.shard.0 == group && replica.is_disputed)
}

/// Follows the runbook: names each wrong replica. If the right ones are too far behind, it names those instead.
async fn choose(world: &World, group: u16) {
    let (wrong, right): (Vec<_>, Vec<_>) =
        holders(world, group).await.into_iter().partition(|slot| is_marked(world, *slot, group));
    for up in wrong.into_iter().filter(|_| !right.is_empty()).filter_map(|slot| world.node(slot)) {
        match up.gone.run_until_cancelled(up.cluster.refill(ShardId(group))).await {
            Some(Ok(())) => counters::count(CHOOSES),
            Some(Err(RefillError::SourceIsBehind(shard))) => {
                for up in right.iter().filter_map(|slot| world.node(*slot)) {
                    up.gone.run_until_cancelled(up.cluster.refill(shard)).await;
                }
            }
            _ => {}
        }
    }
}

/// The running machines that have an open replica of the group.
async fn holders(world: &World, group: u16) -> Vec<usize> {
    let Some(up) = world.nodes().pop() else { return Vec::new() };
    let replicas = up.cluster.replicas().await.into_iter().filter(|replica| replica.shard.0 == group);
    replicas.filter_map(|replica| world.slot_of(replica.node)).collect()
}

fn groups(world: &World) -> Vec<u16> {
    (0..world.settings.config.cluster.shards).chain([GroupId::CATALOG.0]).collect()
}

fn is_marked(world: &World, slot: usize, group: u16) -> bool {
    let key = [&prefix(world, slot, group), MARK].concat();
    world.store(slot).get(&key).is_ok_and(|mark| mark.is_some())
}
