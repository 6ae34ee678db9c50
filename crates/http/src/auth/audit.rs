//! Logs who has asked for a refund, a cancellation, an export, a purge or a change of the cluster.
//!
//! The line is written before the route runs, so a client that hangs up cannot avoid it.

use super::{
    Role,
    access::{self, Access},
};
use axum::extract::{ConnectInfo, MatchedPath, Request};
use std::net::SocketAddr;

/// The last segments of the routes below `/v1` that are logged.
const ACTIONS: [&str; 7] = ["refunds", "returns", "resolve", "cancel", "void", "export", "purge"];
/// A client can make `X-Forwarded-For` as long as it likes. Proxies add to its end.
const FORWARDED_BYTES_MAX: usize = 256;

/// `token` is the name of the request's token.
pub fn log(token: Option<&str>, request: &Request) {
    let Some(route) = request.extensions().get::<MatchedPath>() else { return };
    let method = request.method();
    let path = request.uri().path();
    let message = if access::of(method, path) == Access::Needs(Role::Admin) {
        "an admin's request"
    } else if route.as_str().rsplit('/').next().is_some_and(|last| ACTIONS.contains(&last)) {
        "a sensitive request"
    } else {
        return;
    };
    let client = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|peer| peer.ip().to_canonical().to_string());
    let forwarded_for = forwarded_for(request);
    tracing::info!(token, client, forwarded_for, %method, path, "{message}");
}

fn forwarded_for(request: &Request) -> Option<String> {
    let values: Vec<&[u8]> =
        request.headers().get_all("x-forwarded-for").iter().map(|value| value.as_bytes()).collect();
    let all = values.join(&b',');
    let end = &all[all.len().saturating_sub(FORWARDED_BYTES_MAX)..];
    (!end.is_empty()).then(|| String::from_utf8_lossy(end).into_owned())
}
