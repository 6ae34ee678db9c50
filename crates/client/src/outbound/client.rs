//! Requests over `reqwest`. It opens connections when needed, and keeps a limited number of them while idle.

use super::{
    Error, Guard, Trust,
    trust::{root_cause, tls_config},
};
use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::{HeaderMap, Request, StatusCode, Uri};
use hyper_util::client::proxy::matcher::Matcher;
use reqwest::{Body, Url, redirect, retry};
use std::{sync::Arc, time::Duration};
use tokio::sync::OnceCell;
use tokio_rustls::rustls::RootCertStore;

/// Maximum number of idle connections that are kept per host. A further one is closed after its response.
const IDLE_MAX: usize = 32;
/// Maximum idle time of a connection that is used again. A device on the path may have dropped an older one silently.
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);
/// Time for which [`Client::send_for_head`] reads a body, so that its connection can be used again.
const DISCARD_TIME: Duration = Duration::from_millis(200);
/// The longest response that is read, in bytes.
pub const ANSWER_BYTES_MAX: usize = 64 << 10;

/// An HTTP client for servers outside the cluster, such as card gateways and webhook receivers.
pub struct Client {
    trust: Trust,
    /// Timeout for connecting, TLS included.
    connect_timeout: Duration,
    idle_time_max: Duration,
    /// Selects the requests that go to a proxy.
    proxies: Option<Box<Matcher>>,
    guard: Option<Arc<Guard>>,
    direct: Pools,
    proxied: Pools,
}

#[derive(Default)]
struct Pools {
    http: OnceCell<reqwest::Client>,
    /// Created when it is first needed, because that reads the system's authorities.
    https: OnceCell<reqwest::Client>,
}

impl Client {
    /// Creates a client without connecting. `connect_timeout` includes TLS. It uses no proxy.
    pub fn new(trust: Trust, connect_timeout: Duration) -> Self {
        Self {
            trust,
            connect_timeout,
            idle_time_max: IDLE_TIME_MAX,
            proxies: None,
            guard: None,
            direct: Pools::default(),
            proxied: Pools::default(),
        }
    }

    /// Follows the variables `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`.
    #[must_use]
    pub fn with_proxies(self) -> Self {
        Self { proxies: Some(Box::new(Matcher::from_env())), ..self }
    }

    /// Sends only to the addresses that `guard` permits. A proxy itself may have any address.
    #[must_use]
    pub fn with_guard(self, guard: Guard) -> Self {
        Self { guard: Some(Arc::new(guard)), ..self }
    }

    /// Sends a request once and reads the whole response. After an error, the request may or may not have been carried
    /// out.
    pub async fn exchange(&self, request: Request<Bytes>) -> Result<(StatusCode, Bytes), Error> {
        let (status, body) = self.send(request).await?;
        Ok((status, body?))
    }

    /// Like [`Self::exchange`], with the headers of the response.
    pub async fn exchange_with_headers(
        &self,
        request: Request<Bytes>,
    ) -> Result<(StatusCode, HeaderMap, Bytes), Error> {
        let mut response = self.begin(request).await?;
        let headers = std::mem::take(response.headers_mut());
        Ok((response.status(), headers, read_body(response).await?))
    }

    /// Sends a request once. Returns the status even if the body is too long or does not arrive.
    pub async fn send(&self, request: Request<Bytes>) -> Result<(StatusCode, Result<Bytes, Error>), Error> {
        let response = self.begin(request).await?;
        Ok((response.status(), read_body(response).await))
    }

    /// Sends a request once. Returns the status and the headers if they arrive within `timeout`, whatever the body does.
    pub async fn send_for_head(
        &self,
        request: Request<Bytes>,
        timeout: Duration,
    ) -> Result<(StatusCode, HeaderMap), Error> {
        let begun = tokio::time::timeout(timeout, self.begin(request)).await;
        let mut response = begun.map_err(|_| Error(format!("no answer within {timeout:?}")))??;
        let head = (response.status(), std::mem::take(response.headers_mut()));
        _ = tokio::time::timeout(DISCARD_TIME, read_body(response)).await;
        Ok(head)
    }

