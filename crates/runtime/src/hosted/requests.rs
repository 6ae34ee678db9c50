//! The owner's side of the requests about hosted actors.

use super::{
    ASK_AGAIN, Actors, Answer, HostedActors,
    code::{NotPrepared, Prepared, Reply, Replying},
    keeper::Keeper,
    mailbox::Cast,
    slot::{NotAdmitted, Phase, Slot, Waiter},
};
use crate::{
    clock::deadline_after,
    request::{Idempotency, Unavailable},
    routing::{Receiver, Refusal, Request, Tags},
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

/// A request to a hosted actor. The response is its encoded reply.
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

impl Request for ActorAsk {
    type Response = Bytes;
    const TAGS: Tags = Tags::new(&[18], &[11]);
    const MAY_WAIT: bool = true;

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        pass_on(at, self, Awaited::Reply).await
    }
}

/// Puts a request into an actor's mailbox. The response is empty.
#[derive(Clone, Serialize, Deserialize)]
pub struct TellActor(pub ActorAsk);

impl Request for TellActor {
    type Response = Bytes;
    const TAGS: Tags = Tags::new(&[21, 0], &[11]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        pass_on(at, &self.0, Awaited::Mailbox).await
    }
}

/// Restarts an actor. The response is false if the owner has no such actor.
#[derive(Clone, Serialize, Deserialize)]
pub struct RestartActor {
    pub key: EntityKey,
    pub idempotency: Option<Idempotency>,
}

impl Request for RestartActor {
    type Response = bool;
    const TAGS: Tags = Tags::new(&[21, 2], &[22, 1]);
    const IS_CHANGE: bool = true;

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let Some(hosted) = HostedActors::of(&*at.leading().await?) else { return Ok(false) };
        let mut done = hosted.restarts.lock();
        if self.idempotency.as_ref().is_some_and(|idempotency| done.contains(idempotency)) {
            return Ok(true);
        }
        let slot = hosted.by_type.get(&*self.key.entity_type).and_then(|actors| actors.slot(&self.key.id));
        let Some(slot) = slot else { return Ok(false) };
        slot.restart();
        done.extend(self.idempotency.clone());
        if done.len() > RESTART_KEYS_MAX {
            done.pop_front();
        }
        Ok(true)
    }
}

/// Passes a request to a hosted actor, at most once.
async fn pass_on(at: &Receiver<'_>, ask: &ActorAsk, awaited: Awaited) -> Answer {
    let unknown = || Unavailable::UnknownType { entity_type: ask.name.to_string() };
    let hosted = HostedActors::of(&*at.owner()?).ok_or_else(unknown)?;
    let actors = hosted.by_type.get(&*ask.name).ok_or_else(unknown)?;
    if hosted.running.is_draining() {
        return ASK_AGAIN;
    }
    let admitted = actors.admit(&hosted, ask, awaited);
    drop(hosted);
    match admitted {
        Ok((waiter, reply)) => wait(waiter, reply, ask.time_left).await,
        Err(NotAdmitted::Leaving) => ASK_AGAIN,
        Err(NotAdmitted::Refused(why)) => Err(why.into()),
    }
}

impl Actors {
    /// Queues a request at the slot of its id. Starts an actor on demand if there is none.
    fn admit(
        self: &Arc<Self>,
        hosted: &Arc<HostedActors>,
        ask: &ActorAsk,
        awaited: Awaited,
    ) -> Result<(Waiter, Option<Reply>), NotAdmitted> {
        let hosting = &self.of.hosting;
        let known = self.slot(&ask.id);
        if hosting.ids.is_some() {
            let slot = known.as_ref().ok_or_else(|| Unavailable::no_such_id(&ask.name, &ask.id))?;
            if hosted.session.machine.hold().is_set() && !matches!(slot.lock().phase, Phase::Running { .. }) {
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
        Keeper { hosted: hosted.clone(), actors: self.clone(), slot }.spawn_on_demand(place);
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
        (Awaited::Mailbox, reply) => (Ok(Bytes::new()), reply.later()),
    };
    (None, Some(Cast { request: ask.request.clone(), time: ask.time_left, receipt, reply }))
}

fn answer_with(reply: Option<Vec<u8>>) -> Answer {
    reply.map_or(Err(Refusal::Unknown), |reply| Ok(reply.into()))
}

/// Waits as long as the caller does. The end of this future closes the reply port.
async fn wait(mut waiter: Waiter, mut reply: Option<Reply>, time: Duration) -> Answer {
    let deadline = deadline_after(time);
    let refusal_at = deadline - REFUSAL_MARGIN.min(time / 10);
    if let Ok(answer) = timeout_at(refusal_at, answer_of(&mut waiter, &mut reply)).await {
        return answer;
    }
    if let Some(why) = waiter.withdraw() {
        return Err(why.into());
    }
    timeout_at(deadline, answer_of(&mut waiter, &mut reply)).await.unwrap_or(Err(Refusal::Unknown))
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
    let answer = (&mut waiter.answer).await.unwrap_or(Err(Refusal::Unknown));
    waiter.is_answered = true;
    answer
}
