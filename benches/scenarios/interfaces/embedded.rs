//! A node of the shop that places orders itself, for `benches/run interfaces`.
//!
//! `POST /load` runs a closed loop through the Rust interface, with the orders from the file in `ORDERS_FILE`.

#![allow(clippy::disallowed_methods, reason = "a benchmark joins its tasks, and reads the real clock")]

/// As the command has it.
#[cfg(not(debug_assertions))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

use anyhow::{Context as _, Result, bail, ensure};
use axum::{Json, Router, extract::State, routing::post};
use quorate::{
    http::identity::derived_id,
    prelude::*,
    shop::{Currency, Order, Stock},
};
use quorate_shop::order::{Command, Contact, Item, NewOrder, RESERVATION_TTL_MS, Reply, Status};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    process::ExitCode,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

const WAIT: Duration = Duration::from_secs(30);

/// The orders for each number of lines.
type Orders = BTreeMap<usize, Arc<[Basket]>>;

#[derive(Deserialize)]
struct Basket {
    customer_id: String,
    items: Vec<Item>,
    currency: Currency,
    payment_method: String,
}

#[derive(Deserialize)]
struct Load {
    /// The beginning of the idempotency keys.
    name: String,
    lines: usize,
    seconds: f64,
    /// The index of each client's first order.
    firsts: Vec<usize>,
}

fn main() -> Result<ExitCode> {
    let file = std::env::var("ORDERS_FILE").context("ORDERS_FILE is not set; use `benches/run interfaces`")?;
    let orders: Arc<Orders> = serde_json::from_slice(&std::fs::read(file)?)?;
    let program = Program::new("embedded-shop", env!("CARGO_PKG_VERSION"))
        .node(|builder| builder.app(Shop::new()))
        .routes(|cluster| Router::new().route("/load", post(serve_load)).with_state((cluster, orders)));
    Ok(program.run())
}

async fn serve_load(
    State((cluster, orders)): State<(Cluster, Arc<Orders>)>,
    Json(load): Json<Load>,
) -> Json<Result<usize, String>> {
    Json(run(&cluster, &orders, load).await.map_err(|error| format!("{error:#}")))
}

/// Returns the number of confirmed orders.
async fn run(cluster: &Cluster, orders: &Orders, load: Load) -> Result<usize> {
    let baskets = orders.get(&load.lines).context("no orders have so many lines")?;
    let end = Instant::now() + Duration::try_from_secs_f64(load.seconds)?;
    let mut clients = JoinSet::new();
    for (client, first) in load.firsts.into_iter().enumerate() {
        clients.spawn(place_until(cluster.clone(), format!("{}-{client}", load.name), baskets.clone(), first, end));
    }
    clients.join_all().await.into_iter().sum()
}

async fn place_until(
    cluster: Cluster,
    name: String,
    baskets: Arc<[Basket]>,
    first: usize,
    end: Instant,
) -> Result<usize> {
    let mut count = 0;
    while Instant::now() < end {
        place(&cluster, format!("{name}-{count}"), &baskets[(first + count) % baskets.len()]).await?;
        count += 1;
    }
    Ok(count)
}

/// Waits as the route does: until the order is confirmed, and its stocks show the sale.
async fn place(cluster: &Cluster, key: String, basket: &Basket) -> Result<()> {
    let order = cluster.entity::<Order>(derived_id("ord_", "bench", &key));
    // No key is used twice, so the fingerprint is never compared.
    let options = AskOptions { idempotency: Some(Idempotency { key, fingerprint: [0; 16] }), ..AskOptions::default() };
    let settling = order.ask_and_settle(Command::Place(Box::new(basket.order())), options, Stock::TYPE, WAIT).await?;
    let Reply::Order(mut state) = settling.answer.reply else { bail!("{} has not replied with its state", order.id()) };
    for recorded in settling.events.with_context(|| format!("{} has not settled", order.id()))? {
        Order::evolve(&mut state, &recorded.event);
    }
    ensure!(state.status == Status::Confirmed, "{} is {}", order.id(), state.status.name());
    Ok(())
}

impl Basket {
    fn order(&self) -> NewOrder {
        NewOrder {
            customer_id: self.customer_id.clone(),
            items: self.items.clone(),
            adjustments: Vec::new(),
            currency: self.currency,
            payment_method: self.payment_method.clone(),
            backorder: false,
            contact: Contact::default(),
            metadata: BTreeMap::new(),
            reservation_ttl_ms: RESERVATION_TTL_MS,
        }
    }
}
