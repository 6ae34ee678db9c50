//! Parameters, and schemas of responses that have no Rust type of the same shape. These types are never constructed.
#![allow(dead_code)]

use super::problem::FieldError;
use serde::Serialize;
use serde_json::Value;
use utoipa::{
    IntoParams, ToResponse, ToSchema,
    openapi::schema::{ObjectBuilder, OneOfBuilder, Type},
};

/// An error response (RFC 9457). `code` is stable; docs/reference/errors.md says what to do about each.
#[derive(Serialize, ToSchema, ToResponse)]
#[response(
    description = "A problem, identified by `code`",
    content_type = "application/problem+json",
    example = json!({
        "type": "/problems/validation-failed", "title": "The request has invalid values", "status": 422,
        "detail": "items[0].quantity: must be from 1 to 1000000, is 0", "code": "validation-failed",
        "trace_id": "4bf92f3577b34da6a3ce929d0e0e4736",
        "errors": [{"field": "items[0].quantity", "detail": "must be from 1 to 1000000, is 0"}]
    })
)]
pub struct ProblemResponse {
    /// Path of a short explanation.
    #[schema(example = "/problems/no-quorum")]
    r#type: String,
    title: String,
    status: u16,
    detail: String,
    #[schema(example = "no-quorum")]
    code: String,
    /// Identifies the request in the nodes' logs.
    #[schema(example = "4bf92f3577b34da6a3ce929d0e0e4736")]
    trace_id: String,
    /// The fields, parameters or headers that are wrong.
    errors: Option<Vec<FieldError>>,
    /// From an import: the number of errors that are not in `errors`. Those in it have `line`, `column` and `value`, too.
    more_errors: Option<u64>,
    /// True if this response is stored under the request's `Idempotency-Key`. Send a corrected request with a new key.
    key_used: Option<bool>,
    /// With `illegal-transition`: the current state of the resource.
    state: Option<String>,
    /// With `illegal-transition`: the states that can follow.
    allowed: Option<Vec<String>>,
    /// The order that the problem is about, for example with `payment-belongs-to-order`.
    order_id: Option<String>,
    /// With `version-mismatch`: the current version of the resource.
    version: Option<u64>,
    /// The SKU that the problem is about, for example with `out-of-stock`.
    sku: Option<String>,
    /// With `out-of-stock`, and with `conflict` if there are several reasons: a stable code for the reason.
    reason: Option<String>,
    /// With `out-of-stock`: the number of units that are available.
    available: Option<u64>,
    /// With `conflict`: the quantity or the amount that is left.
    left: Option<Value>,
    /// The reservation that the problem is about.
    reservation_id: Option<String>,
    /// With `forbidden`: the role that the route requires.
    needs: Option<String>,
    /// With `forbidden`: the role of the token.
    role: Option<String>,
    /// With `feed-reset` after resharding: the `part` and the `cursor` of each place at which the feed goes on.
    successors: Option<Value>,
    /// With `overloaded` from the list of orders: the value of `starting_after` with which the search continues.
    starting_after: Option<String>,
    /// With `not-found` for an entity without events: the last tells that it has rejected.
    rejected_tells: Option<Value>,
    /// From a probe with `verbose`: the result of each check.
    checks: Option<Value>,
}

/// The query parameter `consistency` of a read.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ConsistencyParam {
    /// `linearizable` includes every write that was acknowledged before. `local` reads this node's
    /// replica: it may be stale, and works without a quorum.
    #[param(inline)]
    consistency: Option<ConsistencyWord>,
}

/// The consistency of a read: `linearizable` includes every acknowledged write, and `local` may be stale.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConsistencyWord {
    /// Includes every write that was acknowledged before.
    Linearizable,
    /// Reads this node's replica. It may be stale, and works without a quorum.
    Local,
}

/// Headers of a change to a resource that has a version.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
pub struct WriteHeaders {
    /// 1 to 255 visible ASCII characters. Requests with the same key make the change only once.
    #[param(rename = "Idempotency-Key", example = "6f1f2f0e-5d4e-4b8f-9a54-0f5f6f1d2c3b")]
    idempotency_key: Option<String>,
    /// `ETag`s of which the resource must have one, or `*` if it only must exist.
    #[param(rename = "If-Match")]
    if_match: Option<String>,
}

/// For requests that have no resource with a version.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
pub struct KeyHeader {
    /// 1 to 255 visible ASCII characters. Requests with the same key take effect only once.
    #[param(rename = "Idempotency-Key", example = "6f1f2f0e-5d4e-4b8f-9a54-0f5f6f1d2c3b")]
    idempotency_key: Option<String>,
}

/// Query parameters that select a page of a list.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct PageParams {
    /// Maximum number of entries.
    #[param(minimum = 1, maximum = 100, default = 20)]
    limit: Option<u32>,
    /// The id of the last entry that the client has seen.
    #[param(min_length = 1)]
    starting_after: Option<String>,
}

/// Binary data.
#[derive(Serialize, ToSchema)]
#[schema(value_type = String, format = Binary)]
pub struct Binary(Vec<u8>);

/// Headers that request the cluster's events as a live stream.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
pub struct ClusterStreamHeaders {
    /// `text/event-stream` for a live stream of events.
    #[param(rename = "Accept", example = "text/event-stream")]
    accept: Option<String>,
    /// For a stream: the id of the last event that the client received. Takes precedence over `starting_after`.
    #[param(rename = "Last-Event-ID", example = "8c3f1d5e9a7b2c44-17")]
    last_event_id: Option<String>,
}

/// The subject of a cluster event: a member, the owner of a shard, or an injected fault.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ClusterEventType {
    /// A change to a member of the cluster.
    Membership,
    /// A change in the ownership of a shard.
    Leadership,
    /// A change to an injected fault.
    Fault,
}

/// A server-sent event: one entry of a page, a `snapshot`, or a `reset`, which has no `id`.
#[derive(Serialize, ToSchema)]
pub struct StreamedClusterEvent {
    #[schema(example = "8c3f1d5e9a7b2c44-17")]
    id: Option<String>,
    /// Its `type`: `membership`, `leadership`, `fault`, `snapshot` or `reset`.
    #[schema(example = "leadership")]
    event: String,
    /// JSON with `id`, `type`, `at` and `data`.
    data: String,
}

/// Whole numbers from `-most` to `most`, except 0.
pub fn either_way(most: i64) -> OneOfBuilder {
    let range = |from: i64, to: i64| {
        ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(from)).maximum(Some(to)).build()
    };
    OneOfBuilder::new().item(range(-most, -1)).item(range(1, most))
}
