//! One connection, from its first byte to its last: HTTP/1 or HTTP/2, with or without TLS.
//!
//! hyper limits the time for each step of a request over HTTP/1. Over HTTP/2 many requests share the connection, and hyper
//! has no such limits. There, the connection closes when the client has done nothing for too long although the next step is
//! its own.

use super::{
    connection_limit::{InProgress, Slot},
    head_timer::HeadTimer,
    listener::{CompressedBody, Routes},
    refuse::Refusal,
    tls::Tls,
    upgraded::{self, Lent},
};
use crate::{api::Draining, options::Options};
use axum::{
    body::{Bytes, HttpBody},
    extract::ConnectInfo,
    http::{Request, Response, header},
};
use futures::TryFutureExt;
use hyper::{
    body::{Frame, Incoming, SizeHint},
    server::conn::{http1, http2},
    service::{Service, service_fn},
};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use std::{
    convert::Infallible,
    io,
    net::SocketAddr,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{net::TcpStream, time::timeout};
use tokio_io_timeout::TimeoutStream;
use tokio_rustls::server::TlsStream;
use tokio_util::{either::Either, sync::CancellationToken};

/// Maximum size of a request head, and of what a connection reads ahead.
const HEAD_BYTES_MAX: u32 = 64 * 1024;
/// Maximum number of requests in progress on a connection with HTTP/2. Clients keep further ones back.
const STREAMS_MAX: u32 = 256;
/// Time after which an HTTP/2 client that sends nothing is asked whether it is still there.
const PING_INTERVAL: Duration = Duration::from_secs(10);

type Unencrypted = Pin<Box<TimeoutStream<TcpStream>>>;
/// A connection without TLS, or with it.
pub(super) type Stream = Either<Unencrypted, Box<TlsStream<Unencrypted>>>;

/// The protocol that a client has chosen.
enum Protocol {
    Http1,
    Http2,
    /// HTTP without TLS, although the port requires it.
    NotTls,
}

/// The rules for all connections of a server.
#[derive(Clone)]
pub(super) struct Rules {
    http1: http1::Builder,
    http2: http2::Builder<TokioExecutor>,
    tls: Option<Tls>,
    idle_timeout: Duration,
    header_read_timeout: Duration,
    send_timeout: Duration,
}

impl Rules {
    pub fn of(options: &Options, tls: Option<Tls>) -> Self {
        let (header_read_timeout, send_timeout) = (options.header_read_timeout, options.send_timeout);
        let idle_timeout = options.idle_timeout.max(header_read_timeout);
        let mut http1 = http1::Builder::new();
        http1
            .timer(TokioTimer::new())
            // A `HeadTimer` shortens it when a head begins.
            .header_read_timeout(idle_timeout)
            .max_header_size(HEAD_BYTES_MAX as usize)
            .max_buf_size(HEAD_BYTES_MAX as usize);
        let mut http2 = http2::Builder::new(TokioExecutor::new());
        http2
            .timer(TokioTimer::new())
            .max_concurrent_streams(STREAMS_MAX)
            // hyper refuses a head of exactly this size.
            .max_header_list_size(HEAD_BYTES_MAX + 1)
            .initial_stream_window_size(HEAD_BYTES_MAX)
            .initial_connection_window_size(HEAD_BYTES_MAX)
            .keep_alive_interval(PING_INTERVAL)
            // Many clients read nothing while their connection is idle, so they answer only with their next request.
            .keep_alive_timeout(idle_timeout);
        Self { http1, http2, tls, idle_timeout, header_read_timeout, send_timeout }
    }

    /// Tells the client that there are too many connections. The caller sets the deadline.
    pub async fn refuse(self, stream: TimeoutStream<TcpStream>) {
        if let Ok((stream, Protocol::Http1)) = self.begin(stream).await {
            Refusal::TooManyConnections.answer(stream, self.http1).await;
        }
    }

    /// Serves one connection.
    pub async fn serve(
        mut self,
        stream: TimeoutStream<TcpStream>,
        routes: Routes,
        draining: Draining,
        // `None` if the client has already disconnected.
        peer: Option<ConnectInfo<SocketAddr>>,
        slot: Arc<Slot>,
    ) {
        let begun = tokio::select! {
            // A request that has arrived is served.
            biased;
            begun = self.begin(stream) => begun,
            () = slot.closing() => return,
        };
        let (stream, protocol) = match begun {
            Ok(begun) => begun,
            // The client has gone, is too slow, or does not accept the certificate.
            Err(error) => return tracing::debug!(%error, "connection ended before a request"),
        };
        let service = service_fn(|mut request: Request<Incoming>| {
            request.extensions_mut().insert(draining.clone());
            peer.map(|peer| request.extensions_mut().insert(peer));
            let mut in_progress = slot.begin_request();
            let answer = routes.call(request);
            async move {
                let answer = answer.await?;
                in_progress.step(false);
                Ok::<_, Infallible>(answer.map(|body| TrackedBody { body, in_progress }))
            }
        });
        let ended = match protocol {
            Protocol::Http1 => {
                let timer = HeadTimer::new(self.header_read_timeout);
                self.http1.timer(timer.clone());
                let (lender, stream) = upgraded::lend(stream, timer);
                let service = service_fn(|request| service.call(request).map_ok(|answer| lender.watch(answer)));
                let ended = self.serve_http1(stream, service, &slot).await;
                lender.until_returned(&slot).await;
                ended
            }
            Protocol::Http2 => Box::pin(self.serve_http2(stream, service, &draining, &slot)).await,
            Protocol::NotTls => return Box::pin(Refusal::NeedsTls.answer(stream, self.http1)).await,
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "connection ended");
        }
    }

    /// Waits for the first bytes, and performs the TLS handshake.
    async fn begin(&self, stream: TimeoutStream<TcpStream>) -> io::Result<(Stream, Protocol)> {
        let mut first = [0; 3];
        // Load balancers open connections before they need them.
        timeout(self.idle_timeout, stream.get_ref().peek(&mut first)).await??;
        // HTTP/2 begins with this, and no request of HTTP/1 does.
        let is_http2 = &first == b"PRI";
        let stream = Box::pin(stream);
        let (stream, is_http2) = match &self.tls {
            None => (Either::Left(stream), is_http2),
            // HTTP begins with a letter, TLS does not.
            Some(_) if first[0].is_ascii_alphabetic() => return Ok((Either::Left(stream), Protocol::NotTls)),
            Some(tls) => {
                let (stream, is_http2) = Box::pin(timeout(self.header_read_timeout, tls.accept(stream))).await??;
                (Either::Right(Box::new(stream)), is_http2)
            }
        };
        Ok((stream, if is_http2 { Protocol::Http2 } else { Protocol::Http1 }))
    }

    async fn serve_http1<S>(&self, stream: Lent, service: S, slot: &Slot) -> hyper::Result<()>
    where
        S: Service<Request<Incoming>, Response = Response<TrackedBody>, Error = Infallible>,
    {
        let mut connection = pin!(self.http1.serve_connection(TokioIo::new(stream), service).with_upgrades());
        tokio::select! {
            biased;
            ended = connection.as_mut() => ended,
            () = slot.closing() => {
                if slot.is_unused() {
                    return Ok(());
                }
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        }
    }

    async fn serve_http2<S>(&self, stream: Stream, service: S, draining: &Draining, slot: &Slot) -> hyper::Result<()>
    where
        S: Service<Request<Incoming>, Response = Response<TrackedBody>, Error = Infallible, Future: Send + 'static>,
    {
        let told_to_leave = CancellationToken::new();
        let service = service_fn(|request| {
            let (answer, told_to_leave) = (service.call(request), told_to_leave.clone());
            async move {
                let mut answer = answer.await?;
                // HTTP/2 has a message for the whole connection instead of this header.
                if answer.headers_mut().remove(header::CONNECTION).is_some() {
                    told_to_leave.cancel();
                }
                Ok::<_, Infallible>(answer)
            }
        });
        let mut connection = pin!(self.http2.serve_connection(TokioIo::new(stream), service));
        let (mut is_leaving, mut is_closing) = (false, false);
        loop {
            let idle_timeout = if is_leaving { self.header_read_timeout } else { self.idle_timeout };
            tokio::select! {
                biased;
                ended = connection.as_mut() => return ended,
                () = told_to_leave.cancelled(), if !is_leaving => {}
                () = slot.closing(), if !is_closing => {
                    // Another connection has taken the slot.
                    if slot.is_idle() && !draining.has_begun() {
                        return Ok(());
                    }
                    is_closing = true;
                }
                () = slot.client_is_silent(idle_timeout, self.send_timeout) => {
                    if is_leaving || !slot.is_idle() {
                        return Ok(());
                    }
                }
            }
            // The client sends further requests over a new connection.
            connection.as_mut().graceful_shutdown();
            is_leaving = true;
        }
    }
}

/// The body of a response. The request is in progress until all of it is sent.
pub(super) struct TrackedBody {
    body: CompressedBody,
    in_progress: InProgress,
}

impl HttpBody for TrackedBody {
    type Data = Bytes;
    type Error = axum::BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::BoxError>>> {
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        self.in_progress.step(frame.is_pending());
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
