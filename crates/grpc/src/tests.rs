use crate::{
    add_to,
    gateway::Gateway,
    proto::{
        CompleteTasksRequest, CompletedTask, Consistency, EnqueueTaskRequest, FailTaskRequest, GetTaskRequest,
        ListOrdersRequest, Order, OrderItem, OrderStatus, PlaceOrderRequest, PutDocumentRequest, Resolution,
        RetryRules, Task, TaskStatus, document_service_server::DocumentService, order_service_server::OrderService,
        task_service_server::TaskService,
    },
};
use axum::{
    Router,
    body::{Body, to_bytes},
    http::{HeaderMap, Request, StatusCode},
    response::Response,
};
use prost::Message;
use prost_types::{Duration, Timestamp};
use quorate_http::{Options, body};
use serde_json::json;
use std::sync::{Arc, Mutex};
use tonic::Code;
use tower::ServiceExt;

/// Method, URI, headers and body of a request.
type Sent = (String, HeaderMap, String);

/// A gateway to a route that gives this answer to everything, and what the route was sent.
fn gateway(status: u16, body: &str) -> (Gateway, Arc<Mutex<Option<Sent>>>) {
    let (sent, body) = (Arc::new(Mutex::new(None)), body.to_owned());
    let seen = sent.clone();
    let answer = move |request: Request<Body>| async move {
        let (head, content) = request.into_parts();
        let content = to_bytes(content, usize::MAX).await.expect("a body");
        let content = String::from_utf8(content.to_vec()).expect("a text");
        *seen.lock().expect("no panic") = Some((format!("{} {}", head.method, head.uri), head.headers, content));
        let response = Response::builder().status(status).header("etag", "\"7\"").header("x-trace-id", "t1");
        response.body(Body::from(body)).expect("a response")
    };
    (Gateway::new(Router::new().fallback(answer)), sent)
}

fn sent(seen: &Mutex<Option<Sent>>) -> Sent {
    seen.lock().expect("no panic").take().expect("a request was sent")
}

const TASK: &str = r#"{"id":"tsk_mail.1","queue":"mail","status":"succeeded","payload":1.10,"result":{"n":123456789012345678901},
    "attempts":2,"attempts_max":10,"priority":0,"version":18446744073709551615,"created_at":"1970-01-01T00:00:01.500Z",
    "updated_at":"1970-01-01T00:00:02.000Z","new_field":[]}"#;

#[tokio::test]
async fn a_message_becomes_the_json_of_the_route_and_its_answer_a_message() {
    let (gateway, seen) = gateway(201, TASK);
    let request = EnqueueTaskRequest {
        queue: "mail".into(),
        payload: r#"{"a":1.10}"#.into(),
        delay: Some(Duration { seconds: 1, nanos: 500_000_000 }),
        deadline: Some(Timestamp { seconds: 1_800_000_000, nanos: 0 }),
        retry: Some(RetryRules { attempts_max: 3, ..RetryRules::default() }),
        ..EnqueueTaskRequest::default()
    };
    let mut request = tonic::Request::new(request);
    request.metadata_mut().insert("idempotency-key", "k1".parse().expect("a value"));
    let response = gateway.enqueue_task(request).await.expect("accepted");

    let (route, headers, body) = sent(&seen);
    assert_eq!(route, "POST /v1/tasks");
    assert_eq!(headers["content-type"], "application/json");
    assert_eq!(headers["idempotency-key"], "k1");
    assert_eq!(
        body,
        r#"{"queue":"mail","payload":{"a":1.10},"delay":"1500ms","deadline":"2027-01-15T08:00:00Z","retry":{"attempts_max":3}}"#
    );
    assert_eq!(response.metadata().get("x-trace-id").expect("a header of the response"), "t1");
    let task = Task {
        id: "tsk_mail.1".into(),
        queue: "mail".into(),
        status: TaskStatus::Succeeded.into(),
        payload: "1.10".into(),
        result: r#"{"n":123456789012345678901}"#.into(),
        attempts: 2,
        attempts_max: 10,
        version: u64::MAX,
        created_at: Some(Timestamp { seconds: 1, nanos: 500_000_000 }),
        updated_at: Some(Timestamp { seconds: 2, nanos: 0 }),
        ..Task::default()
    };
    assert_eq!(response.into_inner(), task);
}

