//! Chooses the requests that a node may refuse in a rush. This is the only place that decides it.

use axum::{extract::MatchedPath, http::Method};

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