    async fn begin(&self, request: Request<Bytes>) -> Result<reqwest::Response, Error> {
        let request = reqwest::Request::try_from(request);
        let request = request.map_err(|error| Error(format!("cannot be sent: {}", root_cause(&error))))?;
        let is_proxied = self.is_proxied(request.url());
        if let Some(guard) = &self.guard {
            let host = request.url().host_str().unwrap_or_default();
            let checked = if is_proxied { Box::pin(guard.check_proxied(host)).await } else { guard.check_direct(host) };
            checked.map_err(|forbidden| unreachable(forbidden.to_string()))?;
        }
        // Waits for the authorities before connecting, so that loading them does not use up the timeout.
        let client = self.client(request.url().scheme() == "https", is_proxied).await.map_err(unreachable)?;
        client.execute(request).await.map_err(|error| match error.is_connect() {
            true if error.is_timeout() => unreachable(format!("not within {:?}", self.connect_timeout)),
            true => unreachable(root_cause(&error)),
            false => broken(&error),
        })
    }

    fn is_proxied(&self, url: &Url) -> bool {
        let Some(proxies) = &self.proxies else { return false };
        url.as_str().parse::<Uri>().is_ok_and(|uri| proxies.intercept(&uri).is_some())
    }

    async fn client(&self, is_https: bool, is_proxied: bool) -> Result<&reqwest::Client, String> {
        let create = || async {
            let tls = match (is_https, is_proxied) {
                (true, _) => self.trust.config().await?.as_ref().clone(),
                // The proxy may have an https URL. One without it must work on a system without authorities.
                (false, true) if self.trust.config().await.is_ok() => self.trust.config().await?.as_ref().clone(),
                (false, _) => tls_config(RootCertStore::empty())?,
            };
            let builder = reqwest::Client::builder()
                .tls_backend_preconfigured(tls)
                .connect_timeout(self.connect_timeout)
                .pool_max_idle_per_host(IDLE_MAX)
                .pool_idle_timeout(self.idle_time_max)
                .redirect(redirect::Policy::none())
                // `hyper-util` still repeats a request if its idle connection had closed before the first byte was
                // written. hyper returns the request only in that case (`TrySendError::take_message`).
                .retry(retry::never());
            let builder = match &self.guard {
                // reqwest reads the same variables with the same `Matcher`, and dials only the proxy.
                _ if is_proxied => builder,
                Some(guard) => builder.no_proxy().dns_resolver(guard.clone()),
                None => builder.no_proxy(),
            };
            builder.build().map_err(|error| root_cause(&error))
        };
        let pools = if is_proxied { &self.proxied } else { &self.direct };
        let client = if is_https { &pools.https } else { &pools.http };
        client.get_or_try_init(create).await
    }
}

async fn read_body(response: reqwest::Response) -> Result<Bytes, Error> {
    let body = Limited::new(Body::from(response), ANSWER_BYTES_MAX).collect().await;
    body.map(|body| body.to_bytes()).map_err(|error| broken(&*error))
}

fn unreachable(why: String) -> Error {
    Error(format!("cannot be reached: {why}"))
}

