//! The header `x-forwarded-to-owner`. A client with several addresses can use it to find the owner of a queue, and so
//! save the hop between nodes.

use axum::{http::HeaderValue, response::Response};
use quorate_http::Api;

/// Marks the response if another node owns the queue.
pub async fn mark(api: &Api, queue: &str, response: &mut Response) {
    if !api.cluster.owns(queue).await {
        response.headers_mut().insert("x-forwarded-to-owner", HeaderValue::from_static("true"));
    }
}
