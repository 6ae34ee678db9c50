//! The HTTP connection to a gateway: its address, the API key, and the timeouts.

use super::{Call, Error, Options, http::answer::too_many_requests};
use bytes::Bytes;
use hyper::{Method, Request, StatusCode, header};
use quorate_client::outbound::{BadUrl, Client, HttpUrl, Origin, Trust};
use quorate_runtime::config::{Invalid, Secret};
use quorate_telemetry::Traceparent;
use std::time::Duration;

const IDEMPOTENCY_KEY: &str = "idempotency-key";
const TRACEPARENT: &str = "traceparent";
const ONLY: &str = "it may contain only host, port and path";
/// Maximum length of a response in the log, in characters.
const LOGGED_CHARS_MAX: usize = 1000;

pub(crate) struct Connection {
    base: BaseUrl,
    api_key: Secret,
    bearer: header::HeaderValue,
    /// Further headers of every request.
    headers: &'static [(&'static str, &'static str)],
    client: Client,
    request_timeout: Duration,
}

impl Connection {
    /// Connects when the first request is sent.
    pub fn new(
        options: &Options,
        trust: Trust,
        headers: &'static [(&'static str, &'static str)],
    ) -> Result<Self, Invalid> {
        if let Some(problem) = options.problems().into_iter().next() {
            return Err(problem);
        }
        let keys = ["gateway.kind", "gateway.base_url", "gateway.api_key"];
        let incomplete = || Invalid::new(&keys, "not an http gateway", "set all three");
        let base = options.address().and_then(|url| BaseUrl::parse(url).ok()).ok_or_else(incomplete)?;
        let api_key = options.api_key.clone().ok_or_else(incomplete)?;
        let bearer = bearer(&api_key).ok_or_else(incomplete)?;
        let client = Client::new(trust, options.connect_timeout).with_proxies();
        Ok(Self { base, api_key, bearer, headers, client, request_timeout: options.request_timeout })
    }

    /// Sends a call once. A POST carries `key` as its idempotency key. A 429 is an error.
    pub async fn exchange(&self, key: &str, call: Call) -> Result<(StatusCode, Bytes), Error> {
        let limit = self.request_timeout;
        let exchange = tokio::time::timeout(limit, self.client.exchange_with_headers(self.request(key, call)?)).await;
        let late = |_| Error::Unanswered(format!("the gateway did not answer within {limit:?}"));
        let (status, headers, body) =
            exchange.map_err(late)?.map_err(|error| Error::Unanswered(format!("the gateway: {error}")))?;
        if status == StatusCode::TOO_MANY_REQUESTS {
            let seconds = headers.get(header::RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
            let body = serde_json::from_slice(&body).unwrap_or_default();
            return Err(too_many_requests(&body, seconds.map(Duration::from_secs)));
        }
        Ok((status, body))
    }

    /// Like [`Self::exchange`]. A body that is no JSON becomes `null`.
    pub async fn exchange_json(&self, key: &str, call: Call) -> Result<(StatusCode, serde_json::Value), Error> {
        let (status, body) = self.exchange(key, call).await?;
        Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
    }

    pub fn host(&self) -> &str {
        &self.base.origin.host
    }

    /// The beginning of a response's text, for the log. A gateway may quote the API key that it refuses.
    pub fn for_the_log(&self, text: &str) -> String {
        text.replace(self.api_key.expose(), "[API key]").chars().take(LOGGED_CHARS_MAX).collect()
    }

    fn request(&self, key: &str, call: Call) -> Result<Request<Bytes>, Error> {
        let uri = format!("{}{}{}", self.base.origin.url(), self.base.prefix, call.path);
        let mut request = Request::builder()
            .method(call.method.clone())
            .uri(uri)
            .header(header::ACCEPT, "application/json")
            .header(header::AUTHORIZATION, self.bearer.clone());
        for (name, value) in self.headers {
            request = request.header(*name, *value);
        }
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
