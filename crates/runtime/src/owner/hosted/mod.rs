//! Hosted actors: an app's ractor actors, which run at the owner of the shard that their id selects.
//!
//! ```text
//! request ─▶ the slot of its id ─▶ the actor's mailbox
//!                 ▲
//!              keeper: takes the lease ─▶ starts the actor ─▶ waits for its end ─▶ releases the lease ─▶ backoff
//! ```
//!
//! A keeper outlives its session, so that `post_stop` can run and the lease is released. It ends with its node.

mod code;
mod hosting;
mod keeper;
mod lease;
mod listing;
mod slot;
mod supervisor;

pub use code::{Hosted, Typed, encode};
pub use hosting::Hosting;
pub use lease::{Lease, is_lease};

use super::{Answer, FINISH_MAX, ShardHost, failures::Failures, session::Session};
use crate::request::Unavailable;
use bytes::Bytes;
use code::{Code, NotSent};
use keeper::Keeper;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use slot::{Slot, Waiter};
use std::{borrow::Cow, collections::BTreeMap, sync::Arc, time::Duration};
use supervisor::Supervisor;
use tokio::sync::Semaphore;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// A request gives up on an actor that does not start this long before its caller does, but uses half of its time.
const REFUSAL_MARGIN: Duration = Duration::from_millis(500);
/// The caller asks again, because nothing has happened.
const ASK_AGAIN: Answer = Answer::NotOwner { hint: None };

/// A request to a hosted actor.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ActorAsk {
    pub name: Cow<'static, str>,
    pub id: Arc<str>,
    pub request: Bytes,
    /// The time for which the caller still waits.
    pub time_left: Duration,
}

pub type HostedTypes = BTreeMap<&'static str, Arc<HostedType>>;

/// One type of hosted actors on one node.
pub struct HostedType {
    name: &'static str,
    hosting: Hosting,
    code: Box<dyn Code>,
    /// One permit for each actor that may start on demand.
    places: Arc<Semaphore>,
    /// The keepers of one id take turns. A restore that is taken back leaves no lease that would make the next one wait.
    turns: BTreeMap<String, tokio::sync::Mutex<()>>,
    /// The instances of all sessions.
    instances: TaskTracker,
    /// Cancel it when the node stops. That kills the actors that are left.
    pub node_stopped: CancellationToken,
}

