//! A small HTTP/1.1 client for one node. It keeps one connection alive, and sends and receives JSON. Bodies that are
//! too large for memory are streamed ([`Client::download`], [`Client::upload`]).
//!
//! It never follows redirects, never uses a proxy, and never repeats a request by itself: only the caller knows whether
//! that is safe. A caller that repeats a write keeps its [`Attempts`].

mod outcome;
mod stream;

pub use outcome::Attempts;
pub use stream::{Answer, Download};

use crate::outbound::{Origin, Trust};
use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{
    HeaderMap, Method, Request,
    body::Incoming,
    client::conn::http1::{self, SendRequest},
    header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST},
    http::request,
};
use hyper_util::rt::TokioIo;
use std::time::Duration;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    sync::Mutex,
};

/// Longest response body that is read, in bytes.
const BODY_BYTES_MAX: usize = 64 << 20;
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

/// The reason why a request has no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The text is not the URL of a node.
    #[error("`{url}` is not a node's address: {reason}; write it as http://127.0.0.1:8080")]
    BadUrl {
        /// The text as it was given.
        url: String,
        /// Says what is wrong with it.
        reason: String,
    },
    /// A path or header that cannot be sent, or a body that cannot be read.
    #[error("the request cannot be sent: {0}")]
    BadRequest(String),
    /// Nothing was sent.
    #[error("cannot reach {url}: {reason}")]
    Unreachable {
        /// The base URL of the node.
        url: String,
        /// The error from connecting, TLS included.
        reason: String,
    },
    /// The request may have been carried out.
    #[error("{url} did not answer within {}", humantime(*.after))]
    TimedOut {
        /// The base URL of the node.
        url: String,
        /// The timeout that ran out.
        after: Duration,
    },
    /// The request may have been carried out.
    #[error("the connection to {url} broke: {reason}")]
    Broken {
        /// The base URL of the node.
        url: String,
        /// The error from sending the request or reading the response.
        reason: String,
    },
}

fn humantime(duration: Duration) -> String {
    format!("{duration:?}")
}

/// The response of a node, with its whole body.
#[derive(Debug, Clone)]
pub struct Response {
    /// The HTTP status code. It can be that of an error.
    pub status: u16,
    /// The headers as the node sent them.
    pub headers: HeaderMap,
    /// The whole body; at most 64 MiB.
    pub body: Bytes,
}

impl Response {
    /// The body as JSON; `Null` if it is not JSON.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    /// The body as text. Invalid UTF-8 becomes U+FFFD.
    #[must_use]
    pub fn text(&self) -> std::borrow::Cow<'_, str> {
        String::from_utf8_lossy(&self.body)
    }

    /// The first value of a header; `None` if it is absent or not visible ASCII.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// True for a status from 200 to 299.
    #[must_use]
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// The pause before a request is sent again that has got 429 `refusals` times in a row.
    ///
    /// It is the time in `Retry-After`, at most a minute, and a share of a spread that grows from 1 to 4 seconds.
    /// `jitter` is that share, from 0 to 1. Pass a random number, so that clients do not return together.
    #[must_use]
    pub fn retry_pause(&self, refusals: u32, jitter: f64) -> Duration {
        let asked_seconds: u64 = self.header("retry-after").and_then(|text| text.parse().ok()).unwrap_or(1);
        let spread_seconds = f64::from(refusals.clamp(1, 4));
        let jitter = Duration::try_from_secs_f64(spread_seconds * jitter.clamp(0.0, 1.0)).unwrap_or_default();
        Duration::from_secs(asked_seconds.min(60)) + jitter
    }
}

/// The URL without its path, as `http://host:port` or `https://host:port`.
///
/// # Errors
/// [`Error::BadUrl`].
pub fn base_url(url: &str) -> Result<String, Error> {
    origin(url).map(|origin| origin.url())
}

/// The URL of a member whose address is in the answer of the node at `url`. All nodes of a cluster use HTTPS, or none.
///
/// # Errors
/// [`Error::BadUrl`].
pub fn member_url(url: &str, address: &str) -> Result<String, Error> {
    let scheme = if origin(url)?.is_https { "https" } else { "http" };
    base_url(&format!("{scheme}://{address}"))
}

