//! The standard health service, `grpc.health.v1.Health`. It answers as `/readyz?serving=true` does, and needs no token.
//!
//! The server of `tonic-health` does not fit: its `Watch` never ends, so it would delay each stop of a node, and it fails
//! for an unknown service instead of sending `SERVICE_UNKNOWN`.

use crate::{SERVICES, gateway::refusal};
use axum::{
    Router,
    body::Body,
    http::{self, HeaderMap, StatusCode, Uri},
};
use futures::{
    StreamExt, future,
    stream::{self, BoxStream},
};
use proto::{
    HealthCheckRequest, HealthCheckResponse, health_check_response::ServingStatus, health_server::HealthServer,
};
use quorate_http::{Draining, Readiness};
use std::sync::Arc;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};
use tower::ServiceExt;

#[allow(dead_code, missing_docs, clippy::all, clippy::unwrap_used, rustdoc::all)]
mod proto {
    tonic::include_proto!("grpc.health.v1");
}

/// Maximum number of open `Watch` calls. They need no token, so they must not be able to take all connections.
const WATCHES_MAX: usize = 4096;

pub struct Health {
    http: Router,
    watches: Arc<Semaphore>,
}

impl Health {
    pub fn server(http: Router) -> HealthServer<Self> {
        HealthServer::new(Self { http, watches: Arc::new(Semaphore::new(WATCHES_MAX)) })
    }

    async fn readyz(&self) -> http::Response<Body> {
        let mut request = http::Request::new(Body::empty());
        *request.uri_mut() = Uri::from_static("/readyz?serving=true");
        self.http.clone().oneshot(request).await.unwrap_or_else(|never| match never {})
    }
}

#[tonic::async_trait]
impl proto::health_server::Health for Health {
    async fn check(&self, request: Request<HealthCheckRequest>) -> Result<Response<HealthCheckResponse>, Status> {
        if !is_known(&request.get_ref().service) {
            let detail = format!("there is no such service; name none, or one of {}", SERVICES.join(", "));
            return Err(refusal(StatusCode::NOT_FOUND, "not-found", &detail, HeaderMap::new()));
        }
        Ok(Response::new(answer(status_of(self.readyz().await.status().is_success()))))
    }

    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn watch(&self, request: Request<HealthCheckRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let permit = self.watches.clone().try_acquire_owned().map_err(|_| {
            let detail = format!("this node has {WATCHES_MAX} open calls of Watch, which is the limit; use Check");
            refusal(StatusCode::TOO_MANY_REQUESTS, "overloaded", &detail, HeaderMap::new())
        })?;
        let readiness = self.readyz().await.extensions_mut().remove::<Readiness>();
        let readiness = readiness.ok_or_else(|| Status::unimplemented("this server has no probes"))?;
        let changes = readiness.changes(request.extensions().get::<Draining>().cloned());
        let statuses = if is_known(&request.get_ref().service) {
            changes.map(status_of).boxed()
        } else {
            // The call stays open, as the standard requires, until the node stops.
            stream::iter([ServingStatus::ServiceUnknown]).chain(changes.filter_map(|_| future::ready(None))).boxed()
        };
        let answers = statuses.map(move |status| {
            // Released when the stream is dropped.
            let _permit = &permit;
            Ok(answer(status))
        });
        Ok(Response::new(answers.boxed()))
    }
}

/// The empty name stands for the whole node.
fn is_known(service: &str) -> bool {
    service.is_empty() || SERVICES.contains(&service)
}

fn status_of(is_ready: bool) -> ServingStatus {
    if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing }
}

fn answer(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}
