//! The routes that a token with scopes may use. Each app declares its own, and all others refuse such a token.

use crate::api::{extract::Params, problem::Problem, rights::Rights};
use axum::{
    extract::{MatchedPath, Request},
    http::{Method, Uri},
};
use percent_encoding::percent_decode_str;

/// A route such as `GET /v1/queues/{queue}`, and the check of a request's head. Its handler checks the names in a body.
pub type ScopedRoute = (&'static str, fn(&Rights, &Target<'_>) -> Result<(), Problem>);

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
    let method = if request.method() == Method::HEAD { "GET" } else { request.method().as_str() };
    let matched = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let uri = request.uri();
    for (route, check) in routes {
        let Some(template) = route.strip_prefix(method).and_then(|rest| rest.strip_prefix(' ')) else { continue };
        // If a program nests the routes, only the matched path has its prefix.
        if matched.ends_with(template) && template.split('/').count() == uri.path().split('/').count() {
            let parameter = template.split('/').zip(uri.path().split('/')).find(|(part, _)| part.starts_with('{'));
            let name = percent_decode_str(parameter.map_or("", |(_, value)| value)).decode_utf8_lossy();
            return check(rights, &Target { name: &name, uri });
        }
    }
    Err(rights.refusal("a token without scopes"))
}
