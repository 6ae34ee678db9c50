//! The requests that the audit log shows. This is the only place that decides it.
//!
//! It goes by resource, so a new route of an order, a payment, a webhook or the administration is logged by itself.
//! `tests/it/http/audit_log.rs` fails for a new resource until somebody has decided on it.

use crate::auth::{
    Role,
    access::{self, Access},
};
use axum::{
    extract::{MatchedPath, Request},
    http::Method,
};

/// A route with one of these last segments is logged in every app, with any method.
const ACTIONS: [&str; 7] = ["refunds", "returns", "resolve", "cancel", "void", "export", "purge"];

/// A kind of logged request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A change that needs the role `admin`.
    Admin,
    /// A new order or payment.
    Purchase,
    /// A change of an order.
    Order,
    /// A change of a payment.
    Payment,
    /// An export, a change of a webhook, the removal of a SKU, or another one of the [`ACTIONS`].
    Other,
}

impl Kind {
    /// `has_full_token` is true for a token without scopes. Purchases need one to be logged, because those of a storefront
    /// are so many that a log would drop other lines for them.
    pub fn of(request: &Request, has_full_token: bool) -> Option<Self> {
        let route = request.extensions().get::<MatchedPath>()?;
        let kind = Self::of_route(request.method(), request.uri().path(), route.as_str())?;
        (kind != Self::Purchase || has_full_token).then_some(kind)
    }

    /// If a program nests the routes, only `template` has its prefix.
    fn of_route(method: &Method, path: &str, template: &str) -> Option<Self> {
        let last = template.rsplit('/').next().unwrap_or_default();
        let by_action = || ACTIONS.contains(&last).then_some(Self::Other);
        if matches!(*method, Method::GET | Method::HEAD) {
            return by_action();
        }
        let Some(rest) = path.strip_prefix("/v1/") else {
            return (access::of(method, path) == Access::Needs(Role::Admin)).then_some(Self::Admin);
        };
        match rest.split_once('/').unwrap_or((rest, "")) {
            ("orders" | "payments", "") => Some(Self::Purchase),
            // A parcel moves no money, and each order has one.
            ("orders", _) if last == "fulfillments" => None,
            ("orders", _) => Some(Self::Order),
            ("payments", _) => Some(Self::Payment),
            // An endpoint gets the data of all orders.
            ("webhook_endpoints", _) => Some(Self::Other),
            // A removed SKU loses its own list of changes.
            ("inventory", _) if method == Method::DELETE => Some(Self::Other),
            _ => by_action(),
        }
    }
}

/// True if a node without tokens logs the request.
pub(crate) fn needs_line_without_token(request: &Request) -> bool {
    Kind::of(request, false).is_some()
}

/// True if the log shows the requests of this route, such as `/v1/orders/{id}/refunds`, for a token without scopes.
pub fn is_logged(method: &Method, template: &str) -> bool {
    Kind::of_route(method, template, template).is_some()
}
