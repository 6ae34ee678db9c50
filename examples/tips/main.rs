//! Two routes that retry a slow tip. One of them has a mistake, which `chaos` finds: see README.md in this folder.

use axum::{
    Json, Router,
    extract::{Path, State},
    routing::{get, post},
};
use quorate::prelude::*;
use std::time::Duration;
use tokio::time::timeout;

const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(50);

/// Its state is the number of its tips.
struct Jar;

#[quorate::entity(name = "jar")]
impl Jar {
    fn tip(jar: &mut Draft<Self>) {
        jar.emit(());
    }

    fn evolve(tips: &mut u64, (): &()) {
        *tips += 1;
    }
}

/// The mistake: an attempt that has timed out may still take effect, and the next one adds a second tip.
async fn tip_carelessly(State(cluster): State<Cluster>, Path(id): Path<String>) -> Result<(), Problem> {
    let jar = cluster.entity::<Jar>(id);
    loop {
        if let Ok(reply) = timeout(ATTEMPT_TIMEOUT, jar.tip()).await {
            return Ok(reply?);
        }
    }
}

/// All attempts have the same key, so only one takes effect.
async fn tip(State(cluster): State<Cluster>, Path(id): Path<String>, key: IdempotencyKey) -> Result<(), Problem> {
    let jar = cluster.entity::<Jar>(id);
    loop {
        if let Ok(reply) = timeout(ATTEMPT_TIMEOUT, jar.tip().once(key.clone())).await {
            return Ok(reply?);
        }
    }
}

async fn count(State(cluster): State<Cluster>, Path(id): Path<String>) -> Result<Json<u64>, Problem> {
    Ok(Json(cluster.entity::<Jar>(id).state(Consistency::Linearizable).await?.state))
}

fn routes(cluster: Cluster) -> Router {
    Router::new()
        .route("/jars/{id}", get(count))
        .route("/jars/{id}/careless", post(tip_carelessly))
        .route("/jars/{id}/careful", post(tip))
        .with_state(cluster)
}

fn main() -> std::process::ExitCode {
    Program::new("tips", env!("CARGO_PKG_VERSION")).node(|builder| builder.entity::<Jar>()).routes(routes).run()
}
