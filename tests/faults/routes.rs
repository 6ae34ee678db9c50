//! Every route of /openapi.json on three real nodes: it answers as described through any node, also
//! while owners are killed and come back.
//!
//! The clients follow the contract: after no response, 429, 503 or 504, they retry on the next node with the same key.
//! Every response must match the description of its route.

use crate::harness::{Cluster, Node, PATIENCE, Response, shared_turn};
use futures::StreamExt;
use quorate_shop::openapi;
use quorate_test_gateway::{Fault, Gateway, Request};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    future::Future,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::OnceCell,
};

/// The number of routes tested concurrently.
const CLIENTS: usize = 8;
/// Longest wait for one answer before the next node is asked.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay between retries.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The number of responses before a node is killed, so that the kill happens mid-round.
const ANSWERS_BEFORE_A_KILL: usize = 20;
/// Each round resolves two dead letters, and one more remains for reads.
const LETTERS: usize = 2 * (3 * 2 + 3) + 1;

const ORDER: &str = r#"{"customer_id": "cus_1", "currency": "USD", "payment_method": "pm_card_ok", "items": [{"sku": "mug", "quantity": 1, "unit_price": 1999}]}"#;
const INVOICE: &str = r#"{"customer_id": "cus_1", "currency": "USD", "payment": "external", "items": [{"sku": "fee", "quantity": 1, "unit_price": 500, "stocked": false}]}"#;
const TRANSFER: &str = r#"{"amount": {"amount": 500, "currency": "USD"}}"#;
const PAYMENT: &str = r#"{"amount": {"amount": 2000, "currency": "USD"}, "payment_method": "pm_card_ok"}"#;
const RESERVATION: &str = r#"{"items": [{"sku": "mug", "quantity": 1}], "ttl": "15m"}"#;
/// A webhook endpoint with no listener, subscribed to an event that never occurs here.
const ENDPOINT: &str = r#"{"url": "http://127.0.0.1:9/hooks", "enabled_events": ["order.expired"]}"#;

/// The resource in a route's path, in a state in which the route succeeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Of {
    Nothing,
    Confirmed,
    Fulfilled,
    /// An order that is paid outside the gateway.
    Due,
    /// Such an order with one payment.
    Paid,
    /// Such an order whose customer is owed money.
    Owing,
    Authorized,
    Captured,
    Held,
    /// A SKU that nothing needs.
    Sku,
    /// One shared endpoint, because their number is limited.
    Endpoint,
    TakenEndpoint,
    Fault,
    /// A dead letter that is only read.
    Letter,
    /// A dead letter that the route consumes.
    TakenLetter,
}

/// A route, its resource, the request body and the success status.
type Line = (&'static str, Of, &'static str, u16);

