//! The limits of connections with HTTP/2.

use super::*;
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::TokioExecutor;

type Client = SendRequest<Empty<Bytes>>;
/// Ends when the server closes the connection.
type Connection = JoinHandle<hyper::Result<()>>;

async fn client(address: SocketAddr) -> (Client, Connection) {
    client_on(connect(address).await).await
}

pub(super) async fn client_on(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> (Client, Connection) {
    let stream = TokioIo::new(stream);
    let (client, connection) = Builder::new(TokioExecutor::new()).handshake(stream).await.expect("a client");
    (client, tokio::spawn(connection))
}

async fn request(client: &Client, path: &str) -> Response<Incoming> {
    let request = Request::get(format!("http://x{path}")).body(Empty::new()).expect("a request");
    timeout(PATIENCE, client.clone().send_request(request)).await.expect("in time").expect("a response")
}

pub(super) async fn get_text(client: &Client, path: &str) -> String {
    let body = timeout(PATIENCE, request(client, path).await.collect()).await.expect("in time").expect("a body");
    String::from_utf8(body.to_bytes().to_vec()).expect("a text")
}

async fn closed(connection: Connection) {
    _ = timeout(PATIENCE, connection).await.expect("the end of the connection").expect("no panic");
}

#[tokio::test]
async fn requests_share_a_connection() {
    let running = start(Options::default()).await;
    let (client, _connection) = client(running.address).await;
    let slow = get_text(&client, "/slow");
    let meanwhile = async {
        running.reached.notified().await;
        let other = get_text(&client, "/").await;
        running.release.notify_one();
        other
    };
    assert_eq!(tokio::join!(slow, meanwhile), ("slow".into(), "hello".into()));
}

#[tokio::test]
async fn a_connection_without_requests_closes() {
    let short = Duration::from_millis(50);
    let running = start(Options { idle_timeout: short, header_read_timeout: short, ..Options::default() }).await;
    let (client, connection) = client(running.address).await;
    assert_eq!(get_text(&client, "/").await, "hello");
    closed(connection).await;
}

#[tokio::test]
async fn a_client_that_reads_nothing_of_its_response_is_cut_off() {
    let running = start(Options { send_timeout: Duration::from_millis(100), ..Options::default() }).await;
    let (client, connection) = client(running.address).await;
    let _unread = request(&client, "/endless").await;
    timeout(PATIENCE, running.dropped.notified()).await.expect("the response given up");
    closed(connection).await;
}

#[tokio::test]
async fn a_slow_request_outlives_the_timeouts_of_its_connection() {
    let short = Duration::from_millis(50);
    let running =
        start(Options { idle_timeout: short, header_read_timeout: short, send_timeout: short, ..Options::default() })
            .await;
    let (client, _connection) = client(running.address).await;
    let later = async {
        running.reached.notified().await;
        tokio::time::sleep(short * 5).await;
        running.release.notify_one();
    };
    assert_eq!(tokio::join!(get_text(&client, "/slow"), later).0, "slow");
}

#[tokio::test]
async fn a_request_in_progress_finishes_when_the_node_stops() {
    let Running { address, stop, server, reached, release, .. } = start(Options::default()).await;
    let (client, connection) = client(address).await;
    let stopping = async {
        reached.notified().await;
        stop.send(()).expect("the server runs");
        while TcpStream::connect(address).await.is_ok() {
            tokio::task::yield_now().await;
        }
        release.notify_one();
    };
    assert_eq!(tokio::join!(get_text(&client, "/slow"), stopping).0, "slow");
    closed(connection).await;
    timeout(PATIENCE, server).await.expect("the end in time").expect("no panic").expect("no error");
}

#[tokio::test]
async fn a_node_that_drains_makes_its_clients_leave() {
    let running = start(Options::default()).await;
    let (client, connection) = client(running.address).await;
    let response = request(&client, "/leave").await;
    assert!(!response.headers().contains_key(header::CONNECTION));
    assert_eq!(response.collect().await.expect("a body").to_bytes(), "bye");
    closed(connection).await;
}

#[tokio::test]
async fn an_idle_connection_gives_way_and_a_busy_one_does_not() {
    let running = start(Options { connections_max: 1, ..Options::default() }).await;
    let (_idle, connection) = client(running.address).await;
    let (busy, _connection) = client(running.address).await;
    let refused = async {
        running.reached.notified().await;
        // One of two requests has ended, and the connection is still busy.
        assert_eq!(get_text(&busy, "/").await, "hello");
        let mut other = connect(running.address).await;
        send(&mut other, "/").await;
        let refusal = read_until(&mut other, "").await;
        running.release.notify_one();
        refusal
    };
    let (slow, refusal) = tokio::join!(get_text(&busy, "/slow"), refused);
    assert_eq!(slow, "slow");
    assert!(refusal.contains("too-many-connections"), "{refusal}");
    closed(connection).await;
}
