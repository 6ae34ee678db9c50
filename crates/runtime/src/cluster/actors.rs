//! Hosted actors, as an app registers and asks them, and as operators list them.

use super::{Builder, Cluster, Page};
use crate::{
    admission,
    catalog::Layout,
    hosted::{self, ActorAsk, Awaited, Hosted, HostedType, Hosting, ListActors, Typed, requests::RestartActor},
    inspection::actors::{ActorLine, ActorQuery},
    owner::failures::ActorKind,
    request::{Idempotency, Unavailable},
};
use bytes::Bytes;
use futures::future::try_join_all;
use quorate_entity::{EntityKey, ShardId, codec};
use std::{marker::PhantomData, sync::Arc, time::Duration};

/// It is long enough for the successor of a killed singleton.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// The address of a hosted actor, wherever it runs. Cheap to create and to clone.
pub struct HostedRef<A> {
    cluster: Cluster,
    id: Arc<str>,
    timeout: Duration,
    _actor: PhantomData<fn() -> A>,
}

impl<A> Clone for HostedRef<A> {
    fn clone(&self) -> Self {
        Self { cluster: self.cluster.clone(), id: self.id.clone(), ..*self }
    }
}

impl<A: Hosted> HostedRef<A> {
    /// Sets the time limit of each request. The default is 10 s.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sends a request, at most once, and waits for the reply. It also waits while the actor starts or moves.
    ///
    /// # Errors
    /// [`Unavailable::ActorFailed`] if the actor has failed after it had begun the request. [`Unavailable::OutcomeUnknown`]
    /// if it may have got the request, but no reply has come for another reason. After every other error, it has not got it.
    pub async fn ask(&self, request: A::Request) -> Result<A::Reply, Unavailable> {
        let reply = self.send(request, Awaited::Reply).await?;
        codec::decode("reply", &reply).map_err(|error| {
            tracing::error!(actor = A::NAME, %error, "an actor has replied, but this build cannot read the reply");
            Unavailable::OutcomeUnknown { shard: ShardId::of(&self.id, self.cluster.shard_count().unwrap_or(1)) }
        })
    }

    /// Sends a request, at most once, and returns when it is in the actor's mailbox. The reply is dropped.
    ///
    /// The request survives a restart of the actor and a planned stop of its node, but not a crash of that node.
    ///
    /// # Errors
    /// As [`HostedRef::ask`].
    pub async fn tell(&self, request: A::Request) -> Result<(), Unavailable> {
        self.send(request, Awaited::Mailbox).await.map(drop)
    }

    async fn send(&self, request: A::Request, awaited: Awaited) -> Result<Bytes, Unavailable> {
        let invalid = |detail| Unavailable::Invalid { detail };
        EntityKey::check_id(&self.id).map_err(|error| invalid(error.to_string()))?;
        let request = hosted::encode("request", &request).map_err(|error| invalid(error.to_string()))?.into();
        let ask = ActorAsk { name: A::NAME.into(), id: self.id.clone(), request, time_left: self.timeout };
        let router = self.cluster.node().router(self.timeout).await?;
        // `Hosting::waiting_max` limits these requests, because their time is that of the app's own code.
        admission::note_begun();
        admission::begin_long_wait();
        admission::add_change();
        let answer = hosted::send(&router, ask, awaited).await;
        if answer.as_ref().is_err_and(|why| !why.is_outcome_unknown()) {
            admission::remove_change();
        }
        answer.map_err(|why| self.cluster.explain(A::NAME, &self.id, why))
    }
}

impl Cluster {
    /// The hosted actor `id` of type `A`.
    pub fn actor<A: Hosted>(&self, id: impl Into<String>) -> HostedRef<A> {
        HostedRef { cluster: self.clone(), id: id.into().into(), timeout: TIMEOUT_DEFAULT, _actor: PhantomData }
    }

    /// A page of the hosted actors, the consumers, and the entities that have failed.
    #[doc(hidden)]
    pub async fn list_actors(&self, query: ActorQuery) -> Result<Page<ActorLine>, Unavailable> {
        let timeout = self.config().shard.command_timeout;
        let router = self.node().router(timeout).await?;
        let ask = |shard| router.ask_shard(ShardId(shard), ListActors(query.clone()), timeout);
        let mut data = router.over_all_shards(|shards| try_join_all((0..shards).map(ask))).await?.concat();
        query.cut(&mut data);
        let has_more = data.len() > query.limit;
        data.truncate(query.limit);
        Ok(Page { data, has_more })
    }

    /// Kills the instance of a hosted actor, and lets the next one start. Returns `false` if there is no such actor.
    #[doc(hidden)]
    pub async fn restart_actor(
        &self,
        name: &str,
        id: &str,
        idempotency: Option<Idempotency>,
    ) -> Result<bool, Unavailable> {
        let key = EntityKey::unchecked(name, id);
        let timeout = self.config().shard.command_timeout;
        let router = self.node().router(timeout).await?;
        let group = Box::new(|layout: Layout| layout.group(ShardId::of(id, layout.shards)));
        router.ask_owner(group, RestartActor { key, idempotency }, timeout).await
    }

    /// Names a rollout as the cause of an error, if it is.
    fn explain(&self, name: &str, id: &str, why: Unavailable) -> Unavailable {
        let Some(known) = self.node().services.hosted.get(name) else { return why };
        if matches!(why, Unavailable::UnknownType { .. }) {
            Unavailable::too_old_for_actor(name, "it is not registered there")
        } else if known.allows(id) && matches!(why, Unavailable::Invalid { .. }) {
            // An owner calls a request to an actor invalid only if it does not know the id.
            Unavailable::too_old_for_actor(name, format!("the id `{id}` is not registered there"))
        } else {
            why
        }
    }
}

impl Builder {
    /// For `quorate::Builder::actor`. `make` gets the id and the fence.
    #[doc(hidden)]
    pub fn host<A: Hosted>(
        mut self,
        hosting: Hosting,
        make: impl Fn(Cluster, &str, u64) -> (A, A::Arguments) + Send + Sync + 'static,
    ) -> Self {
        self.declare("actor", A::NAME, hosting.problem());
        let make = Arc::new(make);
        self.extend(move |extension| {
            let node = extension.node();
            let make = make.clone();
            let code = Typed(Box::new(move |id, fence| Some(make(node.cluster()?, id, fence))));
            let hosted = HostedType::new::<A>(hosting.clone(), code);
            let until_stop = hosted.node_stopped.clone().drop_guard();
            extension.service(|_| async move {
                let _until_stop = until_stop;
                ActorKind::Hosted.restarts(A::NAME).increment(0);
                std::future::pending().await
            });
            extension.owner_services.hosted.insert(A::NAME, Arc::new(hosted));
        })
    }
}
