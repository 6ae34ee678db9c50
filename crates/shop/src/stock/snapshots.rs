//! Snapshots limit the history of a busy stock.
//!
//! The owner of each shard asks for them, because `decide` cannot know if every member reads one. It first copies the
//! changes by people to the [`archive`].

use super::{Command, Event, Reply, State, Stock, archive};
use quorate_entity::{Context, Decision, Effect};
use quorate_http::problem::Problem;
use quorate_runtime::{
    Cluster, EntityRef,
    cluster::{Changed, Consistency, NodeHandle, OwnedShard, Recorded, Unavailable},
};
use std::time::Duration;

/// Pause between two looks at the stocks that have changed.
const PAUSE: Duration = Duration::from_secs(1);
/// Attempts at one snapshot while people change the stock. Its next change begins more.
const ATTEMPTS_MAX: usize = 10;
/// The key of the number of events at which a snapshot is due.
pub(crate) const SETTING: &str = "shop.retention.stock_snapshot_every";

pub(super) fn decide(state: &State, last_supply: u64, context: &Context<'_>) -> Decision<Stock> {
    if state.version == 0 || state.last_supply != last_supply {
        return Decision::reply(Reply::Ack);
    }
    let snapshot = Box::new(State { version: context.version + 1, ..state.clone() });
    Decision::accept(vec![Event::Snapshot(snapshot)], Reply::Ack).with(Effect::forget_history())
}

/// Takes a snapshot of each stock of the shard that changes and has `every` events.
pub async fn run(shard: OwnedShard, node: NodeHandle, every: u64) {
    let mut changes = shard.follow::<Stock>();
    loop {
        // After too many, the busy stocks are among the next ones.
        if let Changed::Entities(ids) = changes.next().await
            && let Some(cluster) = node.cluster()
            && cluster.check_settings(&[SETTING]).is_ok()
        {
            for id in ids {
                if let Err(problem) = Box::pin(take_if_due(&shard, &cluster, &id, every)).await {
                    tracing::debug!(stock = %id, problem.detail, "no snapshot of a stock can be taken just now");
                }
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn take_if_due(shard: &OwnedShard, cluster: &Cluster, id: &str, every: u64) -> Result<(), Problem> {
    let (stock, mut archived) = (cluster.entity::<Stock>(id), 0);
    for _ in 0..ATTEMPTS_MAX {
        let found = shard.look_with_version::<Stock, _>(id, |state| state.last_supply)?;
        let Some((version, last_supply)) = found.filter(|(version, _)| *version >= every) else { break };
        // The version is not the number of events: snapshots remove some, and a restore skips versions.
        if event(&stock, version - every + 1, Consistency::Local).await?.is_none() {
            break;
        }
        let mut next = last_supply;
        // An event that is gone was archived for the snapshot before.
        while next > archived
            && let Some(change) = event(&stock, next, Consistency::Linearizable).await?
        {
            next = change.event.supply().unwrap_or(0);
            archive::keep(cluster, id, change).await?;
        }
        archived = last_supply;
        stock.ask(Command::Snapshot { last_supply }).await?;
    }
    Ok(())
}

/// The event with this number, if the history has it.
async fn event(
    stock: &EntityRef<Stock>,
    sequence: u64,
    consistency: Consistency,
) -> Result<Option<Recorded<Event>>, Unavailable> {
    Ok(stock.history(sequence - 1, 1, consistency).await?.pop().filter(|event| event.sequence == sequence))
}
