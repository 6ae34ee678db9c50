//! `/console`: pages for operators, and for the people who use the app.
//!
//! The document is part of this binary and loads nothing else. Its policy allows no other script and no
//! connection except to this node. It contains no data: it requests the data over the same routes as every other
//! client, with the person's token if one is needed. The document itself needs no token, because it must be loaded
//! before it can ask for one.
//!
//! An app adds scripts ([`crate::App::console`]), which call `addPage`, `addChart` and `addConcern`. They can use all
//! functions of the scripts here. Each has a scope of its own, so their names do not collide:
//!
//! ```text
//! dom ─ api ─ changes ─ app ─ lists ─ charts ─ attention ─ scopes ─ { … } ─ { … } ─ cluster ─ supervision ─ entities ─ start()
//! ```

use crate::{
    api::{Api, extract::Params, problem::Problem},
    auth::{Caller, Role, access},
    routes,
    routes::Routes,
};
use axum::{
    Json, Router,
    extract::{Request, State},
    http::{Uri, header},
    middleware::{Next, from_fn},
    response::{IntoResponse, Redirect, Response},
};
use quorate_telemetry::__private::program;
use serde_json::json;

const PAGE: &str = include_str!("page.html");
const STYLE: &str = include_str!("style.css");
/// The scripts before those of an app.
const FRAME: [&str; 9] = [
    include_str!("dom.js"),
    include_str!("api.js"),
    include_str!("changes.js"),
    include_str!("edits.js"),
    include_str!("dialogs.js"),
    include_str!("app.js"),
    include_str!("lists.js"),
    include_str!("charts.js"),
    include_str!("attention.js"),
];
const OPERATORS: &str =
    concat!(include_str!("cluster.js"), include_str!("supervision.js"), include_str!("entities.js"));
/// It knows the pages of tasks, runs and documents, as the scopes themselves do.
const SCOPES: &str = include_str!("scopes.js");

/// The document, except for its nonce.
pub struct Document(pub(crate) String);

impl Document {
    /// The document with the pages that these scripts add.
    pub fn new(app: &[&str]) -> Self {
        let app: String = app.iter().map(|script| format!("{{\n{script}}}\n")).collect();
        let script = format!("\"use strict\";\n{}{SCOPES}{app}{OPERATORS}start();\n", FRAME.concat());
        Self(program::named(&PAGE.replace("{{style}}", STYLE).replace("{{script}}", &script)))
    }
}

/// The route `/console`.
pub fn routes() -> Router<Api> {
    page().into_router().route_layer(from_fn(rights_or_page))
}

pub(crate) fn page() -> Routes {
    routes![console]
}

/// The route `/`. It is in no route group, because an app has a page of its own there.
pub(crate) fn redirect() -> Routes {
    routes![home]
}

/// Open the console.
///
/// With `Accept: application/json`, the request needs a token, and the response has its `name`, `role` and `scopes`. The
/// page uses that to show only what the token can do.
#[utoipa::path(
    get, operation_id = "open_console", path = "/console", tag = "operations",
    responses((status = 200, description = "The page", body = String, content_type = "text/html"))
)]
pub async fn console(State(api): State<Api>, uri: Uri) -> Result<Response, Problem> {
    Params::none(&uri)?;
    Ok(respond(&api.texts.console, &format!("{:032x}", rand::random::<u128>())))
}

/// Redirect to the console.
#[utoipa::path(
    get, operation_id = "open_home", path = "/", tag = "operations",
    responses((status = 307, description = "It is at `/console`", headers(("location" = String))))
)]
pub async fn home(uri: Uri) -> Result<Redirect, Problem> {
    Params::none(&uri)?;
    Ok(Redirect::temporary("console"))
}

async fn rights_or_page(request: Request, page: Next) -> Response {
    if !access::asks_for_rights(&request) {
        return page.run(request).await;
    }
    let rights = match request.extensions().get::<Caller>() {
        Some(Caller { name, role, rights, .. }) => json!({"name": &**name, "role": role, "scopes": rights.scopes()}),
        None => json!({"name": null, "role": Role::Admin, "scopes": []}),
    };
    ([(header::CACHE_CONTROL, "no-store")], Json(rights)).into_response()
}

/// Only the style and the script with this `nonce` are allowed.
fn respond(document: &str, nonce: &str) -> Response {
    let policy = format!(
        "default-src 'none'; script-src 'nonce-{nonce}'; style-src 'nonce-{nonce}'; connect-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8".to_owned()),
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
        (header::REFERRER_POLICY, "no-referrer".to_owned()),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    (headers, document.replace("{{nonce}}", nonce)).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::openapi;
    use regex_lite::Regex;
    use serde_json::Value;
    use std::collections::BTreeSet;

    fn pattern(text: &str) -> Regex {
        Regex::new(text).expect("a pattern")
    }

    #[tokio::test]
    async fn nothing_runs_but_the_pages_own_script_and_nobody_is_asked_but_the_node() {
        let response = respond(&Document::new(&[]).0, "0123");
        let policy = response.headers()[header::CONTENT_SECURITY_POLICY].to_str().expect("text").to_owned();
        let allowed: BTreeSet<&str> = policy.split("; ").collect();
        let expected = [
            "default-src 'none'",
            "script-src 'nonce-0123'",
            "style-src 'nonce-0123'",
            "connect-src 'self'",
            "base-uri 'none'",
            "form-action 'none'",
            "frame-ancestors 'none'",
        ];
        assert_eq!(allowed, BTreeSet::from(expected));
        let body = axum::body::to_bytes(response.into_body(), 1 << 20).await.expect("in memory");
        let text = String::from_utf8(body.to_vec()).expect("UTF-8");
        for tag in ["script", "style"] {
            assert_eq!(text.matches(&format!("<{tag}")).count(), 1, "{tag}");
            assert_eq!(text.matches(&format!("<{tag} nonce=\"0123\">")).count(), 1, "{tag}");
            assert_eq!(text.matches(&format!("</{tag}>")).count(), 1, "{tag}");
        }
        assert!(!text.contains("{{"), "everything is filled in");
    }

    #[test]
    fn every_route_that_the_operators_pages_call_is_described() {
        let document: Value = serde_json::from_str(&openapi::document(None)).expect("JSON");
        let scripts = FRAME.concat() + OPERATORS;
        let mut called = BTreeSet::new();
        for found in pattern(r#""(GET|PUT|POST|PATCH|DELETE) (/[^"]*)""#).captures_iter(&scripts) {
            let (method, path) = (found[1].to_lowercase(), &found[2]);
            assert!(document["paths"][path].get(&method).is_some(), "{method} {path} is no route");
            called.insert(found[0].to_owned());
        }
        assert!(called.len() >= 9, "{called:?}");
        assert_eq!(scripts.matches("fetch(").count(), 1, "there is one place that asks, and it takes one of these");
    }
}
