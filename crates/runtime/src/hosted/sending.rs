//! Sends requests to hosted actors.

use super::requests::{ActorAsk, Awaited, TellActor};
use crate::{
    clock::deadline_after,
    request::Unavailable,
    routing::{Refusal, Router, pause},
};
use bytes::Bytes;
use quorate_entity::ShardId;
use tokio::time::Instant;

/// Returns the encoded reply, if that is awaited. It repeats the request only while that has certainly not reached the actor.
pub async fn send(router: &Router, mut ask: ActorAsk, awaited: Awaited) -> Result<Bytes, Unavailable> {
    let deadline = deadline_after(ask.time_left);
    let mut attempt = 0;
    loop {
        let layout = router.layout();
        let shard = ShardId::of(&ask.id, layout.shards);
        let group = layout.group(shard);
        let answer = match awaited {
            Awaited::Reply => router.try_owner(group, &ask, attempt, deadline).await,
            Awaited::Mailbox => router.try_owner(group, &TellActor(ask.clone()), attempt, deadline).await,
        };
        match answer {
            Ok(reply) => return Ok(reply),
            Err(Refusal::NotOwner { hint }) => router.learn(group, hint),
            Err(Refusal::Unavailable(why)) => return Err(why),
            Err(Refusal::Unknown) => return Err(Unavailable::OutcomeUnknown { shard }),
        }
        attempt += 1;
        if !pause(attempt, deadline).await {
            return Err(Unavailable::NoQuorum { shard });
        }
        ask.time_left = deadline.saturating_duration_since(Instant::now());
    }
}
