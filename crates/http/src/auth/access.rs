//! The access that each route requires. This is the only place that decides it.

use super::Role;
use axum::{
    extract::Request,
    http::{Method, header},
};
use serde::Serialize;

/// The access that a request requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// None, not even a token.
    Open,
    /// A token with this role, or one that includes it.
    Needs(Role),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Methods {
    /// GET and HEAD.
    Reading,
    Any,
}

use Access::{Needs, Open};
use Methods::{Any, Reading};
use Role::{Admin, Metrics, Read, Write};

type Line = (Methods, &'static str, Access);

/// The first line that matches a request decides. A path that ends in `*` matches all paths that begin with it.
const TABLE: &[Line] = &[
    // Probes: their callers have no tokens, and learn only whether the node works.
    (Any, "/livez", Open),
    (Any, "/readyz", Open),
    (Any, "/startupz", Open),
    (Any, "/healthz", Open),
    // The console's page contains no data. It asks for a token, and requests the data with it.
    (Reading, "/console", Open),
    // Leads to it.
    (Reading, "/", Open),
    // A browser sends no token for a page or its scripts. This one asks for a token, and reads `/openapi.json` with it.
    (Reading, "/docs", Open),
    (Reading, "/docs/*", Open),
    // Stripe has no token. The route checks the signature of each event.
    (Any, "/v1/gateway/stripe", Open),
    // The shop.
    (Reading, "/v1/*", Needs(Read)),
    (Any, "/v1/*", Needs(Write)),
    // Administration. A route with other requirements gets a line before these two.
    (Reading, "/admin/v1/*", Needs(Read)),
    (Any, "/admin/v1/*", Needs(Admin)),
    // Metrics and the description of the API need a token, too.
    (Reading, "/metrics", Needs(Metrics)),
    (Reading, "/openapi.json", Needs(Read)),
    (Reading, "/problems/*", Needs(Read)),
];

/// For all other paths. A client with a token learns that there is no such route, and a change needs the highest role.
static OTHERWISE: [Line; 2] = [(Reading, "*", Needs(Read)), (Any, "*", Needs(Admin))];

/// The access that a request requires. Paths are compared as they are sent, which is also how they are routed.
pub fn of(method: &Method, path: &str) -> Access {
    let otherwise = &OTHERWISE[usize::from(!is_reading(method))];
    line(method, path).map_or(otherwise, |at| &TABLE[at]).2
}

/// A line of the table, as it applies to one role.
#[derive(Serialize)]
pub(crate) struct PathRight {
    path: &'static str,
    is_for_reading: bool,
    is_allowed: bool,
}

/// The table for a token with this role. The first line that matches a request decides.
pub(crate) fn rights_of(role: Role) -> Vec<PathRight> {
    let right = |&(methods, path, access): &Line| PathRight {
        path,
        is_for_reading: methods == Reading,
        is_allowed: !matches!(access, Needs(needed) if role < needed),
    };
    TABLE.iter().chain(&OTHERWISE).map(right).collect()
}

/// True if the console's page asks for the role and the scopes of its token. Any valid token may do so.
pub(crate) fn asks_for_rights(request: &Request) -> bool {
    let is_console = request.uri().path() == "/console" && is_reading(request.method());
    is_console && request.headers().get(header::ACCEPT).is_some_and(|accepted| accepted == "application/json")
}

/// Number of lines in the table.
pub const LINES: usize = TABLE.len();

/// The index of the line that decides.
pub fn line(method: &Method, path: &str) -> Option<usize> {
    TABLE.iter().position(|(methods, pattern, _)| {
        let is_of = match pattern.strip_suffix('*') {
            Some(beginning) => path.starts_with(beginning),
            None => path == *pattern,
        };
        is_of && (*methods == Any || is_reading(method))
    })
}

fn is_reading(method: &Method) -> bool {
    matches!(*method, Method::GET | Method::HEAD)
}
