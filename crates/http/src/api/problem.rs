//! Every error response of this API: RFC 9457 problems, their codes, and the only place where an error of
//! the runtime becomes an HTTP status.
//!
//! A handler returns a [`Problem`]. It travels as a response extension to the middleware, which
//! knows the trace id and renders it. A problem never contains internal detail: that is logged where it
//! happened.

use super::headers::mark_replayed;
use axum::{
    body::Body,
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use quorate_runtime::cluster::{AskError, Unavailable};
use serde::Serialize;
use serde_json::{Value, json, value::RawValue};
use utoipa::ToSchema;

/// The media type of a problem.
pub const MEDIA_TYPE: &str = "application/problem+json";

macro_rules! codes {
    ($($variant:ident $code:literal $status:ident $title:literal $fix:literal;)*) => {
        /// A stable error code. Each has a section in docs/errors.md, and is explained at `/problems/<code>`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum Code { $(#[doc = $title] $variant),* }

        impl Code {
            /// Every code, in the order of declaration.
            pub const ALL: &'static [Code] = &[$(Code::$variant),*];

            fn entry(self) -> (&'static str, StatusCode, &'static str, &'static str) {
                match self {
                    $(Code::$variant => ($code, StatusCode::$status, $title, $fix),)*
                }
            }
        }
    };
}

codes! {
    BadRequest "bad-request" BAD_REQUEST "The request could not be read"
        "Correct the request as the detail says; it will not succeed as it is.";
    MalformedJson "malformed-json" BAD_REQUEST "The body is not valid JSON"
        "Correct the syntax at the line and column in the detail.";
    InvalidParameter "invalid-parameter" BAD_REQUEST "A query parameter is unknown or has a bad value"
        "Remove or correct the parameter named in `errors`.";
    InvalidHeader "invalid-header" BAD_REQUEST "A request header has a bad value"
        "Correct the header named in `errors`.";
    IdempotencyKeyMissing "idempotency-key-missing" BAD_REQUEST "This route requires an Idempotency-Key"
        "Send an `Idempotency-Key` header, a fresh one (a UUID, say) for each operation and the same one for each retry of it.";
    IdempotencyKeyInvalid "idempotency-key-invalid" BAD_REQUEST "The Idempotency-Key cannot be used"
        "Send one key of 1 to 255 visible ASCII characters, quoted or bare.";
    NotFound "not-found" NOT_FOUND "There is no such resource"
        "Check the id in the path.";
    RouteNotFound "route-not-found" NOT_FOUND "There is no such route"
        "Check the path against /openapi.json.";
    UnknownEntityType "unknown-entity-type" NOT_FOUND "No such entity type is registered"
        "Check the type's name, or register the type on every node with `Builder::entity`.";
    MethodNotAllowed "method-not-allowed" METHOD_NOT_ALLOWED "The route does not support this method"
        "Use one of the methods in the `allow` header.";
    RequestTimeout "request-timeout" REQUEST_TIMEOUT "The request body arrived too slowly"
        "Send the request again; send its body without pauses.";
    Unauthorized "unauthorized" UNAUTHORIZED "An access token is required"
        "Send `Authorization: Bearer …` with a token that this node knows; operators list them in `http.tokens`.";
    CrossSite "cross-site" FORBIDDEN "The request comes from another web site"
        "Send it from a page that this node serves, or from a program other than a browser.";
    Forbidden "forbidden" FORBIDDEN "The token's role does not allow this"
        "Send a token with the role in `needs`. `metrics`, `read`, `write`, `admin`: each includes those before it.";
    LocalOnly "local-only" FORBIDDEN "Without access tokens, administration requests are accepted only from the node's own machine"
        "Configure `http.tokens` on every node and send one, or send the request from the node's own machine.";
    FaultsNotAllowed "faults-not-allowed" FORBIDDEN "This node does not allow faults to be injected"
        "Start the node with `--allow-faults`. Never do this in production.";
    IllegalTransition "illegal-transition" CONFLICT "The resource's state does not allow this"
        "`state` is the current state of the resource, and `allowed` lists the states that can follow.";
    OutOfStock "out-of-stock" CONFLICT "There is not enough stock"
        "Order fewer units of the SKU in `sku`, or wait for more stock. Send the new request with a new key.";
    Conflict "conflict" CONFLICT "The request conflicts with the current state of the resource"
        "Read the resource, correct the request as the detail says, and send it with a new key.";
    PaymentBelongsToOrder "payment-belongs-to-order" CONFLICT "The payment is controlled by its order"
        "Cancel the order before it ships, or return what was shipped: the order voids or refunds its payment.";
    LeaseLost "lease-lost" CONFLICT "The lease of the task is not yours any more"
        "Stop working on the task: it goes to another worker, or has ended. Lease another one; extend long leases in time.";
    Frozen "frozen" CONFLICT "The resource violates an invariant and is frozen"
        "Nothing happened; it can be read, but not changed. Ask an operator: `/admin/v1/violations` and the nodes' logs describe the violation.";
    Stopped "stopped" CONFLICT "An operator has stopped the resource"
        "Nothing happened; it can be read, but not changed, until an operator resumes it: `quorate entity TYPE ID --resume`.";
    NotEmpty "not-empty" CONFLICT "The cluster already contains data"
        "Restore into a new cluster that has not accepted any writes.";
    IncompatibleBackup "incompatible-backup" CONFLICT "The backup does not fit this cluster"
        "Start a cluster with the properties that the detail names, and restore into it.";
    VersionMismatch "version-mismatch" PRECONDITION_FAILED "The resource has changed"
        "Read the resource again and send its new `ETag` as `If-Match`.";
    PayloadTooLarge "payload-too-large" PAYLOAD_TOO_LARGE "The body is too large"
        "Send a smaller body; the limit is in the detail.";
    DecisionTooLarge "decision-too-large" PAYLOAD_TOO_LARGE "The change is too large for one step"
        "Nothing happened. Split the request into smaller ones; size and limit are in the detail.";
    UnsupportedMediaType "unsupported-media-type" UNSUPPORTED_MEDIA_TYPE "The route does not accept this kind of body"
        "Send the headers that the detail names: `application/json` everywhere but at `/admin/v1/restore`.";
    ValidationFailed "validation-failed" UNPROCESSABLE_ENTITY "The request has invalid values"
        "Correct the fields named in `errors`.";
    DamagedBackup "damaged-backup" UNPROCESSABLE_ENTITY "The file is not a complete backup"
        "No restored data is in use. Restore another copy of the backup, from its beginning.";
    IdempotencyKeyReused "idempotency-key-reused" UNPROCESSABLE_ENTITY "The Idempotency-Key belongs to another request"
        "Use a fresh key for a new operation; send a retry exactly as it was sent first.";
    Overloaded "overloaded" TOO_MANY_REQUESTS "A limit of the cluster is reached"
        "Nothing happened. Wait as long as `retry-after` says and send the request again.";
    Internal "internal" INTERNAL_SERVER_ERROR "The server failed"
        "This is a defect of the server. Search for the trace id in the nodes' logs.";
    EntityFailed "entity-failed" INTERNAL_SERVER_ERROR "The entity failed while deciding"
        "Nothing happened and the entity was restarted. This is a defect of the entity's code: search for the trace id in the nodes' logs.";
    NoQuorum "no-quorum" SERVICE_UNAVAILABLE "No majority of the data's replicas can be reached"
        "Nothing happened. Retry after `retry-after`; if this continues, restart enough nodes for a majority (`quorate shards`).";
    Restoring "restoring" SERVICE_UNAVAILABLE "A backup is being restored"
        "Nothing happened. Wait until `quorate restore` has ended; if it was interrupted, run it again with the same file.";
    ShuttingDown "shutting-down" SERVICE_UNAVAILABLE "This node is stopping"
        "Nothing happened. Send the request to another node.";
    NotReady "not-ready" SERVICE_UNAVAILABLE "This node is not ready"
        "Wait until /readyz answers 200, or use another node; `/readyz?verbose` names the failing check.";
    TooManyConnections "too-many-connections" SERVICE_UNAVAILABLE "This node has reached its maximum number of connections"
        "Use another node, or raise `http.connections_max`.";
    BodyMemoryFull "body-memory-full" SERVICE_UNAVAILABLE "This node has no memory left for request bodies"
        "Nothing happened. Wait as long as `retry-after` says and send the request again, or use another node.";
    DiskFull "disk-full" INSUFFICIENT_STORAGE "The nodes' disks are full"
        "Nothing happened. Free disk space on the nodes, or give them larger disks: writes then work again automatically. Reads still work.";
    OutcomeUnknown "outcome-unknown" GATEWAY_TIMEOUT "It is not known whether the change was made"
        "Send the request again with the same Idempotency-Key: the change is made once, however often it is sent.";
    Upgrading "upgrading" SERVICE_UNAVAILABLE "The request needs a version that not all nodes run yet"
        "Nothing happened. Upgrade, start or remove the nodes that `detail` names, and send the request again.";
    Held "held" SERVICE_UNAVAILABLE "An operator has held the cluster"
        "Reads still work. Send the request again after `retry-after`, with the same Idempotency-Key; an operator ends the hold with `quorate hold --off`.";
    InvalidCursor "invalid-cursor" BAD_REQUEST "The cursor is not one of this part of the feed"
        "Send the `cursor` of a page of the same part unchanged, or `snapshot`, `oldest` or `now`.";
    FeedOff "feed-off" CONFLICT "The feed of changes is off"
        "An operator publishes types with `PUT /admin/v1/feed`. Then start with `cursor=snapshot`.";
    CursorExpired "cursor-expired" GONE "Changes after the cursor were deleted"
        "Start again with `cursor=snapshot`, and drop what it does not contain. A longer `retention` prevents this.";
    FeedReset "feed-reset" GONE "The cursor does not continue this feed"
        "The cluster was restored or the published types changed. Start again with `cursor=snapshot`, and drop what it does not contain.";
    NoIndex "no-index" UNPROCESSABLE_ENTITY "The collection has no index for this query"
        "Add the fields in `index` to the collection's indexes with `PUT /v1/collections/{collection}`.";
    IndexBuilding "index-building" CONFLICT "The index for this query is not ready yet"
        "Send the query again later; `GET /v1/collections/{collection}` shows when the index is ready.";
    InboxFull "inbox-full" TOO_MANY_REQUESTS "The workflow or the actor has too many unread signals or messages"
        "Nothing happened. Send the request again after `retry-after`. If this continues, look for a blocked run or a kind without workers.";
    JournalFull "journal-full" PAYLOAD_TOO_LARGE "The journal of the workflow is full"
        "The commit was not recorded, and the workflow is blocked. Let its code use `restart` or children, and resume it.";
    ReplyForgotten "reply-forgotten" GONE "The actor does not keep this reply any more"
        "Do not send the message again: it has taken effect, unless the actor was deleted. Read the state of the actor.";
    ActorRejected "actor-rejected" UNPROCESSABLE_ENTITY "The actor has rejected the message"
        "The message has changed nothing. `error` has the actor's reason.";
}

impl Code {
    /// The code as clients see it, such as `not-found`.
    pub fn as_str(self) -> &'static str {
        self.entry().0
    }

    /// The HTTP status of every response with this code.
    pub fn status(self) -> StatusCode {
        self.entry().1
    }

    /// A short summary, the same for every problem with this code.
    pub fn title(self) -> &'static str {
        self.entry().2
    }

    /// The recommended action, in a sentence or two.
    pub fn fix(self) -> &'static str {
        self.entry().3
    }

    /// The URI path that identifies the kind of problem.
    pub fn uri(self) -> String {
        format!("/problems/{}", self.as_str())
    }

    /// The inverse of `as_str`; `None` for an unknown code.
    pub fn parse(code: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|known| known.as_str() == code)
    }

    /// The code for an error response that a layer below made, such as a rejection by the framework.
    pub fn of_status(status: StatusCode) -> Self {
        match status {
            StatusCode::NOT_FOUND => Self::RouteNotFound,
            StatusCode::METHOD_NOT_ALLOWED => Self::MethodNotAllowed,
            StatusCode::PAYLOAD_TOO_LARGE => Self::PayloadTooLarge,
            StatusCode::UNSUPPORTED_MEDIA_TYPE => Self::UnsupportedMediaType,
            status if status.is_server_error() => Self::Internal,
            _ => Self::BadRequest,
        }
    }
}