#[tokio::test]
async fn ids_are_part_of_the_path_and_cannot_name_another_route() {
    let (gateway, seen) = gateway(200, TASK);
    let message = GetTaskRequest {
        id: "a/../b?c=1#ä".into(),
        wait: Some(Duration { seconds: 1, nanos: 1 }),
        consistency: Consistency::Local.into(),
    };
    gateway.get_task(tonic::Request::new(message)).await.expect("accepted");
    let (route, headers, _) = sent(&seen);
    assert_eq!(route, "GET /v1/tasks/a%2F..%2Fb%3Fc%3D1%23%C3%A4?consistency=local");
    assert_eq!(headers["prefer"], "wait=2");
    let missing = gateway.get_task(tonic::Request::new(GetTaskRequest::default())).await.expect_err("no id");
    assert_eq!((missing.code(), missing.message()), (Code::InvalidArgument, "id: is missing"));
}

#[tokio::test]
async fn defaults_that_mean_something_are_sent() {
    let (gateway, seen) = gateway(200, "{}");
    let message = FailTaskRequest { id: "t".into(), retry: Some(false), ..FailTaskRequest::default() };
    gateway.fail_task(tonic::Request::new(message)).await.expect("accepted");
    assert_eq!(sent(&seen).2, r#"{"retry":false}"#);

    let item = OrderItem { sku: "gift".into(), quantity: 1, ..OrderItem::default() };
    let message = PlaceOrderRequest { items: vec![item], ..PlaceOrderRequest::default() };
    gateway.place_order(tonic::Request::new(message)).await.expect("accepted");
    assert_eq!(sent(&seen).2, r#"{"items":[{"sku":"gift","quantity":1,"unit_price":0}]}"#);

    let message = ListOrdersRequest { status: OrderStatus::NeedsAttention.into(), ..ListOrdersRequest::default() };
    gateway.list_orders(tonic::Request::new(message)).await.expect("accepted");
    assert_eq!(sent(&seen).0, "GET /v1/orders?status=needs_attention");
}

#[tokio::test]
async fn a_document_is_sent_as_it_is_with_its_condition() {
    let (gateway, seen) = gateway(201, "[1.0]");
    let message = PutDocumentRequest {
        collection: "users".into(),
        id: "ada".into(),
        document: "[1.0]".into(),
        ttl: Some(Duration { seconds: 60, nanos: 0 }),
        if_version: Some(0),
    };
    let document = gateway.put_document(tonic::Request::new(message.clone())).await.expect("accepted").into_inner();
    let (route, headers, body) = sent(&seen);
    assert_eq!((route.as_str(), body.as_str()), ("PUT /v1/documents/users/ada?ttl=60000ms", "[1.0]"));
    assert_eq!(headers["if-none-match"], "*");
    assert_eq!((document.id.as_str(), document.document.as_str(), document.version), ("ada", "[1.0]", 7));
    let message = PutDocumentRequest { if_version: Some(7), ..message };
    gateway.put_document(tonic::Request::new(message)).await.expect("accepted");
    assert_eq!(sent(&seen).1["if-match"], "\"7\"");
}

#[tokio::test]
async fn a_problem_is_a_status_with_its_code() {
    for (status, code, expected) in [
        (409, "lease-lost", Code::FailedPrecondition),
        (404, "not-found", Code::NotFound),
        (404, "route-not-found", Code::Unimplemented),
        (412, "version-mismatch", Code::Aborted),
        (422, "validation-failed", Code::InvalidArgument),
        (429, "overloaded", Code::ResourceExhausted),
        (503, "no-quorum", Code::Unavailable),
        (504, "outcome-unknown", Code::DeadlineExceeded),
        (500, "internal", Code::Internal),
    ] {
        let (gateway, _) = gateway(status, &json!({"code": code, "detail": "why"}).to_string());
        let refused = gateway.enqueue_task(tonic::Request::new(task("1"))).await.expect_err("refused");
        assert_eq!((refused.code(), refused.message()), (expected, "why"));
        assert_eq!(refused.metadata().get("x-error-code").expect("a code"), code);
        assert_eq!(refused.metadata().get("x-trace-id").expect("a header of the response"), "t1");
    }
}

fn task(payload: &str) -> EnqueueTaskRequest {
    EnqueueTaskRequest { queue: "mail".into(), payload: payload.into(), ..EnqueueTaskRequest::default() }
}

#[tokio::test]
async fn a_text_that_is_no_json_is_refused_with_its_field() {
    let (gateway, seen) = gateway(200, "{}");
    let done = |result: &str| CompletedTask { id: "t".into(), result: result.into(), ..CompletedTask::default() };
    let message = CompleteTasksRequest { queue: "mail".into(), tasks: vec![done("1"), done("1}, {")] };
    let refused = gateway.complete_tasks(tonic::Request::new(message)).await.expect_err("refused");
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert!(refused.message().starts_with("tasks[1].result: is not valid JSON"), "{}", refused.message());
    assert!(seen.lock().expect("no panic").is_none(), "nothing was sent");
}

/// The status of a call over the whole service: `http` never answers.
async fn status_of_a_call(message: &EnqueueTaskRequest, timeout: &str, options: &Options) -> (StatusCode, String) {
    let response = unanswered_call(message, timeout, options).await;
    (response.status(), response.headers()["grpc-status"].to_str().expect("a number").to_owned())
}

async fn unanswered_call(message: &EnqueueTaskRequest, timeout: &str, options: &Options) -> Response {
    let http = Router::new().fallback(std::future::pending::<()>);
    let limits = body::Limits::of(options, body::Memory::new(options.body_memory_max.as_u64()));
    let message = message.encode_to_vec();
    let frame = [&[0][..], &u32::try_from(message.len()).expect("short").to_be_bytes(), &message].concat();
    let request = Request::post("/quorate.v1.TaskService/EnqueueTask").header("content-type", "application/grpc");
    let request = request.header("grpc-timeout", timeout).header("idempotency-key", "k1");
    add_to(http, limits).oneshot(request.body(Body::from(frame)).expect("a request")).await.expect("a response")
}

#[tokio::test]
async fn call_that_outlasts_its_deadline_has_an_unknown_outcome_and_its_key() {
    let response = unanswered_call(&task("1"), "20m", &Options::default()).await;
    assert_eq!(response.headers()["x-error-code"], "outcome-unknown");
    assert_eq!(response.headers()["idempotency-key"], "k1");
}

#[tokio::test]
async fn a_call_ends_at_the_deadline_of_its_client_and_has_the_limits_of_bodies() {
    let options = Options::default();
    assert_eq!(status_of_a_call(&task("1"), "20m", &options).await, (StatusCode::OK, "4".into()));
    let large = task(&"1".repeat(2 << 20));
    assert_eq!(status_of_a_call(&large, "1H", &options).await, (StatusCode::OK, "3".into()));
}

#[tokio::test]
async fn a_search_that_runs_out_of_time_says_where_it_continues() {
    let problem = json!({"code": "overloaded", "detail": "why", "starting_after": "ord_7"});
    let (gateway, _) = gateway(429, &problem.to_string());
    let refused = gateway.list_orders(tonic::Request::new(ListOrdersRequest::default())).await.expect_err("refused");
    assert_eq!(refused.metadata().get("x-error-starting-after").expect("an id"), "ord_7");
}

#[test]
fn an_unknown_name_is_the_unspecified_value() {
    let order = json!({"status": "frozen", "actions": ["thaw", "close"]});
    let order: Order = serde_json::from_value(order).expect("an order");
    assert_eq!(order.status(), OrderStatus::Unspecified);
    assert_eq!(order.actions().collect::<Vec<_>>(), [Resolution::Unspecified, Resolution::Close]);
}
