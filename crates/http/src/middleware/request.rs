//! The middleware around every route: it handles request and trace ids, checks access, renders problems, catches
//! panics, and counts requests.
//!
//! ```text
//! request ── ids, CORS, token, site ──▶ route ──▶ response or problem ── rendered, ids added ──▶ client
//!                                         └─ panic ─▶ 500 `internal`            └─▶ metrics
//! ```
//!
//! It is one function and not a stack of layers, because each layer of the usual kind costs a boxed
//! future per request.

use super::{
    admission,
    cors::{self, Cors, Trusted},
    memory, outcome,
    own::Unchanged,
};
use crate::{
    api::{
        headers::{IDEMPOTENCY_KEY, REQUEST_ID, TRACE_ID, Trace, traceparent},
        memory::{Memory, full},
        problem::{Code, MEDIA_TYPE, Problem, RawMember, body_text},
    },
    auth::{
        self, Caller, Guard,
        agreement::{self, Admission},
        audit::{self, RefusalLimit},
        closed::Closed,
    },
    options::Options,
};
use axum::{
    Router,
    body::Body,
    extract::{MatchedPath, Request},
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
    routing::Route,
};
use futures::{
    FutureExt,
    future::{BoxFuture, Either, ready},
};
use metrics::{counter, histogram};
use quorate_runtime::{
    __private::{SharedSettings, as_one_request, may_have_changed, memory::Account},
    cluster::{Cluster, Phase, Unavailable},
};
use quorate_telemetry::{Traceparent, names};
use std::{
    convert::Infallible,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::Instant,
};
use tokio::sync::watch;
use tower::{Service as _, layer::layer_fn, service_fn};
use tracing::{Span, field};

/// The state of the middleware.
pub struct Gate {
    phase: watch::Receiver<Phase>,
    trusted: Trusted,
    /// `None` without tokens.
    guard: Option<Guard>,
    /// `None` with tokens, or with `http.open`.
    closed: Option<Closed>,
    refusal_limit: RefusalLimit,
    /// `None` if the cluster's settings do not apply to these routes.
    shared: Option<SharedSettings>,
    /// `None` in tests without a node.
    cluster: Option<Cluster>,
    memory: Memory,
}

/// The result of the checks before a route.
enum Checked {
    Answered(Response),
    Passed,
    /// The node has let the request in, but does not know its cluster's settings yet.
    BeforeJoin(Admission),
}

impl Gate {
    pub fn new(
        phase: watch::Receiver<Phase>,
        options: &Options,
        guard: Option<Guard>,
        shared: Option<SharedSettings>,
        cluster: Option<Cluster>,
        memory: Memory,
    ) -> Arc<Self> {
        if let Some(shared) = &shared {
            agreement::share(shared, guard.as_ref(), &options.trusted_origins);
        }
        let trusted = Trusted::of(&options.trusted_origins);
        let node = cluster.as_ref().map(|cluster| &cluster.config().node);
        let closed = Closed::of(options, node, cluster.as_ref().is_some_and(|cluster| cluster.is_on_disk()));
        Arc::new(Self {
            phase,
            trusted,
            guard,
            closed,
            refusal_limit: RefusalLimit::default(),
            shared,
            cluster,
            memory,
        })
    }

