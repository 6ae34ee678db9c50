//! The requests of [`Service::Tells`]: batches of tells, and waits for their effect. Each gets one attempt. After a
//! failure, the caller goes on with commands and queries, which find the owner and name reasons.

use super::{
    forwarding,
    router::{Router, Target},
};
use crate::{
    clock::deadline_after,
    replication::Service,
    request::{
        CommandReply, TellBatch,
        settle::{SettleReply, SettleRequest, ToldRequest},
    },
};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_entity::{codec, wire};
use quorate_telemetry::Traceparent;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

// The first byte of a request.
const BATCH: u8 = 0;
const SETTLE: u8 = 1;
const TOLD: u8 = 2;

impl Router {
    /// Returns for each lane the number of leading tells that are known to be settled; nothing after a failure.
    pub(super) async fn send_tells(&self, batch: TellBatch, timeout: Duration) -> Vec<usize> {
        let deadline = Instant::now() + timeout;
        match self.target(batch.target, 0) {
            Target::Here(host) => Box::pin(timeout_at(deadline, host.tells(batch))).await.unwrap_or_default(),
            Target::Node(node) => self.send(node, Service::Tells, &(BATCH, &batch), deadline).await.unwrap_or_default(),
            Target::Nobody => Vec::new(),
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
            Some(&SETTLE) => Box::pin(async move { sent(self.handle_settle(&body[1..]).await) }),
            Some(&TOLD) => Box::pin(async move { sent(self.handle_told(&body[1..]).await) }),
            _ => return Err("an unknown request about tells".into()),
        })
    }

    async fn handle_batch(&self, request: &[u8]) -> Result<Vec<u8>, codec::Error> {
        let batch: TellBatch = wire::decode("request", request)?;
        let settled = match self.host(batch.target) {
            Some(host) => host.tells(batch).await,
            None => Vec::new(),
        };
        wire::encode("reply", &settled)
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
