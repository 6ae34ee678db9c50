//! Serves a node's HTTP port until the node must stop, and drains it.
//!
//! ```text
//! serve ─▶ signal ─▶ not ready ─▶ stop accepting ─▶ finish requests ─▶ hand shards over ─▶ Ok
//!   └ the node fails ─▶ Err
//! ```

use super::Cluster;
use crate::{
    config::EXPOSED,
    signals::{Signals, StopReason, survive_reload_signals},
};
use axum::Router;
use quorate_runtime::cluster::Phase;
use std::{io, net::SocketAddr, time::Duration};
use tokio::{net::TcpListener, sync::oneshot, task::JoinError};
use tokio_util::task::AbortOnDropHandle;

/// Longest time for the shards to move to other nodes.
const HAND_OVER_MAX: Duration = Duration::from_secs(30);

/// The reason why [`Cluster::serve`] has ended without an orderly stop. No acknowledged write is lost.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// The HTTP port cannot be opened.
    #[error("`node.http` = \"{address}\": {error}; choose a free address of this machine")]
    Bind {
        /// The value of `node.http`.
        address: String,
        /// The error of the operating system.
        error: io::Error,
    },
    /// Other machines can reach this address, and the configuration has neither `http.tokens` nor `http.open`.
    #[error("{0} {EXPOSED}")]
    Exposed(SocketAddr),
    /// The server cannot run.
    #[error("serving HTTP failed: {0}")]
    Http(#[from] io::Error),
    /// The node cannot go on, for example because its disk has failed.
    #[error("{0}")]
    NodeFailed(String),
    /// This signal came during the drain.
    #[error("{0} again: stopped before the drain was over; nothing acknowledged is lost")]
    Interrupted(String),
    /// The shards did not move to other nodes in time.
    #[error("handing over the shards took longer than {HAND_OVER_MAX:?}; stopped anyway, nothing acknowledged is lost")]
    HandOverTimeout,
}

impl Cluster {
    /// Serves `routes` and all routes of the node at `node.http`, with the limits and the certificate of `[http]`.
    /// Yours come first, and `http.tokens` do not protect them. If you take a path of the node, the node keeps that
    /// path's other methods, outside of your layers, unless your route takes them with axum's `any`.
    ///
    /// It drains and stops the node after SIGTERM or SIGINT, when the node has left its cluster, or when
    /// [`Cluster::shutdown`](super::Handle::shutdown) is called. From this call on, these signals no longer end the
    /// process. SIGHUP, SIGUSR1 and SIGUSR2 only cause a line in the log.
    ///
    /// ```no_run
    /// # use quorate::prelude::*;
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// use axum::{Router, routing::get};
    ///
    /// let cluster = Cluster::builder(Config::from_file_and_env("node.toml")?).start().await?;
    /// cluster.serve(Router::new().route("/hello", get("Hello!"))).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`ServeError`]. End the process then. The node is stopped, unless its drain was cut short.
    pub async fn serve(&self, routes: Router) -> Result<(), ServeError> {
        let address = &self.config().node.http;
        match TcpListener::bind(address.as_str()).await {
            Ok(listener) => self.serve_on(listener, routes).await,
            Err(error) => {
                self.shutdown().await;
                Err(ServeError::Bind { address: address.clone(), error })
            }
        }
    }

    /// Like [`Cluster::serve`], on a port that is already open.
    ///
    /// # Errors
    /// As [`Cluster::serve`].
    pub async fn serve_on(&self, listener: TcpListener, routes: Router) -> Result<(), ServeError> {
        if let Ok(address) = listener.local_addr()
            && !address.ip().to_canonical().is_loopback()
            && self.mounted().config.http.is_closed()
        {
            self.shutdown().await;
            return Err(ServeError::Exposed(address));
        }
        let served = match survive_reload_signals().and_then(|()| Signals::listen()) {
            Ok(signals) => until_stopped(self, listener, self.router_around(routes), signals).await,
            Err(error) => Err(io::Error::other(error).into()),
        };
        if matches!(served, Err(ServeError::NodeFailed(_) | ServeError::Http(_))) {
            // The first error is the one to report.
            _ = hand_over(self).await;
        }
        served
    }
}

/// Serves `router`, and drains the node when it must stop. Returns at once if the node fails.
pub(crate) async fn until_stopped(
    cluster: &Cluster,
    listener: TcpListener,
    router: Router,
    mut signals: Signals,
) -> Result<(), ServeError> {
    let (node, options) = (cluster.name(), cluster.mounted().config.http.clone());
    let (drain_delay, (stop, stopped)) = (options.drain_delay, oneshot::channel::<()>());
    let mut server = AbortOnDropHandle::new(quorate_net::__private::supervision::spawn(async move {
        quorate_http::serve(listener, router, &options, async { _ = stopped.await }).await
    }));
    tokio::select! {
        why = signals.next() => {
            tracing::info!(%node, "{why}: draining");
            // When stdin closes, the other nodes stop, too: there is no other node to which clients could go.
            if why != StopReason::StdinClosed {
                wait_for_load_balancers(cluster, &mut signals, drain_delay).await?;
            }
        }
        () = cluster.left() => tracing::info!(
            %node,
            "this node has left the cluster, and its data directory cannot be used again: draining"
        ),
        () = cluster.draining() => tracing::info!(%node, "the program stops this node: draining"),
        // Crash-only: the node must not serve data that it cannot store. Its peers take over as from any dead node,
        // and they have everything that a drain would hand over.
        why = cluster.failed() => return Err(ServeError::NodeFailed(why)),
        served = &mut server => return outcome(served),
    }
    drop(stop);
    // The requests in progress are answered first, while the node still can. `http.drain_timeout` limits that.
    let drain = async {
        let served = server.await;
        hand_over(cluster).await.and(outcome(served))
    };
    tokio::select! {
        drained = drain => drained.inspect(|()| tracing::info!(%node, "stopped")),
        signal = signals.next() => Err(ServeError::Interrupted(signal.to_string())),
    }
}

/// Makes `/readyz` fail and keeps serving for `delay`, so that no new request is on its way when the port closes.
/// Another signal ends the wait.
async fn wait_for_load_balancers(cluster: &Cluster, signals: &mut Signals, delay: Duration) -> Result<(), ServeError> {
    let was_ready = *cluster.phase().borrow() == Phase::Ready;
    cluster.begin_draining();
    if !was_ready {
        // No load balancer sends it requests.
        return Ok(());
    }
    tokio::select! {
        () = tokio::time::sleep(delay) => Ok(()),
        _ = signals.next() => Ok(()),
        why = cluster.failed() => Err(ServeError::NodeFailed(why)),
    }
}

async fn hand_over(cluster: &Cluster) -> Result<(), ServeError> {
    tokio::time::timeout(HAND_OVER_MAX, cluster.shutdown()).await.map_err(|_| ServeError::HandOverTimeout)
}

fn outcome(served: Result<Option<io::Result<()>>, JoinError>) -> Result<(), ServeError> {
    Ok(served.map_err(io::Error::other)?.ok_or_else(|| io::Error::other("the server has panicked"))??)
}
