//! Requests to the services that apps run at the owners of shards.

use super::handle::Cluster;
use crate::{
    admission,
    catalog::Layout,
    clock::millis,
    request::Unavailable,
    routing::Renew,
    services::{CallService, OwnerService},
};
use futures::future::try_join_all;
use quorate_entity::{ShardId, wire};
use std::time::Duration;
use tokio::time::Instant;

impl Cluster {
    /// Sends a request to the service `S` at the owner of the shard that holds the entities with this
    /// [`placement`](quorate_entity::Entity::placement). If the owner is lost, the next one gets the request again,
    /// until `timeout`.
    ///
    /// # Errors
    /// No owner answered in time, or the owner's build has no such service.
    pub async fn ask_owner<S: OwnerService>(
        &self,
        placement: &str,
        request: &S::Request,
        timeout: Duration,
    ) -> Result<S::Reply, Unavailable> {
        self.ask_service::<S>(|shards| ShardId::of(placement, shards), request, None, timeout).await
    }

    /// Like [`Cluster::ask_owner`], for a request that waits at the owner. `request` gets the milliseconds that are left of
    /// `wait_ms`, so that the wait does not begin again at each new owner.
    #[doc(hidden)]
    pub async fn wait_at_owner<S: OwnerService>(
        &self,
        placement: &str,
        wait_ms: u64,
        request: impl Fn(u64) -> S::Request + Sync,
        timeout: Duration,
    ) -> Result<S::Reply, Unavailable>
    where
        S::Request: Sync,
    {
        let began = Instant::now();
        let renew = || service_ask::<S>(&request(wait_ms.saturating_sub(millis(began.elapsed())))).ok();
        self.ask_service::<S>(|shards| ShardId::of(placement, shards), &request(wait_ms), Some(&renew), timeout).await
    }

    /// Like [`Cluster::ask_owner`], for the owners of all shards. The replies are in the order of the shards.
    ///
    /// # Errors
    /// One of them did not answer in time, or its build has no such service.
    pub async fn ask_owners<S: OwnerService>(
        &self,
        request: &S::Request,
        timeout: Duration,
    ) -> Result<Vec<S::Reply>, Unavailable> {
        let ask = |shard| self.ask_service::<S>(move |_| ShardId(shard), request, None, timeout);
        self.node().router(timeout).await?.over_all_shards(|shards| try_join_all((0..shards).map(ask))).await
    }

    /// True if this node, as far as it knows, owns the shard that holds the entities with this
    /// [`placement`](quorate_entity::Entity::placement). It is a hint for routing, and can change at any time.
    pub async fn owns(&self, placement: &str) -> bool {
        let router = self.node().router(Duration::ZERO).await;
        router.is_ok_and(|router| {
            let layout = router.layout();
            router.owner(layout.group(ShardId::of(placement, layout.shards))) == Some(router.me())
        })
    }

    /// `shard` chooses one, given the number of shards.
    async fn ask_service<S: OwnerService>(
        &self,
        shard: impl Fn(u16) -> ShardId + Send,
        request: &S::Request,
        renew: Option<Renew<'_, CallService>>,
        timeout: Duration,
    ) -> Result<S::Reply, Unavailable> {
        let ask = service_ask::<S>(request)?;
        let router = self.node().router(timeout).await?;
        admission::note_begun();
        let asked = shard(router.shards());
        let choose = Box::new(move |layout: Layout| layout.group(shard(layout.shards)));
        let reply = router.ask_owner_renewing(choose, ask, renew, timeout).await?;
        wire::decode("reply", counted(&reply)?).map_err(|error| {
            tracing::error!(service = S::NAME, %error, "a service has acted, but this build cannot read its reply");
            Unavailable::OutcomeUnknown { shard: asked }
        })
    }
}

fn counted(reply: &[u8]) -> Result<&[u8], Unavailable> {
    admission::memory::count_read(reply.len()).map(|()| reply)
}

fn service_ask<S: OwnerService>(request: &S::Request) -> Result<CallService, Unavailable> {
    let request =
        wire::encode("request", request).map_err(|error| Unavailable::Invalid { detail: error.to_string() })?;
    Ok(CallService { name: S::NAME.into(), request: request.into() })
}
