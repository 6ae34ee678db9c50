//! The app's HTTP routes. Every POST needs an `Idempotency-Key`, so a client can repeat it through any node.

use crate::{
    seat::{self, Seat},
    wallet::{self, Wallet},
};
use axum::{
    Json, Router,
    extract::{Path, State},
    routing::{get, post},
};
use quorate::prelude::*;
use serde::Deserialize;

#[derive(Deserialize)]
struct ForGuest {
    guest: String,
}

#[derive(Deserialize)]
struct TopUp {
    amount: u64,
}

/// The routes of seats and wallets.
pub fn routes(cluster: Cluster) -> Router {
    Router::new()
        .route("/seats/{id}", get(read::<Seat>))
        .route("/seats/{id}/hold", post(hold))
        .route("/seats/{id}/buy", post(buy))
        .route("/wallets/{id}", get(read::<Wallet>))
        .route("/wallets/{id}/top-ups", post(top_up))
        .with_state(cluster)
}

async fn read<E: Entity>(State(cluster): State<Cluster>, Path(id): Path<String>) -> Result<Json<E::State>, Problem> {
    Ok(Json(cluster.entity::<E>(id).state(Consistency::Linearizable).await?.state))
}

async fn hold(
    State(cluster): State<Cluster>,
    Path(id): Path<String>,
    key: IdempotencyKey,
    Json(body): Json<ForGuest>,
) -> Result<Json<seat::State>, Problem> {
    Ok(Json(cluster.entity::<Seat>(id).ask_once(key, seat::Command::Hold(body.guest)).await?))
}

async fn buy(
    State(cluster): State<Cluster>,
    Path(id): Path<String>,
    key: IdempotencyKey,
    Json(body): Json<ForGuest>,
) -> Result<Json<seat::State>, Problem> {
    Ok(Json(cluster.entity::<Seat>(id).ask_once(key, seat::Command::Buy(body.guest)).await?))
}

async fn top_up(
    State(cluster): State<Cluster>,
    Path(id): Path<String>,
    key: IdempotencyKey,
    Json(body): Json<TopUp>,
) -> Result<Json<u64>, Problem> {
    Ok(Json(cluster.entity::<Wallet>(id).ask_once(key, wallet::Command::TopUp(body.amount)).await?))
}
