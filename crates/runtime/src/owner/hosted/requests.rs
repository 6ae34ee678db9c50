//! The owner's side of the requests about hosted actors.

use super::{
    ASK_AGAIN, Actors,
    code::{NotPrepared, Prepared, Reply, Replying},
    keeper::Keeper,
    mailbox::Cast,
    slot::{NotAdmitted, Phase, Slot, Waiter},
};
use crate::{
    clock::deadline_after,
    owner::{
        Answer, ShardHost,
        failures::{ActorLine, ActorQuery},
        session::Session,
    },
    request::{Idempotency, Unavailable},
};
use bytes::Bytes;
use quorate_entity::EntityKey;
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, sync::Arc, time::Duration};
use tokio::time::timeout_at;

/// A request that is still queued is refused this long before its caller gives up, but uses 90 % of its time.
const REFUSAL_MARGIN: Duration = Duration::from_millis(500);
/// Number of restarts whose idempotency keys a session keeps.
const RESTART_KEYS_MAX: usize = 64;

/// A request to a hosted actor.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ActorAsk {
    pub name: Cow<'static, str>,
    pub id: Arc<str>,
    pub request: Bytes,
    /// The time for which the caller still waits.
    pub time_left: Duration,
}

/// The event for which the caller of a request waits.
#[derive(Clone, Copy, PartialEq)]
pub enum Awaited {
    Reply,
    Mailbox,
}

/// A question about hosted actors.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum HostedAsk {
    Tell(ActorAsk),
    /// The actors of the shard that are stopping on the receiver's node, which need not have a replica of it.
    Stopping {
        shards: u16,
    },
    Restart {
        key: EntityKey,
        idempotency: Option<Idempotency>,
    },
    List(ActorQuery),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum HostedAnswer {
    Stopping(Vec<EntityKey>),
    /// False if the owner has no such actor.
    Restarted(bool),
    List(Vec<ActorLine>),
}

impl ShardHost {
    /// Passes a request to a hosted actor, at most once.
    pub async fn ask_actor(&self, ask: &ActorAsk, awaited: Awaited) -> Answer {
        let Some(session) = self.session_with_quorum() else { return Answer::NotOwner { hint: self.not_owner() } };
        let Some(actors) = session.actors.by_type.get(&*ask.name) else {
            return Answer::Unavailable(Unavailable::UnknownType { entity_type: ask.name.to_string() });
        };
        if session.running_actors.is_draining() {
            return ASK_AGAIN;
        }
        let admitted = actors.admit(&session, ask, awaited);
        drop(session);
        match admitted {
            Ok((waiter, reply)) => wait(waiter, reply, ask.time_left).await,
            Err(NotAdmitted::Leaving) => ASK_AGAIN,
            Err(NotAdmitted::Refused(why)) => Answer::Unavailable(why),
        }
    }

    pub(in crate::owner) async fn ask_hosted(&self, ask: HostedAsk) -> Answer {
        let answer = match ask {
            HostedAsk::Tell(ask) => return self.ask_actor(&ask, Awaited::Mailbox).await,
            // The router answers this.
            HostedAsk::Stopping { .. } => return ASK_AGAIN,
            HostedAsk::Restart { key, idempotency } => {
                self.leading().await.map(|session| HostedAnswer::Restarted(session.restart(&key, idempotency)))
            }
            HostedAsk::List(query) => {
                self.leading().await.map(|session| HostedAnswer::List(session.supervised(&query)))
            }
        };
        answer.map_or_else(|hint| Answer::NotOwner { hint }, Answer::Hosted)
    }
}

impl Session {
    /// Returns `false` if there is no such actor.
    fn restart(&self, key: &EntityKey, idempotency: Option<Idempotency>) -> bool {
        let mut done = self.actors.restarts.lock();
        if idempotency.as_ref().is_some_and(|idempotency| done.contains(idempotency)) {
            return true;
        }
        let slot = self.actors.by_type.get(&*key.entity_type).and_then(|actors| actors.slot(&key.id));
        let Some(slot) = slot else { return false };
        slot.restart();
        done.extend(idempotency);
        if done.len() > RESTART_KEYS_MAX {
            done.pop_front();
        }
        true
    }
}

