//! Makes one node the owner of its shards for a while, so that a test can read through each replica.

use crate::{
    owner::ShardHost,
    request::Unavailable,
    routing::{Router, shard_requests::HandOver},
};
use futures::future::try_join_all;
use quorate_entity::{GroupId, ShardId};
use std::time::Duration;
use tokio::time::Instant;

/// Time limit for the change of owners.
pub const TAKE_OVER_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval of the requests to an owner.
const ASK_INTERVAL: Duration = Duration::from_millis(250);

pub async fn take_shards(router: &Router, keep: Duration) -> Result<Vec<ShardId>, Unavailable> {
    let mut hosts = router.serving_hosts();
    hosts.retain(|host| host.group().id() != GroupId::CATALOG && host.group().is_voter());
    hosts.sort_unstable_by_key(|host| host.shard());
    let shards = try_join_all(hosts.iter().map(|host| take(router, host, keep))).await?;
    hosts.iter().for_each(|host| host.keep_for(keep));
    Ok(shards)
}

async fn take(router: &Router, host: &ShardHost, keep: Duration) -> Result<ShardId, Unavailable> {
    let deadline = Instant::now() + TAKE_OVER_TIMEOUT;
    host.keep_for(TAKE_OVER_TIMEOUT.saturating_add(keep));
    while !host.is_serving() {
        if Instant::now() >= deadline {
            return Err(Unavailable::NoQuorum { shard: host.shard() });
        }
        if let Some(owner) = host.not_owner() {
            _ = router.ask_node(owner, host.group().id(), HandOver { to: router.me() }, deadline).await;
        }
        tokio::time::sleep(ASK_INTERVAL).await;
    }
    Ok(host.shard())
}
