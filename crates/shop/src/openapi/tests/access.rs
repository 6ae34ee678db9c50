//! Each route needs a role, decided in one place: `quorate_http::auth::access`.

use crate::openapi::whole;
use axum::http::Method;
use quorate_http::auth::{
    Role::{Admin, Metrics, Read, Write},
    access::{
        Access::{Needs, Open},
        LINES, line, of,
    },
};
use serde_json::Value;
use std::collections::BTreeSet;

/// Every route of the description.
fn routes() -> Vec<(Method, String)> {
    let document: Value = serde_json::from_str(whole()).expect("JSON");
    let paths = document["paths"].as_object().expect("paths").clone();
    let methods = |(path, methods): (String, Value)| {
        let methods: Vec<String> = methods.as_object().expect("methods").keys().cloned().collect();
        methods.into_iter().map(move |method| (method.to_uppercase().parse().expect("a method"), path.clone()))
    };
    let all: Vec<(Method, String)> = paths.into_iter().flat_map(methods).collect();
    assert!(all.len() > 50, "{all:?}");
    all
}

#[test]
fn every_route_is_decided_on_and_every_line_decides_on_a_route() {
    let mut lines = BTreeSet::new();
    for (method, path) in routes() {
        let decided = line(&method, &path);
        lines.insert(decided.unwrap_or_else(|| panic!("{method} {path} needs a line in TABLE")));
    }
    assert_eq!(lines.len(), LINES, "a line of TABLE is of no route: {lines:?}");
}

#[test]
fn nothing_is_open_but_the_probes_the_pages_without_data_and_stripes_webhooks() {
    let open: BTreeSet<String> =
        routes().into_iter().filter(|(method, path)| of(method, path) == Open).map(|(_, path)| path).collect();
    let pages = ["/", "/console", "/docs", "/docs/", "/docs/{file}"];
    let others = ["/healthz", "/livez", "/readyz", "/startupz", "/v1/gateway/stripe"];
    assert_eq!(open, pages.into_iter().chain(others).map(str::to_owned).collect());
    assert_eq!(of(&Method::POST, "/console"), Needs(Admin));
}

#[test]
fn what_changes_the_shop_needs_write_and_what_changes_the_cluster_needs_admin() {
    for (method, path) in routes() {
        let needs = of(&method, &path);
        let expected = match (method == Method::GET, path.starts_with("/v1/")) {
            (true, _) if path == "/metrics" => Metrics,
            (true, _) => Read,
            (false, true) => Write,
            (false, false) => Admin,
        };
        assert!(needs == Open || needs == Needs(expected), "{method} {path}: {needs:?}");
    }
}

#[test]
fn what_is_no_route_is_told_to_nobody_without_a_token() {
    for path in ["/nowhere", "/v2/orders", "/livez/", "//livez", "/Livez", "/%6civez", "/livez/x", "*", ""] {
        for method in [Method::GET, Method::HEAD, Method::POST, Method::OPTIONS, Method::DELETE] {
            assert_ne!(of(&method, path), Open, "{method} {path}");
        }
    }
    assert_eq!(of(&Method::HEAD, "/v1/orders/ord_1"), Needs(Read));
    assert_eq!(of(&Method::OPTIONS, "/v1/orders"), Needs(Write), "another method than GET and HEAD is a change");
}