    /// Wraps each route of a router; see the module.
    pub fn around<S: Clone + Send + Sync + 'static>(self: Arc<Self>, router: Router<S>) -> Router<S> {
        router.layer(layer_fn(move |mut next: Route| {
            let gate = self.clone();
            service_fn(move |request| wrap(gate.clone(), request, &mut next))
        }))
    }

    /// Answers a request that needs neither a token nor a line in the audit log, or that has passed the access check.
    fn answer(
        self: &Arc<Self>,
        request: Request,
        caller: Option<&Caller>,
        next: &mut Route,
    ) -> impl Future<Output = Response> + use<> {
        let foreign = self.closed.as_ref().and_then(|closed| closed.refusal(&request)).map(Problem::into_response);
        let checked = match foreign.or_else(|| cors::cross_site_refusal(&self.trusted, &request)) {
            Some(refusal) => Checked::Answered(refusal),
            None => self.check_agreement(&request, caller),
        };
        let work = admission::work_of(request.method(), request.extensions().get::<MatchedPath>());
        let refusal = match (&checked, &work, &self.cluster) {
            (Checked::Passed, Some((method, route)), Some(cluster)) => {
                cluster.early_refusal(method, (**route).as_ref())
            }
            _ => None,
        };
        let mut call = |request| memory::answer(&self.memory, request, next, call_route);
        match (checked, refusal) {
            (Checked::Passed, None) => Either::Left(call(request)),
            (Checked::Passed, Some(refusal)) => Either::Right(admission::refuse(request.into_body(), refusal).boxed()),
            (Checked::Answered(answer), _) => Either::Right(ready(answer).boxed()),
            (Checked::BeforeJoin(admission), _) => {
                Either::Right(self.clone().answer_across_join(admission, call(request)).boxed())
            }
        }
    }

    fn answer_guarded(self: Arc<Self>, request: Request, mut next: Route) -> BoxFuture<'static, Response> {
        Box::pin(async move {
            let route = |request: Request, caller: Option<&Caller>| self.answer(request, caller, &mut next).boxed();
            auth::guarded(self.guard.as_ref(), &self.refusal_limit, request, route).await
        })
    }

    fn check_agreement(&self, request: &Request, caller: Option<&Caller>) -> Checked {
        if self.shared.is_none() || agreement::is_exempt(request) {
            return Checked::Passed;
        }
        let origin = request.headers().get(header::ORIGIN).filter(|_| self.trusted.includes(request.headers()));
        let admission = Admission {
            token: caller.and_then(Caller::fingerprint),
            is_stored: caller.is_some_and(|caller| caller.fingerprint().is_none()),
            origin: origin.map(|origin| SharedSettings::fingerprint(origin.as_bytes())),
        };
        if *self.phase.borrow() == Phase::Joining {
            return Checked::BeforeJoin(admission);
        }
        self.refusal_by_cluster(admission).map_or(Checked::Passed, Checked::Answered)
    }

    fn refusal_by_cluster(&self, admission: Admission) -> Option<Response> {
        let key = admission.objection(self.shared.as_ref()?)?;
        Some(Problem::from(Unavailable::SettingDiffers { key: key.to_string() }).into_response())
    }

    /// A route waits for the node to join. If the cluster's settings then refuse the request, the route does not go on.
    async fn answer_across_join(
        self: Arc<Self>,
        admission: Admission,
        route: impl Future<Output = Response>,
    ) -> Response {
        let mut route = std::pin::pin!(route);
        std::future::poll_fn(|context| match self.refusal_by_cluster(admission) {
            Some(refusal) => std::task::Poll::Ready(refusal),
            None => route.as_mut().poll(context),
        })
        .await
    }
}

fn call_route(next: &mut Route, request: Request) -> impl Future<Output = Response> + Send + use<> {
    let work = admission::work_of(request.method(), request.extensions().get::<MatchedPath>());
    let is_write = !request.method().is_safe();
    let corrected = move |Ok(mut response): Result<Response, Infallible>| {
        if is_write {
            outcome::correct_refusal(&mut response);
        } else if may_have_changed()
            && let Some(account) = Account::current()
        {
            account.note_change();
        }
        response
    };
    // A route is always ready, and begins its work when it is polled.
    as_one_request(work, next.call(request).map(corrected))
}

