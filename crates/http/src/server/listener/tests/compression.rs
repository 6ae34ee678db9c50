//! Responses are compressed if the client accepts it and it is worth the work.

use super::*;
use flate2::read::GzDecoder;
use http_body_util::{BodyExt, Empty};
use std::io::Read;

/// Sends a request over a new connection. Returns the response with its whole body.
async fn get(running: &Running, path: &str, accepted: &str) -> Response<Bytes> {
    let stream = TokioIo::new(connect(running.address).await);
    let (mut client, connection) = hyper::client::conn::http1::handshake(stream).await.expect("a client");
    tokio::spawn(connection);
    let request = Request::get(path).header(header::ACCEPT_ENCODING, accepted).body(Empty::<Bytes>::new());
    let response = client.send_request(request.expect("a request")).await.expect("a response");
    let (head, body) = response.into_parts();
    Response::from_parts(head, body.collect().await.expect("a body").to_bytes())
}

#[tokio::test]
async fn a_large_response_is_compressed_for_a_client_that_accepts_it() {
    let running = start(Options::default()).await;
    let response = get(&running, "/large", "br, gzip;q=0.5").await;
    assert_eq!(
        (&response.headers()["content-encoding"], &response.headers()["vary"]),
        (&"gzip".parse().expect("visible"), &"accept-encoding".parse().expect("visible"))
    );
    let mut body = Vec::new();
    GzDecoder::new(&response.body()[..]).read_to_end(&mut body).expect("gzip");
    assert_eq!(body, LARGE);
    assert!(response.body().len() < LARGE.len() / 10, "{} bytes", response.body().len());
}

#[tokio::test]
async fn other_responses_are_sent_as_they_are() {
    let running = start(Options::default()).await;
    for (path, accepted) in [
        ("/", "gzip"),
        ("/large", "identity"),
        ("/large", "gzip;q=0"),
        ("/large?text/event-stream", "gzip"),
        ("/large?application/grpc", "gzip"),
        ("/large?application/octet-stream", "gzip"),
    ] {
        let response = get(&running, path, accepted).await;
        assert!(!response.headers().contains_key("content-encoding"), "{path} for {accepted}");
        let length = if path == "/" { "hello".len() } else { LARGE.len() };
        assert_eq!(response.headers()["content-length"], length.to_string().as_str(), "{path} for {accepted}");
        assert_eq!(response.body().len(), length, "{path} for {accepted}");
    }
}
