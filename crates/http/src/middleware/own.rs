//! Keeps the errors of an app's own routes as their handlers wrote them.

use crate::api::problem::{Code, Problem};
use axum::{
    body::{HttpBody, to_bytes},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};

/// The beginnings of the texts with which axum's extractors refuse a request. Nothing else tells them from a handler's.
const REJECTIONS: [&str; 9] = [
    NOT_JSON,
    "Failed to deserialize the JSON body",
    "Failed to deserialize form",
    "Failed to deserialize query string",
    "Failed to buffer the request body",
    "Expected request with `Content-Type",
    "Form requests must have `Content-Type",
    "Invalid URL: ",
    "Missing request extension",
];
const NOT_JSON: &str = "Failed to parse the request body as JSON";
/// A longer text is not looked at.
const REJECTION_BYTES_MAX: usize = 16 << 10;

/// Marks an error that must not become a problem.
#[derive(Clone, Copy)]
pub struct Unchanged;

/// Makes a problem of an extractor's rejection, and marks the other errors.
pub async fn keep_errors(response: Response) -> Response {
    let (status, bytes) = (response.status(), response.body().size_hint().exact());
    let is_from_router = status == StatusCode::METHOD_NOT_ALLOWED && bytes == Some(0);
    if is_from_router || !(status.is_client_error() || status.is_server_error()) {
        return response;
    }
    let (mut head, body) = response.into_parts();
    head.extensions.insert(Unchanged);
    let is_text = head.headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/plain"));
    if !is_text || bytes.is_none_or(|bytes| bytes > REJECTION_BYTES_MAX as u64) {
        return Response::from_parts(head, body);
    }
    let text = to_bytes(body, REJECTION_BYTES_MAX).await.unwrap_or_default();
    let code = match REJECTIONS.into_iter().find(|start| text.starts_with(start.as_bytes())) {
        Some(_) if status == StatusCode::INTERNAL_SERVER_ERROR => {
            tracing::error!(reason = %String::from_utf8_lossy(&text), "an extractor of a route has failed");
            return status.into_response();
        }
        Some(NOT_JSON) => Code::MalformedJson,
        Some(_) if status == StatusCode::UNPROCESSABLE_ENTITY => Code::ValidationFailed,
        Some(_) => Code::of_status(status),
        None => return Response::from_parts(head, text.into()),
    };
    // A handler's own text may begin in the same way.
    match code.status() == status {
        true => Problem::new(code, String::from_utf8_lossy(&text)).into_response(),
        false => Response::from_parts(head, text.into()),
    }
}