/// One field of the request that is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct FieldError {
    /// Path of the field in the body, or the parameter's or header's name.
    #[schema(example = "items[0].quantity")]
    pub field: String,
    /// Says what is wrong with the field, for people.
    pub detail: String,
}

/// An error response before it is rendered.
#[derive(Debug, Clone, PartialEq)]
pub struct Problem {
    /// The kind of problem. It determines the status and the title.
    pub code: Code,
    /// Says what went wrong in this request. The client sees it.
    pub detail: String,
    /// The fields, parameters or headers that are wrong; can be empty.
    pub errors: Vec<FieldError>,
    /// The value of the header `Retry-After`, in seconds; `None` sends no such header.
    pub retry_after_s: Option<u32>,
    /// Members in addition to the standard ones.
    pub extra: Vec<(&'static str, Value)>,
    /// True if it repeats the first response to its idempotency key.
    pub replayed: bool,
    /// True if the cluster has stored it under the request's idempotency key, if there is one.
    pub is_decision: bool,
}

impl Problem {
    /// A problem without field errors, extra members or `Retry-After`.
    pub fn new(code: Code, detail: impl Into<String>) -> Self {
        Self {
            code,
            detail: detail.into(),
            errors: Vec::new(),
            retry_after_s: None,
            extra: Vec::new(),
            replayed: false,
            is_decision: false,
        }
    }

