//! Adds what the forwarding node knows to a request for an owner.
//!
//! A command gets the time for which its caller waits, so that the owner does not begin one whose caller has left. A read
//! gets the confirmation of this node's replica, which can save the owner a round trip.

use quorate_entity::{codec, wire};
use serde::{Serialize, de::DeserializeOwned};
use std::time::Duration;

#[derive(Serialize)]
pub(super) struct Suffixed<A, S> {
    pub request: A,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suffix: Option<S>,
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
