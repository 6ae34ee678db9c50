//! [`HostedRef`]: the address of a hosted actor.

use super::Cluster;
use crate::{
    admission,
    hosted::{self, ActorAsk, Awaited, Hosted, HostedTypes},
    request::Unavailable,
};
use bytes::Bytes;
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
    pub(super) fn new(cluster: Cluster, id: String) -> Self {
        Self { cluster, id: id.into(), timeout: TIMEOUT_DEFAULT, _actor: PhantomData }
    }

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
        answer.map_err(|why| explain(&self.cluster.node().services.hosted, A::NAME, &self.id, why))
    }
}

/// Names a rollout as the cause of an error, if it is.
fn explain(types: &HostedTypes, name: &str, id: &str, why: Unavailable) -> Unavailable {
    let Some(known) = types.get(name) else { return why };
    if matches!(why, Unavailable::UnknownType { .. }) {
        Unavailable::too_old_for_actor(name, "it is not registered there")
    } else if known.allows(id) && matches!(why, Unavailable::Invalid { .. }) {
        // An owner calls a request to an actor invalid only if it does not know the id.
        Unavailable::too_old_for_actor(name, format!("the id `{id}` is not registered there"))
    } else {
        why
    }
}
