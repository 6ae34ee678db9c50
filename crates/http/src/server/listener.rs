//! Connections: accepted, limited, timed, drained. [`super::connection`] serves a single one.
//!
//! Large responses are compressed for clients that accept it.
//!
//! The idle timeout ends a client that sends no request, the header timeout one that sends its request head too slowly,
//! the body timeout of [`crate::body`] one that sends its body too slowly, and the send timeout one that accepts nothing
//! of its response. A client that opens ever more connections only replaces idle ones ([`super::connection_limit`]).
//! After the shutdown signal, no new connection is accepted, idle connections close at once, and requests
//! in progress can finish within the drain timeout.

use super::{connection::Rules, connection_limit::ConnectionLimit, refuse::REFUSAL_TIMEOUT, tls::Tls};
use crate::{api::Draining, options::Options};
use axum::{Router, body::Body, extract::ConnectInfo};
use hyper_util::service::TowerToHyperService;
use quorate_net::__private::supervision;
use quorate_telemetry::Limited;
use std::{future::Future, io, pin::pin, sync::Arc, time::Duration};
use tokio::{
    net::{TcpListener, TcpStream},
    runtime::Handle,
    sync::Semaphore,
    task::{self, JoinError, JoinSet},
};
use tokio_io_timeout::TimeoutStream;
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use tower_http::{
    CompressionLevel,
    compression::{
        Compression, CompressionBody, Predicate,
        predicate::{And, DefaultPredicate, NotForContentType, SizeAbove},
    },
};

/// Maximum number of connections that get a refusal as a response. Further ones are only closed.
const REFUSALS_MAX: usize = 64;
/// Number of replaced connections that may still be open before the server waits for one of them.
const REPLACED_MAX: usize = 8;
/// Maximum time of that wait.
const REPLACED_WAIT: Duration = Duration::from_millis(50);
/// Pause after `accept` has failed for lack of file descriptors or similar resources.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
static ACCEPT_FAILED: Limited = Limited::new();
/// Minimum size of a response that is compressed, in bytes. A smaller one fits into one packet anyway.
const COMPRESSED_BYTES_MIN: u64 = 1024;
/// Backups. They can have many gigabytes, and many clients accept compression without being asked to.
const NOT_COMPRESSED: &str = "application/octet-stream";

/// The router, with compression of its responses.
pub(super) type Routes = TowerToHyperService<Compression<Router, Compressible>>;
pub(super) type CompressedBody = CompressionBody<Body>;
/// The default excludes event streams, images and gRPC, which has a compression of its own.
type Compressible = And<And<SizeAbove, DefaultPredicate>, NotForContentType>;