fn bad_url(url: &str, reason: &str) -> Error {
    Error::BadUrl { url: url.to_owned(), reason: reason.to_owned() }
}

/// The origin of a URL, without its path. `http://` if there is no scheme.
///
/// Only the authority goes to a parser: `Uri` refuses `host:8080/path`, and `url` takes its host for a scheme.
fn origin(url: &str) -> Result<Origin, Error> {
    let bad = |reason: &str| bad_url(url, reason);
    let (is_https, rest) = match url.split_once("://") {
        Some(("http", rest)) => (false, rest),
        Some(("https", rest)) => (true, rest),
        Some(_) => return Err(bad("unknown scheme")),
        None => (false, url),
    };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let parsed: hyper::http::uri::Authority = authority.parse().map_err(|_| bad("no host and port in it"))?;
    if authority.contains('@') {
        return Err(bad("credentials go into --token"));
    }
    Origin::of(is_https, &parsed).ok_or_else(|| bad("its port is none"))
}

/// A connection to a node, with or without TLS.
trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Connection for S {}

/// A token that debug output does not show.
#[derive(Clone)]
struct Token(String);

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("<redacted>")
    }
}

/// A client for one node. It keeps one connection. For parallel requests, use clones: each opens its own connection.
#[derive(Debug)]
pub struct Client {
    origin: Origin,
    trust: Trust,
    token: Option<Token>,
    timeout: Duration,
    idle: Mutex<Option<SendRequest<Full<Bytes>>>>,
}

impl Clone for Client {
    fn clone(&self) -> Self {
        Self {
            origin: self.origin.clone(),
            trust: self.trust.clone(),
            token: self.token.clone(),
            timeout: self.timeout,
            idle: Mutex::new(None),
        }
    }
}

impl Client {
    /// Creates a client. It connects when the first request is sent.
    ///
    /// # Errors
    /// [`Error::BadUrl`].
    pub fn new(url: &str) -> Result<Self, Error> {
        let (origin, trust) = (origin(url)?, Trust::system());
        Ok(Self { origin, trust, token: None, timeout: TIMEOUT_DEFAULT, idle: Mutex::new(None) })
    }

    /// Sends `Authorization: Bearer …` with every request.
    #[must_use]
    pub fn with_token(mut self, token: Option<&str>) -> Self {
        self.token = token.map(|token| Token(token.to_owned()));
        self
    }

    /// Sets whom to trust if the node uses HTTPS. By default, the authorities of this system.
    #[must_use]
    pub fn with_trust(mut self, trust: Trust) -> Self {
        self.trust = trust;
        self
    }

    /// Timeout for a whole response (30 s by default). For a download or an upload, the longest time without progress.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// `http://host:port`, or `https://…`.
    #[must_use]
    pub fn url(&self) -> String {
        self.origin.url()
    }

    /// The value of the header `Host`.
    #[must_use]
    pub fn host(&self) -> String {
        self.origin.host_header()
    }

    /// # Errors
    /// There is no response. A response of any status is `Ok`.
    pub async fn get(&self, path: &str) -> Result<Response, Error> {
        self.send(Method::GET, path, &[], None).await
    }

    /// # Errors
    /// As [`Self::get`].
    pub async fn post(
        &self,
        path: &str,
        json: &serde_json::Value,
        headers: &[(&str, &str)],
    ) -> Result<Response, Error> {
        self.send(Method::POST, path, headers, Some(json.to_string())).await
    }

    /// # Errors
    /// As [`Self::get`].
    pub async fn put(&self, path: &str, json: &serde_json::Value, headers: &[(&str, &str)]) -> Result<Response, Error> {
        self.send(Method::PUT, path, headers, Some(json.to_string())).await
    }

