//! The gateway over HTTP, with failures.

#![expect(clippy::disallowed_methods, reason = "a test fails if its gateway stops answering")]

use crate::{Ledger, Request};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Method, Response, StatusCode, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};
use std::{collections::BTreeMap, io, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpListener,
    sync::Semaphore,
    task::JoinHandle,
};

/// The key that the gateway accepts.
pub const API_KEY: &str = "sk_test";
/// The largest accepted form. A payment's form, with all metadata, is below 64 KiB.
const BODY_BYTES_MAX: usize = 256 << 10;
/// Maximum number of connections at a time. Further ones wait to be accepted.
const CONNECTIONS_MAX: usize = 256;
/// Maximum number of keys whose requests are counted. Beyond it no failures are caused.
const SEEN_MAX: usize = 200_000;

/// The fault applied to one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    None,
    /// The connection breaks, and nothing is done.
    LostBefore,
    /// The request is carried out, and the connection breaks before the answer.
    LostAfter,
    /// The request is carried out, and the answer comes after this time.
    Slow(Duration),
    /// There is no answer, and the request is carried out after this time.
    Late(Duration),
    /// The request is carried out twice, as if the network had repeated it.
    Repeated,
    /// The request is carried out, and the answer is not JSON.
    Garbled,
    /// This status is answered, and nothing is done.
    Instead(u16),
    /// The request is carried out, and this status is answered.
    After(u16),
}

/// Chooses the fault of a request. The number says how often its key has been seen, from 1.
type Faults = dyn Fn(&Request, u32) -> Fault + Send + Sync;

/// The failures of the sandbox's cards: the first answer to `pm_card_timeout` is lost, and the first two attempts of
/// `pm_card_flaky` find the gateway unavailable.
#[must_use]
pub fn by_card(request: &Request, seen: u32) -> Fault {
    match (request.card.as_str(), seen) {
        ("pm_card_timeout", 1) => Fault::LostAfter,
        ("pm_card_flaky", 1 | 2) => Fault::Instead(503),
        _ => Fault::None,
    }
}

/// A server that runs until it is dropped.
pub struct Gateway {
    pub url: String,
    state: Arc<State>,
    serving: JoinHandle<()>,
}

/// State shared by all connections.
pub struct State {
    faults: Mutex<Box<Faults>>,
    ledger: Mutex<Ledger>,
    seen: Mutex<BTreeMap<String, u32>>,
    traceparent: Mutex<String>,
}

impl Gateway {
    /// Starts the gateway on a free port of the loopback interface.
    ///
    /// # Errors
    /// No port is free.
    pub async fn open(faults: impl Fn(&Request, u32) -> Fault + Send + Sync + 'static) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        Ok(Self::serve(url, faults, |state| accept(listener, state)))
    }

    /// Starts a gateway at `url`. `accept` passes its connections to `State::talk`.
    pub fn serve<F: Future<Output = ()> + Send + 'static>(
        url: String,
        faults: impl Fn(&Request, u32) -> Fault + Send + Sync + 'static,
        accept: impl FnOnce(Arc<State>) -> F,
    ) -> Self {
        let faults: Box<Faults> = Box::new(faults);
        let state = State {
            faults: Mutex::new(faults),
            ledger: Mutex::default(),
            seen: Mutex::default(),
            traceparent: Mutex::default(),
        };
        let state = Arc::new(state);
        let serving = tokio::spawn(accept(state.clone()));
        Self { url, state, serving }
    }

    /// The settings of a node that uses this gateway, as `KEY=VALUE`.
    #[must_use]
    pub fn settings(&self) -> [String; 3] {
        let url = format!("gateway.base_url={}", self.url);
        ["gateway.kind=http".into(), url, format!("gateway.api_key={API_KEY}")]
    }

    /// Replaces the faults.
    pub fn set_faults(&self, faults: impl Fn(&Request, u32) -> Fault + Send + Sync + 'static) {
        *self.state.faults.lock() = Box::new(faults);
    }

    pub fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.state.ledger.lock()
    }

    /// The `traceparent` of the latest request that had one.
    #[must_use]
    pub fn traceparent(&self) -> String {
        self.state.traceparent.lock().clone()
    }

    /// The number of requests for each key.
    #[must_use]
    pub fn seen(&self) -> BTreeMap<String, u32> {
        self.state.seen.lock().clone()
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

async fn accept(listener: TcpListener, state: Arc<State>) {
    let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let Ok(slot) = slots.clone().acquire_owned().await else { return };
        // The client closed the connection before it was accepted.
        let Ok((stream, _)) = listener.accept().await else { continue };
        let state = state.clone();
        tokio::spawn(async move {
            state.talk(stream).await;
            drop(slot);
        });
    }
}

