//! The routes that a token with scopes may use. Each app declares its own, and all others refuse such a token.
//!
//! The feed is not filtered by scopes, because the cursor of a snapshot would still show the ids of other documents.

use crate::api::{
    extract::Params,
    problem::Problem,
    rights::{Area, Rights},
};
use axum::{
    extract::{MatchedPath, Request},
    http::{Method, Uri},
};
use percent_encoding::percent_decode_str;
use std::{collections::BTreeMap, sync::Arc};

/// A route such as `GET /v1/queues/{queue}`, and the scope that it needs.
pub type ScopedRoute = (&'static str, Scope);

/// Marks a request for a route of a program's own app. It has the name in the scope `app:NAME` that allows the route.
#[derive(Clone)]
pub struct OwnRoute(pub Option<Arc<str>>);

/// The scope that a route needs. The guard enforces it, and the console shows its buttons by it.
#[derive(Debug, Clone, Copy)]
pub enum Scope {
    /// One that covers the first parameter of the path.
    Path(Area),
    /// The one with `*` alone.
    All(Area),
    /// Any of these areas. The handler checks the names, which are in the body or in the stored object.
    Any(&'static [Area]),
    /// One of these areas. The function finds the names in the request's head, and checks them.
    Checked(&'static [Area], fn(&Rights, &Target<'_>) -> Result<(), Problem>),
    /// The scope `checkout`.
    Checkout,
}

impl Scope {
    fn check(self, rights: &Rights, target: &Target<'_>) -> Result<(), Problem> {
        match self {
            Self::Path(area) => rights.require(area, target.name),
            Self::All(area) => rights.require(area, "*"),
            Self::Any(areas) => rights.require_some(areas),
            Self::Checked(_, check) => check(rights, target),
            Self::Checkout => rights.require_checkout(),
        }
    }

    /// The patterns of the names for which the token may use the route.
    fn patterns(self, rights: &Rights) -> Vec<&str> {
        match self {
            Self::Path(area) => rights.patterns(area).collect(),
            Self::Any(areas) | Self::Checked(areas, _) => {
                areas.iter().flat_map(|area| rights.patterns(*area)).collect()
            }
            Self::All(area) if rights.allows(area, "*") => vec!["*"],
            Self::Checkout if rights.allows_checkout() => vec!["*"],
            Self::All(_) | Self::Checkout => Vec::new(),
        }
    }
}

/// The names in the path and the query of a request, as its handler reads them.
pub struct Target<'a> {
    /// The first parameter of the path; empty if it has none.
    pub name: &'a str,
    uri: &'a Uri,
}

impl Target<'_> {
    /// The value of a query parameter that narrows a list; `*` if it is absent.
    pub fn filter(&self, parameter: &'static str) -> Result<String, Problem> {
        Ok(Params::of(self.uri)?.take(parameter)?.unwrap_or_else(|| "*".into()))
    }
}

pub fn check(routes: &[ScopedRoute], rights: &Rights, request: &Request) -> Result<(), Problem> {
    if let Some(OwnRoute(Some(name))) = request.extensions().get() {
        return rights.require(Area::App, name);
    }
    let method = if request.method() == Method::HEAD { "GET" } else { request.method().as_str() };
    let matched = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let uri = request.uri();
    for (route, scope) in routes {
        let Some(template) = route.strip_prefix(method).and_then(|rest| rest.strip_prefix(' ')) else { continue };
        // If a program nests the routes, only the matched path has its prefix.
        if matched.ends_with(template) && template.split('/').count() == uri.path().split('/').count() {
            let parameter = template.split('/').zip(uri.path().split('/')).find(|(part, _)| part.starts_with('{'));
            let name = percent_decode_str(parameter.map_or("", |(_, value)| value)).decode_utf8_lossy();
            return scope.check(rights, &Target { name: &name, uri });
        }
    }
    Err(rights.refusal("a token without scopes"))
}

/// The routes that a token with scopes may use, each with the patterns of the names that it covers.
pub fn allowed<'a>(routes: &[ScopedRoute], rights: &'a Rights) -> BTreeMap<&'static str, Vec<&'a str>> {
    let with_patterns = routes.iter().map(|(route, scope)| (*route, scope.patterns(rights)));
    with_patterns.filter(|(_, patterns)| !patterns.is_empty()).collect()
}
