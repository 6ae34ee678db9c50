// src/main.rs
mod concert;

use axum::{
    Json, Router,
    extract::{Path, State},
    routing::{get, post},
};
use concert::{Buy, Concert, Sales};
use quorate::prelude::*;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().init();
    let config = Config::from_file_and_env("node.toml")?;
    let cluster = Cluster::builder(config).entity::<Concert>().start().await?;
    let routes = Router::new()
        .route("/concerts/{id}", get(read))
        .route("/concerts/{id}/sales", post(buy))
        .with_state(cluster.clone());
    cluster.serve(routes).await?;
    Ok(())
}

async fn buy(
    State(cluster): State<Cluster>,
    Path(id): Path<String>,
    key: IdempotencyKey,
    Json(command): Json<Buy>,
) -> Result<Json<Sales>, Problem> {
    Ok(Json(cluster.entity::<Concert>(id).ask_once(key, command).await?))
}

async fn read(State(cluster): State<Cluster>, Path(id): Path<String>) -> Result<Json<Sales>, Problem> {
    Ok(Json(cluster.entity::<Concert>(id).state(Consistency::Linearizable).await?.state))
}
