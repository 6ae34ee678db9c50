//! A card gateway over HTTP/1.1 with an API like Stripe's: requests are forms, responses are JSON, and
//! every change has an idempotency key.
//!
//! ```text
//! request ─▶ call (path and form) ─▶ outbound (connections, timeouts) ─▶ answer (its meaning)
//! ```
//!
//! It sends each request once ([`quorate_client::outbound`]). The runtime makes the retries, under the same key.

mod answer;
mod call;

pub use call::Call;

use super::{Error, Options, PaymentGateway};
use crate::gateway::messages::{GatewayRequest, GatewayResponse};
use bytes::Bytes;
use hyper::{Method, Request, StatusCode, header};
use quorate_client::outbound::{BadUrl, Client, HttpUrl, Origin, Trust};
use quorate_runtime::config::{Invalid, Secret};
use quorate_telemetry::Traceparent;
use std::time::Duration;

const IDEMPOTENCY_KEY: &str = "idempotency-key";
const TRACEPARENT: &str = "traceparent";
const ONLY: &str = "it may contain only host, port and path";

/// The client for one gateway. Requests run concurrently.
pub struct HttpGateway {
    base: BaseUrl,
    bearer: header::HeaderValue,
    client: Client,
    request_timeout: Duration,
}

impl HttpGateway {
    /// Connects when the first request is sent. An `https` gateway needs a certificate signed by an
    /// authority in `trust`.
    ///
    /// # Errors
    /// The first of [`Options::problems`].
    pub fn new(options: &Options, trust: Trust) -> Result<Self, Invalid> {
        if let Some(problem) = options.problems().into_iter().next() {
            return Err(problem);
        }
        let incomplete = || {
            Invalid::new(
                &["gateway.kind", "gateway.base_url", "gateway.api_key"],
                "not an http gateway",
                "set all three",
            )
        };
        let base = options.base_url.as_deref().and_then(|url| BaseUrl::parse(url).ok()).ok_or_else(incomplete)?;
        let bearer = options.api_key.as_ref().and_then(bearer).ok_or_else(incomplete)?;
        let client = Client::new(trust, options.connect_timeout);
        Ok(Self { base, bearer, client, request_timeout: options.request_timeout })
    }

    fn request(&self, key: &str, call: Call) -> Result<Request<Bytes>, Error> {
        let uri = format!("{}{}{}", self.base.origin.url(), self.base.prefix, call.path);
        let mut request = Request::builder()
            .method(call.method.clone())
            .uri(uri)
            .header(header::ACCEPT, "application/json")
            .header(header::AUTHORIZATION, self.bearer.clone());
        if let Some(trace) = Traceparent::current() {
            request = request.header(TRACEPARENT, trace.to_string());
        }
        if call.method == Method::POST {
            let form = "application/x-www-form-urlencoded";
            request = request.header(header::CONTENT_TYPE, form).header(IDEMPOTENCY_KEY, key);
        }
        request.body(call.form.into_body()).map_err(|error| Error::Fatal(format!("cannot be sent: {error}")))
    }
}

impl PaymentGateway for HttpGateway {
    async fn attempt(&self, request: &GatewayRequest, _: u32) -> Result<GatewayResponse, Error> {
        let mut answer = Ok(GatewayResponse::NotFound);
        for call in Call::all(request)? {
            answer = self.call(request, call).await;
            if answer != Ok(GatewayResponse::NotFound) {
                break;
            }
        }
        answer
    }
}

/// Makes the calls of [`HttpGateway`] without a network, for simulated gateways. `send` carries out a call and returns
/// the status and the body.
///
/// # Errors
/// As [`PaymentGateway::attempt`].
pub fn attempt_through(
    request: &GatewayRequest,
    mut send: impl FnMut(Call) -> (u16, Bytes),
) -> Result<GatewayResponse, Error> {
    let mut answer = Ok(GatewayResponse::NotFound);
    for call in Call::all(request)? {
        let (status, body) = send(call);
        let status = StatusCode::from_u16(status).map_err(|error| Error::Unanswered(error.to_string()))?;
        answer = answer::classify(request, status, &body);
        if answer != Ok(GatewayResponse::NotFound) {
            break;
        }
    }
    answer
}

impl HttpGateway {
    async fn call(&self, request: &GatewayRequest, call: Call) -> Result<GatewayResponse, Error> {
        let outgoing = self.request(&request.key, call)?;
        let limit = self.request_timeout;
        let exchange = tokio::time::timeout(limit, self.client.exchange(outgoing)).await;
        let late = |_| Error::Unanswered(format!("the gateway did not answer within {limit:?}"));
        let lost = |error| Error::Unanswered(format!("the gateway: {error}"));
        let (status, body) = exchange.map_err(late)?.map_err(lost)?;
        let answer = answer::classify(request, status, &body);
        if let Err(Error::Fatal(why)) = &answer {
            // An operator must fix this. The payment waits until then.
            let body = String::from_utf8_lossy(&body[..body.len().min(500)]);
            tracing::warn!(key = %request.key, operation = %request.operation, %body, "{why}");
        }
        answer
    }
}

/// The address of a gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BaseUrl {
    origin: Origin,
    /// The path before `/v1`: empty, or `/…` without a trailing slash.
    prefix: String,
}

impl BaseUrl {
    /// The error says why `url` is not a base URL.
    pub fn parse(url: &str) -> Result<Self, String> {
        let address = HttpUrl::parse(url).map_err(|bad| match bad {
            BadUrl::Credentials => "credentials go into `gateway.api_key`".to_owned(),
            BadUrl::Fragment => ONLY.to_owned(),
            other => other.to_string(),
        })?;
        let HttpUrl { origin, path_and_query } = address;
        match path_and_query.contains('?') {
            true => Err(ONLY.to_owned()),
            false => Ok(Self { origin, prefix: path_and_query.trim_end_matches('/').to_owned() }),
        }
    }
}

/// The `Authorization` header; `None` for a key that is not valid in a header.
pub(super) fn bearer(key: &Secret) -> Option<header::HeaderValue> {
    let key = key.expose();
    if key.is_empty() || !key.bytes().all(|byte| byte.is_ascii_graphic()) {
        return None;
    }
    let mut value = header::HeaderValue::from_str(&format!("Bearer {key}")).ok()?;
    // Keeps the key out of debug output.
    value.set_sensitive(true);
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_may_have_a_path_and_no_port() {
        let parsed =
            |url: &str| BaseUrl::parse(url).map(|base| (base.origin.address(), base.prefix)).expect("a base URL");
        assert_eq!(parsed("http://pay.example"), ("pay.example:80".into(), String::new()));
        assert_eq!(parsed("http://127.0.0.1:8443/stripe/"), ("127.0.0.1:8443".into(), "/stripe".into()));
        assert_eq!(parsed("https://[::1]/a/b"), ("[::1]:443".into(), "/a/b".into()));
    }
}
