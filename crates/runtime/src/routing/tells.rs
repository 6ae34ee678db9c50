//! Sends batches of tells to the owner of their receiver.

use super::router::{Router, Target};
use crate::{replication::Service, request::TellBatch};
use bytes::Bytes;
use quorate_entity::wire;
use std::time::Duration;
use tokio::time::Instant;

/// The first protocol version with [`Service::Tells`].
const BATCHES_SINCE: u16 = 3;

impl Router {
    /// Makes one attempt, and returns the number of leading tells that are known to be settled. After any failure that
    /// is 0: the caller then sends the first tell as a command, which finds the owner and names the reason.
    pub(super) async fn send_tells(&self, batch: TellBatch, timeout: Duration) -> usize {
        let deadline = Instant::now() + timeout;
        match self.target(self.group_of(&batch.to), 0) {
            Target::Here(host) => tokio::time::timeout_at(deadline, host.tells(batch)).await.unwrap_or(0),
            Target::Node(node) if self.peers().version(node) >= BATCHES_SINCE => {
                self.send(node, Service::Tells, &batch, deadline).await.unwrap_or(0)
            }
            Target::Node(_) | Target::Nobody => 0,
        }
    }

    /// Handles a peer's batch. Never forwards it.
    pub async fn handle_tells(&self, body: Bytes) -> Result<Bytes, String> {
        let batch: TellBatch = wire::decode("request", &body).map_err(|e| e.to_string())?;
        let settled: usize = match self.host(self.group_of(&batch.to)) {
            Some(host) => host.tells(batch).await,
            None => 0,
        };
        wire::encode("reply", &settled).map(Bytes::from).map_err(|e| e.to_string())
    }
}
