//! The methods of [`Cluster`] that reach an app's entities, lists, actors, feeds and services.

use super::{
    Cluster, EntityRef, Hosted, HostedRef, Listed, Listing, Page, ShardFeed,
    lists::{self, Searched},
};
use crate::{
    admission,
    catalog::Layout,
    clock::millis,
    request::Unavailable,
    routing::Renew,
    services::{CallService, OwnerService},
};
use futures::future::try_join_all;
use quorate_entity::{Entity, ShardId, wire};
use std::time::Duration;
use tokio::time::Instant;

impl Cluster {
    /// The entity `id` of type `E`. It need not exist yet.
    pub fn entity<E: Entity>(&self, id: impl Into<String>) -> EntityRef<E> {
        EntityRef::new(self.clone(), id.into())
    }

    /// A page of entities of one type, from all shards. Each shard answers at its own moment, so the page is not a
    /// consistent snapshot. It may be shorter than its limit if its states are large, or if the time for a list ends
    /// first. In that last case, `has_more` is true although the next page may be empty.
    ///
    /// Entities that count as absent ([`Entity::exists`]) are left out.
    ///
    /// # Errors
    /// One shard did not answer, or cannot list all its entities of this type. The error is `Invalid` if the type has
    /// no lists, if `LISTS` lacks the name, or if the range is empty.
    pub async fn list<E: Entity>(&self, listing: &Listing) -> Result<Page<Listed<E::State>>, Unavailable> {
        self.list_where::<E>(listing, |_| true).await
    }

    /// Like [`Cluster::list`], with only the states that `keep` accepts. This node reads the others, too, so use it
    /// where those are few.
    ///
    /// # Errors
    /// One shard did not answer, or cannot list all its entities of this type.
    pub async fn list_where<E: Entity>(
        &self,
        listing: &Listing,
        keep: impl Fn(&E::State) -> bool,
    ) -> Result<Page<Listed<E::State>>, Unavailable> {
        match self.search::<E>(listing, keep).await? {
            Searched::Found(page) => Ok(page),
            Searched::NothingUpTo(_) => Err(Unavailable::Overloaded { limit: lists::TIME_LIMIT.into() }),
        }
    }

    /// Like [`Cluster::list_where`], for a caller that can continue when the time has ended before the first entry.
    #[doc(hidden)]
    pub async fn search<E: Entity>(
        &self,
        listing: &Listing,
        keep: impl Fn(&E::State) -> bool,
    ) -> Result<Searched<E::State>, Unavailable> {
        listing.search::<E, _>(self, keep).await
    }

    /// The hosted actor `id` of type `A`, on whichever node it runs.
    pub fn actor<A: Hosted>(&self, id: impl Into<String>) -> HostedRef<A> {
        HostedRef::new(self.clone(), id.into())
    }

    /// The committed changes of one shard. [`Cluster::set_feed`] turns the feed on, and [`Cluster::feed_status`] lists
    /// the shards.
    pub fn shard_feed(&self, shard: ShardId) -> ShardFeed {
        ShardFeed::new(self.clone(), shard)
    }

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
    #[doc(hidden)]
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