/// The routes that need a resource or a body to succeed, or that fail here. [`Clients::ask_unlisted`] asks all others.
const TABLE: &[Line] = &[
    ("POST /v1/orders", Of::Nothing, ORDER, 201),
    ("GET /v1/orders/{id}", Of::Confirmed, "", 200),
    ("PATCH /v1/orders/{id}", Of::Confirmed, r#"{"email": "ada@example.com"}"#, 200),
    ("GET /v1/orders/{id}/events", Of::Confirmed, "", 200),
    ("POST /v1/orders/{id}/cancel", Of::Confirmed, r#"{"reason": "changed my mind"}"#, 200),
    ("POST /v1/orders/{id}/fulfillments", Of::Confirmed, "{}", 200),
    ("POST /v1/orders/{id}/returns", Of::Fulfilled, "{}", 200),
    ("POST /v1/orders/{id}/refunds", Of::Confirmed, "{}", 200),
    ("POST /v1/orders/{id}/payments", Of::Due, TRANSFER, 200),
    ("DELETE /v1/orders/{id}/payments/{payment}", Of::Paid, "", 200),
    ("POST /v1/orders/{id}/credits", Of::Due, TRANSFER, 200),
    ("POST /v1/orders/{id}/resolve", Of::Owing, r#"{"action": "refunded_outside"}"#, 200),
    ("DELETE /v1/orders/{id}/fulfillments/{fulfillment}", Of::Fulfilled, "", 200),
    ("POST /v1/payments", Of::Nothing, PAYMENT, 201),
    ("GET /v1/payments/{id}", Of::Authorized, "", 200),
    ("POST /v1/payments/{id}/capture", Of::Authorized, "{}", 200),
    ("POST /v1/payments/{id}/void", Of::Authorized, "{}", 200),
    ("POST /v1/payments/{id}/refunds", Of::Captured, "{}", 200),
    // The event has no signature, and the outcome of the payment is known. `it/http/stripe.rs` covers the success cases.
    ("POST /v1/gateway/stripe", Of::Nothing, "{}", 400),
    ("POST /admin/v1/payments/{id}/settle", Of::Authorized, r#"{"outcome": "failed"}"#, 409),
    // The gateway is not Stripe.
    ("POST /admin/v1/reconcile", Of::Nothing, "{}", 409),
    ("POST /v1/inventory/import", Of::Nothing, r#"{"items": [{"sku": "mug", "on_hand": 1000000}]}"#, 200),
    ("PATCH /v1/inventory/{sku}", Of::Nothing, r#"{"backorder_limit": 5}"#, 200),
    ("PUT /v1/inventory/{sku}", Of::Nothing, r#"{"on_hand": 1000000}"#, 200),
    ("GET /v1/inventory/{sku}", Of::Nothing, "", 200),
    ("DELETE /v1/inventory/{sku}", Of::Sku, "", 200),
    ("POST /v1/inventory/{sku}/adjustments", Of::Nothing, r#"{"delta": 1, "reason": "found"}"#, 200),
    ("GET /v1/inventory/{sku}/adjustments", Of::Nothing, "", 200),
    ("POST /v1/reservations", Of::Nothing, RESERVATION, 201),
    ("GET /v1/reservations/{id}", Of::Held, "", 200),
    ("PATCH /v1/reservations/{id}", Of::Held, r#"{"items": [{"sku": "mug", "quantity": 2}]}"#, 200),
    ("POST /v1/reservations/{id}/commit", Of::Held, "{}", 200),
    ("POST /v1/reservations/{id}/release", Of::Held, "{}", 200),
    ("POST /v1/reservations/{id}/extend", Of::Held, r#"{"ttl": "1h"}"#, 200),
    ("POST /v1/webhook_endpoints", Of::Nothing, ENDPOINT, 201),
    ("GET /v1/webhook_endpoints/{id}", Of::Endpoint, "", 200),
    ("POST /v1/webhook_endpoints/{id}", Of::Endpoint, r#"{"disabled": false}"#, 200),
    ("DELETE /v1/webhook_endpoints/{id}", Of::TakenEndpoint, "", 200),
    ("POST /v1/webhook_endpoints/{id}/rotate-secret", Of::Endpoint, r#"{"grace": "0s"}"#, 200),
    ("POST /v1/webhook_endpoints/{id}/send", Of::Endpoint, "{}", 200),
    ("GET /v1/webhook_endpoints/{id}/deliveries", Of::Endpoint, "", 200),
    ("GET /docs/{file}", Of::Nothing, "", 200),
    ("GET /problems/{code}", Of::Nothing, "", 200),
    // The test needs all nodes, so it names an unknown member. `members.rs` covers the success case.
    ("POST /admin/v1/members/{name}/leave", Of::Nothing, "{}", 404),
    // A hold would refuse the writes of the other routes. `hold.rs` covers it.
    ("PUT /admin/v1/hold", Of::Nothing, r#"{"held": false}"#, 200),
    // It names another node, so no replica is barred. `wrong_replicas.rs` covers the success case.
    ("PUT /admin/v1/replicas/{shard}/refill", Of::Nothing, r#"{"node": "nobody"}"#, 409),
    // These nodes ask for no tokens. `tests/deploy/hosts` covers the success cases.
    ("PUT /admin/v1/tokens/{name}", Of::Nothing, r#"{"role": "read", "sha256": ""}"#, 409),
    ("DELETE /admin/v1/tokens/{name}", Of::Nothing, "", 404),
    ("DELETE /admin/v1/tokens/{name}/suspension", Of::Nothing, "", 404),
    ("POST /admin/v1/backup", Of::Nothing, "{}", 200),
    // The body is not a backup. `backup.rs` covers the success case.
    ("DELETE /admin/v1/webhook_endpoints/{id}/suspension", Of::Endpoint, "", 200),
    ("POST /admin/v1/restore", Of::Nothing, "{}", 415),
    ("DELETE /admin/v1/restore/differences/{key}", Of::Nothing, "", 200),
    ("GET /admin/v1/entities/{type}/{id}", Of::Confirmed, "", 200),
    ("GET /admin/v1/entities/{type}", Of::Nothing, "", 200),
    ("GET /admin/v1/entities/{type}/{id}/events", Of::Confirmed, "", 200),
    ("GET /admin/v1/entities/{type}/{id}/pending", Of::Confirmed, "", 200),
    // The body is no command of an order. tests/it/http/every_post.rs covers the success case.
    ("POST /admin/v1/entities/{type}/{id}/commands", Of::Confirmed, "{}", 422),
    ("POST /admin/v1/entities/{type}/{id}/stop", Of::Confirmed, "{}", 200),
    ("POST /admin/v1/entities/{type}/{id}/resume", Of::Confirmed, "{}", 200),
    // The command hosts no actor. tests/it/actors/supervision.rs covers the success case.
    ("POST /admin/v1/actors/{name}/{id}/restart", Of::Nothing, "{}", 404),
    ("GET /admin/v1/receipts/{receipt}", Of::Nothing, "", 200),
    // Refused because fault injection is disabled.
    ("GET /admin/v1/faults", Of::Nothing, "", 403),
    ("POST /admin/v1/faults", Of::Nothing, r#"{"fault": "full-disk", "duration_ms": 10000}"#, 403),
    ("DELETE /admin/v1/faults/{id}", Of::Fault, "", 403),
    ("PUT /admin/v1/ownership", Of::Nothing, r#"{"duration_ms": 10000}"#, 403),
    ("GET /admin/v1/dead-letters/{id}", Of::Letter, "", 200),
    ("POST /admin/v1/dead-letters/{id}/retry", Of::TakenLetter, "{}", 200),
    ("POST /admin/v1/dead-letters/{id}/discard", Of::TakenLetter, "{}", 200),
];

/// Routes that can also respond with a stream.
const STREAMS: &[Line] =
    &[("GET /v1/orders/{id}/events", Of::Confirmed, "", 200), ("GET /admin/v1/events", Of::Nothing, "", 200)];

#[test]
fn the_table_and_the_unlisted_routes_are_the_routes_of_the_description() {
    let description = Description::read();
    let asked: BTreeSet<String> = TABLE.iter().map(|line| line.0.to_owned()).chain(description.unlisted()).collect();
    assert_eq!(asked, description.routes(), "tests/faults/routes.rs and /openapi.json");
}

#[test]
fn an_unlisted_route_must_succeed_if_it_is_a_read_without_input() {
    let description = Description::read();
    assert_eq!(description.success_without_input("GET /v1/orders"), Some(200));
    assert_eq!(description.success_without_input("GET /docs"), Some(308));
    assert_eq!(description.success_without_input("GET /v1/orders/{id}"), None);
    assert_eq!(description.success_without_input("POST /v1/orders"), None);
}

#[tokio::test]
async fn every_route_answers_as_described_through_any_node_while_nodes_are_killed() {
    let _turn = shared_turn().await;
    let shut = Arc::new(AtomicBool::new(true));
    let closed = shut.clone();
    let faults = move |_: &Request, _| if closed.load(Ordering::Relaxed) { Fault::Instead(503) } else { Fault::None };
    let gateway = Gateway::open(faults).await.expect("a port");
    let settings = gateway.settings();
    let arguments: Vec<&str> = settings.iter().flat_map(|setting| ["--set", setting]).collect();
    let cluster = Cluster::start_with(3, &arguments).await;
    let clients = Clients::new(cluster.nodes());
    clients.wait_letters().await;
    shut.store(false, Ordering::Relaxed);

    for node in cluster.nodes() {
        let killed_in_the_middle = async {
            clients.wait_answers(ANSWERS_BEFORE_A_KILL).await;
            node.kill9();
        };
        tokio::join!(clients.ask_all(None), killed_in_the_middle);
        node.restart();
        clients.ask_all(None).await;
        node.wait_ready("after it was killed").await;
    }
    for node in 0..cluster.nodes().len() {
        clients.ask_all(Some(node)).await;
    }
}

/// Clients with shared state.
struct Clients<'a> {
    nodes: &'a [Node],
    description: Description,
    /// The number of requests so far, for round-robin node selection.
    asked: AtomicUsize,
    answers: AtomicUsize,
    keys: AtomicUsize,
    letters: Mutex<Vec<String>>,
    endpoint: OnceCell<String>,
}

impl<'a> Clients<'a> {
    fn new(nodes: &'a [Node]) -> Self {
        let (asked, answers, keys) = (AtomicUsize::new(0), AtomicUsize::new(0), AtomicUsize::new(0));
        Self {
            nodes,
            description: Description::read(),
            asked,
            answers,
            keys,
            letters: Mutex::default(),
            endpoint: OnceCell::new(),
        }
    }

    /// Every route once, through any node or through one, until each has succeeded.
    async fn ask_all(&self, through: Option<usize>) {
        let ask = |line: &'static Line| self.ask(line, through);
        futures::stream::iter(TABLE).map(ask).buffer_unordered(CLIENTS).collect::<Vec<()>>().await;
        let ask = |route: String| async move { self.ask_unlisted(&route, through).await };
        futures::stream::iter(self.description.unlisted())
            .map(ask)
            .buffer_unordered(CLIENTS)
            .collect::<Vec<()>>()
            .await;
        for line in STREAMS {
            let path = self.path(line.0, line.1).await;
            self.insist(line.0, Some(line.3), through, |node| stream_head(node, path.clone())).await;
        }
    }

    async fn ask(&self, line: &Line, through: Option<usize>) {
        let path = self.path(line.0, line.1).await;
        self.send(line.0, &path, line.2, line.3, through).await;
    }

    /// Asks a route that has no line in [`TABLE`]. If it needs input, any described answer below 500 is enough.
    async fn ask_unlisted(&self, route: &str, through: Option<usize>) {
        let resources = [
            ("/v1/orders/{id}", Of::Confirmed),
            ("/v1/payments/{id}", Of::Authorized),
            ("/v1/reservations/{id}", Of::Held),
        ];
        let of = resources.iter().find(|(path, _)| route.contains(path)).map_or(Of::Nothing, |(_, of)| *of);
        let body = if route.starts_with("GET ") || route.starts_with("DELETE ") { "" } else { "{}" };
        let path = self.path(route, of).await;
        self.send_expecting(route, &path, body, self.description.success_without_input(route), through).await;
    }

    /// Creates the resource that a route needs, and returns the path.
    async fn path(&self, route: &str, of: Of) -> String {
        let (_, template) = route.split_once(' ').expect("a method and a path");
        let id = self.made(of).await;
        let sku = if of == Of::Sku { id.as_str() } else { "mug" };
        let path = template.replace("{id}", &id).replace("{sku}", sku).replace("{type}", "order");
        let path = path.replace("{code}", "no-quorum").replace("{file}", "swagger-ui.css").replace("{name}", "nobody");
        let path = path.replace("{fulfillment}", &format!("{}_1", id.replace("ord_", "ful_")));
        let path =
            path.replace("{payment}", &format!("{}_1", id.replace("ord_", "rcp_"))).replace("{key}", "gateway.kind");
        // Any other parameter has its own name as its value.
        path.replace("{receipt}", "0-1-1-00000000").replace("{shard}", "0").replace(['{', '}'], "")
    }

    async fn made(&self, of: Of) -> String {
        let letter = || self.letters.lock().expect("no panic while held");
        match of {
            Of::Nothing => "unknown".to_owned(),
            Of::Letter => letter()[0].clone(),
            Of::TakenLetter => letter().pop().expect("enough letters"),
            Of::Fault => "1".to_owned(),
            Of::TakenEndpoint => self.make("/v1/webhook_endpoints", ENDPOINT).await,
            Of::Endpoint => {
                let make = || self.make("/v1/webhook_endpoints", ENDPOINT);
                self.endpoint.get_or_init(make).await.clone()
            }
            Of::Held => self.make("/v1/reservations", RESERVATION).await,
            Of::Sku => {
                let sku = format!("typo-{}", self.keys.fetch_add(1, Ordering::Relaxed));
                let path = format!("/v1/inventory/{sku}");
                self.send("PUT /v1/inventory/{sku}", &path, r#"{"on_hand": 1}"#, 200, None).await;
                sku
            }
            Of::Authorized => {
                let id = self.make("/v1/payments", PAYMENT).await;
                self.wait_status("/v1/payments/{id}", &id, "authorized").await;
                id
            }
            Of::Captured => {
                let id = Box::pin(self.made(Of::Authorized)).await;
                let path = format!("/v1/payments/{id}/capture");
                self.send("POST /v1/payments/{id}/capture", &path, "{}", 200, None).await;
                self.wait_status("/v1/payments/{id}", &id, "captured").await;
                id
            }
            Of::Confirmed => {
                self.send("PUT /v1/inventory/{sku}", "/v1/inventory/mug", r#"{"on_hand": 1000000}"#, 200, None).await;
                let id = self.make("/v1/orders", ORDER).await;
                self.wait_status("/v1/orders/{id}", &id, "confirmed").await;
                id
            }
            Of::Due => self.make("/v1/orders", INVOICE).await,
            Of::Paid | Of::Owing => {
                let id = self.make("/v1/orders", INVOICE).await;
                for action in ["payments"].into_iter().chain((of == Of::Owing).then_some("refunds")) {
                    let route = format!("POST /v1/orders/{{id}}/{action}");
                    self.send(&route, &format!("/v1/orders/{id}/{action}"), TRANSFER, 200, None).await;
                }
                id
            }
            Of::Fulfilled => {
                let id = Box::pin(self.made(Of::Confirmed)).await;
                let path = format!("/v1/orders/{id}/fulfillments");
                self.send("POST /v1/orders/{id}/fulfillments", &path, "{}", 200, None).await;
                id
            }
        }
    }

    async fn make(&self, path: &str, body: &str) -> String {
        let made = self.send(&format!("POST {path}"), path, body, 201, None).await.json();
        made["id"].as_str().expect("an id").to_owned()
    }

    async fn wait_status(&self, template: &str, id: &str, status: &str) {
        let (started, path) = (Instant::now(), template.replace("{id}", id));
        loop {
            let body = self.send(&format!("GET {template}"), &path, "", 200, None).await.json();
            if body["status"] == status {
                return;
            }
            assert!(started.elapsed() < PATIENCE, "waited in vain until {path} is {status}: {body}");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Creates payments at an unavailable gateway, and waits for their dead letters.
    async fn wait_letters(&self) {
        for _ in 0..LETTERS {
            self.make("/v1/payments", PAYMENT).await;
        }
        let started = Instant::now();
        loop {
            let path = "/admin/v1/dead-letters?limit=100";
            let listed = self.send("GET /admin/v1/dead-letters", path, "", 200, None).await.json();
            let ids = listed["data"].as_array().into_iter().flatten();
            let ids: Vec<String> = ids.filter_map(|letter| Some(letter["id"].as_str()?.to_owned())).collect();
            if ids.len() >= LETTERS {
                *self.letters.lock().expect("no panic while held") = ids;
                return;
            }
            assert!(started.elapsed() < PATIENCE, "waited in vain for {LETTERS} dead letters: {listed}");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn wait_answers(&self, more: usize) {
        let enough = self.answers.load(Ordering::Relaxed) + more;
        while self.answers.load(Ordering::Relaxed) < enough {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Sends one request with a unique key, and retries until it succeeds.
    async fn send(&self, route: &str, path: &str, body: &str, success: u16, through: Option<usize>) -> Response {
        self.send_expecting(route, path, body, Some(success), through).await
    }

    async fn send_expecting(
        &self,
        route: &str,
        path: &str,
        body: &str,
        success: Option<u16>,
        through: Option<usize>,
    ) -> Response {
        let key = format!("routes-{}", self.keys.fetch_add(1, Ordering::Relaxed));
        let method: hyper::Method = route.split(' ').next().unwrap_or_default().parse().expect("a method");
        let body = (!body.is_empty()).then(|| body.to_owned());
        let once = |node: &'a Node| {
            let (key, method, body) = (key.clone(), method.clone(), body.clone());
            async move {
                let client = node.client().with_timeout(ANSWER_TIMEOUT);
                client.send(method, path, &[("idempotency-key", key.as_str())], body).await.ok()
            }
        };
        self.insist(route, success, through, once).await
    }

    async fn insist<F: Future<Output = Option<Response>>>(
        &self,
        route: &str,
        success: Option<u16>,
        through: Option<usize>,
        once: impl Fn(&'a Node) -> F,
    ) -> Response {
        let (started, mut said) = (Instant::now(), "nothing".to_owned());
        while started.elapsed() < PATIENCE {
            let next = self.asked.fetch_add(1, Ordering::Relaxed);
            let node = &self.nodes[through.unwrap_or(next % self.nodes.len())];
            if let Some(answer) = once(node).await {
                self.answers.fetch_add(1, Ordering::Relaxed);
                self.description.check(route, &answer);
                match answer.status {
                    status if Some(status) == success => return answer,
                    429 | 503 | 504 => said = format!("{}: {}", node.name, answer.text()),
                    ..500 if success.is_none() => return answer,
                    other => panic!("{route} through {} was answered {other}: {}", node.name, answer.text()),
                }
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        panic!("{route} did not succeed within {PATIENCE:?}; at last {said}");
    }
}

/// Reads the headers and the first event of an endless stream.
async fn stream_head(node: &Node, path: String) -> Option<Response> {
    let address = node.url.strip_prefix("http://").expect("an address");
    let reading = async {
        let mut stream = TcpStream::connect(address).await.ok()?;
        let request = format!("GET {path} HTTP/1.1\r\nhost: {address}\r\naccept: text/event-stream\r\n\r\n");
        stream.write_all(request.as_bytes()).await.ok()?;
        let (mut got, mut part) = (String::new(), [0; 4096]);
        loop {
            let read = stream.read(&mut part).await.ok().filter(|read| *read > 0)?;
            got.push_str(&String::from_utf8_lossy(&part[..read]));
            let (head, body) = got.split_once("\r\n\r\n").unwrap_or_default();
            let is_problem = head.contains("application/problem+json") && body.ends_with('}');
            let has_begun = ["event: order.created\n", "event: snapshot\n"].iter().any(|first| body.contains(first));
            if has_begun || is_problem {
                return Some(response(head, body));
            }
        }
    };
    tokio::time::timeout(ANSWER_TIMEOUT, reading).await.ok().flatten()
}

fn response(head: &str, body: &str) -> Response {
    let mut lines = head.lines();
    let status = lines.next().and_then(|line| line.split(' ').nth(1)?.parse().ok()).expect("a status");
    let header = |line: &str| {
        let (name, value) = line.split_once(": ")?;
        Some((name.parse::<hyper::header::HeaderName>().ok()?, value.parse::<hyper::header::HeaderValue>().ok()?))
    };
    Response { status, headers: lines.filter_map(header).collect(), body: body.to_owned().into() }
}

/// The response descriptions in /openapi.json.
struct Description(Value);

impl Description {
    fn read() -> Self {
        Self(serde_json::from_str(openapi::whole()).expect("JSON"))
    }

    fn routes(&self) -> BTreeSet<String> {
        let paths = self.0["paths"].as_object().expect("paths").iter();
        let of_path = |(path, methods): (&String, &Value)| -> Vec<String> {
            let methods = methods.as_object().expect("methods").keys();
            methods.map(|method| format!("{} {path}", method.to_uppercase())).collect()
        };
        paths.flat_map(of_path).collect()
    }

    /// The routes that have no line in [`TABLE`].
    fn unlisted(&self) -> Vec<String> {
        self.routes().into_iter().filter(|route| TABLE.iter().all(|line| line.0 != route)).collect()
    }

    fn operation(&self, route: &str) -> &Value {
        let (method, path) = route.split_once(' ').expect("a method and a path");
        &self.0["paths"][path][method.to_lowercase()]
    }

    /// The lowest described status of a `GET` that requires no parameter.
    fn success_without_input(&self, route: &str) -> Option<u16> {
        let operation = self.operation(route);
        let mut parameters = operation["parameters"].as_array().into_iter().flatten();
        if !route.starts_with("GET ") || parameters.any(|parameter| parameter["required"] == true) {
            return None;
        }
        operation["responses"].as_object().expect("responses").keys().filter_map(|status| status.parse().ok()).min()
    }

    /// Panics unless the response matches the route's description.
    fn check(&self, route: &str, answer: &Response) {
        let operation = self.operation(route);
        let said = || format!("{route} was answered {}: {}", answer.status, answer.text());
        let described = operation["responses"].get(answer.status.to_string());
        let mut described = described.unwrap_or_else(|| panic!("the status is not described: {}", said()));
        if let Some(reference) = described["$ref"].as_str() {
            described = self.0.pointer(&reference[1..]).expect("a reference that leads somewhere");
        }
        self.check_headers(described, answer, &said);
        let Some(contents) = described["content"].as_object() else { return };
        let media = answer.header("content-type").unwrap_or_default();
        let content = contents.get(media.split(';').next().unwrap_or_default());
        let content = content.unwrap_or_else(|| panic!("`{media}` is not described: {}", said()));
        if answer.status >= 400 {
            let problem = answer.json();
            assert_eq!(problem["status"], answer.status, "{}", said());
            let codes = content["schema"]["properties"]["code"]["enum"].as_array().expect("codes");
            assert!(codes.contains(&problem["code"]), "the code is not described: {}", said());
        }
    }

    fn check_headers(&self, described: &Value, answer: &Response, said: &dyn Fn() -> String) {
        for (name, reference) in described["headers"].as_object().into_iter().flatten() {
            let pointer = reference["$ref"].as_str().expect("a reference");
            let is_required = self.0.pointer(&pointer[1..]).is_some_and(|header| header["required"] == true);
            assert!(!is_required || answer.headers.contains_key(name), "no header {name}: {}", said());
        }
    }
}