    /// # Errors
    /// As [`Self::get`].
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        json: Option<String>,
    ) -> Result<Response, Error> {
        let request = self.request(method, path, headers, json)?;
        let exchange = tokio::time::timeout(self.timeout, self.exchange(request)).await;
        exchange.unwrap_or_else(|_| Err(self.timed_out(self.timeout)))
    }

    fn request(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        json: Option<String>,
    ) -> Result<Request<Full<Bytes>>, Error> {
        let mut request = self.head(method, path, headers);
        if json.is_some() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        let body = Full::new(Bytes::from(json.unwrap_or_default()));
        request.body(body).map_err(|error| Error::BadRequest(error.to_string()))
    }

    /// The request without its body and content type.
    fn head(&self, method: Method, path: &str, headers: &[(&str, &str)]) -> request::Builder {
        let mut request = Request::builder().method(method).uri(path).header(HOST, self.host()).header(ACCEPT, "*/*");
        if let Some(token) = &self.token {
            request = request.header(AUTHORIZATION, format!("Bearer {}", token.0));
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        request
    }

    fn exchange(&self, request: Request<Full<Bytes>>) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(async move {
            let mut connection = self.connection().await?;
            let response = connection.send_request(request).await.map_err(|error| self.broken(&error))?;
            let response = self.whole(response).await?;
            *self.idle.lock().await = Some(connection);
            Ok(response)
        })
    }

    /// Reads the whole body, up to the limit.
    async fn whole(&self, response: hyper::Response<Incoming>) -> Result<Response, Error> {
        let (head, body) = response.into_parts();
        let body = Limited::new(body, BODY_BYTES_MAX).collect().await.map_err(|error| self.broken(&*error))?;
        Ok(Response { status: head.status.as_u16(), headers: head.headers, body: body.to_bytes() })
    }

    /// The idle connection if the node still holds it open, or a new one.
    async fn connection(&self) -> Result<SendRequest<Full<Bytes>>, Error> {
        if let Some(mut connection) = self.idle.lock().await.take()
            && connection.ready().await.is_ok()
        {
            return Ok(connection);
        }
        let stream = self.dial().await?;
        let (sender, connection) =
            http1::handshake(TokioIo::new(stream)).await.map_err(|error| self.unreachable(&error))?;
        // The task ends with the sender. Its errors reach the caller that waits for the response.
        #[expect(clippy::disallowed_methods, reason = "the end of the task fails the request")]
        tokio::spawn(connection);
        Ok(sender)
    }

    async fn dial(&self) -> Result<Box<dyn Connection>, Error> {
        let stream = TcpStream::connect(self.origin.address()).await.map_err(|error| self.unreachable(&error))?;
        // Small requests and responses alternate, so waiting to fill a packet would only delay them.
        stream.set_nodelay(true).map_err(|error| self.unreachable(&error))?;
        if !self.origin.is_https {
            return Ok(Box::new(stream));
        }
        let secured = self.trust.secure(&self.origin.host, stream).await;
        secured.map(|stream| Box::new(stream) as _).map_err(|reason| Error::Unreachable { url: self.url(), reason })
    }

    fn unreachable(&self, error: &dyn std::error::Error) -> Error {
        Error::Unreachable { url: self.url(), reason: error.to_string() }
    }

    fn broken(&self, error: &dyn std::error::Error) -> Error {
        Error::Broken { url: self.url(), reason: error.to_string() }
    }

    fn timed_out(&self, after: Duration) -> Error {
        Error::TimedOut { url: self.url(), after }
    }
}

