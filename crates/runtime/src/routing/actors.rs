//! Sends requests to hosted actors.

use super::router::{Router, Target, pause};
use crate::{
    clock::deadline_after,
    features::Feature,
    owner::{
        Answer, Ask, ShardRequest,
        hosted::{ActorAsk, Awaited, HostedAnswer, HostedAsk, stopping_actors},
    },
    request::Unavailable,
};
use bytes::Bytes;
use quorate_entity::{NodeId, ShardId};
use tokio::time::{Instant, timeout_at};

impl Router {
    /// Returns the encoded reply, if that is awaited. It repeats the request only while that has certainly not reached the actor.
    pub async fn ask_actor(&self, mut ask: ActorAsk, awaited: Awaited) -> Result<Bytes, Unavailable> {
        let deadline = deadline_after(ask.time_left);
        let mut attempt = 0;
        loop {
            let layout = self.layout();
            let shard = ShardId::of(&ask.id, layout.shards);
            let group = layout.group(shard);
            let answer = if let Target::Here(host) = self.target(group, attempt) {
                timeout_at(deadline, host.ask_actor(&ask, awaited)).await.unwrap_or(Answer::Unknown)
            } else {
                let ask = match awaited {
                    Awaited::Reply => Ask::Actor(ask.clone()),
                    Awaited::Mailbox => Ask::Hosted(HostedAsk::Tell(ask.clone())),
                };
                Box::pin(self.try_ask(&ShardRequest { group, ask }, attempt, deadline)).await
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

    /// This node, and the linked ones.
    pub(super) fn hosting_nodes(&self) -> Vec<NodeId> {
        let links = self.peers().transport.links();
        let links = links.borrow();
        let linked = links.iter().filter(|(_, link)| link.up);
        linked.map(|(node, _)| *node).chain([self.me()]).collect()
    }

    /// The answer to [`HostedAsk::Stopping`]; `None` for any other request.
    pub(super) fn stopping_actors(&self, request: &ShardRequest) -> Option<Answer> {
        let Ask::Hosted(HostedAsk::Stopping { shards }) = request.ask else { return None };
        Some(Answer::Hosted(HostedAnswer::Stopping(stopping_actors(self.hosted(), request.group.shard(), shards))))
    }

    /// Replaces the failure of an actor by an unknown outcome, for a peer that cannot read it.
    pub(super) fn readable_by(&self, peer: NodeId, answer: Answer) -> Answer {
        let is_failure = matches!(answer, Answer::Unavailable(Unavailable::ActorFailed { .. }));
        if is_failure && self.peers().version(peer) < Feature::ActorFailed.since() { Answer::Unknown } else { answer }
    }
}
