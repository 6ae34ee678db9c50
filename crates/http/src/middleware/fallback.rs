//! Responses to requests without a route.

use crate::api::problem::{Code, Problem};
use axum::http::{Method, Uri};

pub async fn route_not_found(method: Method, uri: Uri) -> Problem {
    Problem::new(Code::RouteNotFound, format!("there is no route {method} {}", uri.path()))
}

/// The router itself adds the `allow` header.
pub async fn method_not_allowed(method: Method, uri: Uri) -> Problem {
    Problem::new(Code::MethodNotAllowed, format!("{} does not support {method}", uri.path()))
}
