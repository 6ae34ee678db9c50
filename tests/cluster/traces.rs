//! One order is one trace, whichever nodes work on it. The variables of OpenTelemetry say where it goes.

use crate::harness::{Cluster, PATIENCE, shared_turn, wait_until};
use axum::{Router, body::Bytes, extract::State, http::StatusCode, routing::post};
use opentelemetry_proto::tonic::{
    collector::trace::v1::ExportTraceServiceRequest, common::v1::any_value::Value, resource::v1::Resource,
};
use parking_lot::Mutex;
use prost::Message;
use quorate_test_gateway::{Fault, Gateway};
use serde_json::json;
use std::{collections::BTreeSet, ffi::OsStr, sync::Arc};
use tokio::net::TcpListener;

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const CLIENT: &str = "00f067aa0ba902b7";
const SKUS: usize = 8;

/// A span that a node has sent.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Span {
    id: String,
    parent: String,
    name: String,
    node: String,
}

/// The spans of [`TRACE`] that the collector has received.
type Received = Arc<Mutex<BTreeSet<Span>>>;

async fn collect(State(received): State<Received>, body: Bytes) -> StatusCode {
    let Ok(request) = ExportTraceServiceRequest::decode(body) else { return StatusCode::BAD_REQUEST };
    for of_node in request.resource_spans {
        let node = attribute(of_node.resource.as_ref(), "service.instance.id");
        let spans = of_node.scope_spans.into_iter().flat_map(|scope| scope.spans);
        for span in spans.filter(|span| hex(&span.trace_id) == TRACE) {
            let (id, parent) = (hex(&span.span_id), hex(&span.parent_span_id));
            received.lock().insert(Span { id, parent, name: span.name, node: node.clone() });
        }
    }
    StatusCode::OK
}

fn attribute(resource: Option<&Resource>, key: &str) -> String {
    let attributes = resource.into_iter().flat_map(|resource| &resource.attributes);
    let found = attributes.filter(|attribute| attribute.key == key).find_map(|found| found.value.as_ref());
    match found.and_then(|found| found.value.as_ref()) {
        Some(Value::StringValue(name)) => name.clone(),
        other => panic!("`{key}` is no text: {other:?}"),
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[tokio::test]
async fn an_order_is_one_trace_from_its_client_to_the_card_gateway() {
    let _turn = shared_turn().await;
    let received = Received::default();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let endpoint = format!("telemetry.otlp_endpoint=http://{}", listener.local_addr().expect("an address"));
    let collector = Router::new().route("/v1/traces", post(collect)).with_state(received.clone());
    let collecting = tokio::spawn(async move { axum::serve(listener, collector).await });
    let gateway = Gateway::open(|_, _| Fault::None).await.expect("a port");

    let mut settings = gateway.settings().to_vec();
    settings.extend([endpoint, "telemetry.filter=warn,openraft=off,quorate=debug".to_owned()]);
    let arguments: Vec<&str> = settings.iter().flat_map(|setting| ["--set", setting.as_str()]).collect();
    let cluster = Cluster::plan(3, &arguments);
    // The standard variable of OpenTelemetry's SDK, in milliseconds.
    cluster.nodes().iter().for_each(|node| node.start(&[], &[("OTEL_BSP_SCHEDULE_DELAY", OsStr::new("50"))]));
    cluster.wait_ready("after the first start").await;

    let node = cluster.node(0);
    let sku = |number: usize| format!("sku-{number}");
    for number in 0..SKUS {
        assert_eq!(node.put(&format!("/v1/inventory/{}", sku(number)), &json!({"on_hand": 1})).await.status, 200);
    }
    let items: Vec<_> = (0..SKUS).map(|number| json!({"sku": sku(number), "quantity": 1, "unit_price": 5})).collect();
    let order = json!({"customer_id": "ada", "currency": "EUR", "payment_method": "pm_card_ok", "items": items});
    let traceparent = format!("00-{TRACE}-{CLIENT}-01");
    let headers = [("idempotency-key", "traced"), ("traceparent", traceparent.as_str()), ("prefer", "wait=30")];
    let placed = node.post("/v1/orders", &order, &headers).await;
    assert_eq!(placed.json()["status"], "confirmed", "{}", placed.text());
    assert!(gateway.traceparent().contains(TRACE), "{}", gateway.traceparent());

    let expected = ["POST /v1/orders", "ask", "command", "decide", "commit", "apply", "tell", "task", "attempt"]
        .map(str::to_owned);
    let is_whole = || async {
        let spans = received.lock();
        let ids: BTreeSet<&str> = spans.iter().map(|span| span.id.as_str()).chain([CLIENT]).collect();
        let names: BTreeSet<&String> = spans.iter().map(|span| &span.name).collect();
        expected.iter().all(|name| names.contains(name)) && spans.iter().all(|span| ids.contains(span.parent.as_str()))
    };
    wait_until("the collector has every span and the parent of each", PATIENCE, is_whole).await;

    let nodes: BTreeSet<String> = received.lock().iter().map(|span| span.node.clone()).collect();
    assert!(nodes.len() > 1, "{nodes:?}");
    for node in cluster.nodes().iter().filter(|node| nodes.contains(&node.name)) {
        wait_until("each log names the trace", PATIENCE, || async { node.log_text().contains(TRACE) }).await;
    }
    collecting.abort();
}

#[tokio::test]
async fn the_variables_of_opentelemetry_start_and_stop_the_export_and_name_the_service() {
    let _turn = shared_turn().await;
    let services = Arc::new(Mutex::new(BTreeSet::new()));
    let note_service = async |State(services): State<Arc<Mutex<BTreeSet<String>>>>, body: Bytes| {
        let sent = ExportTraceServiceRequest::decode(body).expect("spans").resource_spans;
        services.lock().extend(sent.iter().map(|spans| attribute(spans.resource.as_ref(), "service.name")));
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let endpoint = format!("http://{}", listener.local_addr().expect("an address"));
    let collector = Router::new().route("/v1/traces", post(note_service)).with_state(services.clone());
    let collecting = tokio::spawn(async move { axum::serve(listener, collector).await });

    let cluster = Cluster::plan(3, &[]);
    let own =
        [("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"), ("OTEL_SDK_DISABLED", "True"), ("OTEL_TRACES_EXPORTER", "none")];
    for (number, (node, own)) in cluster.nodes().iter().zip(own).enumerate() {
        let attributes = format!("service.name=till-{number}");
        let variables = [
            ("OTEL_BSP_SCHEDULE_DELAY", "50"),
            ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.as_str()),
            ("OTEL_RESOURCE_ATTRIBUTES", attributes.as_str()),
            own,
        ];
        node.start(&[], &variables.map(|(name, value)| (name, OsStr::new(value))));
    }
    cluster.wait_ready("with the variables").await;
    for node in cluster.nodes() {
        assert_eq!(node.http_get("/v1/orders").await.status, 200);
    }
    // A node that stops sends its last spans.
    futures::future::join_all(cluster.nodes().iter().map(|node| node.terminate())).await;
    assert_eq!(*services.lock(), BTreeSet::from(["till-0".to_owned()]));
    let log = cluster.node(0).log_text();
    assert!(log.contains("`grpc` in OTEL_EXPORTER_OTLP_PROTOCOL is ignored"), "{log}");
    collecting.abort();
}
