//! Kills nodes, the mirror and PostgreSQL in turn, while customers order as fast as they can.

use crate::{
    harness::{Cluster, PATIENCE, shared_turn, wait_until},
    mirrored::{Mirror, TYPES, publish, wait_for_agreement},
    postgres::Postgres,
    shop,
};
use quorate_chaos::load::{Load, Orders};
use std::time::Duration;

const CUSTOMERS: usize = 32;
/// Acknowledged orders while something is down, and again when it is back.
const ORDERS_BETWEEN: usize = 64;

#[tokio::test]
async fn sql_and_the_api_agree_after_nodes_the_mirror_and_postgresql_were_killed_in_turn() {
    let _turn = shared_turn().await;
    let (cluster, postgres) = (Cluster::start(3).await, Postgres::start().await);
    shop::stock_up(cluster.node(0)).await;
    publish(cluster.node(0), &TYPES).await;
    let orders = Orders {
        urls: cluster.nodes().iter().map(|node| node.url.clone()).collect(),
        name: "mirrored".into(),
        customers: CUSTOMERS,
        order: shop::order,
        skus: vec!["mug", "plate", "bowl", "rare"],
        pause: Duration::ZERO,
        retry_max: PATIENCE,
    };
    let load = orders.start();
    wait_more(&load, "before the first load").await;
    let mut mirror = Mirror::start(&cluster, &postgres, &["--events"]);
    for node in cluster.nodes() {
        node.kill9();
        wait_more(&load, &format!("without {}", node.name)).await;
        node.restart();
        node.wait_ready("after its kill").await;

        wait_for_a_write(&postgres).await;
        drop(mirror);
        wait_more(&load, "without the mirror").await;
        mirror = Mirror::start(&cluster, &postgres, &["--events"]);

        wait_for_a_write(&postgres).await;
        postgres.kill9();
        wait_more(&load, "without PostgreSQL").await;
        postgres.restart().await;
    }
    let acknowledged = load.stop().await.acknowledged_orders().len();
    let orders = wait_for_agreement(cluster.node(0), &postgres).await;
    assert!(orders >= acknowledged, "{orders} orders, but {acknowledged} were acknowledged");
    let placed = "SELECT count(*) FROM quorate.events WHERE type = 'order' AND event = 'placed'";
    postgres.wait_for(placed, &orders.to_string()).await;
    assert!(!mirror.said().contains("rebuil"), "{}", mirror.said());
}

async fn wait_more(load: &Load, reason: &str) {
    let enough = load.orders_acknowledged() + ORDERS_BETWEEN;
    let reason = format!("{ORDERS_BETWEEN} more orders are acknowledged {reason}");
    wait_until(&reason, PATIENCE, || async { load.orders_acknowledged() >= enough }).await;
}

/// Waits until the mirror is at work, so that the next kill interrupts it.
async fn wait_for_a_write(postgres: &Postgres) {
    let now = postgres.sql("SELECT now()");
    postgres.wait_for(&format!("SELECT max(updated_at) > '{now}' FROM quorate._cursors"), "t").await;
}