impl Actors {
    /// Queues a request at the slot of its id. Starts an actor on demand if there is none.
    fn admit(
        self: &Arc<Self>,
        session: &Arc<Session>,
        ask: &ActorAsk,
        awaited: Awaited,
    ) -> Result<(Waiter, Option<Reply>), NotAdmitted> {
        let hosting = &self.of.hosting;
        let known = self.slot(&ask.id);
        if hosting.ids.is_some() {
            let slot = known.as_ref().ok_or_else(|| Unavailable::no_such_id(&ask.name, &ask.id))?;
            if session.machine.hold().is_set() && !matches!(slot.lock().phase, Phase::Running { .. }) {
                return Err(Unavailable::Held.into());
            }
        }
        let prepared = self.of.code.prepare(&ask.request, ask.time_left);
        let Prepared { message, reply } = prepared.map_err(|why| refusal(why, ask))?;
        let (reply, cast) = reply_or_cast(reply, ask, awaited);
        let admit = |slot: &Arc<Slot>| Ok((slot.admit(message, ask.time_left, cast, hosting.waiting_max)?, reply));
        if let Some(slot) = known {
            return admit(&slot);
        }
        let mut slots = self.slots.lock();
        if let Some(slot) = slots.get(&ask.id) {
            return admit(slot);
        }
        let place = self.of.places.clone().try_acquire_owned();
        let place = place.map_err(|_| Unavailable::actor_limit("actors_max", &ask.name))?;
        let slot = Slot::new(self.of.key(ask.id.clone()));
        let admitted = admit(&slot);
        slots.insert(ask.id.clone(), slot.clone());
        Keeper { session: session.clone(), actors: self.clone(), slot }.spawn_on_demand(place);
        admitted
    }
}

fn refusal(why: NotPrepared, ask: &ActorAsk) -> Unavailable {
    match why {
        NotPrepared::Unreadable(error) => Unavailable::too_old_for_actor(&ask.name, error),
        NotPrepared::Panicked => Unavailable::EntityFailed { key: format!("{}/{}", ask.name, ask.id) },
    }
}

/// Returns the reply for which the caller waits, or else the request as a cast.
fn reply_or_cast(reply: Replying, ask: &ActorAsk, awaited: Awaited) -> (Option<Reply>, Option<Cast>) {
    let (receipt, reply) = match (awaited, reply) {
        (Awaited::Reply, Replying::Later(reply)) => return (Some(reply), None),
        (Awaited::Reply, Replying::Now(reply)) => (answer_with(reply), None),
        (Awaited::Mailbox, reply) => (Answer::Service(Bytes::new()), reply.later()),
    };
    (None, Some(Cast { request: ask.request.clone(), time: ask.time_left, receipt, reply }))
}

fn answer_with(reply: Option<Vec<u8>>) -> Answer {
    reply.map_or(Answer::Unknown, |reply| Answer::Service(reply.into()))
}

/// Waits as long as the caller does. The end of this future closes the reply port.
async fn wait(mut waiter: Waiter, mut reply: Option<Reply>, time: Duration) -> Answer {
    let deadline = deadline_after(time);
    let refusal_at = deadline - REFUSAL_MARGIN.min(time / 10);
    if let Ok(answer) = timeout_at(refusal_at, answer_of(&mut waiter, &mut reply)).await {
        return answer;
    }
    if let Some(why) = waiter.withdraw() {
        return Answer::Unavailable(why);
    }
    timeout_at(deadline, answer_of(&mut waiter, &mut reply)).await.unwrap_or(Answer::Unknown)
}

/// It may be cancelled, and called again.
async fn answer_of(waiter: &mut Waiter, reply: &mut Option<Reply>) -> Answer {
    if let Some(future) = reply {
        let replied = future.await;
        *reply = None;
        if replied.is_some() {
            waiter.is_answered = true;
            return answer_with(replied);
        }
        waiter.note_closed_port();
    }
    // The port has closed. Only the slot knows whether the request had begun, and whether the actor has failed.
    let answer = (&mut waiter.answer).await.unwrap_or(Answer::Unknown);
    waiter.is_answered = true;
    answer
}
