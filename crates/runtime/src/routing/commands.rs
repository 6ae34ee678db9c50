//! Sends commands and tells to their owners, and repeats a command until there is an answer or the time is up.
//!
//! A request with an unknown outcome is repeated only if its cause or its idempotency key makes that safe. Otherwise
//! the caller is told that the outcome is unknown.
//!
//! Batches of tells, and waits for their effect, get one attempt. After a failure, the caller goes on with commands and
//! queries, which find the owner and name reasons.

use super::{
    forwarding,
    rollout::{Next, settle_reading},
    router::{Router, SendFailure, Target, pause},
};
use crate::{
    clock::{deadline_after, millis},
    owner::ShardHost,
    replication::Service,
    request::{
        Cause, CommandReply, CommandRequest, Settled, TellBatch, Unavailable,
        settle::{SettleReply, SettleRequest, ToldRequest},
    },
};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_entity::{EntityKey, GroupId, NodeId, codec, wire};
use quorate_telemetry::Traceparent;
use serde::{Serialize, de::DeserializeOwned};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout_at};

// The first byte of a request of `Service::Tells`.
const BATCH: u8 = 0;
const SETTLE: u8 = 1;
const TOLD: u8 = 2;
/// A batch with asks. It needs `Feature::Asks`.
const ASKS: u8 = 3;

