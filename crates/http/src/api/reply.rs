//! Successful responses: an entity's JSON with its version as `ETag`.

pub use super::headers::mark_replayed;

use super::{
    extract::Params,
    headers::{self, APPLIED_INDEX, RECEIPT},
    problem::Problem,
};
use axum::{
    Json,
    body::Bytes,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use quorate_entity::wire::Buffer;
use quorate_runtime::cluster::{Consistency, Receipt};
use serde::Serialize;
use utoipa::ToSchema;

/// Most responses have fewer headers, with those that the middleware adds.
const USUAL_HEADERS: usize = 12;

/// A page of a list.
#[derive(Debug, Serialize, ToSchema)]
pub struct List<T> {
    /// The entries of this page.
    pub data: Vec<T>,
    /// True if more entries may follow this page.
    pub has_more: bool,
}

/// The `consistency` parameter.
pub fn consistency(params: &mut Params) -> Result<Consistency, Problem> {
    let words = [("linearizable", Consistency::Linearizable), ("local", Consistency::Local)];
    Ok(params.choice("consistency", &words)?.unwrap_or_default())
}

/// Like [`Json`], but it writes into a buffer that is used again.
#[doc(hidden)]
pub fn json<T: Serialize>(body: &T) -> Response {
    json_in(HeaderMap::new(), body)
}

/// Like [`json`], with the memory of an empty map for its headers.
fn json_in<T: Serialize>(mut headers: HeaderMap, body: &T) -> Response {
    let mut bytes = Buffer::take();
    if serde_json::to_writer(bytes.as_mut(), body).is_err() {
        // It fails in the same way, and answers with 500.
        return Json(body).into_response();
    }
    // A map that grows would move its headers.
    headers.reserve(USUAL_HEADERS);
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    let mut response = Response::new(Bytes::from_owner(bytes).into());
    *response.headers_mut() = headers;
    response
}

/// The response to a write. A replay repeats the first response, and is marked as a replay.
pub fn written<T: Serialize>(status: StatusCode, body: &T, version: u64, replayed: bool) -> Response {
    written_in(HeaderMap::new(), status, body, version, replayed)
}

/// Like [`written`], with the memory of an empty map for its headers.
pub(super) fn written_in<T: Serialize>(
    headers: HeaderMap,
    status: StatusCode,
    body: &T,
    version: u64,
    replayed: bool,
) -> Response {
    let mut response = (status, json_in(headers, body)).into_response();
    response.headers_mut().insert(header::ETAG, headers::etag(version));
    if replayed {
        mark_replayed(&mut response);
    }
    response
}

/// The response to a deletion. What is deleted has no version.
pub fn deleted<T: Serialize>(body: &T, replayed: bool, receipt: Option<Receipt>) -> Response {
    let mut response = json(body);
    if replayed {
        mark_replayed(&mut response);
    }
    with_receipt(response, receipt)
}

/// Adds the receipt that proves the write. There is none if nothing was changed.
#[must_use]
pub fn with_receipt(mut response: Response, receipt: Option<Receipt>) -> Response {
    if let Some(receipt) = receipt
        && let Some(value) = headers::formatted(format_args!("{receipt}"))
    {
        response.headers_mut().insert(RECEIPT, value);
    }
    response
}

/// A read and its result.
pub struct Read<'a> {
    /// The headers of the request, for `If-Match` and `If-None-Match`.
    pub request: &'a HeaderMap,
    /// The consistency that the client asked for.
    pub consistency: Consistency,
    /// The version that was read. It becomes the `ETag`.
    pub version: u64,
    /// The index of the last log entry that the replica had applied. A local read sends it as `x-applied-index`.
    pub applied_index: u64,
}

impl Read<'_> {
    /// 200 with the entity, 412 if `If-Match` does not name this version, or 304 if the client has it.
    pub fn respond<T: Serialize>(&self, body: &T) -> Response {
        if let Err(problem) = headers::check_read(self.request, self.version) {
            return problem.into_response();
        }
        let mut response = if headers::not_modified(self.request, self.version) {
            StatusCode::NOT_MODIFIED.into_response()
        } else {
            json(body)
        };
        let headers = response.headers_mut();
        headers.insert(header::ETAG, headers::etag(self.version));
        // A cache can store it but must revalidate it, so that the next write is visible at once.
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        if self.consistency == Consistency::Local {
            headers.insert(APPLIED_INDEX, HeaderValue::from(self.applied_index));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn read(request: &HeaderMap, consistency: Consistency) -> Response {
        Read { request, consistency, version: 7, applied_index: 42 }.respond(&json!({}))
    }

    #[tokio::test]
    async fn json_answers_as_axum_does_for_any_size_and_for_a_value_that_is_no_json() {
        async fn assert_same(body: &impl Serialize) {
            let (ours, theirs) = (json(body), Json(body).into_response());
            assert_eq!((ours.status(), ours.headers()), (theirs.status(), theirs.headers()));
            let bytes = |response: Response| axum::body::to_bytes(response.into_body(), usize::MAX);
            assert_eq!(bytes(ours).await.expect("in memory"), bytes(theirs).await.expect("in memory"));
        }
        assert_same(&json!({"name": "Zoë"})).await;
        assert_same(&"x".repeat(100_000)).await;
        assert_same(&std::collections::BTreeMap::from([((1, 2), 3)])).await;
    }

    #[test]
    fn a_local_read_says_how_far_the_replica_was() {
        let local = read(&HeaderMap::new(), Consistency::Local);
        assert_eq!(local.headers()["x-applied-index"], "42");
        assert_eq!(local.headers()["etag"], "\"7\"");
        let linearizable = read(&HeaderMap::new(), Consistency::Linearizable);
        assert!(!linearizable.headers().contains_key("x-applied-index"));
    }

    #[test]
    fn a_version_that_the_client_has_is_not_sent_again() {
        let known = HeaderMap::from_iter([(header::IF_NONE_MATCH, HeaderValue::from_static("\"7\""))]);
        let response = read(&known, Consistency::Linearizable);
        assert_eq!(response.status(), StatusCode::NOT_MODIFIED);
        assert_eq!(response.headers()["etag"], "\"7\"");
    }

    #[test]
    fn a_write_carries_its_receipt_if_it_has_one() {
        let receipt = "3-2-1047-9c0b7e11".parse().expect("a receipt");
        let answer = |receipt| with_receipt(written(StatusCode::OK, &json!({}), 1, false), receipt);
        assert_eq!(answer(Some(receipt)).headers()["x-receipt"], "3-2-1047-9c0b7e11");
        assert!(!answer(None).headers().contains_key("x-receipt"));
    }

    #[test]
    fn only_a_replay_says_that_it_is_one() {
        let replay = written(StatusCode::CREATED, &json!({}), 1, true);
        assert_eq!(
            (replay.status(), &replay.headers()["idempotent-replayed"]),
            (StatusCode::CREATED, &HeaderValue::from_static("true"))
        );
        assert!(!written(StatusCode::OK, &json!({}), 1, false).headers().contains_key("idempotent-replayed"));
    }
}
