//! Adds what the forwarding node knows to a request for an owner.
//!
//! A command gets the time for which its caller waits, so that the owner does not begin one whose caller has left. A read
//! gets the confirmation of this node's replica, which can save the owner a round trip.

use super::router::{Router, SendFailure};
use crate::{
    clock::millis,
    replication::{Confirmation, Service},
};
use quorate_entity::{GroupId, NodeId, codec, wire};
use serde::{Serialize, de::DeserializeOwned};
use std::time::Duration;
use tokio::time::Instant;

impl Router {
    /// Like [`Router::send`], with the time that is left.
    pub(super) async fn send_with_deadline<A: Serialize, R: DeserializeOwned>(
        &self,
        node: NodeId,
        service: Service,
        request: &A,
        deadline: Instant,
    ) -> Result<R, SendFailure> {
        // Rounded up, so that the owner never gives up before the caller.
        let left_ms = millis(deadline.saturating_duration_since(Instant::now())).saturating_add(1);
        self.send(node, service, &Suffixed { request, suffix: Some(left_ms) }, deadline).await
    }

    /// A read of `group`, with the confirmation of this node's replica if there is one.
    pub(super) fn confirmed<A>(&self, group: GroupId, request: A) -> Suffixed<A, Confirmation> {
        Suffixed { request, suffix: self.host(group).map(|host| host.group().confirmation()) }
    }
}

#[derive(Serialize)]
pub(super) struct Suffixed<A, S> {
    request: A,
    #[serde(skip_serializing_if = "Option::is_none")]
    suffix: Option<S>,
}

/// Decodes a request, and its suffix if it has one. Release 0.1.5 also leaves it out while a link's version is unknown.
pub(super) fn decode<A: DeserializeOwned, S: DeserializeOwned>(body: &[u8]) -> Result<(A, Option<S>), codec::Error> {
    wire::decode("request", body).or_else(|_| Ok((wire::decode("request", body)?, None)))
}

/// Decodes a request, and the time for which its caller waits.
pub(super) fn decode_with_deadline<A: DeserializeOwned>(body: &[u8]) -> Result<(A, Duration), codec::Error> {
    let (request, left_ms) = decode(body)?;
    Ok((request, left_ms.map_or(Duration::MAX, Duration::from_millis)))
}
