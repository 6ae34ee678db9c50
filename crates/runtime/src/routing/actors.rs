//! Sends requests to hosted actors.

use super::router::{Router, Target, pause};
use crate::{
    clock::deadline_after,
    owner::{Answer, Ask, ShardRequest, hosted::ActorAsk},
    request::Unavailable,
};
use bytes::Bytes;
use quorate_entity::ShardId;
use tokio::time::{Instant, timeout_at};

impl Router {
    /// Returns the encoded reply. It repeats the request only while that has certainly not reached the actor.
    pub async fn ask_actor(&self, mut ask: ActorAsk) -> Result<Bytes, Unavailable> {
        let deadline = deadline_after(ask.time_left);
        let mut attempt = 0;
        loop {
            let layout = self.layout();
            let shard = ShardId::of(&ask.id, layout.shards);
            let group = layout.group(shard);
            let answer = if let Target::Here(host) = self.target(group, attempt) {
                timeout_at(deadline, host.ask_actor(&ask)).await.unwrap_or(Answer::Unknown)
            } else {
                let request = ShardRequest { group, ask: Ask::Actor(ask.clone()) };
                Box::pin(self.try_ask(&request, attempt, deadline)).await
            };
            match answer {
                Answer::Service(reply) => return Ok(reply),
                Answer::NotOwner { hint } => self.learn(group, hint),
                Answer::Unavailable(why) => return Err(why),
                _ => return Err(Unavailable::OutcomeUnknown { shard }),
            }
            attempt += 1;
            if !pause(attempt, deadline).await {
                return Err(Unavailable::NoQuorum { shard });
            }
            ask.time_left = deadline.saturating_duration_since(Instant::now());
        }
    }
}
