//! SETTINGS-AGREE: a node lets nobody in whom its cluster's `http.tokens` or `http.trusted_origins` would keep out.
//!
//! The lists are compared item by item. So while an operator changes one node by node, its other items keep working.

use super::{
    Guard,
    access::{self, Access},
};
use axum::{extract::Request, http::Method};
use quorate_runtime::__private::SharedSettings;

pub const TOKENS: &str = "http.tokens";
const ORIGINS: &str = "http.trusted_origins";
/// These routes show an operator what is wrong, so only the node's own settings guard them.
const DIAGNOSIS: [&str; 5] =
    ["/metrics", "/admin/v1/status", "/admin/v1/members", "/admin/v1/shards", "/admin/v1/replicas"];

/// The fingerprints of the items by which this node has let a request in.
#[derive(Clone, Copy)]
pub struct Admission {
    pub token: Option<u64>,
    /// The cluster itself stores the token.
    pub is_stored: bool,
    pub origin: Option<u64>,
}

impl Admission {
    /// The key of the setting by which the cluster would refuse the request.
    pub fn objection(self, settings: &SharedSettings) -> Option<&'static str> {
        let has_token =
            settings.allows(TOKENS, |all| all.is_empty() || self.token.is_some_and(|one| all.contains(&one)));
        if !has_token && !self.is_stored {
            return Some(TOKENS);
        }
        let has_origin = self.origin.is_none_or(|one| settings.allows(ORIGINS, |all| all.contains(&one)));
        (!has_origin).then_some(ORIGINS)
    }
}

pub fn share(settings: &SharedSettings, guard: Option<&Guard>, origins: &[String]) {
    let tokens = guard.map(|guard| guard.tokens.clone());
    settings.add_list(TOKENS, move || tokens.iter().flat_map(|tokens| tokens.lock().fingerprints()).collect());
    let origins: Vec<u64> = origins.iter().map(|origin| SharedSettings::fingerprint(origin.as_bytes())).collect();
    settings.add_list(ORIGINS, move || origins.iter().copied().collect());
}

/// True if the cluster's settings do not apply to the request.
pub fn is_exempt(request: &Request) -> bool {
    let path = request.uri().path();
    access::of(request.method(), path) == Access::Open || request.method() == Method::GET && DIAGNOSIS.contains(&path)
}
