//! [`IdempotencyKey`]: an extractor for any axum route.

use super::{
    headers,
    problem::{Code, Problem},
};
use axum::{
    extract::{FromRequestParts, OptionalFromRequestParts},
    http::request::Parts,
};

/// The header `Idempotency-Key`, for [`EntityRef::ask_once`](quorate_runtime::EntityRef::ask_once). A request without
/// a valid one gets a 400 problem. Take `Option<IdempotencyKey>` if the header is optional.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdempotencyKey(pub String);

impl<S: Send + Sync> FromRequestParts<S> for IdempotencyKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let missing = || Problem::new(Code::IdempotencyKeyMissing, "this route requires an Idempotency-Key header");
        headers::idempotency_key(&parts.headers)?.map(Self).ok_or_else(missing)
    }
}

impl<S: Send + Sync> OptionalFromRequestParts<S> for IdempotencyKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Option<Self>, Problem> {
        Ok(headers::idempotency_key(&parts.headers)?.map(Self))
    }
}

impl From<IdempotencyKey> for String {
    fn from(key: IdempotencyKey) -> Self {
        key.0
    }
}
