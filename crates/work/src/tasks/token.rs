//! Tokens of leases that name the request which got them.
//!
//! The answer to a lease request is stored under its idempotency key only after the leases. If the owner fails in between,
//! the next one finds the leases of the repeated request by their tokens.

use super::Lease;
use quorate_http::identity::fingerprint;
use quorate_runtime::cluster::Idempotency;
use serde_json::json;

/// The number that names a lease request with this key and body.
pub fn request(idempotency: &Idempotency) -> u64 {
    hash(&idempotency.key, &json!(idempotency.fingerprint))
}

/// The token that a request gets for an attempt at a task. It differs for each task and attempt.
pub fn of_request(id: &str, attempt: u32, request: u64) -> u64 {
    request ^ hash(id, &json!(attempt))
}

/// The request that got a lease; a random number if it had no key.
pub fn request_of(id: &str, lease: &Lease) -> u64 {
    lease.token ^ hash(id, &json!(lease.attempt))
}

fn hash(text: &str, value: &serde_json::Value) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = fingerprint("lease", text, value);
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}