/// As an `async fn`, its future would contain the request several times.
fn wrap(
    gate: Arc<Gate>,
    mut request: Request,
    next: &mut Route,
) -> impl Future<Output = Result<Response, Infallible>> + use<> {
    let started = Instant::now();
    let route = request.extensions().get::<MatchedPath>().cloned();
    let (method, uri) = (request.method().clone(), request.uri().clone());
    let (span, context) = span_of(&request, route.as_ref());
    let trace = Trace::within(context, request.headers());
    request.extensions_mut().insert(trace.clone());
    let has_key = request.headers().contains_key(IDEMPOTENCY_KEY);

    let cors = Cors::of(&gate.trusted, &request);
    let head = gate.memory.take_head(&request).ok();
    let begin = || {
        if head.is_none() {
            Either::Right(ready(full().into_response()).boxed())
        } else if cors.as_ref().is_some_and(|cors| cors.is_preflight) {
            // Before the access check: a browser asks without a token whether it may send one.
            Either::Right(ready(StatusCode::NO_CONTENT.into_response()).boxed())
        } else if gate.guard.is_some() || audit::needs_line_without_token(&request) {
            Either::Right(gate.clone().answer_guarded(request, next.clone()))
        } else {
            Either::Left(gate.answer(request, None, next))
        }
    };
    let answered = match span.in_scope(|| catch_unwind(AssertUnwindSafe(begin))) {
        Err(panic) => Either::Left(ready(Err(panic))),
        Ok(answer) => Either::Right(AssertUnwindSafe(answer).catch_unwind()),
    };
    Traceparent::run(Some(context), span.clone(), answered).map(move |outcome| {
        let _in_request = span.enter();
        let mut response = outcome.unwrap_or_else(|panic| {
            quorate_net::__private::supervision::report(
                "route",
                route.as_ref().map_or("", MatchedPath::as_str),
                &*panic,
            );
            Problem::new(Code::Internal, "the request handler failed").into_response()
        });
        if let Some(cors) = cors {
            cors.add_to(&mut response);
        }
        render_problem(&mut response, &trace, has_key);
        match head {
            Some(head) => memory::hold_until_sent(&mut response, head),
            None => memory::remove_body(&mut response),
        }
        let headers = response.headers_mut();
        headers.insert(REQUEST_ID, trace.request_id.clone());
        if let Ok(trace_id) = HeaderValue::from_str(&trace.trace_id) {
            headers.insert(TRACE_ID, trace_id);
        }
        if *gate.phase.borrow() == Phase::Draining {
            // The client's next request then needs a new connection, which a load balancer opens to another node.
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        let status = response.status();
        span.record("status", status.as_u16());
        // Without the query: it may contain data that must not be logged.
        tracing::debug!(method = %method, path = %uri.path(), %status, elapsed = ?started.elapsed(), "answered");
        count(route.as_ref(), status, started);
        Ok(response)
    })
}

/// The span of a request, and its trace context: a part of the client's trace, or a new one.
fn span_of(request: &Request, route: Option<&MatchedPath>) -> (Span, Traceparent) {
    let (method, route) = (request.method(), route.map(MatchedPath::as_str));
    let span = tracing::info_span!("request", trace_id = field::Empty, %method, route, status = field::Empty);
    let context = Traceparent::join(traceparent(request.headers()), &span).unwrap_or_else(Traceparent::random);
    span.record("trace_id", field::display(context.trace_id));
    (span, context)
}

/// Replaces the body of an error by the problem that the handler left. If a layer below made the error
/// itself, uses a problem for its status.
fn render_problem(response: &mut Response, trace: &Trace, has_key: bool) {
    let status = response.status();
    let problem = match response.extensions_mut().remove::<Problem>() {
        Some(problem) => problem,
        None if !status.is_client_error() && !status.is_server_error() => return,
        None if response.extensions().get::<Unchanged>().is_some() => return,
        None => {
            let code = Code::of_status(status);
            *response.status_mut() = code.status();
            Problem::new(code, code.title())
        }
    };
    if problem.code.status() == StatusCode::INTERNAL_SERVER_ERROR {
        tracing::error!(code = problem.code.as_str(), detail = problem.detail, "answered 500");
    }
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.remove(header::CONTENT_LENGTH);
    let mut body = problem.render(&trace.trace_id);
    if has_key && problem.is_decision {
        body["key_used"] = true.into();
    }
    let raw = response.extensions_mut().remove::<RawMember>();
    *response.body_mut() = Body::from(body_text(&body, raw.as_ref()));
}

/// Lets the metrics of requests also count these routes, which are outside of the middleware.
pub fn counted(routes: Router) -> Router {
    if !routes.has_routes() {
        return routes;
    }
    routes.route_layer(layer_fn(|mut next: Route| {
        service_fn(move |request: Request| {
            let started = Instant::now();
            let route = request.extensions().get::<MatchedPath>().cloned();
            next.call(request).map(move |Ok(response)| {
                count(route.as_ref(), response.status(), started);
                Ok::<_, Infallible>(response)
            })
        })
    }))
}

/// Counts by the route's template and not by its path, so that no client can create new time series.
fn count(route: Option<&MatchedPath>, status: StatusCode, started: Instant) {
    let route = route.map_or("(none)", MatchedPath::as_str);
    counter!(names::HTTP_REQUESTS, "route" => route.to_owned(), "status" => status.as_str().to_owned()).increment(1);
    histogram!(names::HTTP_REQUEST_SECONDS, "route" => route.to_owned()).record(started.elapsed().as_secs_f64());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        api::{
            body::Limits,
            extract::{Json, Params},
        },
        middleware::fallback,
    };
    use axum::{
        Extension,
        body::to_bytes,
        http::Uri,
        routing::{get, post},
    };
    use flate2::{Compression, write::GzEncoder};
    use serde_json::Value;
    use std::{io::Write, time::Duration};
    use tower::ServiceExt;

    /// A router with everything but a cluster.
    fn stub(phase: Phase) -> Router {
        let body_read_timeout = Duration::from_millis(50);
        let limits = Limits { body_bytes_max: 64, body_read_timeout, memory: Memory::new(1 << 20) };
        let routes = Router::new()
            .route("/echo", post(|json: Json<Value>| async move { json.value.to_string() }))
            .route("/panic", get(|| async { panic_in_handler() }))
            .route("/trace", get(|Extension(trace): Extension<Trace>| async move { trace.trace_id.to_string() }))
            .route("/plain", get(|uri: Uri| async move { Params::none(&uri).map(|()| "plain") }))
            .route("/bare", get(|| async { (StatusCode::IM_A_TEAPOT, "short and stout") }))
            .method_not_allowed_fallback(fallback::method_not_allowed)
            .fallback(fallback::route_not_found);
        Gate::new(watch::channel(phase).1, &Options::default(), None, None, None, limits.memory.clone())
            .around(routes)
            .with_state(limits)
    }

    fn panic_in_handler() -> &'static str {
        panic!("secret detail")
    }

    async fn send(request: Request) -> (Response<()>, String) {
        let response = stub(Phase::Ready).oneshot(request).await.expect("infallible");
        let (parts, body) = response.into_parts();
        let body = to_bytes(body, 1 << 20).await.expect("a body in memory");
        (Response::from_parts(parts, ()), String::from_utf8(body.to_vec()).expect("UTF-8"))
    }

    fn request(method: &str, uri: &str, headers: &[(&str, &str)], body: impl Into<Body>) -> Request {
        let mut request = Request::builder().method(method).uri(uri);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        request.body(body.into()).expect("a request")
    }

    #[tokio::test]
    async fn a_json_body_can_be_compressed() {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(br#"{"a": 1}"#).expect("in memory");
        let body = encoder.finish().expect("in memory");
        let headers = [JSON, ("content-encoding", "gzip")];
        let (response, text) = send(request("POST", "/echo", &headers, body)).await;
        assert_eq!((response.status(), text.as_str()), (StatusCode::OK, r#"{"a":1}"#));
        let (status, code, ..) = problem(request("POST", "/echo", &[JSON, ("content-encoding", "br")], "{}")).await;
        assert_eq!((status, code.as_str()), (415, "unsupported-media-type"));
    }

    /// Sends, checks that the answer is a complete problem, and returns status and code.
    async fn problem(request: Request) -> (u16, String, Response<()>, Value) {
        let (response, body) = send(request).await;
        assert_eq!(response.headers()["content-type"], MEDIA_TYPE);
        let body: Value = serde_json::from_str(&body).expect("a JSON problem");
        assert_eq!(body["status"], response.status().as_u16());
        assert_eq!(response.headers()["x-trace-id"], body["trace_id"].as_str().expect("a trace id"));
        (response.status().as_u16(), body["code"].as_str().expect("a code").to_owned(), response, body)
    }

    const JSON: (&str, &str) = ("content-type", "application/json");

    #[tokio::test]
    async fn every_response_carries_the_ids_of_its_request() {
        let traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let (response, body) =
            send(request("GET", "/trace", &[("x-request-id", "mine"), ("traceparent", traceparent)], "")).await;
        assert_eq!(response.headers()["x-request-id"], "mine");
        assert_eq!(response.headers()["x-trace-id"], "4bf92f3577b34da6a3ce929d0e0e4736");
        assert_eq!(body, "4bf92f3577b34da6a3ce929d0e0e4736");
        let (response, _) = send(request("GET", "/nowhere", &[], "")).await;
        assert!(response.headers().contains_key("x-request-id"));
    }

    #[tokio::test]
    async fn a_draining_node_asks_its_clients_to_open_new_connections() {
        for (phase, connection) in [(Phase::Ready, None), (Phase::Draining, Some("close"))] {
            let response = stub(phase).oneshot(request("GET", "/plain", &[], "")).await.expect("infallible");
            let header = response.headers().get("connection").map(|value| value.to_str().expect("text"));
            assert_eq!((response.status().as_u16(), header), (200, connection));
        }
    }

    #[tokio::test]
    async fn a_panic_is_a_500_problem_that_tells_nothing() {
        let (status, code, _, body) = problem(request("GET", "/panic", &[], "")).await;
        assert_eq!((status, code.as_str()), (500, "internal"));
        assert!(!body.to_string().contains("secret"));
    }

    #[tokio::test]
    async fn an_unknown_route_is_a_404_problem() {
        let (status, code, ..) = problem(request("GET", "/nowhere", &[], "")).await;
        assert_eq!((status, code.as_str()), (404, "route-not-found"));
    }

    #[tokio::test]
    async fn a_wrong_method_is_a_405_problem_that_lists_the_right_ones() {
        let (status, code, response, _) = problem(request("DELETE", "/echo", &[], "")).await;
        assert_eq!((status, code.as_str()), (405, "method-not-allowed"));
        assert_eq!(response.headers()["allow"], "POST");
        let (_, _, response, _) = problem(request("BREW", "/trace", &[], "")).await;
        assert_eq!(response.headers()["allow"], "GET,HEAD");
    }

    #[tokio::test]
    async fn a_wrong_content_type_is_a_415_problem() {
        let (status, code, ..) = problem(request("POST", "/echo", &[("content-type", "text/xml")], "<a/>")).await;
        assert_eq!((status, code.as_str()), (415, "unsupported-media-type"));
    }

    #[tokio::test]
    async fn a_body_over_the_limit_is_a_413_problem_whether_declared_or_not() {
        let (status, code, ..) = problem(request("POST", "/echo", &[JSON], "{".repeat(65))).await;
        assert_eq!((status, code.as_str()), (413, "payload-too-large"));
        let chunks = futures::stream::iter((0..65).map(|_| Ok::<_, std::io::Error>("{")));
        let (status, ..) = problem(request("POST", "/echo", &[JSON], Body::from_stream(chunks))).await;
        assert_eq!(status, 413);
        let (response, _) = send(request("POST", "/echo", &[JSON], format!("{:64}", "{}"))).await;
        assert_eq!(response.status(), 200);
    }

    #[tokio::test]
    async fn a_body_that_stalls_is_a_408_problem() {
        let stalled = futures::stream::pending::<Result<&str, std::io::Error>>();
        let (status, code, ..) = problem(request("POST", "/echo", &[JSON], Body::from_stream(stalled))).await;
        assert_eq!((status, code.as_str()), (408, "request-timeout"));
    }

    #[tokio::test]
    async fn an_unknown_parameter_is_a_400_problem_that_names_it() {
        let (status, code, _, body) = problem(request("GET", "/plain?x=1", &[], "")).await;
        assert_eq!((status, code.as_str()), (400, "invalid-parameter"));
        assert_eq!(body["errors"][0]["field"], "x");
    }

    #[tokio::test]
    async fn an_error_that_something_below_made_becomes_a_problem() {
        let (status, code, _, body) = problem(request("GET", "/bare", &[], "")).await;
        assert_eq!((status, code.as_str()), (400, "bad-request"));
        assert!(!body.to_string().contains("stout"));
    }

    #[tokio::test]
    async fn head_gets_the_headers_of_a_problem_without_its_body() {
        let (response, body) = send(request("HEAD", "/nowhere", &[], "")).await;
        assert_eq!((response.status().as_u16(), body.as_str()), (404, ""));
        assert_eq!(response.headers()["content-type"], MEDIA_TYPE);
    }
}
