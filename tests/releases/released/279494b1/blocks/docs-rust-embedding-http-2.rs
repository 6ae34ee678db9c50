use quorate::{Cluster, http::RouteGroup::{Admin, Metrics, Probes}};
use std::net::SocketAddr;

async fn serve(cluster: Cluster, my_routes: axum::Router, listener: tokio::net::TcpListener) -> std::io::Result<()> {
    let app = my_routes.merge(cluster.http_router_with(&[Probes, Metrics, Admin]));
    axum::serve(listener, app.into_make_service_with_connect_info::<SocketAddr>()).await
}