    /// A problem with exactly one field. The detail names the field, too.
    pub fn field(code: Code, field: impl Into<String>, detail: impl Into<String>) -> Self {
        let error = FieldError { field: field.into(), detail: detail.into() };
        let sentence = format!("{}: {}", error.field, error.detail);
        Self { errors: vec![error], ..Self::new(code, sentence) }
    }

    /// A 422 problem with every wrong field.
    pub fn validation(errors: Vec<FieldError>) -> Self {
        let detail = match &errors[..] {
            [only] => format!("{}: {}", only.field, only.detail),
            [first, ..] => format!("{} fields are wrong; first {}: {}", errors.len(), first.field, first.detail),
            [] => Code::ValidationFailed.title().to_owned(),
        };
        Self { errors, ..Self::new(Code::ValidationFailed, detail) }
    }

    /// A 422 problem: the key was already used with another request.
    pub fn key_reused() -> Self {
        Self::new(Code::IdempotencyKeyReused, "this Idempotency-Key was first used with another method, path or body")
    }

    /// A 412 problem with the present version of the resource.
    pub fn version_mismatch(actual: u64) -> Self {
        Self::new(Code::VersionMismatch, format!("the resource is at version {actual}")).with("version", json!(actual))
    }

    /// A 404 problem for an entity, with the name of its type and its id.
    pub fn not_found(what: &str, id: &str) -> Self {
        Self::new(Code::NotFound, format!("there is no {what} `{id}`"))
    }