fn broken(error: &(dyn std::error::Error + 'static)) -> Error {
    Error(format!("the connection broke: {}", root_cause(error)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::Full;
    use hyper::{Response, body::Incoming, server::conn::http1::Builder, service::service_fn};
    use hyper_util::rt::TokioIo;
    use std::{convert::Infallible, sync::Arc};
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
        sync::{Barrier, watch},
    };

    const TIMEOUT: Duration = Duration::from_secs(5);

    /// The connections of a server.
    #[derive(Debug, Default)]
    struct Count {
        accepted: usize,
        open: usize,
    }

    /// A server that counts its connections. The path of a request sets the length of the response. It responds only
    /// when `together` requests have arrived.
    async fn server(together: usize) -> (String, watch::Receiver<Count>) {
        let (listener, url) = listen().await;
        let (count, counted) = watch::channel(Count::default());
        let barrier = Arc::new(Barrier::new(together));
        tokio::spawn(async move {
            loop {
                let Ok((stream, _)) = listener.accept().await else { return };
                count.send_modify(|count| *count = Count { accepted: count.accepted + 1, open: count.open + 1 });
                let barrier = barrier.clone();
                let service = service_fn(move |request: Request<Incoming>| {
                    let barrier = barrier.clone();
                    async move {
                        barrier.wait().await;
                        let length = request.uri().path().trim_start_matches('/').parse().unwrap_or(0);
                        Ok::<_, Infallible>(Response::new(Full::new(Bytes::from(vec![b'x'; length]))))
                    }
                });
                let count = count.clone();
                tokio::spawn(async move {
                    let _ = Builder::new().serve_connection(TokioIo::new(stream), service).await;
                    count.send_modify(|count| count.open -= 1);
                });
            }
        });
        (url, counted)
    }

    async fn listen() -> (TcpListener, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        (listener, url)
    }

    fn client() -> Client {
        Client::new(Trust::system(), TIMEOUT)
    }

    fn request(url: &str, length: usize) -> Request<Bytes> {
        Request::get(format!("{url}/{length}")).body(Bytes::new()).expect("a request")
    }

    #[tokio::test]
    async fn idle_connections_are_reused_within_their_bound() {
        let many = IDLE_MAX + 8;
        let (url, mut count) = server(many).await;
        let client = client();
        for _ in 0..2 {
            let all = futures::future::join_all((0..many).map(|_| client.exchange(request(&url, 1)))).await;
            assert!(all.iter().all(Result::is_ok), "{all:?}");
            let bounded = tokio::time::timeout(TIMEOUT, count.wait_for(|count| count.open == IDLE_MAX)).await;
            assert!(bounded.is_ok(), "the others are closed");
        }
        // The second round opens new connections only for those that were not kept.
        assert_eq!(count.borrow().accepted, many + 8);
    }

    #[tokio::test]
    async fn a_connection_that_was_idle_for_too_long_is_not_used_again() {
        for (idle_time_max, dialled) in [(IDLE_TIME_MAX, 1), (Duration::ZERO, 3)] {
            let (url, count) = server(1).await;
            let client = Client { idle_time_max, ..client() };
            for _ in 0..3 {
                assert!(client.exchange(request(&url, 1)).await.is_ok());
            }
            assert_eq!(count.borrow().accepted, dialled, "{idle_time_max:?}");
        }
    }

    #[tokio::test]
    async fn guard_holds_for_each_spelling_of_an_address_with_and_without_a_proxy() {
        let ((url, count), (proxy, proxy_count)) = (server(1).await, server(1).await);
        let guarded = |allowed: &[_]| client().with_guard(Guard::new(allowed, "n1"));
        let proxied = Client { proxies: Some(Box::new(Matcher::builder().http(proxy).build_lossy())), ..guarded(&[]) };
        for client in [guarded(&[]), proxied] {
            for host in ["127.0.0.1", "localhost", "a.localhost", "2130706433", "0x7f.1", "[::ffff:127.0.0.1]"] {
                let refused = client.exchange(request(&url.replace("127.0.0.1", host), 1)).await;
                assert!(matches!(&refused, Err(Error(why)) if why.contains("`outbound.allow`")), "{host}: {refused:?}");
            }
        }
        assert_eq!((count.borrow().accepted, proxy_count.borrow().accepted), (0, 0));
        let allowing = guarded(&["127.0.0.0/8".parse().expect("a range")]);
        for host in ["127.0.0.1", "localhost"] {
            assert!(allowing.exchange(request(&url.replace("127.0.0.1", host), 1)).await.is_ok(), "{host}");
        }
    }

    #[tokio::test]
    async fn an_answer_without_end_is_not_read() {
        let (url, _) = server(1).await;
        assert!(client().exchange(request(&url, ANSWER_BYTES_MAX)).await.is_ok());
        let endless = client().exchange(request(&url, ANSWER_BYTES_MAX + 1)).await;
        assert!(endless.is_err(), "{endless:?}");
        let (status, body) = client().send(request(&url, ANSWER_BYTES_MAX + 1)).await.expect("a status");
        assert_eq!((status, body.is_err()), (StatusCode::OK, true));
    }

    #[tokio::test]
    async fn a_host_that_is_not_there_is_said_to_be_out_of_reach() {
        let (listener, url) = listen().await;
        drop(listener);
        let refused = client().exchange(request(&url, 1)).await;
        assert!(matches!(&refused, Err(Error(why)) if why.contains("cannot be reached")), "{refused:?}");
    }

    #[tokio::test]
    async fn a_request_whose_connection_breaks_is_not_sent_again() {
        let (listener, url) = listen().await;
        // Answers the first request of each connection, and closes it after the second.
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                for answer in ["HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", ""] {
                    let _ = stream.read(&mut [0; 1024]).await;
                    let _ = stream.write_all(answer.as_bytes()).await;
                }
            }
        });
        let client = client();
        assert!(client.exchange(request(&url, 0)).await.is_ok());
        let lost = client.exchange(request(&url, 0)).await;
        assert!(matches!(&lost, Err(Error(why)) if why.contains("the connection broke")), "{lost:?}");
    }
}
