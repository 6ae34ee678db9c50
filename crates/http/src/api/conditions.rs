//! The conditions of a write: once per idempotency key, and only at an expected version.

use super::{
    headers, identity,
    problem::{Code, Problem},
};
use crate::options::Options;
use axum::{
    extract::FromRequestParts,
    http::{Method, Uri, request::Parts},
};
use quorate_entity::{Condition, Versions};
use quorate_runtime::cluster::{AskOptions, Idempotency};

/// The conditions in the head of a write.
#[derive(Debug, Clone)]
pub struct Conditions {
    /// The `Idempotency-Key`, without quotes; `None` if the request has none.
    pub key: Option<String>,
    /// Refuse unless the entity is at this version; 0 means that it must not exist. It can be stricter than
    /// [`Conditions::condition`].
    pub if_version: Option<u64>,
    condition: Condition,
    method: Method,
    pub(super) uri: Uri,
}

impl<S: Sync> FromRequestParts<S> for Conditions {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        Self::of(parts)
    }
}

impl Conditions {
    pub(super) fn of(parts: &Parts) -> Result<Self, Problem> {
        let (key, condition) = (headers::idempotency_key(&parts.headers)?, headers::condition(&parts.headers)?);
        Ok(Self {
            key,
            if_version: condition.if_version(),
            condition,
            method: parts.method.clone(),
            uri: parts.uri.clone(),
        })
    }

    /// The key, for routes that require one.
    pub fn required_key(&self) -> Result<&str, Problem> {
        self.key
            .as_deref()
            .ok_or_else(|| Problem::new(Code::IdempotencyKeyMissing, "this route requires an Idempotency-Key header"))
    }

    /// `If-Match` and `If-None-Match`, for `EntityRef::ask_if`.
    pub fn condition(&self) -> Condition {
        match self.if_version {
            read if read == self.condition.if_version() => self.condition.clone(),
            // A handler has set the field.
            set => Condition { one_of: set.map(|version| Versions::Listed(vec![version])), none_of: None },
        }
    }

    /// Refuses `If-Match` on a route where nothing has a version; `why` explains this to the client.
    pub fn refuse_version(&self, why: &str) -> Result<(), Problem> {
        match self.condition() {
            Condition { one_of: None, none_of: None | Some(Versions::Listed(_)) } => Ok(()),
            _ => {
                let detail = format!("{why}; send the request without a condition");
                Err(Problem::new(Code::VersionMismatch, detail))
            }
        }
    }

    /// The options for the command to the entity. `body` is JSON that has been parsed before.
    pub fn ask_options(&self, body: &[u8], options: &Options) -> AskOptions {
        let idempotency = self.key.as_ref().map(|key| Idempotency {
            key: key.clone(),
            fingerprint: identity::fingerprint_of_bytes(self.method.as_str(), self.uri.path(), body),
        });
        AskOptions { idempotency, if_version: self.if_version, timeout: Some(options.write_timeout) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::Request;

    async fn conditions(headers: &[(&str, &str)]) -> Result<Conditions, Problem> {
        let mut request = Request::post("/v1/orders?x=1");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let (mut parts, ()) = request.body(()).expect("a request").into_parts();
        Conditions::from_request_parts(&mut parts, &()).await
    }

    #[tokio::test]
    async fn a_missing_key_has_a_code_of_its_own() {
        let without = conditions(&[]).await.expect("no key is no error yet");
        assert_eq!(without.required_key().expect_err("required").code, Code::IdempotencyKeyMissing);
        assert_eq!(without.ask_options(b"{}", &Options::default()).idempotency, None);
    }

    #[tokio::test]
    async fn quoted_and_bare_key_and_reordered_body_ask_for_the_same() {
        let options = Options::default();
        let bare = conditions(&[("idempotency-key", "k1")]).await.expect("valid");
        let quoted = conditions(&[("idempotency-key", "\"k1\"")]).await.expect("valid");
        let first = bare.ask_options(br#"{"a":1,"b":2}"#, &options).idempotency;
        assert!(first.is_some());
        assert_eq!(first, quoted.ask_options(br#"{ "b":2, "a":1 }"#, &options).idempotency);
        assert_ne!(first, quoted.ask_options(br#"{"a":1,"b":3}"#, &options).idempotency);
    }

    #[tokio::test]
    async fn a_version_condition_reaches_the_runtime() {
        let given = conditions(&[("if-match", "\"4\"")]).await.expect("valid");
        assert_eq!(given.ask_options(b"", &Options::default()).if_version, Some(4));
        assert!(conditions(&[("if-match", "4")]).await.is_err());
    }
}
