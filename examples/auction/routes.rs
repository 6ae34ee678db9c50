//! The page, its bids and its WebSocket.

use crate::{
    floor::Floor,
    lot::{self, Bid, Lot, LotCalls},
};
use axum::{
    Json, Router,
    extract::{Path, State, WebSocketUpgrade, ws::WebSocket},
    response::{Html, Response},
    routing::{get, post},
};
use futures::StreamExt;
use quorate::prelude::*;
use serde_json::json;

pub fn all(cluster: Cluster) -> Router {
    Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/nodes", get(nodes))
        .route("/floor", get(floor))
        .route("/bids", post(bid))
        .route("/bids/after/{number}", get(watch))
        .with_state(cluster)
}

/// The page tries these addresses in turn. Behind a load balancer, it would need only one.
async fn nodes(State(cluster): State<Cluster>) -> Json<Vec<String>> {
    Json(cluster.members().into_iter().map(|member| member.http).collect())
}

async fn floor(State(cluster): State<Cluster>) -> Result<String, Problem> {
    Ok(cluster.actor::<Floor>(lot::ID).ask(()).await?)
}

async fn bid(State(cluster): State<Cluster>, Json(bid): Json<Bid>) -> Result<(), Problem> {
    Ok(cluster.entity::<Lot>(lot::ID).bid(bid).await?)
}

async fn watch(State(cluster): State<Cluster>, Path(after): Path<u64>, upgrade: WebSocketUpgrade) -> Response {
    upgrade.on_upgrade(move |socket| send_bids(socket, cluster.entity(lot::ID), after))
}

async fn send_bids(socket: WebSocket, lot: EntityRef<Lot>, after: u64) {
    let (to_browser, from_browser) = socket.split();
    let bids = lot.events(after).map(|stored| {
        let stored = stored.map_err(axum::Error::new)?;
        Ok(json!({"number": stored.sequence, "bid": stored.event}).to_string().into())
    });
    tokio::select! {
        _ = bids.forward(to_browser) => {}
        // This ends when the browser leaves.
        _ = from_browser.count() => {}
    }
}
