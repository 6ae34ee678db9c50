//! Tells an owner how long the caller of a forwarded command waits, so that it does not begin one whose caller has left.

use super::router::{Router, SendFailure};
use crate::{clock::millis, replication::Service};
use quorate_entity::{NodeId, codec, wire};
use serde::{Serialize, de::DeserializeOwned};
use std::time::Duration;
use tokio::time::Instant;

/// The first protocol version in which the time follows a command.
const SINCE: u16 = 6;

impl Router {
    /// Like [`Router::send`], with the time that is left if the peer can read it.
    pub(super) async fn send_with_deadline<A: Serialize, R: DeserializeOwned>(
        &self,
        node: NodeId,
        service: Service,
        request: &A,
        deadline: Instant,
    ) -> Result<R, SendFailure> {
        // Rounded up, so that the owner never gives up before the caller.
        let left_ms = millis(deadline.saturating_duration_since(Instant::now())).saturating_add(1);
        let timed = Timed { request, left_ms: (self.peers().version(node) >= SINCE).then_some(left_ms) };
        self.send(node, service, &timed, deadline).await
    }
}

#[derive(Serialize)]
struct Timed<'a, A> {
    request: &'a A,
    #[serde(skip_serializing_if = "Option::is_none")]
    left_ms: Option<u64>,
}

/// Decodes a request, and the time for which its caller waits.
pub(super) fn decode<A: DeserializeOwned>(body: &[u8]) -> Result<(A, Duration), codec::Error> {
    let (request, left_ms) = match wire::decode::<(A, Option<u64>)>("request", body) {
        Ok(timed) => timed,
        Err(_) => (wire::decode("request", body)?, None),
    };
    Ok((request, left_ms.map_or(Duration::MAX, Duration::from_millis)))
}
