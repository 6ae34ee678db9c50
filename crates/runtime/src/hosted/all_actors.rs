//! Lists and restarts the actors of the whole cluster, for operators.

use crate::{
    caller::Page,
    catalog::Layout,
    owner::{
        Answer, Ask,
        failures::{ActorLine, ActorQuery},
        hosted::{HostedAnswer, HostedAsk},
    },
    request::{Idempotency, Unavailable},
    routing::Router,
};
use futures::future::try_join_all;
use quorate_entity::{EntityKey, ShardId};
use std::time::Duration;

/// The actors of all shards.
pub struct AllActors {
    pub(crate) router: Router,
    pub(crate) timeout: Duration,
}

impl AllActors {
    /// A page of the hosted actors, the consumers, and the entities that have failed.
    pub async fn list(&self, query: ActorQuery) -> Result<Page<ActorLine>, Unavailable> {
        let Self { ref router, timeout } = *self;
        let ask = |shard| lines_of(router, ShardId(shard), &query, timeout);
        let mut data = router.over_all_shards(|shards| try_join_all((0..shards).map(ask))).await?.concat();
        query.cut(&mut data);
        Ok(Page::first(data, query.limit))
    }

    /// Kills the instance of a hosted actor, and lets the next one start. Returns `false` if there is no such actor.
    pub async fn restart(&self, name: &str, id: &str, idempotency: Option<Idempotency>) -> Result<bool, Unavailable> {
        let key = EntityKey::unchecked(name, id);
        let Self { ref router, timeout } = *self;
        let group = Box::new(|layout: Layout| layout.group(ShardId::of(id, layout.shards)));
        match router.ask_owner(group, Ask::Hosted(HostedAsk::Restart { key, idempotency }), timeout).await? {
            Answer::Hosted(HostedAnswer::Restarted(is_found)) => Ok(is_found),
            _ => Err(Unavailable::unexpected_reply()),
        }
    }
}

/// One shard's part of the operators' list.
async fn lines_of(
    router: &Router,
    shard: ShardId,
    query: &ActorQuery,
    timeout: Duration,
) -> Result<Vec<ActorLine>, Unavailable> {
    match router.ask_shard(shard, Ask::Hosted(HostedAsk::List(query.clone())), timeout).await? {
        Answer::Hosted(HostedAnswer::List(lines)) => Ok(lines),
        _ => Err(Unavailable::unexpected_reply()),
    }
}