impl Router {
    /// Sends a command to its owner. Tries for `timeout`, or until a switch to more shards is over.
    pub fn command(&self, request: CommandRequest, timeout: Duration) -> BoxFuture<'_, CommandReply> {
        self.command_after(None, request, timeout)
    }

    /// Like [`Router::command`], with the reply to a first attempt if there was one.
    fn command_after(
        &self,
        mut first: Option<CommandReply>,
        mut request: CommandRequest,
        timeout: Duration,
    ) -> BoxFuture<'_, CommandReply> {
        Box::pin(async move {
            request.traceparent = Traceparent::current();
            let may_repeat = request.idempotency.is_some() || request.cause != Cause::Client;
            let deadline = deadline_after(timeout);
            let (mut attempt, mut unknown) = (0, false);
            let (mut was_link_full, mut needs_later_build) = (false, false);
            loop {
                // The cluster may have switched to other shards since the last attempt.
                let group = match self.group_of(&request.key) {
                    Ok(group) => group,
                    Err(why) => return CommandReply::Unavailable(why),
                };
                let reply = match first.take() {
                    Some(reply) => Some(reply),
                    None => self.try_command(group, attempt, &request, self.deadline_at(group, deadline)).await,
                };
                needs_later_build = needs_later_build && matches!(reply, Some(CommandReply::NotOwner { .. }));
                let reply = match reply {
                    Some(CommandReply::PartlyRead { read, build }) => {
                        let until = self.deadline_at(group, deadline);
                        match Box::pin(settle_reading(self, group, &request, (*read, build), until)).await {
                            Next::Send(command) => {
                                let request = CommandRequest { command, ..request.clone() };
                                Box::pin(self.try_command(group, attempt, &request, until)).await
                            }
                            Next::Repeat => {
                                needs_later_build = true;
                                Some(CommandReply::TryAgain)
                            }
                            Next::Refuse => Some(CommandReply::Unavailable(Unavailable::unknown_fields(&request.key))),
                        }
                    }
                    reply => reply,
                };
                // Only a full link is worth a retry. The caller must know about a full shard.
                was_link_full |= reply.is_none();
                match reply.unwrap_or(CommandReply::TryAgain) {
                    CommandReply::NotOwner { hint } => self.learn(group, hint),
                    CommandReply::TryAgain | CommandReply::PartlyRead { .. } => {}
                    // An earlier attempt with the same key was faster. Its answer is stored by now.
                    CommandReply::Duplicate if request.cause == Cause::Client => unknown = true,
                    CommandReply::Unknown if may_repeat => unknown = true,
                    // A refusal says that nothing happened, but that is true only of the last attempt.
                    CommandReply::Unavailable(ref why) if unknown && !must_be_reported(why, &request.cause) => {
                        return CommandReply::Unknown;
                    }
                    CommandReply::Unavailable(why) if request.cause == Cause::Client => {
                        let why = self.registry().explain_refusal(&request.key, &request.command, why);
                        return CommandReply::Unavailable(why);
                    }
                    other => return other,
                }
                attempt += 1;
                if !pause(attempt, self.deadline_at(group, deadline)).await {
                    return if unknown {
                        CommandReply::Unknown
                    } else if needs_later_build {
                        CommandReply::Unavailable(Unavailable::unknown_fields(&request.key))
                    } else if was_link_full {
                        CommandReply::Unavailable(Unavailable::Overloaded { limit: "transport.window".into() })
                    } else {
                        CommandReply::Unavailable(Unavailable::NoQuorum { shard: group.shard() })
                    };
                }
            }
        })
    }

    /// Returns `None` if the link to the owner is full.
    async fn try_command(
        &self,
        group: GroupId,
        attempt: u32,
        request: &CommandRequest,
        deadline: Instant,
    ) -> Option<CommandReply> {
        match self.target(group, attempt) {
            Target::Nobody => Some(CommandReply::NotOwner { hint: None }),
            Target::Here(host) => {
                let answer = tokio::time::timeout_at(deadline, host.command(request.clone())).await;
                Some(answer.unwrap_or(CommandReply::Unknown))
            }
            Target::Node(node) => match self.send_with_deadline(node, Service::Command, request, deadline).await {
                Ok(reply) => Some(reply),
                Err(failure) => self.command_failed(group, failure),
            },
        }
    }

    /// Returns `None` if the link is full.
    fn command_failed(&self, group: GroupId, failure: SendFailure) -> Option<CommandReply> {
        let reply = match failure {
            SendFailure::Overloaded => return None,
            SendFailure::NotSent => CommandReply::NotOwner { hint: None },
            SendFailure::Lost => CommandReply::Unknown,
        };
        self.learn(group, None);
        Some(reply)
    }

    /// Handles a peer's command. Never forwards it, so requests cannot go in circles.
    pub async fn handle_command(&self, body: Bytes) -> Result<Bytes, String> {
        let (request, left) = forwarding::decode_with_deadline::<CommandRequest>(&body).map_err(|e| e.to_string())?;
        let reply = match self.host_for_command(&request.key) {
            Ok(host) => tokio::time::timeout(left, host.command(request)).await.unwrap_or(CommandReply::Unknown),
            Err(reply) => reply,
        };
        wire::encode("reply", &reply).map(Bytes::from).map_err(|e| e.to_string())
    }

    /// This node's replica of the entity's group, for the command of a peer. The error is the reply.
    fn host_for_command(&self, key: &EntityKey) -> Result<Arc<ShardHost>, CommandReply> {
        self.host(self.group_of(key).map_err(CommandReply::Unavailable)?).ok_or(CommandReply::NotOwner { hint: None })
    }

    /// Like [`Router::send`], with the time that is left.
    async fn send_with_deadline<A: Serialize, R: DeserializeOwned>(
        &self,
        node: NodeId,
        service: Service,
        request: &A,
        deadline: Instant,
    ) -> Result<R, SendFailure> {
        // Rounded up, so that the owner never gives up before the caller.
        let left_ms = millis(deadline.saturating_duration_since(Instant::now())).saturating_add(1);
        self.send(node, service, &forwarding::Suffixed { request, suffix: Some(left_ms) }, deadline).await
    }

    pub(super) async fn send_tells(&self, batch: TellBatch, timeout: Duration) -> Settled {
        let deadline = Instant::now() + timeout;
        match self.target(batch.target, 0) {
            Target::Here(host) => Box::pin(timeout_at(deadline, host.tells(batch))).await.unwrap_or_default(),
            Target::Node(node) => match batch.asks() {
                asks if asks.is_empty() => {
                    let counts = self.send(node, Service::Tells, &(BATCH, &batch), deadline).await.unwrap_or_default();
                    Settled { counts, outcomes: Vec::new() }
                }
                asks => self.send(node, Service::Tells, &(ASKS, &batch, asks), deadline).await.unwrap_or_default(),
            },
            Target::Nobody => Settled::default(),
        }
    }

    /// Sends a command with an idempotency key, which waits at the owner. The wait must be shorter than `timeout`, and
    /// does not count against the time for further attempts.
    pub fn settle(&self, mut request: SettleRequest, timeout: Duration) -> BoxFuture<'_, SettleReply> {
        Box::pin(async move {
            request.command.traceparent = Traceparent::current();
            let group = match self.group_of(&request.command.key) {
                Ok(group) => group,
                Err(why) => return CommandReply::Unavailable(why).into(),
            };
            let (started, deadline) = (Instant::now(), deadline_after(timeout));
            let first = match self.target(group, 0) {
                Target::Here(host) => {
                    let reply = Box::pin(timeout_at(deadline, host.settle(request.clone()))).await;
                    Some(reply.unwrap_or_else(|_| CommandReply::Unknown.into()))
                }
                Target::Node(node) => {
                    match self.send_with_deadline(node, Service::Tells, &(SETTLE, &request), deadline).await {
                        Ok(reply) => Some(reply),
                        Err(failure) => self.command_failed(group, failure).map(SettleReply::from),
                    }
                }
                Target::Nobody => None,
            };
            match first {
                Some(done @ SettleReply { reply: CommandReply::Done { .. }, .. }) => done,
                first => {
                    let used = started.elapsed().saturating_sub(Duration::from_millis(request.wait_ms));
                    let first = first.map(|first| first.reply);
                    self.command_after(first, request.command, timeout.saturating_sub(used)).await.into()
                }
            }
        })
    }

    /// Returns `true` when the tells have taken effect, and `false` if that is not known within the request's wait.
    pub fn told(&self, request: ToldRequest) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let deadline = deadline_after(Duration::from_millis(request.wait_ms));
            let Ok(group) = self.group_of(&request.from) else { return false };
            match self.target(group, 0) {
                Target::Here(host) => host.told(request).await,
                Target::Node(node) => {
                    self.send(node, Service::Tells, &(TOLD, request), deadline).await.unwrap_or(false)
                }
                Target::Nobody => false,
            }
        })
    }

    /// Handles a peer's request. Never forwards it.
    pub fn handle_tells(self, body: Bytes) -> Result<BoxFuture<'static, Result<Bytes, String>>, String> {
        let sent = |reply: Result<Vec<u8>, codec::Error>| reply.map(Bytes::from).map_err(|error| error.to_string());
        // The futures differ much in size.
        Ok(match body.first() {
            Some(&BATCH) => Box::pin(async move { sent(self.handle_batch(&body[1..]).await) }),
            Some(&ASKS) => Box::pin(async move { sent(self.handle_asks(&body[1..]).await) }),
            Some(&SETTLE) => Box::pin(async move { sent(self.handle_settle(&body[1..]).await) }),
            Some(&TOLD) => Box::pin(async move { sent(self.handle_told(&body[1..]).await) }),
            _ => return Err("an unknown request about tells".into()),
        })
    }

    async fn handle_batch(&self, request: &[u8]) -> Result<Vec<u8>, codec::Error> {
        let batch = wire::decode("request", request)?;
        wire::encode("reply", &self.take_batch(batch).await.counts)
    }

    async fn handle_asks(&self, request: &[u8]) -> Result<Vec<u8>, codec::Error> {
        let (mut batch, asks): (TellBatch, Vec<usize>) = wire::decode("request", request)?;
        batch.mark_asks(&asks);
        wire::encode("reply", &self.take_batch(batch).await)
    }

    async fn take_batch(&self, batch: TellBatch) -> Settled {
        match self.host(batch.target) {
            Some(host) => host.tells(batch).await,
            None => Settled::default(),
        }
    }

    async fn handle_settle(&self, request: &[u8]) -> Result<Vec<u8>, codec::Error> {
        let host;
        // The block keeps the request out of this future.
        let settled = {
            let (request, left) = forwarding::decode_with_deadline::<SettleRequest>(request)?;
            host = match self.host_for_command(&request.command.key) {
                Ok(host) => host,
                Err(reply) => return wire::encode("reply", &SettleReply::from(reply)),
            };
            tokio::time::timeout(left, host.settle(request))
        };
        wire::encode("reply", &settled.await.unwrap_or_else(|_| CommandReply::Unknown.into()))
    }

    async fn handle_told(&self, request: &[u8]) -> Result<Vec<u8>, codec::Error> {
        let request: ToldRequest = wire::decode("request", request)?;
        let is_told = match self.host_for_command(&request.from) {
            Ok(host) => host.told(request).await,
            Err(_) => false,
        };
        wire::encode("reply", &is_told)
    }
}

/// True for a refusal that the sender of an effect must see, because it gives the effect up after enough of them.
fn must_be_reported(refusal: &Unavailable, cause: &Cause) -> bool {
    *cause != Cause::Client && !matches!(refusal, Unavailable::DiskFull { .. } | Unavailable::Held)
}
