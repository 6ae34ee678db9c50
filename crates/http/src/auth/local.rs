//! Administration without access tokens: only for requests from the node's own machine.
//!
//! Refusing all administration without tokens would make a new user need a token for the first `quorate status`. A
//! separate port for it would be one more address to publish and to protect.

use crate::api::{
    peer::peer_of,
    problem::{Code, Problem},
};
use axum::{
    extract::Request,
    http::{HeaderMap, header::FORWARDED},
    middleware::Next,
    response::{IntoResponse, Response},
};
use quorate_telemetry::names;
use std::net::IpAddr;

/// A header that proxies add to the requests that they forward.
const X_FORWARDED_FOR: &str = "x-forwarded-for";

pub(super) const UNKNOWN_PEER: &str = "the app does not tell where requests come from: serve it with \
     `into_make_service_with_connect_info::<SocketAddr>()`, or configure `http.tokens`";

/// The layer around the administration routes of a node without tokens.
pub async fn check(request: Request, next: Next) -> Response {
    match refusal(peer_of(request.extensions()).map(|peer| peer.ip()), request.headers()) {
        None => next.run(request).await,
        Some(detail) => {
            metrics::counter!(names::HTTP_REFUSED, "reason" => "not_local").increment(1);
            Problem::new(Code::LocalOnly, detail).into_response()
        }
    }
}

/// The reason to refuse a request; `None` if it comes from this machine.
fn refusal(peer: Option<IpAddr>, headers: &HeaderMap) -> Option<String> {
    let Some(peer) = peer else {
        return Some(UNKNOWN_PEER.into());
    };
    if !peer.to_canonical().is_loopback() {
        return Some(format!("this request comes from {peer}, and the node has no `http.tokens`"));
    }
    let is_forwarded = headers.contains_key(FORWARDED) || headers.contains_key(X_FORWARDED_FOR);
    is_forwarded.then(|| "a proxy passed this request on, and the node has no `http.tokens`".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    #[test]
    fn only_a_peer_on_loopback_that_no_proxy_speaks_for_is_let_in() {
        let refused = |peer: Option<&str>, headers: &HeaderMap| {
            refusal(peer.map(|peer| peer.parse().expect("an address")), headers)
        };
        let none = HeaderMap::new();
        for local in ["127.0.0.1", "127.0.1.3", "::1", "::ffff:127.0.0.1"] {
            assert_eq!(refused(Some(local), &none), None, "{local}");
        }
        for remote in ["10.0.0.1", "0.0.0.0", "::ffff:10.0.0.1", "fe80::1"] {
            assert!(refused(Some(remote), &none).is_some_and(|why| why.contains("http.tokens")), "{remote}");
        }
        assert!(refused(None, &none).is_some_and(|why| why.contains("into_make_service_with_connect_info")));
        for name in ["forwarded", X_FORWARDED_FOR] {
            let headers = HeaderMap::from_iter([(name.parse().expect("a name"), HeaderValue::from_static("10.0.0.1"))]);
            assert!(refused(Some("127.0.0.1"), &headers).is_some(), "{name}");
        }
    }
}
