//! [`Caller`]: the access token of a request.

use super::Role;
use crate::api::{
    problem::{Code, Problem},
    rights::Rights,
};
use axum::{
    extract::{FromRequestParts, OptionalFromRequestParts},
    http::request::Parts,
};
use std::{convert::Infallible, sync::Arc};

/// The access token of a request, as an extractor for a route from `Builder::routes`. On a node without tokens, and in
/// any other route, the request gets a 401 problem. Take `Option<Caller>` to serve it anyway.
///
/// ```
/// use quorate_http::auth::{Caller, Role};
///
/// async fn greet(caller: Caller) -> String {
///     let title = if caller.role() == Role::Admin { "boss" } else { "guest" };
///     format!("Hello, {title} {}", caller.name())
/// }
/// ```
#[derive(Debug, Clone)]
pub struct Caller {
    pub(crate) name: Arc<str>,
    pub(crate) role: Role,
    pub(crate) rights: Rights,
    pub(super) source: Source,
}

#[derive(Clone)]
pub(super) enum Source {
    Configured { fingerprint: u64 },
    Stored { hash: String },
}

/// An app may log its callers, and a digest would let the log's readers test guesses of the token.
impl std::fmt::Debug for Source {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(if matches!(self, Self::Stored { .. }) { "Stored" } else { "Configured" })
    }
}

impl Caller {
    /// The name of the token.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The role of the token.
    pub fn role(&self) -> Role {
        self.role
    }

    /// The scopes of the token, such as `app:wallets`. A token without any is limited by its role alone.
    pub fn scopes(&self) -> &[String] {
        self.rights.scopes()
    }

    /// `None` for a token that the cluster stores.
    pub(crate) fn fingerprint(&self) -> Option<u64> {
        match self.source {
            Source::Configured { fingerprint } => Some(fingerprint),
            Source::Stored { .. } => None,
        }
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let detail = "this route must know its caller, but no access tokens protect it; set `http.tokens`";
        parts.extensions.get().cloned().ok_or_else(|| Problem::new(Code::Unauthorized, detail))
    }
}

impl<S: Sync> OptionalFromRequestParts<S> for Caller {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Option<Self>, Infallible> {
        Ok(parts.extensions.get().cloned())
    }
}
