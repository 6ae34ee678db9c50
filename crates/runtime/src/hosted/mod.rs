//! Hosted actors: an app's ractor actors, which run at the owner of the shard that their id selects.
//!
//! ```text
//! request ─▶ the slot of its id, with its queue ─▶ the actor
//!                 ▲
//!              keeper: takes the lease ─▶ starts the actor ─▶ waits for its end ─▶ releases the lease ─▶ backoff
//! ```
//!
//! A keeper outlives its session, so that the actor can finish its requests after the shard has gone to another node. It
//! ends with its node.

mod all_actors;
mod code;
mod hosting;
mod keeper;
mod lease;
mod leaving;
mod listing;
mod mailbox;
mod marker;
mod predecessors;
pub mod requests;
mod sending;
mod slot;
mod stop;
mod supervisor;
mod watched;

pub use all_actors::AllActors;
pub use code::{Hosted, Typed, encode};
pub use hosting::Hosting;
pub use lease::Lease;
pub use leaving::{awaits_actors, finish_requests};
pub use listing::ListActors;
pub use predecessors::ListStopping;
pub use requests::{ActorAsk, Awaited};
pub use sending::send;

use crate::{
    owner::{InProgress, Owner, Session, failures::Failures},
    request::Idempotency,
    routing::{Refusal, Router},
};
use bytes::Bytes;
use code::Code;
use keeper::Keeper;
use parking_lot::Mutex;
use predecessors::Predecessors;
use quorate_entity::EntityKey;
use slot::Slot;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, OnceLock},
};
use supervisor::Supervisor;
use tokio::{sync::Semaphore, time::Instant};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// The encoded reply of an actor.
type Answer = Result<Bytes, Refusal>;

/// The caller asks again, because nothing has happened.
const ASK_AGAIN: Answer = Err(Refusal::ASK_AGAIN);

pub type HostedTypes = BTreeMap<&'static str, Arc<HostedType>>;

/// One type of hosted actors on one node.
pub struct HostedType {
    name: &'static str,
    /// The name, for the keys of its actors.
    shared_name: Arc<str>,
    hosting: Hosting,
    code: Box<dyn Code>,
    /// One permit for each actor that may start on demand.
    places: Arc<Semaphore>,
    /// The keepers of one id take turns. A restore that is taken back leaves no lease that would make the next one wait.
    turns: BTreeMap<String, tokio::sync::Mutex<()>>,
    /// The instances of all sessions.
    instances: TaskTracker,
    /// The number of keepers whose shard has left, by their id.
    stopping: Mutex<BTreeMap<Arc<str>, usize>>,
    /// Those keepers, and the Tokio tasks that pass casts on.
    leaving: TaskTracker,
    /// Cancel it when the node stops. That kills the actors that are left.
    pub node_stopped: CancellationToken,
}

/// The hosted actors of one session.
pub struct HostedActors {
    session: Arc<Session>,
    router: Router,
    /// The actors stop during a drain of this.
    running: InProgress,
    by_type: BTreeMap<&'static str, Arc<Actors>>,
    predecessors: Predecessors,
    /// The beginning of a stop without a hand-over.
    stop_began: OnceLock<Instant>,
    /// The keys of the operators' last restarts.
    restarts: Mutex<VecDeque<Idempotency>>,
}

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
            shared_name: A::NAME.into(),
            instances: TaskTracker::new(),
            stopping: Mutex::default(),
            leaving: TaskTracker::new(),
            turns,
            hosting,
            code: Box::new(code),
            places,
            node_stopped: CancellationToken::new(),
        }
    }

    /// True if an actor with this id can run on this node.
    pub fn allows(&self, id: &str) -> bool {
        self.hosting.ids.as_ref().is_none_or(|ids| ids.contains(id))
    }

    fn key(&self, id: Arc<str>) -> EntityKey {
        EntityKey { entity_type: self.shared_name.clone(), id }
    }
}

impl HostedActors {
    /// Gives a session its hosted actors, and starts those that always run in this shard.
    pub fn start(owner: &Owner, router: &Router, types: &HostedTypes) {
        let session = &owner.session;
        let actors =
            |of| Actors { of, slots: Mutex::default(), failures: Mutex::default(), supervisor: Supervisor::default() };
        let hosted = owner.parts.get_or(|| Self {
            session: session.clone(),
            router: router.clone(),
            running: owner.drains.running_actors.clone(),
            by_type: types.iter().map(|(name, of)| (*name, Arc::new(actors(of.clone())))).collect(),
            predecessors: Predecessors::default(),
            stop_began: OnceLock::new(),
            restarts: Mutex::default(),
        });
        if !types.is_empty() {
            hosted.predecessors.find(session, router);
        }
        for actors in hosted.by_type.values() {
            for id in actors.of.hosting.ids.iter().flatten() {
                let lease = lease::key(actors.of.name, id);
                if router.group_of(&lease) == Ok(session.group_id) {
                    let slot = Slot::new(actors.of.key(id.as_str().into()));
                    actors.slots.lock().insert(slot.key.id.clone(), slot.clone());
                    Keeper { hosted: hosted.clone(), actors: actors.clone(), slot }.spawn_always(lease);
                }
            }
        }
    }

    /// `None` in the catalog, and in a shard that is sealed or being filled.
    fn of(owner: &Owner) -> Option<Arc<Self>> {
        owner.parts.get()
    }
}

impl Actors {
    fn slot(&self, id: &str) -> Option<Arc<Slot>> {
        self.slots.lock().get(id).cloned()
    }
}