/// The hosted actors of one session, by their type.
pub struct HostedActors(BTreeMap<&'static str, Arc<Actors>>);

/// The actors of one type in one session.
struct Actors {
    of: Arc<HostedType>,
    slots: Mutex<BTreeMap<Arc<str>, Arc<Slot>>>,
    failures: Mutex<Failures>,
    supervisor: Supervisor,
}

impl HostedType {
    pub fn new<A: Hosted>(hosting: Hosting, code: Typed<A>) -> Self {
        let places = Arc::new(Semaphore::new(hosting.actors_max.min(Semaphore::MAX_PERMITS)));
        let turns = hosting.ids.iter().flatten().map(|id| (id.clone(), tokio::sync::Mutex::default())).collect();
        Self {
            name: A::NAME,
            instances: TaskTracker::new(),
            turns,
            hosting,
            code: Box::new(code),
            places,
            node_stopped: CancellationToken::new(),
        }
    }

    /// Waits for the actors that are still stopping. Call it when the node has no session any more.
    pub async fn until_stopped(&self) {
        self.instances.close();
        _ = tokio::time::timeout(FINISH_MAX, self.instances.wait()).await;
    }
}

impl HostedActors {
    pub fn new(types: &HostedTypes) -> Self {
        let actors =
            |of| Actors { of, slots: Mutex::default(), failures: Mutex::default(), supervisor: Supervisor::default() };
        Self(types.iter().map(|(name, of)| (*name, Arc::new(actors(of.clone())))).collect())
    }

    /// Starts the actors that always run in this shard.
    pub fn start(&self, session: &Arc<Session>) {
        for actors in self.0.values() {
            for id in actors.of.hosting.ids.iter().flatten() {
                let lease = lease::key(actors.of.name, id);
                if session.others.group_of(&lease) == Some(session.group_id) {
                    let slot = Slot::new(id.as_str().into());
                    actors.slots.lock().insert(slot.id.clone(), slot.clone());
                    Keeper { session: session.clone(), actors: actors.clone(), slot }.spawn_always(lease);
                }
            }
        }
    }
}

impl Actors {
    /// Counts a request at the slot of its id. Starts an actor on demand if there is none.
    fn admit(self: &Arc<Self>, session: &Arc<Session>, id: &Arc<str>) -> Result<Waiter, Unavailable> {
        let HostedType { name, hosting, places, .. } = &*self.of;
        let overloaded = |limit: &str| Unavailable::Overloaded { limit: format!("`{limit}` of the actor `{name}`") };
        let mut slots = self.slots.lock();
        if let Some(slot) = slots.get(id) {
            return slot.admit(hosting.waiting_max).ok_or_else(|| overloaded("waiting_max"));
        }
        if hosting.ids.is_some() {
            return Err(Unavailable::Invalid { detail: format!("`{id}` is not one of the ids of the actor `{name}`") });
        }
        let place = places.clone().try_acquire_owned().map_err(|_| overloaded("actors_max"))?;
        let slot = Slot::new(id.clone());
        let waiter = slot.admit(hosting.waiting_max).ok_or_else(|| overloaded("waiting_max"))?;
        slots.insert(id.clone(), slot.clone());
        Keeper { session: session.clone(), actors: self.clone(), slot }.spawn_on_demand(place);
        Ok(waiter)
    }
}

impl Session {
    /// Completes when the hosted actors must stop.
    async fn until_leaving(&self) {
        self.stop.run_until_cancelled(self.running_actors.until_draining()).await;
    }
}

impl ShardHost {
    /// Passes a request to a hosted actor, at most once.
    pub async fn ask_actor(&self, ask: &ActorAsk) -> Answer {
        let Some(session) = self.session_with_quorum() else { return Answer::NotOwner { hint: self.not_owner() } };
        let Some(actors) = session.actors.0.get(&*ask.name) else {
            return Answer::Unavailable(Unavailable::UnknownType { entity_type: ask.name.to_string() });
        };
        if session.running_actors.is_draining() {
            return ASK_AGAIN;
        }
        let waiter = match actors.admit(&session, &ask.id) {
            Ok(waiter) => waiter,
            Err(why) => return Answer::Unavailable(why),
        };
        let actor = match waiter.slot().running() {
            Some(actor) => actor,
            None => match Box::pin(until_started(&session, waiter.slot(), ask)).await {
                Ok(Some(actor)) => actor,
                Ok(None) => return ASK_AGAIN,
                Err(why) => return Answer::Unavailable(why),
            },
        };
        match actors.of.code.send(&actor, &ask.request, ask.time_left) {
            Ok(reply) => {
                waiter.wait_for(reply, &actor).await.map_or(Answer::Unknown, |reply| Answer::Service(reply.into()))
            }
            Err(NotSent::Ended) => ASK_AGAIN,
            Err(NotSent::Unreadable(error)) => Answer::Unavailable(Unavailable::too_old_for_actor(&ask.name, error)),
            Err(NotSent::Panicked) => {
                Answer::Unavailable(Unavailable::EntityFailed { key: format!("{}/{}", ask.name, ask.id) })
            }
        }
    }
}

/// `None` if the actor will start elsewhere, or in another slot.
async fn until_started(
    session: &Session,
    slot: &Slot,
    ask: &ActorAsk,
) -> Result<Option<ractor::ActorCell>, Unavailable> {
    if session.machine.hold().is_set() && session.actors.0[&*ask.name].of.hosting.ids.is_some() {
        return Err(Unavailable::held());
    }
    let wait = ask.time_left - REFUSAL_MARGIN.min(ask.time_left / 2);
    tokio::select! {
        biased;
        actor = slot.until_running() => Ok(actor),
        () = session.until_leaving() => Ok(None),
        () = tokio::time::sleep(wait) => Err(Unavailable::actor_is_down(&ask.name, &ask.id)),
    }
}
