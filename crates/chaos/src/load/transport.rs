//! The way from a client to a node. `quorate chaos` uses HTTP, and the simulation calls a node's router directly.

pub use quorate_client::node::{Error, Response};

use crate::history::{Method, Request};
use futures::future::BoxFuture;
use hyper::Method as HttpMethod;
use quorate_client::node as http;
use std::time::Duration;

/// Creates connections to nodes.
pub trait Transport: Send + Sync {
    /// Creates a connection for one client. The node may be down.
    ///
    /// # Errors
    /// The URL is invalid.
    fn connect(&self, url: &str) -> Result<Box<dyn Connection>, Error>;
}

/// Sends one request at a time to one node.
pub trait Connection: Send + Sync {
    /// Sends the request once. The caller drops the future after its own timeout. [`Error::Unreachable`] promises that
    /// the request had no effect.
    fn send<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Response, Error>>;
}

/// HTTP over TCP.
#[derive(Debug, Clone, Copy)]
pub struct Http;

impl Transport for Http {
    fn connect(&self, url: &str) -> Result<Box<dyn Connection>, Error> {
        Ok(Box::new(http::Client::new(url)?))
    }
}

impl Connection for http::Client {
    fn send<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Response, Error>> {
        Box::pin(async move {
            let method = match request.method {
                Method::Get => HttpMethod::GET,
                Method::Put => HttpMethod::PUT,
                Method::Post => HttpMethod::POST,
            };
            let headers = request.headers();
            let headers: Vec<_> = headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
            http::Client::send(self, method, &request.path, &headers, request.body_text()).await
        })
    }
}

/// A connection with the URL of its node.
pub(crate) struct Node {
    pub url: String,
    connection: Box<dyn Connection>,
}

impl Node {
    pub fn connect_all(transport: &dyn Transport, urls: &[String]) -> Result<Vec<Self>, Error> {
        urls.iter().map(|url| Ok(Self { url: url.clone(), connection: transport.connect(url)? })).collect()
    }

    pub async fn send(&self, request: &Request, timeout: Duration) -> Result<Response, Error> {
        let response = tokio::time::timeout(timeout, self.connection.send(request)).await;
        response.unwrap_or_else(|_| Err(Error::TimedOut { url: self.url.clone(), after: timeout }))
    }
}