    /// A 409 problem that names the state and the states that can follow.
    pub fn illegal_transition(action: &str, state: &str, allowed: &[&str]) -> Self {
        let detail = match allowed {
            [] => format!("cannot {action}: the state is {state}, which is final"),
            _ => format!("cannot {action}: the state is {state}; from there it can become {}", allowed.join(", ")),
        };
        Self::new(Code::IllegalTransition, detail).with("state", json!(state)).with("allowed", json!(allowed))
    }

    /// Adds a member to the JSON body.
    #[must_use]
    pub fn with(mut self, member: &'static str, value: Value) -> Self {
        self.extra.push((member, value));
        self
    }

    /// Sets the header `Retry-After`.
    #[must_use]
    pub fn retry_after(mut self, seconds: u32) -> Self {
        self.retry_after_s = Some(seconds);
        self
    }

    /// The only mapping from the runtime's errors to the response for the client. `rejected` translates
    /// the entity's own rejection.
    pub fn of_ask<R>(error: AskError<R>, rejected: impl FnOnce(R) -> Problem) -> Self {
        match error {
            AskError::Rejected(reason) => Self { is_decision: true, ..rejected(reason) },
            AskError::RejectedBefore(reason) => Self { is_decision: true, replayed: true, ..rejected(reason) },
            AskError::IdempotencyKeyReused => Self::key_reused(),
            AskError::VersionMismatch { actual } => Self::version_mismatch(actual),
            AskError::Unavailable(unavailable) => Self::of_unavailable(unavailable),
        }
    }

