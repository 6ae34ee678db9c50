//! Prepares a run: finds the nodes, and creates stock and orders to read.

use super::{
    args::{Bench, Workload},
    workload::{Kind, Requests, sku},
};
use crate::cli::{
    Failure,
    operator::{failure, list},
};
use quorate_client::{
    node as http,
    node::{Client, Response},
};
use rand::Rng as _;
use serde_json::json;
use std::time::Duration;

/// Enough stock that no run uses it up.
const ON_HAND: u64 = 1_000_000_000;
/// Number of concurrent requests during the preparation.
const PARALLEL: u32 = 32;
/// Number of orders for the workload `read`.
const ORDERS_TO_READ: u32 = 512;
const TIMEOUT: Duration = Duration::from_secs(10);

/// A random name for this run, so that its idempotency keys are new.
pub(super) fn run_id() -> String {
    format!("bench-{:016x}", rand::rng().next_u64())
}

/// The URLs of the nodes to measure: the given ones. If only one is given, all members that it lists.
pub(super) async fn nodes(args: &Bench) -> Result<Vec<String>, Failure> {
    let given: Vec<String> = args
        .urls
        .iter()
        .map(|url| http::base_url(url.trim()))
        .collect::<Result<_, _>>()
        .map_err(|error| failure(&error))?;
    let [only] = given.as_slice() else { return Ok(given) };
    let answer = client(only, args)?.get("/admin/v1/members").await.map_err(|error| failure(&error))?;
    let members = expect_success("listing the members", &answer).map(|()| answer.json())?;
    let alive = list(&members).iter().filter(|member| member["gossip"] != "down");
    let found: Vec<String> = alive.filter_map(|member| http::member_url(only, member["http"].as_str()?).ok()).collect();
    Ok(if found.is_empty() { given } else { found })
}

/// Creates the stock. For `read`, also creates orders and returns their ids.
pub(super) async fn data(args: &Bench, nodes: &[String], run: &str) -> Result<Vec<String>, Failure> {
    if matches!(args.workload, Workload::Task | Workload::Document) {
        return Ok(Vec::new());
    }
    let skus = if args.workload == Workload::HotSku { 1 } else { args.skus };
    in_parallel(|share| stock(args, &nodes[share as usize % nodes.len()], share, skus)).await?;
    if args.workload != Workload::Read {
        return Ok(Vec::new());
    }
    let ids = in_parallel(|share| orders(args, &nodes[share as usize % nodes.len()], share, run)).await?;
    Ok(ids.concat())
}

/// Runs `PARALLEL` shares of some work concurrently, in this task.
async fn in_parallel<T, F: Future<Output = Result<T, Failure>>>(work: impl Fn(u32) -> F) -> Result<Vec<T>, Failure> {
    futures::future::try_join_all((0..PARALLEL).map(work)).await
}

/// Stocks every `PARALLEL`th SKU, starting with `share`.
async fn stock(args: &Bench, node: &str, share: u32, skus: u32) -> Result<(), Failure> {
    let client = client(node, args)?;
    for number in (share..skus).step_by(PARALLEL as usize) {
        let path = format!("/v1/inventory/{}", sku(number));
        let answer = client.put(&path, &json!({ "on_hand": ON_HAND }), &[]).await.map_err(|error| failure(&error))?;
        expect_success("creating the stock", &answer)?;
    }
    Ok(())
}

async fn orders(args: &Bench, node: &str, share: u32, run: &str) -> Result<Vec<String>, Failure> {
    let client = client(node, args)?;
    let mut requests = Requests::new(Kind::Order { skus: args.skus }, run, share, None);
    let mut ids = Vec::new();
    for _ in 0..ORDERS_TO_READ / PARALLEL {
        let answer = requests.send_next(&client).await.map_err(|error| failure(&error))?;
        let id = answer.json()["id"].as_str().filter(|_| answer.status == 201).map(str::to_owned);
        ids.push(id.ok_or_else(|| refused("creating the orders to read", &answer))?);
    }
    Ok(ids)
}

pub(super) fn client(node: &str, args: &Bench) -> Result<Client, Failure> {
    args.credentials.client(node, TIMEOUT)
}

pub(super) fn expect_success(doing: &str, answer: &Response) -> Result<(), Failure> {
    if answer.is_success() { Ok(()) } else { Err(refused(doing, answer)) }
}

fn refused(doing: &str, answer: &Response) -> Failure {
    let problem = answer.json();
    let code = problem["code"].as_str().unwrap_or("no code");
    let detail = problem["detail"].as_str().unwrap_or("no detail given");
    let text = format!("{doing}: status {}, {code}: {detail}", answer.status);
    match answer.status {
        401 | 403 => Failure::refused(format!("{text}; give a token with --token-file, --token or QUORATE_TOKEN")),
        503 | 504 => Failure::unavailable(text),
        _ => Failure::operation(text),
    }
}
