//! WebSockets behind `Cluster::serve`.

use super::*;
use axum::{Router, extract::WebSocketUpgrade, response::Response, routing::get};
use futures::{SinkExt, StreamExt};
use quorate::http::auth::{Role, TokenOptions};
use tokio_tungstenite::{
    connect_async,
    tungstenite::{ClientRequestBuilder, Error},
};

const TOKEN: &str = "a-token-that-may-read";

async fn echo(upgrade: WebSocketUpgrade) -> Response {
    upgrade.on_upgrade(async |mut socket| {
        while let Some(Ok(message)) = socket.recv().await {
            _ = socket.send(message).await;
        }
    })
}

async fn status(request: ClientRequestBuilder) -> u16 {
    match connect_async(request).await {
        Ok((_, response)) => response.status().as_u16(),
        Err(Error::Http(response)) => response.status().as_u16(),
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test]
async fn websocket_needs_a_token_keeps_its_slot_and_ends_with_the_node() {
    let app = quorate::http::App { routes: Router::new().route("/v1/echo", get(echo)), ..Default::default() };
    let builder = Cluster::in_memory(1).routes(app).configure(|config| {
        config.http.tokens = vec![TokenOptions::new("reader", Role::Read, TOKEN)];
        config.http.connections_max = 1;
        config.http.drain_timeout = HOUR;
    });
    let cluster = builder.start().await.unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let anonymous =
        ClientRequestBuilder::new(format!("ws://{}/v1/echo", listener.local_addr().unwrap()).parse().unwrap());
    let known = anonymous.clone().with_header("authorization", format!("Bearer {TOKEN}"));
    let node = cluster.clone();
    let server = tokio::spawn(async move { node.serve_on(listener, Router::new()).await });

    assert_eq!(status(anonymous).await, 401);
    assert_eq!(status(known.clone().with_header("origin", "http://other.example")).await, 403);
    let (mut socket, _) = connect_async(known.clone()).await.unwrap();
    assert_eq!(status(known).await, 503);
    socket.send("hello".into()).await.unwrap();
    assert_eq!(socket.next().await.unwrap().unwrap(), "hello".into());
    cluster.shutdown().await;
    tokio::time::timeout(PATIENCE, server).await.unwrap().unwrap().unwrap();
    assert!(socket.next().await.is_none_or(|message| message.is_err()));
}

#[tokio::test]
async fn websocket_ends_with_its_token() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("token");
    std::fs::write(&file, TOKEN).unwrap();
    let entry =
        TokenOptions { token: None, token_file: Some(file.clone()), ..TokenOptions::new("reader", Role::Read, "") };
    let app = quorate::http::App { routes: Router::new().route("/v1/echo", get(echo)), ..Default::default() };
    let builder = Cluster::in_memory(1).routes(app).configure(move |config| config.http.tokens = vec![entry.clone()]);
    let cluster = builder.start().await.unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let request =
        ClientRequestBuilder::new(format!("ws://{}/v1/echo", listener.local_addr().unwrap()).parse().unwrap());
    let node = cluster.clone();
    tokio::spawn(async move { node.serve_on(listener, Router::new()).await });

    let (mut socket, _) = connect_async(request.with_header("authorization", format!("Bearer {TOKEN}"))).await.unwrap();
    socket.send("hello".into()).await.unwrap();
    assert_eq!(socket.next().await.unwrap().unwrap(), "hello".into());
    std::fs::remove_file(file).unwrap();
    assert!(tokio::time::timeout(PATIENCE, socket.next()).await.unwrap().is_none_or(|message| message.is_err()));
    cluster.shutdown().await;
}
