//! The wrapped functions do what they did. tests/releases/released has the old examples, and the list of old paths.

use crate::{
    Cluster, Config,
    cluster::{Consistency, Surroundings},
    ingress, outbound, storage, transport, webhooks,
};
use axum::{Router, body::Body, http::Request};
use std::{cell::Cell, sync::Arc, time::Duration};
use tower::ServiceExt;

async fn status(router: &Router, path: &str) -> u16 {
    let request = Request::get(path).body(Body::empty()).expect("a request");
    router.clone().oneshot(request).await.expect("a response").status().as_u16()
}

#[tokio::test]
async fn old_routers_serve_the_shop_and_the_metrics() {
    let cluster = ingress::shop::register(Cluster::in_memory(1)).start().await.expect("it starts");
    let options = ingress::Options::default();
    let whole = ingress::router(cluster.clone(), &options);
    let mounted = Router::new().fallback(async || "own").merge(ingress::routes(cluster.clone(), &options));
    for router in [&whole, &mounted] {
        assert_eq!(status(router, "/v1/orders").await, 200);
        assert_eq!(status(router, "/metrics").await, 200);
    }
    assert_eq!(status(&whole, "/other").await, 404);
    assert_eq!(status(&mounted, "/other").await, 200);
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_surrounded_node_runs_webhooks_without_the_shop() {
    let surroundings = Surroundings {
        storage: Arc::new(storage::MemoryStorage::new()),
        network: transport::memory::Network::new(),
        gossip: None,
    };
    let builder = Cluster::surrounded(Config::for_node("a", "unused"), surroundings);
    let cluster = webhooks::register(builder, outbound::Trust::system()).start().await.expect("it starts");
    cluster.ready(Duration::from_secs(60)).await.expect("it founds a cluster");
    let endpoints = cluster.entity::<webhooks::Endpoints>(webhooks::ALL).state(Consistency::Linearizable).await;
    assert_eq!(endpoints.expect("the type is registered").version, 0);
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_change_of_the_configuration_need_not_be_sync() {
    let shards = Cell::new(2);
    let builder = Cluster::in_memory(1).configure(move |config| config.cluster.shards = shards.get());
    let cluster = builder.start().await.expect("it starts");
    assert_eq!(cluster.config().cluster.shards, 2);
    cluster.shutdown().await;
}
