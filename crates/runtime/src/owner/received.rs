//! Deletes the records of received tells whose sender is idle.
//!
//! Each tell brings its shard's watermark, which deletes the records below it. The last tells of a burst have no later
//! one, so the receiver asks for the watermark.

use super::session::Session;
use crate::replica::entry::Item;
use futures::future::join_all;
use quorate_entity::{GroupId, ShardId};
use std::{cmp::Reverse, collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

const TICK: Duration = Duration::from_secs(2);
/// Up to this many records are not worth a log entry before [`FEW_KEPT_FOR`] has passed, or a resharding begins.
const FEW_RECORDS: usize = 256;
const FEW_KEPT_FOR: Duration = Duration::from_secs(60);
/// Maximum number of senders that are asked in one tick.
const SENDERS_MAX: usize = 64;

pub(super) async fn forget_settled(session: Arc<Session>) {
    let mut layouts = session.others.layouts();
    let mut watermarks = BTreeMap::new();
    let mut asked_at = Instant::now();
    while !matches!(timeout(TICK, layouts.changed()).await, Ok(Err(_))) {
        // A resharding copies each record once for each pair of new shards.
        let is_moving = layouts.borrow().next.is_some();
        let mut senders = session.machine.look(|state| state.received.senders_with_records());
        senders.retain(|sender| watermarks.insert(sender.shard, sender.below) == Some(sender.below) || is_moving);
        let records: usize = senders.iter().map(|sender| sender.records).sum();
        let is_due = is_moving || records > FEW_RECORDS || asked_at.elapsed() >= FEW_KEPT_FOR;
        if is_due {
            asked_at = Instant::now();
            senders.sort_unstable_by_key(|sender| (Reverse(sender.records), sender.shard));
            senders.truncate(SENDERS_MAX);
            join_all(senders.into_iter().map(|sender| raise_watermark(&session, sender.shard, sender.below))).await;
        }
    }
}

async fn raise_watermark(session: &Session, source: ShardId, known: u64) {
    let group = GroupId(session.group_id.0 - session.shard.0 + source.0);
    if let Ok(below) = session.others.tells_done_below(group, TICK).await
        && below > known
    {
        session.submitter.upkeep(&Item::TellsDone { source, below }).await;
    }
}

#[cfg(test)]
mod tests {
    use crate::cluster::Cluster;
    use quorate_entity::{Context, Decision, Effect, Entity};
    use std::time::Duration;

    /// Tells as many others as its command says.
    struct Fan;

    impl Entity for Fan {
        const TYPE: &'static str = "fan";
        type State = bool;
        type Command = u32;
        type Event = bool;
        type Reply = ();
        type Rejection = String;

        fn decide(_: &bool, others: u32, _: &Context<'_>) -> Decision<Self> {
            Decision::accept(vec![true], ()).with_all((0..others).map(|id| Effect::tell::<Self>(id.to_string(), &0)))
        }

        fn evolve(exists: &mut bool, event: &bool) {
            *exists = *event;
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn records_of_a_burst_go_away_without_a_further_tell() {
        let builder = Cluster::in_memory(1).entity::<Fan>().configure(|config| config.cluster.shards = 2);
        let cluster = builder.start().await.unwrap();
        // A waiting tell holds the watermark back, so every later one leaves a record.
        cluster.stop_entity(Fan::TYPE, "0", None).await.unwrap();
        cluster.entity::<Fan>("source").ask(800_u32).await.unwrap();
        let hosts = cluster.node().roster.hosts();
        let records = || hosts.iter().map(|host| host.machine().look(|state| state.received.count())).sum::<usize>();
        // A tell after the resumption would delete most records, and the few others would stay for a minute.
        let waiting = || hosts.iter().map(|host| host.machine().outbox_len()).sum::<usize>();
        until("all other tells have left their records", || waiting() == 1 && records() > super::FEW_RECORDS).await;
        cluster.resume_entity(Fan::TYPE, "0", None).await.unwrap();
        until("the records go away", || records() == 0).await;
        cluster.shutdown().await;
    }

    async fn until(reason: &str, holds: impl Fn() -> bool) {
        let wait = async {
            while !holds() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(50), wait).await.expect(reason);
    }
}
