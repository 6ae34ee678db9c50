//! Requests to the services that apps run at the owners of shards.

use super::handle::Cluster;
use crate::{
    admission,
    owner::{Answer, Ask, services::OwnerService},
    request::Unavailable,
};
use futures::future::try_join_all;
use quorate_entity::{ShardId, wire};
use std::time::Duration;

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
        self.ask_service::<S>(|shards| ShardId::of(placement, shards), request, timeout).await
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
        let ask = |shard| self.ask_service::<S>(move |_| ShardId(shard), request, timeout);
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
        timeout: Duration,
    ) -> Result<S::Reply, Unavailable> {
        let invalid = |error: quorate_entity::codec::Error| Unavailable::Invalid { detail: error.to_string() };
        let request = wire::encode("request", request).map_err(invalid)?.into();
        let router = self.node().router(timeout).await?;
        admission::note_begun();
        let asked = shard(router.shards());
        let ask = Ask::Service { name: S::NAME.to_owned(), request };
        match router.ask_owner(Box::new(move |layout| layout.group(shard(layout.shards))), ask, timeout).await? {
            Answer::Service(reply) => wire::decode("reply", &reply).map_err(|error| {
                tracing::error!(service = S::NAME, %error, "a service has acted, but this build cannot read its reply");
                Unavailable::OutcomeUnknown { shard: asked }
            }),
            Answer::NoSuchService(detail) => Err(Unavailable::Invalid { detail }),
            _ => Err(Unavailable::unexpected_reply()),
        }
    }
}
