use quorate_http::{Routes, routes};

/// Greet the caller.
#[utoipa::path(get, path = "/v1/hello", responses((status = 200, body = String)))]
async fn hello() -> &'static str {
    "hello"
}

fn routes() -> Routes {
    routes![hello]
}
# fn main() { assert!(routes().describe(Default::default()).paths.paths.contains_key("/v1/hello")); }
