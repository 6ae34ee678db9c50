//! Carries the requests of the load and of the checks to the routers of a world's nodes.

use crate::world::{Up, World, name};
use axum::{
    body::{Body, to_bytes},
    extract::ConnectInfo,
    http,
};
use futures::future::BoxFuture;
use quorate_chaos::{
    history::Request,
    load::transport::{Connection, Error, Response, Transport},
};
use std::{net::SocketAddr, sync::Arc};
use tower::ServiceExt;

const BODY_MAX: usize = 4 << 20;

/// The transport to the nodes of one world.
pub struct Routers(pub Arc<World>);

struct Node {
    world: Arc<World>,
    index: usize,
}

/// The names by which [`Routers`] knows the nodes.
pub fn urls(world: &World) -> Vec<String> {
    (0..world.size()).map(name).collect()
}

/// Like [`urls`], without the spare machines.
pub fn member_urls(world: &World) -> Vec<String> {
    world.members().into_iter().map(name).collect()
}

impl Transport for Routers {
    fn connect(&self, to: &str) -> Result<Box<dyn Connection>, Error> {
        let index = (0..self.0.size()).find(|index| name(*index) == to);
        let index = index.ok_or_else(|| Error::BadUrl { url: to.to_owned(), reason: "no such node".into() })?;
        Ok(Box::new(Node { world: self.0.clone(), index }))
    }
}

impl Connection for Node {
    fn send<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Response, Error>> {
        Box::pin(async move {
            let request = to_http(request).map_err(|error| Error::BadRequest(error.to_string()))?;
            send(&self.world, self.index, request).await
        })
    }
}

/// Sends a request to the node on one machine.
pub async fn send(world: &World, machine: usize, mut request: http::Request<Body>) -> Result<Response, Error> {
    let down = || Error::Unreachable { url: name(machine), reason: "the node is down".into() };
    let up = world.node(machine).filter(|up| !world.settings.is_planned || up.is_in_balancer());
    let Up { router, gone, requests, .. } = up.ok_or_else(down)?;
    let _in_progress = requests.token();
    // Operators' routes answer only the node's own machine.
    request.extensions_mut().insert(ConnectInfo(SocketAddr::from(([127, 0, 0, 1], 1024))));
    let broken = |reason: String| Error::Broken { url: name(machine), reason };
    let exchange = async {
        let Ok(response) = router.oneshot(request).await;
        let (parts, body) = response.into_parts();
        let body = to_bytes(body, BODY_MAX).await.map_err(|error| broken(error.to_string()))?;
        Ok(Response { status: parts.status.as_u16(), headers: parts.headers, body })
    };
    tokio::select! {
        biased;
        () = gone.cancelled() => Err(broken("the node crashed".into())),
        response = exchange => response,
    }
}

fn to_http(request: &Request) -> http::Result<http::Request<Body>> {
    let mut builder = http::Request::builder().method(request.method.name()).uri(&request.path);
    for (header, value) in request.headers() {
        builder = builder.header(header, value);
    }
    match request.body_text() {
        Some(text) => builder.header("content-type", "application/json").body(Body::from(text)),
        None => builder.body(Body::empty()),
    }
}
