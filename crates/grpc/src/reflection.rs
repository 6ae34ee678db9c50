//! Server reflection, in both versions that clients use. It needs the same token as `/openapi.json`.

use crate::gateway::Gateway;
use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    http::Method,
    middleware::{Next, from_fn_with_state},
    response::Response,
};
use futures::StreamExt;
use quorate_http::{__private::peer_of, Draining};
use std::time::Duration;
use tonic::metadata::MetadataMap;
use tonic_reflection::{pb, server::Builder};

/// Maximum size of a request, which holds only a name.
const REQUEST_BYTES_MAX: usize = 4096;

const DESCRIPTORS: [&[u8]; 4] = [
    tonic::include_file_descriptor_set!("quorate"),
    tonic::include_file_descriptor_set!("health"),
    pb::v1::FILE_DESCRIPTOR_SET,
    pb::v1alpha::FILE_DESCRIPTOR_SET,
];

/// A client has `read_timeout` to send all requests of a call.
pub fn routes(gateway: Gateway, read_timeout: Duration) -> Router {
    let builder = || {
        let empty = Builder::configure().include_reflection_service(false);
        DESCRIPTORS.into_iter().fold(empty, Builder::register_encoded_file_descriptor_set)
    };
    let v1 = builder().build_v1().expect("protoc wrote the descriptors");
    let v1alpha = builder().build_v1alpha().expect("protoc wrote the descriptors");
    Router::new()
        .route_service("/grpc.reflection.v1.ServerReflection/{method}", v1.max_decoding_message_size(REQUEST_BYTES_MAX))
        .route_service(
            "/grpc.reflection.v1alpha.ServerReflection/{method}",
            v1alpha.max_decoding_message_size(REQUEST_BYTES_MAX),
        )
        .route_layer(from_fn_with_state((gateway, read_timeout), admit))
}

/// Checks the token, and gives the stream of requests an end. Tools keep it open, which would delay the stop of a node.
async fn admit(State((gateway, read_timeout)): State<(Gateway, Duration)>, request: Request, next: Next) -> Response {
    let metadata = MetadataMap::from_headers(request.headers().clone());
    let client = peer_of(request.extensions());
    // Not HEAD: the body of a refusal has its reason.
    if let Err(refused) = gateway.send(client, Method::GET, "/openapi.json", metadata, Vec::new()).await {
        return refused.into_http();
    }
    let draining = request.extensions().get::<Draining>().cloned();
    let end = async move {
        match draining {
            Some(draining) => _ = tokio::time::timeout(read_timeout, draining.begun()).await,
            None => tokio::time::sleep(read_timeout).await,
        }
    };
    next.run(request.map(|body| Body::from_stream(body.into_data_stream().take_until(end)))).await
}