/// Encodes `text` as one segment of a path.
#[must_use]
pub fn segment(text: &str) -> String {
    let plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.~".contains(byte);
    text.bytes().map(|byte| if plain(&byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use axum::{Router, routing};
    use tokio::net::TcpListener;

    pub(crate) async fn serve(router: Router) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        tokio::spawn(async move { axum::serve(listener, router).await });
        format!("http://{address}")
    }

    #[test]
    fn urls_lose_their_path_and_members_have_the_scheme_of_the_node_that_lists_them() {
        assert_eq!(base_url("http://127.0.0.1:8080/x?y"), Ok("http://127.0.0.1:8080".into()));
        assert_eq!(base_url("localhost:1"), Ok("http://localhost:1".into()));
        assert_eq!(base_url("https://[::1]"), Ok("https://[::1]:443".into()));
        assert_eq!(member_url("https://a", "10.0.0.2:8080"), Ok("https://10.0.0.2:8080".into()));
        assert_eq!(member_url("a:1", "b:2"), Ok("http://b:2".into()));
        let proxy = Client::new("https://shop.example/x").expect("a URL");
        assert_eq!((proxy.url(), proxy.host()), ("https://shop.example:443".into(), "shop.example".into()));
        for bad in ["", "a:99999", "http://a:8o", "ftp://a", "http://", "http://u:p@a:1", "http://a b"] {
            assert!(matches!(base_url(bad), Err(Error::BadUrl { .. })), "{bad}");
        }
    }

    #[test]
    fn segments_cannot_leave_their_place() {
        assert_eq!(segment("a/b?c%"), "a%2Fb%3Fc%25");
        assert_eq!(segment("ord_1-x.y~"), "ord_1-x.y~");
    }

    #[tokio::test]
    async fn requests_share_a_connection_and_carry_headers_and_body() {
        use axum::extract::ConnectInfo;
        let route = routing::post(
            |ConnectInfo(peer): ConnectInfo<std::net::SocketAddr>, headers: HeaderMap, body: String| async move {
                let header =
                    |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or("none").to_owned();
                format!("{peer} {} {} {body}", header("authorization"), header("x-a"))
            },
        );
        let router = Router::new().route("/echo", route);
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        tokio::spawn(async move {
            axum::serve(listener, router.into_make_service_with_connect_info::<std::net::SocketAddr>()).await
        });
        let client = Client::new(&url).expect("a url").with_token(Some("t"));
        let body = serde_json::json!({"k": 1});
        let first = client.post("/echo", &body, &[("x-a", "b")]).await.expect("an answer");
        let second = client.post("/echo", &body, &[("x-a", "b")]).await.expect("an answer");
        assert_eq!(first.status, 200);
        assert!(first.text().ends_with("Bearer t b {\"k\":1}"), "{}", first.text());
        assert_eq!(first.text(), second.text(), "the peer's port is in it: one connection for both");
        let of_clone = client.clone().post("/echo", &body, &[("x-a", "b")]).await.expect("an answer");
        assert!(of_clone.text().ends_with("Bearer t b {\"k\":1}") && of_clone.text() != first.text());
    }

    #[tokio::test]
    async fn a_closed_connection_is_replaced() {
        let router = Router::new().route("/", routing::get(|| async { ([("connection", "close")], "x") }));
        let client = Client::new(&serve(router).await).expect("a url");
        for _ in 0..3 {
            assert_eq!(client.get("/").await.expect("an answer").text(), "x");
        }
    }

    #[tokio::test]
    async fn nobody_there_and_nobody_answering_are_told_apart() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let silent = format!("http://{}", listener.local_addr().expect("an address"));
        let client = Client::new(&silent).expect("a url").with_timeout(Duration::from_millis(50));
        assert!(matches!(client.get("/").await, Err(Error::TimedOut { .. })));
        drop(listener);
        let client = Client::new(&silent).expect("a url");
        assert!(matches!(client.get("/").await, Err(Error::Unreachable { .. })));
    }
}

#[cfg(test)]
mod pause_tests {
    use super::{Bytes, Duration, HeaderMap, Response};

    fn refusal(retry_after: &'static str) -> Response {
        let mut headers = HeaderMap::new();
        headers.insert("retry-after", hyper::header::HeaderValue::from_static(retry_after));
        Response { status: 429, headers, body: Bytes::new() }
    }

    #[test]
    fn retry_pause_follows_the_header_and_grows_to_a_limit() {
        assert_eq!(refusal("2").retry_pause(1, 0.0), Duration::from_secs(2));
        assert_eq!(refusal("2").retry_pause(1, 1.0), Duration::from_secs(3));
        assert_eq!(refusal("2").retry_pause(100, 1.0), Duration::from_secs(6));
        assert_eq!(refusal("tomorrow").retry_pause(1, 0.0), Duration::from_secs(1));
        assert_eq!(refusal("86400").retry_pause(1, 0.0), Duration::from_secs(60));
    }
}