/// Serves `router` until `shutdown` completes and the connections are drained. Uses HTTPS if `options.tls` is set.
///
/// # Errors
/// The certificate cannot be used, or the listener's own address cannot be read: then the listener does not work. An
/// error of a single connection ends only that connection.
pub async fn serve(
    listener: TcpListener,
    router: Router,
    options: &Options,
    shutdown: impl Future<Output = ()> + Send,
) -> io::Result<()> {
    let tls = Tls::open(&options.tls).map_err(io::Error::other)?;
    let protocol = if tls.is_some() { "HTTPS" } else { "HTTP" };
    tracing::info!(address = %listener.local_addr()?, connections_max = options.connections_max, "serving {protocol}");
    let watch = |tls: Tls| supervision::spawn_restarting(&Handle::current(), move || tls.clone().watch());
    let _watch = tls.clone().map(watch).map(AbortOnDropHandle::new);
    let mut server = Server::new(router, options, tls);
    let mut shutdown = pin!(shutdown);
    loop {
        tokio::select! {
            () = &mut shutdown => break,
            Some(ended) = server.connections.join_next_with_id() => server.limit.free(task_of(ended)),
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => server.admit(stream).await,
                Err(error) if is_of_one_connection(&error) => {}
                Err(error) => {
                    if let Some(left_out) = ACCEPT_FAILED.admit() {
                        tracing::warn!(%error, left_out, "cannot accept connections");
                    }
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    server.drain().await;
    Ok(())
}

struct Server {
    rules: Rules,
    routes: Routes,
    connections: JoinSet<()>,
    limit: ConnectionLimit,
    refusals: Arc<Semaphore>,
    stopping: CancellationToken,
    send_timeout: Duration,
    drain_timeout: Duration,
}

impl Server {
    fn new(router: Router, options: &Options, tls: Option<Tls>) -> Self {
        // The size comes first, because most responses are small.
        let compressible = SizeAbove::new(COMPRESSED_BYTES_MIN)
            .and(DefaultPredicate::new())
            .and(NotForContentType::const_new(NOT_COMPRESSED));
        // The fastest level makes JSON nearly as small as the others.
        let compression = Compression::new(router).quality(CompressionLevel::Fastest).compress_when(compressible);
        Self {
            rules: Rules::of(options, tls),
            routes: TowerToHyperService::new(compression),
            connections: JoinSet::new(),
            limit: ConnectionLimit::new(options.connections_max),
            refusals: Arc::new(Semaphore::new(REFUSALS_MAX)),
            stopping: CancellationToken::new(),
            send_timeout: options.send_timeout,
            drain_timeout: options.drain_timeout,
        }
    }

    /// A replaced connection keeps its descriptor until its task has run. Without the wait, a burst of connections would
    /// take the descriptors that are reserved for the node's data.
    async fn admit(&mut self, stream: TcpStream) {
        self.take(stream);
        let refused = REFUSALS_MAX - self.refusals.available_permits();
        if self.connections.len() > self.limit.len() + refused + REPLACED_MAX
            && let Ok(Some(ended)) = tokio::time::timeout(REPLACED_WAIT, self.connections.join_next_with_id()).await
        {
            self.limit.free(task_of(ended));
        }
    }

    fn take(&mut self, stream: TcpStream) {
        // Small answers must not wait for the acknowledgement of earlier ones.
        _ = stream.set_nodelay(true);
        let peer = stream.peer_addr().ok().map(ConnectInfo);
        let mut stream = TimeoutStream::new(stream);
        stream.set_write_timeout(Some(self.send_timeout));
        while let Some(ended) = self.connections.try_join_next_with_id() {
            self.limit.free(task_of(ended));
        }
        if let Some(slot) = self.limit.find(self.stopping.child_token()) {
            let draining = Draining(self.stopping.clone());
            let connection = self.rules.clone().serve(stream, self.routes.clone(), draining, peer, slot.clone());
            let task = self.connections.spawn(connection);
            self.limit.take(task.id(), slot);
        } else if let Ok(permit) = self.refusals.clone().try_acquire_owned() {
            let refusing = self.rules.clone().refuse(stream);
            self.connections.spawn(async move {
                _ = tokio::time::timeout(REFUSAL_TIMEOUT, refusing).await;
                drop(permit);
            });
        }
    }

    async fn drain(mut self) {
        self.stopping.cancel();
        let all_done = async { while self.connections.join_next().await.is_some() {} };
        if tokio::time::timeout(self.drain_timeout, all_done).await.is_err() {
            tracing::warn!(connections = self.connections.len(), "cut off connections that did not finish in time");
            self.connections.shutdown().await;
        }
    }
}

/// The task of a connection that has ended. Reports its panic.
fn task_of(ended: Result<(task::Id, ()), JoinError>) -> task::Id {
    match ended {
        Ok((task, ())) => task,
        Err(error) => {
            let task = error.id();
            if let Ok(panic) = error.try_into_panic() {
                supervision::report(supervision::TASK, "HTTP connection", &*panic);
            }
            task
        }
    }
}

/// True for an error of the one connection that was to be accepted, and not of the server.
fn is_of_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind as K;
    matches!(error.kind(), K::ConnectionAborted | K::ConnectionReset | K::ConnectionRefused | K::Interrupted)
}

#[cfg(test)]
mod tests;
