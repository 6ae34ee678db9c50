//! Lays a program's routes over those of its node.

use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    handler::Handler,
    http::{Extensions, Method, StatusCode, header},
    middleware::{Next, from_fn, from_fn_with_state},
    response::Response,
    routing::{MethodRouter, any_service},
};

/// The extensions of a request before a router has added its path and its parameters.
#[derive(Clone)]
struct Unrouted(Extensions);

/// Marks the response to a request whose path the program has only for other methods.
#[derive(Clone)]
struct PassedOn;

/// A request goes to the first that has its path and its method: `own`, or `node`. Any other gets the fallback of `own`.
pub(super) fn overlay(own: Router, node: Router) -> Router {
    let rest = node.fallback_service(own.clone());
    if !own.has_routes() {
        return rest;
    }
    let other_methods = any_service(rest.clone()).layer(from_fn_with_state(any_service(own.clone()), pass_on));
    let front = own.method_not_allowed_fallback(other_methods).fallback_service(rest);
    Router::new().fallback_service(front).layer(from_fn(remember))
}

async fn remember(mut request: Request, next: Next) -> Response {
    let unrouted = Unrouted(request.extensions().clone());
    request.extensions_mut().insert(unrouted);
    let mut response = next.run(request).await;
    // The program's router adds this header to whatever answers the other methods.
    if response.extensions().get::<PassedOn>().is_some() && response.status() != StatusCode::METHOD_NOT_ALLOWED {
        response.headers_mut().remove(header::ALLOW);
    }
    response
}

async fn pass_on(State(own): State<MethodRouter>, request: Request, next: Next) -> Response {
    let (mut head, body) = request.into_parts();
    if let Some(Unrouted(extensions)) = head.extensions.remove() {
        head.extensions = extensions;
    }
    // A layer of the program answers the preflights of browsers, without a route for them.
    let preflight = match head.method {
        Method::OPTIONS => Some(Handler::call(own, Request::from_parts(head.clone(), Body::empty()), ()).await),
        _ => None,
    };
    let mut response = match preflight.filter(|answer| answer.status() != StatusCode::METHOD_NOT_ALLOWED) {
        Some(answer) => answer,
        None => next.run(Request::from_parts(head, body)).await,
    };
    response.extensions_mut().insert(PassedOn);
    response
}

#[cfg(test)]
mod tests {
    use crate::Cluster;
    use axum::{
        Router,
        body::Body,
        extract::Path,
        http::{Method, Request, StatusCode},
        middleware::{Next, from_fn},
        response::IntoResponse,
        routing::{any, get, post},
    };
    use tower::ServiceExt;

    #[tokio::test]
    async fn own_routes_come_first_for_their_methods_and_the_own_fallback_last() {
        let cluster = Cluster::in_memory(1).start().await.expect("it starts");
        let own = Router::new()
            .route("/metrics", get(async || StatusCode::ACCEPTED))
            .route("/problems/{name}", post(async || StatusCode::CREATED))
            .route("/status/{code}", get(async |Path(code): Path<u16>| StatusCode::from_u16(code).expect("valid")))
            .route("/livez", any(async || StatusCode::FORBIDDEN))
            .fallback(async || StatusCode::IM_A_TEAPOT)
            .layer(from_fn(async |request: Request<Body>, next: Next| match *request.method() {
                Method::OPTIONS => StatusCode::NO_CONTENT.into_response(),
                _ => next.run(request).await,
            }));
        let router = cluster.router_around(own);
        let expected = [
            ("GET", "/metrics", 202),
            ("GET", "/status/402", 402),
            ("PUT", "/status/402", 405),
            ("GET", "/readyz", 200),
            ("POST", "/problems/conflict", 201),
            ("GET", "/problems/conflict", 200),
            ("PUT", "/problems/conflict", 405),
            ("OPTIONS", "/problems/conflict", 204),
            ("GET", "/livez", 403),
            ("GET", "/", 418),
        ];
        for (method, path, status) in expected {
            let request = Request::builder().method(method).uri(path).body(Body::empty()).expect("a request");
            let response = router.clone().oneshot(request).await.expect("infallible");
            let answer = (response.status().as_u16(), response.headers().contains_key("allow"));
            assert_eq!(answer, (status, status == 405), "{method} {path}");
        }
        cluster.shutdown().await;
    }
}
