//! Lists and restarts the actors of the whole cluster, for operators.

use super::{ListActors, requests::RestartActor};
use crate::{
    caller::Page,
    catalog::Layout,
    inspection::actors::{ActorLine, ActorQuery},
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
        let ask = |shard| router.ask_shard(ShardId(shard), ListActors(query.clone()), timeout);
        let mut data = router.over_all_shards(|shards| try_join_all((0..shards).map(ask))).await?.concat();
        query.cut(&mut data);
        Ok(Page::first(data, query.limit))
    }

    /// Kills the instance of a hosted actor, and lets the next one start. Returns `false` if there is no such actor.
    pub async fn restart(&self, name: &str, id: &str, idempotency: Option<Idempotency>) -> Result<bool, Unavailable> {
        let key = EntityKey::unchecked(name, id);
        let Self { ref router, timeout } = *self;
        let group = Box::new(|layout: Layout| layout.group(ShardId::of(id, layout.shards)));
        router.ask_owner(group, RestartActor { key, idempotency }, timeout).await
    }
}
