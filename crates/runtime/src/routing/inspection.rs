//! Sends operators' requests to shards: lists of tasks and dead letters, and changes of them.

use super::router::{Router, SendFailure, Target, pause};
use crate::{
    admission,
    catalog::Layout,
    clock::deadline_after,
    owner::{Answer, Ask, ShardRequest, comparison::ReplicaStatus, hosted::HostedAsk, moving::Resources},
    replica::{StateHash, registry::app_code::hand_off},
    replication::Service,
    request::Unavailable,
};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_entity::{GroupId, NodeId, ShardId, wire};
use std::time::Duration;
use tokio::time::Instant;

/// Makes a request anew. `None` keeps the last one.
pub type Renew<'a> = &'a (dyn Fn() -> Option<Ask> + Sync);

impl Router {
    /// Sends a request to a shard's owner. Tries as long as [`Router::command`].
    /// After a switch to more shards, the new shard with this number gets it.
    pub fn ask_shard(&self, shard: ShardId, ask: Ask, timeout: Duration) -> BoxFuture<'_, Result<Answer, Unavailable>> {
        self.ask_owner(Box::new(move |layout| layout.group(shard)), ask, timeout)
    }

    /// Like [`Router::ask_shard`], for a group of any layout.
    pub fn ask_group(&self, group: GroupId, ask: Ask, timeout: Duration) -> BoxFuture<'_, Result<Answer, Unavailable>> {
        self.ask_owner(Box::new(move |_| group), ask, timeout)
    }

    /// Like [`Router::ask_shard`]. Before each attempt, `choose` gets the layout that serves, and names the group.
    pub fn ask_owner<'a>(
        &'a self,
        choose: Box<dyn Fn(Layout) -> GroupId + Send + 'a>,
        ask: Ask,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Answer, Unavailable>> {
        self.ask_owner_renewing(choose, ask, None, timeout)
    }

    /// Like [`Router::ask_owner`]. `renew` may replace the request before each further attempt.
    pub fn ask_owner_renewing<'a>(
        &'a self,
        choose: Box<dyn Fn(Layout) -> GroupId + Send + 'a>,
        ask: Ask,
        renew: Option<Renew<'a>>,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Answer, Unavailable>> {
        Box::pin(async move {
            let (mut request, deadline) = (ShardRequest { group: GroupId::CATALOG, ask }, deadline_after(timeout));
            let changes = matches!(
                request.ask,
                Ask::Resolve { .. }
                    | Ask::SetStopped { .. }
                    | Ask::Restore { .. }
                    | Ask::BeginRestore { .. }
                    | Ask::RestoreChunks { .. }
                    | Ask::Service { .. }
                    | Ask::Hosted(HostedAsk::Restart { .. })
            );
            let may_repeat = !matches!(&request.ask, Ask::Resolve { idempotency: None, .. });
            // The time limits of a move bound its pause.
            let is_of_move = matches!(request.ask, Ask::Move(_));
            let until = |group| if is_of_move { deadline } else { self.deadline_at(group, deadline) };
            let (mut attempt, mut unknown) = (0, false);
            loop {
                let group = choose(self.layout());
                request.group = group;
                match self.try_ask(&request, attempt, until(group)).await {
                    Answer::NotOwner { hint } => self.learn(group, hint),
                    Answer::Unknown if may_repeat => unknown = changes,
                    Answer::Unknown => return Err(Unavailable::OutcomeUnknown { shard: group.shard() }),
                    Answer::Unavailable(_) | Answer::NoSuchService(_) if unknown => {
                        return Err(Unavailable::OutcomeUnknown { shard: group.shard() });
                    }
                    Answer::Unavailable(why) => return Err(why),
                    answer => {
                        // The reply of a service can contain a refusal, which is true only of the last attempt.
                        if unknown {
                            admission::add_change();
                        }
                        return Ok(answer);
                    }
                }
                attempt += 1;
                if !pause(attempt, until(group)).await {
                    let shard = group.shard();
                    return Err(match unknown {
                        true => Unavailable::OutcomeUnknown { shard },
                        false => Unavailable::NoQuorum { shard },
                    });
                }
                if let Some(ask) = renew.and_then(|renew| renew()) {
                    request.ask = ask;
                }
            }
        })
    }

    /// Sends a request to one node, which may be this one. `None` if it does not answer before `deadline`.
    pub fn ask_node(&self, node: NodeId, request: ShardRequest, deadline: Instant) -> BoxFuture<'_, Option<Answer>> {
        Box::pin(async move {
            if node != self.me() {
                return self.send(node, Service::Shard, &request, deadline).await.ok();
            }
            if let Some(answer) = self.stopping_actors(&request) {
                return Some(answer);
            }
            let host = self.host(request.group)?;
            let answer = Box::pin(async move { host.ask(request.ask).await });
            tokio::time::timeout_at(deadline, answer).await.ok()
        })
    }

    /// The running hash of another node's replica; `None` if that node does not answer.
    pub async fn state_hash_at(&self, node: NodeId, group: GroupId, timeout: Duration) -> Option<StateHash> {
        let request = ShardRequest { group, ask: Ask::StateHash };
        match self.send(node, Service::Shard, &request, Instant::now() + timeout).await {
            Ok(Answer::StateHash(hash)) => Some(hash),
            _ => None,
        }
    }

    /// The room on a node; `None` if it does not answer.
    pub async fn resources_of(&self, node: NodeId, timeout: Duration) -> Option<Resources> {
        if node == self.me() {
            return hand_off(|| self.measure());
        }
        let request = ShardRequest { group: GroupId::CATALOG, ask: Ask::Resources };
        match self.send(node, Service::Shard, &request, Instant::now() + timeout).await {
            Ok(Answer::Resources(resources)) => resources,
            _ => None,
        }
    }

    /// The status of this node's replicas, without those that a move fills or has retired.
    pub fn replica_statuses(&self) -> Vec<ReplicaStatus> {
        self.serving_hosts().iter().map(|host| host.replica_status()).collect()
    }

    pub(super) async fn try_ask(&self, request: &ShardRequest, attempt: u32, deadline: Instant) -> Answer {
        match self.target(request.group, attempt) {
            Target::Nobody => Answer::NotOwner { hint: None },
            Target::Here(host) => {
                let answer = tokio::time::timeout_at(deadline, host.ask(request.ask.clone())).await;
                answer.unwrap_or(Answer::Unknown)
            }
            Target::Node(node) => match self.send(node, Service::Shard, request, deadline).await {
                Ok(answer) => answer,
                Err(SendFailure::NotSent | SendFailure::Overloaded) => Answer::NotOwner { hint: None },
                Err(SendFailure::Lost) => {
                    self.learn(request.group, None);
                    Answer::Unknown
                }
            },
        }
    }

    /// Handles the request of the peer `from`. Never forwards it.
    pub async fn handle_ask(&self, from: NodeId, body: Bytes) -> Result<Bytes, String> {
        let request: ShardRequest = wire::decode("request", &body).map_err(|e| e.to_string())?;
        if let Some(answer) = self.stopping_actors(&request) {
            return wire::encode("reply", &answer).map(Bytes::from).map_err(|e| e.to_string());
        }
        let answer = match self.host(request.group) {
            _ if matches!(request.ask, Ask::Replicas) => Answer::Replicas(self.replica_statuses()),
            _ if matches!(request.ask, Ask::Resources) => Answer::Resources(hand_off(|| self.measure())),
            Some(host) => {
                // A service can wait for a long time. It must not give a task to a caller that no answer can reach.
                // Such a caller also frees its place at a hosted actor.
                let may_wait = matches!(request.ask, Ask::Service { .. } | Ask::Actor(_));
                tokio::select! {
                    biased;
                    () = self.peers().link_lost(from), if may_wait => Answer::Unknown,
                    answer = host.ask(request.ask) => self.readable_by(from, answer),
                }
            }
            None => Answer::NotOwner { hint: None },
        };
        wire::encode("reply", &answer).map(Bytes::from).map_err(|e| e.to_string())
    }
}
