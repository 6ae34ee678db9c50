//! The table of all routes, derived from /openapi.json.

use quorate_shop::openapi;
use serde_json::Value;

/// Every route of /openapi.json, as `GET /v1/orders/{id}`.
pub fn routes() -> Vec<String> {
    let document: Value = serde_json::from_str(openapi::whole()).expect("JSON");
    let paths = document["paths"].as_object().expect("paths");
    let routes = paths.iter().flat_map(|(path, methods)| {
        let methods = methods.as_object().expect("methods").keys();
        methods.map(move |method| format!("{} {path}", method.to_uppercase()))
    });
    routes.collect()
}
