//! The types with which a program adds its own routes to those of a node. docs/rust/embedding-http.md is the guide.

pub use axum;
pub use quorate_http::{Api, App, Draining, IdempotencyKey, Options, RouteGroup, auth::Caller, utoipa};

/// The access tokens in [`Options`].
pub mod auth {
    pub use quorate_http::auth::{Role, TokenOptions};
}

/// Ids that follow from a request.
pub mod identity {
    pub use quorate_http::identity::derived_id;
}

/// The description of the API.
pub mod openapi {
    pub use quorate_http::openapi::document;
}

/// Error responses.
pub mod problem {
    pub use quorate_http::problem::{Code, FieldError, Problem};
}

/// The certificate in [`Options`].
pub mod tls {
    pub use quorate_http::tls::Options;
}
