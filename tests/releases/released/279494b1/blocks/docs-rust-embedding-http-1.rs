use axum::{Json, extract::{Path, State}};
use booking::wallet::{Command::TopUp, Wallet};
use quorate::prelude::*;

async fn top_up(
    State(cluster): State<Cluster>,
    Path(guest): Path<String>,
    key: IdempotencyKey,
    Json(amount): Json<u64>,
) -> Result<Json<u64>, Problem> {
    Ok(Json(cluster.entity::<Wallet>(guest).ask_once(key, TopUp(amount)).await?))
}
