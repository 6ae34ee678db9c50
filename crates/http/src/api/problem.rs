//! Every error response of this API: RFC 9457 problems, their codes, and the only place where an error of
//! the runtime becomes an HTTP status.
//!
//! A handler returns a [`Problem`]. It travels as a response extension to the middleware, which
//! knows the trace id and renders it. A problem never contains internal detail: that is logged where it
//! happened.

mod codes;

pub use codes::Code;

use super::headers::mark_replayed;
use axum::{
    body::Body,
    http::{HeaderValue, header},
    response::{IntoResponse, Response},
};
use quorate_runtime::{
    __private::NotUpgraded,
    cluster::{AskError, Unavailable},
};
use serde::Serialize;
use serde_json::{Value, json, value::RawValue};
use utoipa::ToSchema;

/// The media type of a problem.
pub const MEDIA_TYPE: &str = "application/problem+json";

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
            _ => Self::unmapped(&"a variant of `AskError`"),
        }
    }

    fn of_unavailable(unavailable: Unavailable) -> Self {
        use Unavailable as U;
        match unavailable {
            U::TooOld { .. } => Self::new(
                Code::Upgrading,
                "a node that the request needs runs a build that is too old; nothing happened",
            )
            .retry_after(5),
            U::NoQuorum { shard } => Self::new(
                Code::NoQuorum,
                format!("shard {shard} currently has no quorum or no owner; nothing happened"),
            )
            .retry_after(1),
            // Clients try another node at once after `not-ready`, and that is the remedy here, too.
            why @ U::SettingDiffers { .. } => Self::new(Code::NotReady, why.to_string()).retry_after(1),
            why @ U::ActorDown { .. } => Self::new(Code::ActorDown, why.to_string()).retry_after(1),
            why @ U::ReplicasDiffer { .. } => Self::new(Code::ReplicasDiffer, why.to_string()),
            U::Held => Self::new(Code::Held, "an operator has held the cluster, so it refuses writes").retry_after(5),
            U::OutcomeUnknown { shard } => Self::new(
                Code::OutcomeUnknown,
                format!("no reply has come from shard {shard} in time; retry with the same Idempotency-Key"),
            )
            .retry_after(1),
            U::ActorFailed { .. } => {
                Self::new(Code::ActorFailed, "a hosted actor has failed on the request, which may have taken effect")
                    .retry_after(1)
            }
            U::Overloaded { limit } => {
                Self::new(Code::Overloaded, format!("{limit} is at its limit; nothing happened")).retry_after(1)
            }
            U::EntityFailed { .. } => Self::new(Code::EntityFailed, "nothing happened; the entity was restarted"),
            U::UnknownType { entity_type } => {
                Self::new(Code::UnknownEntityType, format!("no entity type `{entity_type}` is registered"))
            }
            U::Invalid { detail } | U::UnknownCommand { detail } => Self::new(Code::ValidationFailed, detail),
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
            other => Self::unmapped(&other),
        }
    }

    /// The problem for a variant of a non-exhaustive error that has no mapping. That is a defect of this crate.
    pub(crate) fn unmapped(error: &dyn std::fmt::Display) -> Self {
        tracing::error!(%error, "an error has no HTTP status");
        Self::new(Code::Internal, Code::Internal.title())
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

#[doc(hidden)]
impl From<NotUpgraded> for Problem {
    fn from(refusal: NotUpgraded) -> Self {
        Self::new(Code::Upgrading, refusal.to_string()).retry_after(5)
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
        let old = Unavailable::TooOld { is_owner: true, detail: "x".into() };
        assert_eq!(status_of(old), (503, "upgrading", Some(5)));
        let large = Unavailable::DecisionTooLarge { key: key(), bytes: 2, limit: 1 };
        assert_eq!(status_of(large), (413, "decision-too-large", None));
        assert_eq!(status_of(Unavailable::Restoring { shard }), (503, "restoring", Some(5)));
        assert_eq!(status_of(Unavailable::DiskFull { shard }), (507, "disk-full", Some(10)));
        assert_eq!(status_of(Unavailable::Held), (503, "held", Some(5)));
        assert_eq!(status_of(Unavailable::SettingDiffers { key: key() }), (503, "not-ready", Some(1)));
        assert_eq!(status_of(Unavailable::ReplicasDiffer { shard }), (409, "replicas-differ", None));
        assert_eq!(status_of(Unavailable::ActorDown { key: key(), cause: key() }), (503, "actor-down", Some(1)));
        assert_eq!(status_of(Unavailable::ActorFailed { key: key(), cause: key() }), (504, "actor-failed", Some(1)));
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
}