    fn of_unavailable(unavailable: Unavailable) -> Self {
        use Unavailable as U;
        match unavailable {
            why if why.is_owner_too_old() => Self::new(
                Code::Upgrading,
                "a node that the request needs runs a build that is too old; nothing happened",
            )
            .retry_after(5),
            U::NoQuorum { shard } => Self::new(
                Code::NoQuorum,
                format!("shard {shard} currently has no quorum or no owner; nothing happened"),
            )
            .retry_after(1),
            why if why.is_replicas_differ() => Self::new(Code::Conflict, why.to_string()),
            why if why.is_held() => {
                Self::new(Code::Held, "an operator has held the cluster, so it refuses writes").retry_after(5)
            }
            U::OutcomeUnknown { shard } => Self::new(
                Code::OutcomeUnknown,
                format!("the owner of shard {shard} was lost or too slow; retry with the same Idempotency-Key"),
            )
            .retry_after(1),
            U::Overloaded { limit } => {
                Self::new(Code::Overloaded, format!("{limit} is at its limit; nothing happened")).retry_after(1)
            }
            U::EntityFailed { .. } => Self::new(Code::EntityFailed, "nothing happened; the entity was restarted"),
            U::UnknownType { entity_type } => {
                Self::new(Code::UnknownEntityType, format!("no entity type `{entity_type}` is registered"))
            }
            U::Invalid { detail } => Self::new(Code::ValidationFailed, detail),
            U::Frozen { .. } => {
                Self::new(Code::Frozen, "the stored state of the resource violates an invariant; nothing happened")
            }
            U::Stopped { .. } => Self::new(Code::Stopped, "an operator has stopped the resource; nothing happened"),
            U::Restoring { shard } => {
                Self::new(Code::Restoring, format!("a backup is being restored into shard {shard}; nothing happened"))
                    .retry_after(5)
            }
            U::InvalidDecision { .. } => {
                Self::new(Code::EntityFailed, "nothing happened; the entity's decision cannot be committed")
            }
            U::DecisionTooLarge { bytes, limit, .. } => Self::new(
                Code::DecisionTooLarge,
                format!("the change takes {bytes} bytes, and the limit is {limit}; nothing happened"),
            ),
            U::DiskFull { shard } => Self::new(
                Code::DiskFull,
                format!(
                    "too few replicas of shard {shard} have disk space left; free some on the nodes, and writes \
                         are taken again; nothing happened"
                ),
            )
            .retry_after(10),
            U::ShuttingDown => Self::new(Code::ShuttingDown, "this node is stopping; nothing happened").retry_after(1),
        }
    }

