//! Keeps a program in [`Builder::start`](super::Builder::start) while its new cluster waits for a restore.
//!
//! Code that writes at the start would fail in such a cluster, and the program would never open the port that takes the
//! backup. So the node serves its own routes until the restore has ended, and then leaves the port to the program.

use super::{Cluster, StartError};
use axum::Router;
use quorate_http::problem::{Code, Problem};
use tokio::net::TcpListener;

/// Returns at once unless the node was started for a restore, and `node.http` is free.
pub(super) async fn serve_until_restored(cluster: &Cluster) -> Result<(), StartError> {
    let address = &cluster.config().node.http;
    if !cluster.is_started_for_restore() || address.is_empty() {
        return Ok(());
    }
    let listener = match TcpListener::bind(address.as_str()).await {
        Ok(listener) => listener,
        Err(error) => {
            // A program that has opened the port before its start serves the restore itself.
            tracing::debug!(address, %error, "the start does not wait for the restore");
            return Ok(());
        }
    };
    let router = cluster.router_around(Router::new().fallback(refuse));
    let options = &cluster.mounted().config.http;
    let ended = async {
        tokio::select! {
            () = cluster.until_restored() => {}
            () = cluster.left() => {}
        }
    };
    let why = tokio::select! {
        served = quorate_http::serve(listener, router, options, ended) => match served {
            Ok(()) => return Ok(()),
            Err(error) => format!("serving HTTP failed: {error}"),
        },
        why = cluster.failed() => why,
    };
    Err(StartError::Failed(why))
}

/// Responds in place of the program's own routes.
async fn refuse() -> Problem {
    Problem::new(Code::Restoring, "the app starts when a backup is restored; nothing happened")
}
