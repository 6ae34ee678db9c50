//! gRPC for tasks, documents and orders.
//!
//! ```text
//! client ── limits ── service (generated) ── gateway ──▶ route of the HTTP interface
//!           size,      reads and writes       JSON and      tokens, validation, idempotency,
//!           deadline   messages               headers       the work itself
//! ```
//!
//! Each call becomes a request to the route that does the same, in this process. So both interfaces have the same rules
//! and the same errors. `proto/` defines the messages; docs/reference/http.md describes the use.
//! `health` and `reflection` are the standard services of gRPC.

#![warn(missing_docs)]

mod documents;
mod entries;
mod gateway;
mod health;
mod json;
mod limits;
mod orders;
mod reflection;
mod tasks;
#[cfg(test)]
mod tests;

/// The messages and services of `proto/`.
#[allow(dead_code, clippy::all, clippy::unwrap_used, rustdoc::all)]
mod proto {
    tonic::include_proto!("quorate.v1");
}

use axum::{Router, middleware::from_fn_with_state};
use gateway::Gateway;
use health::Health;
use proto::{
    document_service_server::DocumentServiceServer, order_service_server::OrderServiceServer,
    task_service_server::TaskServiceServer,
};
use quorate_http::body::Limits;

/// The names for which the health service answers.
const SERVICES: [&str; 3] = [
    proto::task_service_server::SERVICE_NAME,
    proto::document_service_server::SERVICE_NAME,
    proto::order_service_server::SERVICE_NAME,
];

/// `http` with the gRPC services, which send their calls to its routes.
pub fn add_to(http: Router, limits: Limits) -> Router {
    // The size is checked before.
    let size_max = usize::MAX;
    let gateway = Gateway::new(http.clone());
    let reflection = reflection::routes(gateway.clone(), limits.body_read_timeout);
    let tasks = TaskServiceServer::new(gateway.clone()).max_decoding_message_size(size_max);
    let documents = DocumentServiceServer::new(gateway.clone()).max_decoding_message_size(size_max);
    let orders = OrderServiceServer::new(gateway).max_decoding_message_size(size_max);
    let services = Router::new()
        .route_service("/quorate.v1.TaskService/{method}", tasks)
        .route_service("/quorate.v1.DocumentService/{method}", documents)
        .route_service("/quorate.v1.OrderService/{method}", orders)
        .route_service("/grpc.health.v1.Health/{method}", Health::server(http.clone()))
        .layer(from_fn_with_state(limits.clone(), limits::apply));
    http.merge(services).merge(reflection.route_layer(from_fn_with_state(limits, limits::count_head)))
}
