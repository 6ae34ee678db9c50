//! Chooses the requests that a node may refuse under overload. This is the only place that decides it.

use crate::api::{body, problem::Problem};
use axum::{
    body::{Body, HttpBody as _},
    extract::MatchedPath,
    http::{HeaderValue, Method, header},
    response::Response,
};
use quorate_runtime::cluster::Unavailable;

/// The routes that finish work which is in progress. An import has limits of its own, and is too large to repeat.
const ALWAYS_ADMITTED: &[&str] = &[
    "/v1/gateway/stripe",
    "/v1/inventory/import",
    "/v1/payments/{id}/capture",
    "/v1/payments/{id}/void",
    "/v1/queues/{queue}/complete",
    "/v1/queues/{queue}/lease",
    "/v1/reservations/{id}/commit",
    "/v1/reservations/{id}/extend",
    "/v1/reservations/{id}/release",
    "/v1/runs/commit",
    "/v1/runs/lease",
    "/v1/tasks/{id}/complete",
    "/v1/tasks/{id}/extend",
    "/v1/tasks/{id}/fail",
    "/v1/tasks/{id}/release",
];

/// The method and the template of a request that needs admission. Probes and operators' routes need none.
pub fn work_of(method: &Method, route: Option<&MatchedPath>) -> Option<(&'static str, Box<dyn AsRef<str> + Send>)> {
    let route = route.filter(|route| needs_admission(route.as_str()))?;
    let method = match *method {
        Method::GET | Method::HEAD => "GET",
        Method::PUT => "PUT",
        Method::PATCH => "PATCH",
        Method::DELETE => "DELETE",
        _ => "POST",
    };
    Some((method, Box::new(Template(route.clone()))))
}

/// The response to a request that is refused before its route. The middleware renders its body.
pub async fn refuse(request: Body, refusal: impl Future<Output = Unavailable>) -> Response {
    // An unread body would end the connection.
    if !request.is_end_stream() {
        body::discard(request);
    }
    let problem = Problem::from(refusal.await);
    let mut response = Response::default();
    *response.status_mut() = problem.code.status();
    if let Some(seconds) = problem.retry_after_s {
        response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(seconds));
    }
    response.extensions_mut().insert(problem);
    response
}

/// An app can mount the routes below a prefix.
fn needs_admission(route: &str) -> bool {
    !route.contains("/admin/v1/") && !ALWAYS_ADMITTED.iter().any(|always| route.ends_with(always))
}

struct Template(MatchedPath);

impl AsRef<str> for Template {
    fn as_ref(&self) -> &str {
        self.0.as_str()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_work_needs_admission() {
        for route in ["/v1/orders", "/v1/tasks", "/v1/tasks/{id}", "/shop/v1/orders"] {
            assert!(needs_admission(route), "{route}");
        }
        for route in ["/v1/tasks/{id}/extend", "/shop/v1/gateway/stripe", "/admin/v1/hold"] {
            assert!(!needs_admission(route), "{route}");
        }
    }
}
