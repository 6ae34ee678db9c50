//! Keeps the load away from a real shop.

use super::{
    args::{Bench, Workload},
    prepare::{client, expect_success},
    workload::SKU_PREFIX,
};
use crate::cli::{
    Failure,
    operator::{failure, list},
};
use quorate_client::node::Client;
use quorate_shop::gateway::{NO_GATEWAY_NOTICE, SANDBOX_NOTICE};
use serde_json::Value;

const CHECKING: &str = "checking that this is no real shop, which --force skips";
const NEWEST_ORDERS: &str = "/v1/orders?limit=100";

/// Refuses a cluster with webhooks, a real gateway or other orders than those of earlier runs.
pub(super) async fn refuse_real_shop(args: &Bench, node: &str) -> Result<(), Failure> {
    let client = client(node, args)?;
    let endpoints = client.get("/v1/webhook_endpoints").await.map_err(|error| failure(&error))?;
    // The program has no shop.
    if endpoints.status == 404 {
        return Ok(());
    }
    expect_success(CHECKING, &endpoints)?;
    let status = read(&client, "/admin/v1/status").await?;
    let has_notice = |text: &str| list(&status["notices"]).iter().any(|notice| notice == text);
    let has_no_gateway = has_notice(NO_GATEWAY_NOTICE);
    let signs = [
        (!list(&endpoints.json()).is_empty(), "webhook endpoints"),
        (!has_no_gateway && !has_notice(SANDBOX_NOTICE), "a real card gateway"),
        (has_other_orders(&client).await?, "orders that no benchmark has placed"),
    ];
    let found: Vec<&str> = signs.into_iter().filter_map(|(is_found, sign)| is_found.then_some(sign)).collect();
    if !found.is_empty() {
        return Err(Failure::operation(format!(
            "this cluster may be a real shop, because it has {}; measure another cluster, or add --force",
            found.join(" and ")
        )));
    }
    if has_no_gateway && !matches!(args.workload, Workload::Task | Workload::Document) {
        return Err(Failure::operation("this cluster takes no card payments; set `gateway.kind` to \"sandbox\""));
    }
    Ok(())
}

/// Earlier runs may have left millions of orders, so older pages are read only if there is other stock, too.
async fn has_other_orders(client: &Client) -> Result<bool, Failure> {
    let reads_all = has_other_stock(client).await?;
    let mut path = NEWEST_ORDERS.to_owned();
    loop {
        let page = read(client, &path).await?;
        let orders = list(&page);
        if orders.iter().flat_map(|order| list(&order["items"])).any(is_other) {
            return Ok(true);
        }
        match orders.last().and_then(|order| order["id"].as_str()) {
            Some(id) if reads_all && page["has_more"] == true => path = format!("{NEWEST_ORDERS}&starting_after={id}"),
            _ => return Ok(false),
        }
    }
}

/// Stock is sorted by SKU, so other stock comes first, or after the benchmark's.
async fn has_other_stock(client: &Client) -> Result<bool, Failure> {
    let first = read(client, "/v1/inventory?limit=1").await?;
    let after = read(client, &format!("/v1/inventory?limit=1&starting_after={SKU_PREFIX}999999")).await?;
    Ok(list(&first).iter().chain(list(&after)).any(is_other))
}

/// True for stock, or a line of an order, whose SKU is not the benchmark's.
fn is_other(item: &Value) -> bool {
    !item["sku"].as_str().is_some_and(|sku| sku.starts_with(SKU_PREFIX))
}

async fn read(client: &Client, path: &str) -> Result<Value, Failure> {
    let answer = client.get(path).await.map_err(|error| failure(&error))?;
    expect_success(CHECKING, &answer)?;
    Ok(answer.json())
}