impl State {
    /// Answers the requests of one connection.
    pub async fn talk(self: Arc<Self>, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let service = service_fn(move |request| self.clone().answer(request));
        // An error means that the connection was broken: on purpose, or by a client that died.
        let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
    }

    /// An error closes the connection without an answer.
    async fn answer(self: Arc<Self>, request: hyper::Request<Incoming>) -> io::Result<Response<Full<Bytes>>> {
        let lost = || io::Error::other("lost on purpose");
        let authorization = request.headers().get("authorization");
        if authorization.is_none_or(|value| value != &format!("Bearer {API_KEY}")) {
            return Ok(refusal(401, "invalid_api_key"));
        }
        if let Some(trace) = request.headers().get("traceparent").and_then(|trace| trace.to_str().ok()) {
            *self.traceparent.lock() = trace.to_owned();
        }
        let Some(mut request) = read(request).await else { return Ok(refusal(400, "bad_request")) };
        match self.fault(&mut request) {
            Fault::None => Ok(self.carry_out(&request)),
            Fault::LostBefore => Err(lost()),
            Fault::LostAfter => {
                self.carry_out(&request);
                Err(lost())
            }
            Fault::Slow(by) => {
                let answer = self.carry_out(&request);
                tokio::time::sleep(by).await;
                Ok(answer)
            }
            Fault::Late(after) => {
                // In a Tokio task of its own: this future ends when the client goes away.
                tokio::spawn(async move {
                    tokio::time::sleep(after).await;
                    self.carry_out(&request);
                });
                std::future::pending().await
            }
            Fault::Repeated => {
                self.carry_out(&request);
                Ok(self.carry_out(&request))
            }
            Fault::Garbled => {
                self.carry_out(&request);
                Ok(Response::new(Full::new(Bytes::from_static(b"<html>it works"))))
            }
            Fault::Instead(status) => Ok(refusal(status, "on_purpose")),
            Fault::After(status) => {
                self.carry_out(&request);
                Ok(refusal(status, "on_purpose"))
            }
        }
    }

    fn carry_out(&self, request: &Request) -> Response<Full<Bytes>> {
        let (status, answer) = self.ledger.lock().carry_out(request);
        response(status, &answer)
    }

    fn fault(&self, request: &mut Request) -> Fault {
        let card = self.ledger.lock().intents.get(request.intent()).map(|intent| intent.method.clone());
        request.card = card.unwrap_or_else(|| request.text("payment_method").to_owned());
        let mut seen = self.seen.lock();
        if seen.len() >= SEEN_MAX && !seen.contains_key(&request.key) {
            return Fault::None;
        }
        let times = seen.entry(request.key.clone()).or_default();
        *times += 1;
        let times = *times;
        drop(seen);
        (self.faults.lock())(request, times)
    }
}

async fn read(request: hyper::Request<Incoming>) -> Option<Request> {
    let (head, body) = request.into_parts();
    let body = Limited::new(body, BODY_BYTES_MAX).collect().await.ok()?.to_bytes();
    let key = head.headers.get("idempotency-key").and_then(|key| key.to_str().ok());
    Request::read(head.method == Method::GET, head.uri.path(), key, &body)
}

fn refusal(status: u16, code: &str) -> Response<Full<Bytes>> {
    response(status, &serde_json::json!({"error": {"code": code}}))
}

fn response(status: u16, answer: &serde_json::Value) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(answer.to_string())));
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response
}