    /// The JSON body of the response.
    pub fn render(&self, trace_id: &str) -> Value {
        let mut body = json!({
            "type": self.code.uri(),
            "title": self.code.title(),
            "status": self.code.status().as_u16(),
            "detail": self.detail,
            "code": self.code.as_str(),
            "trace_id": trace_id,
        });
        if !self.errors.is_empty() {
            body["errors"] = json!(self.errors);
        }
        for (member, value) in &self.extra {
            body[*member] = value.clone();
        }
        body
    }
}

impl From<Unavailable> for Problem {
    fn from(unavailable: Unavailable) -> Self {
        let never = |reason: std::convert::Infallible| match reason {};
        Self::of_ask(AskError::Unavailable(unavailable), never)
    }
}

/// A rejection becomes a 409 `conflict` with its text. [`Problem::of_ask`] lets you choose another code.
impl<R: std::fmt::Display> From<AskError<R>> for Problem {
    fn from(error: AskError<R>) -> Self {
        Self::of_ask(error, |reason| Self::new(Code::Conflict, reason.to_string()))
    }
}

impl IntoResponse for Problem {
    /// The body has no trace id. For the routes of a node, the middleware renders it again with one.
    fn into_response(self) -> Response {
        self.respond(None)
    }
}

/// A member of a problem, with JSON that a client has sent. It is an extension of the response, like the problem.
#[derive(Clone)]
pub(crate) struct RawMember(&'static str, Box<RawValue>);

/// The text of a rendered problem, with the raw member at its end.
pub(crate) fn body_text(rendered: &Value, raw: Option<&RawMember>) -> String {
    let mut text = rendered.to_string();
    if let Some(RawMember(name, json)) = raw {
        text.insert_str(text.len() - 1, &format!(",{}:{json}", json!(name)));
    }
    text
}

impl Problem {
    /// The response, with one more member whose JSON stays exactly as it is. Use it in place of [`Problem::with`] for
    /// the JSON of a client, which a [`Value`] may round or refuse.
    pub fn into_response_with(self, member: &'static str, json: Box<RawValue>) -> Response {
        self.respond(Some(RawMember(member, json)))
    }

    fn respond(self, raw: Option<RawMember>) -> Response {
        let mut body = self.render("");
        if let Some(members) = body.as_object_mut() {
            members.remove("trace_id");
        }
        let headers = [(header::CONTENT_TYPE, MEDIA_TYPE), (header::CACHE_CONTROL, "no-store")];
        let mut response = (headers, Body::from(body_text(&body, raw.as_ref()))).into_response();
        *response.status_mut() = self.code.status();
        if let Some(seconds) = self.retry_after_s {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        if self.replayed {
            mark_replayed(&mut response);
        }
        if let Some(raw) = raw {
            response.extensions_mut().insert(raw);
        }
        response.extensions_mut().insert(self);
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::ShardId;

    fn status_of(unavailable: Unavailable) -> (u16, &'static str, Option<u32>) {
        let problem = Problem::from(unavailable);
        (problem.code.status().as_u16(), problem.code.as_str(), problem.retry_after_s)
    }

    #[test]
    fn what_the_runtime_answers_has_one_status_each() {
        let shard = ShardId(3);
        assert_eq!(status_of(Unavailable::NoQuorum { shard }), (503, "no-quorum", Some(1)));
        assert_eq!(status_of(Unavailable::OutcomeUnknown { shard }), (504, "outcome-unknown", Some(1)));
        assert_eq!(status_of(Unavailable::Overloaded { limit: "x".into() }), (429, "overloaded", Some(1)));
        assert_eq!(status_of(Unavailable::EntityFailed { key: "k".into() }), (500, "entity-failed", None));
        assert_eq!(status_of(Unavailable::UnknownType { entity_type: "x".into() }).0, 404);
        assert_eq!(status_of(Unavailable::Invalid { detail: "x".into() }).0, 422);
        assert_eq!(status_of(Unavailable::Frozen { key: "k".into() }), (409, "frozen", None));
        assert_eq!(status_of(Unavailable::Stopped { key: "k".into() }), (409, "stopped", None));
        let key = || "k".to_owned();
        let defect = Unavailable::InvalidDecision { key: key(), detail: "x".into() };
        assert_eq!(status_of(defect), (500, "entity-failed", None));
        let old = Unavailable::owner_too_old(key(), "x");
        assert_eq!(status_of(old), (503, "upgrading", Some(5)));
        let large = Unavailable::DecisionTooLarge { key: key(), bytes: 2, limit: 1 };
        assert_eq!(status_of(large), (413, "decision-too-large", None));
        assert_eq!(status_of(Unavailable::Restoring { shard }), (503, "restoring", Some(5)));
        assert_eq!(status_of(Unavailable::DiskFull { shard }), (507, "disk-full", Some(10)));
        assert_eq!(status_of(Unavailable::held()), (503, "held", Some(5)));
        assert_eq!(status_of(Unavailable::ShuttingDown), (503, "shutting-down", Some(1)));
    }

    #[test]
    fn what_the_entity_and_the_key_answer_has_one_status_each() {
        let rejected = |_: &str| Problem::illegal_transition("cancel", "fulfilled", &["returned"]);
        let of = |error| Problem::of_ask(error, rejected).code.status().as_u16();
        assert_eq!(of(AskError::Rejected("x")), 409);
        assert_eq!(of(AskError::RejectedBefore("x")), 409);
        assert_eq!(of(AskError::IdempotencyKeyReused), 422);
        assert_eq!(of(AskError::VersionMismatch { actual: 4 }), 412);
    }

    #[test]
    fn a_rejection_that_is_the_first_answer_again_says_so() {
        let rejected = |_: &str| Problem::illegal_transition("cancel", "fulfilled", &["returned"]);
        let response = |error| Problem::of_ask(error, rejected).into_response();
        assert_eq!(response(AskError::RejectedBefore("x")).headers()["idempotent-replayed"], "true");
        assert!(!response(AskError::Rejected("x")).headers().contains_key("idempotent-replayed"));
    }

    #[test]
    fn a_failed_entity_shows_nothing_of_its_inside() {
        let problem = Problem::from(Unavailable::EntityFailed { key: "order/secret at src/x.rs:3".into() });
        assert!(!problem.render("t").to_string().contains("secret"));
    }

    #[test]
    fn a_problem_has_the_members_of_rfc_9457_and_ours() {
        let body = Problem::illegal_transition("cancel", "fulfilled", &["returned"]).render("abc");
        assert_eq!(body["type"], "/problems/illegal-transition");
        assert_eq!(body["status"], 409);
        assert_eq!(body["trace_id"], "abc");
        assert_eq!(body["state"], "fulfilled");
        assert_eq!(body["allowed"][0], "returned");
        assert!(body.get("errors").is_none());
    }

    #[test]
    fn every_code_has_a_section_with_its_status_in_the_errors_document() {
        let document = include_str!("../../../../docs/errors.md");
        for code in Code::ALL {
            let heading = format!("\n## {}\n", code.as_str());
            let (_, section) = document.split_once(&heading).unwrap_or_else(|| panic!("no section{heading}"));
            let section = section.split("\n## ").next().unwrap_or_default();
            let status = code.status().as_u16().to_string();
            assert!(section.contains(&status), "{}: the status is missing", code.as_str());
            assert!(section.contains("**Fix**"), "{}: no fix", code.as_str());
        }
    }

    #[test]
    fn the_errors_document_has_no_section_without_a_code() {
        let document = include_str!("../../../../docs/errors.md");
        for heading in document.lines().filter_map(|line| line.strip_prefix("## ")) {
            assert!(Code::parse(heading).is_some(), "{heading} is not a code");
        }
    }
}
