//! The reasons for which the access check refuses a request, and their responses.

use super::Role;
use crate::api::problem::{Code, Problem};
use axum::{
    http::{HeaderValue, header},
    response::{IntoResponse, Response},
};
use quorate_telemetry::{__private::program, names};
use serde_json::json;
use std::sync::Arc;

const INVALID_TOKEN: &str = "Bearer realm=\"quorate\", error=\"invalid_token\"";

/// The reason why a request is refused. `name` is that of its token.
#[derive(Debug, PartialEq)]
pub(super) enum Refusal {
    NoToken,
    /// An unknown token, or a value that cannot be a token.
    UnknownToken,
    /// The node's copy of the tokens does not allow the request, and may be out of date.
    Unconfirmed,
    /// The token is unknown, and may be in the backup that is being restored.
    Restoring,
    /// The token comes from a restored backup.
    Suspended {
        name: Arc<str>,
    },
    /// The token was revoked while the request waited.
    Revoked {
        name: Arc<str>,
    },
    Role {
        name: Arc<str>,
        has: Role,
        needs: Role,
    },
    Scope {
        name: Arc<str>,
        problem: Box<Problem>,
    },
}

impl Refusal {
    /// The name of the token, if the node knows it.
    pub fn token(&self) -> Option<Arc<str>> {
        match self {
            Self::NoToken | Self::UnknownToken | Self::Unconfirmed | Self::Restoring => None,
            Self::Suspended { name } | Self::Revoked { name } | Self::Role { name, .. } | Self::Scope { name, .. } => {
                Some(name.clone())
            }
        }
    }

    /// `what` is the method and the path of the request.
    pub fn answer(&self, what: &str) -> Response {
        let mut response = self.problem(what).into_response();
        if let Some((reason, challenge)) = self.reason_and_challenge() {
            metrics::counter!(names::HTTP_REFUSED, "reason" => reason).increment(1);
            if let Ok(challenge) = HeaderValue::from_str(&challenge) {
                response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
            }
        }
        response
    }

    pub fn problem(&self, what: &str) -> Problem {
        match self {
            Self::NoToken => {
                Problem::new(Code::Unauthorized, format!("{what} needs a token: send `Authorization: Bearer …`"))
            }
            Self::UnknownToken => Problem::new(Code::Unauthorized, "this node does not know the token"),
            // After a 401, a client would not try another node.
            Self::Unconfirmed => {
                let detail =
                    "this node does not know the token, and cannot ask the majority of its cluster for newer ones";
                Problem::new(Code::NotReady, detail).retry_after(1)
            }
            Self::Restoring => {
                let detail = "this node does not know the token yet; it may be in the backup that is being restored";
                Problem::new(Code::Restoring, detail).retry_after(5)
            }
            Self::Suspended { name } => {
                let detail = format!(
                    "the token `{name}` is suspended, because it comes from a restored backup; an operator ends that with \
                     `quorate tokens resume {name}`"
                );
                Problem::new(Code::Unauthorized, program::named(&detail)).with("reason", json!("suspended"))
            }
            Self::Revoked { name } => {
                Problem::new(Code::Unauthorized, format!("the token `{name}` was revoked during this request"))
            }
            Self::Role { name, has, needs } => {
                let detail = format!("{what} needs a token with the role `{needs}`; `{name}` has `{has}`");
                Problem::new(Code::Forbidden, detail).with("needs", json!(needs)).with("role", json!(has))
            }
            Self::Scope { problem, .. } => Problem::clone(problem),
        }
    }

    /// The reason as the metric counts it, and the challenge of RFC 6750, section 3.
    fn reason_and_challenge(&self) -> Option<(&'static str, String)> {
        match self {
            Self::NoToken => Some(("no_token", "Bearer realm=\"quorate\"".into())),
            Self::UnknownToken | Self::Revoked { .. } => Some(("unknown_token", INVALID_TOKEN.into())),
            Self::Suspended { .. } => Some(("suspended", INVALID_TOKEN.into())),
            Self::Role { needs, .. } => {
                Some(("role", format!("Bearer realm=\"quorate\", error=\"insufficient_scope\", scope=\"{needs}\"")))
            }
            // The check of the scopes counts its own refusals, because routes make it, too.
            Self::Scope { .. } | Self::Unconfirmed | Self::Restoring => None,
        }
    }
}
