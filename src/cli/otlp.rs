//! Sends the spans of this process to an OpenTelemetry collector (OTLP over HTTP, protobuf).

mod variables;

pub(super) use variables::Variables;

use crate::config::without_credentials;
use bytes::Bytes;
use hyper::{Request, Response};
use opentelemetry::{
    KeyValue,
    trace::{SpanKind, TracerProvider as _},
};
use opentelemetry_http::{HttpClient, HttpError};
use opentelemetry_otlp::{Protocol, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::{
    Resource,
    error::OTelSdkResult,
    resource::TelemetryResourceDetector,
    trace::{SdkTracerProvider, SpanData, SpanExporter},
};
use quorate_client::outbound::{Client, HttpUrl, Trust};
use quorate_telemetry::{__private::program, Exporter};
use std::{
    fmt,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use tokio::runtime::{self, Runtime};
use tracing_subscriber::{Layer, filter::Targets};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest wait for the collector when the node ends.
const LAST_MAX: Duration = Duration::from_secs(2);

/// The spans that are not sent yet. [`Spans::send_last`] must be called before the process ends.
pub(super) struct Spans(SdkTracerProvider);

impl Spans {
    pub fn send_last(&self) {
        if let Err(error) = self.0.shutdown_with_timeout(LAST_MAX) {
            tracing::warn!(%error, "the last spans did not reach the OpenTelemetry collector");
        }
    }
}

/// Exports the spans of the node `name`, if `setting` or the variables ask for it. `setting` is `telemetry.otlp_endpoint`.
pub(super) fn start(
    setting: Option<&str>,
    variables: &mut Variables,
    name: &str,
) -> Result<Option<(Exporter, Spans)>, String> {
    if let Some(endpoint) = setting
        && let Err(why) = HttpUrl::parse(endpoint)
    {
        return Err(format!("`telemetry.otlp_endpoint` = {}: {why}", without_credentials(endpoint)));
    }
    let Some(url) = variables.traces_url(setting) else { return Ok(None) };
    let failed = |error: &dyn fmt::Display| format!("cannot send traces to {}: {error}", without_credentials(&url));
    let runtime = runtime::Builder::new_current_thread().enable_all().build().map_err(|error| failed(&error))?;
    let client = Client::new(Trust::system(), CONNECT_TIMEOUT);
    let sender = Sender { client, runtime, is_failing: AtomicBool::new(false) };
    let exporter = opentelemetry_otlp::SpanExporter::builder()
        .with_http()
        .with_http_client(sender)
        .with_protocol(Protocol::HttpBinary)
        .with_endpoint(&url)
        .with_headers(variables.headers())
        .build()
        .map_err(|error| failed(&error))?;
    let attributes = variables.attributes(program::name(), name);
    let resource = Resource::builder_empty()
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_attributes(attributes.into_iter().map(|(key, value)| KeyValue::new(key, value)));
    let provider = SdkTracerProvider::builder()
        .with_batch_exporter(Named(exporter))
        .with_resource(resource.build())
        .with_sampler(variables.sampler())
        .build();
    let layer = tracing_opentelemetry::layer()
        .with_tracer(provider.tracer("quorate"))
        .with_location(false)
        .with_threads(false)
        .with_tracked_inactivity(false)
        .with_filter(Targets::new().with_target("quorate", tracing::Level::DEBUG));
    Ok(Some((layer.boxed(), Spans(provider))))
}

/// The connection to the collector. The SDK sends from a thread of its own, without a tokio runtime.
struct Sender {
    client: Client,
    runtime: Runtime,
    is_failing: AtomicBool,
}

impl fmt::Debug for Sender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sender")
    }
}

#[async_trait::async_trait]
impl HttpClient for Sender {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let exchange = async { tokio::time::timeout(REQUEST_TIMEOUT, self.client.exchange(request)).await };
        let answer = self.runtime.block_on(exchange).map_err(HttpError::from).and_then(|answer| Ok(answer?));
        let problem = match &answer {
            Ok((status, _)) if status.is_success() => None,
            Ok((status, _)) => Some(format!("it answers {status}")),
            Err(error) => Some(error.to_string()),
        };
        let was_failing = self.is_failing.swap(problem.is_some(), Ordering::Relaxed);
        match problem {
            Some(problem) if !was_failing => tracing::warn!("the OpenTelemetry collector gets no traces: {problem}"),
            None if was_failing => tracing::info!("the OpenTelemetry collector gets traces again"),
            _ => {}
        }
        let (status, body) = answer?;
        let mut response = Response::new(body);
        *response.status_mut() = status;
        Ok(response)
    }
}

/// Names the spans of requests as OpenTelemetry's conventions ask for: `POST /v1/orders`.
#[derive(Debug)]
struct Named(opentelemetry_otlp::SpanExporter);

impl SpanExporter for Named {
    fn export(&self, mut batch: Vec<SpanData>) -> impl Future<Output = OTelSdkResult> + Send {
        for span in batch.iter_mut().filter(|span| span.name == "request") {
            let value = |key: &str| {
                let found = span.attributes.iter().find(|attribute| attribute.key.as_str() == key);
                found.map(|attribute| attribute.value.as_str().into_owned())
            };
            if let (Some(method), Some(route)) = (value("method"), value("route")) {
                span.name = format!("{method} {route}").into();
            }
            span.span_kind = SpanKind::Server;
        }
        self.0.export(batch)
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.0.shutdown_with_timeout(timeout)
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.0.force_flush()
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.0.set_resource(resource);
    }
}
