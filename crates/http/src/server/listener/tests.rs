mod compression;
mod disconnect;
mod heads;
mod http2;
mod idle;
mod tls;

use super::*;
use axum::{
    body::Bytes,
    http::{Request, Response, Uri, header},
    routing::{get, post},
};
use futures::Stream;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use std::{
    convert::Infallible,
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    sync::{Notify, oneshot},
    task::JoinHandle,
    time::timeout,
};

const PATIENCE: Duration = Duration::from_secs(10);
const LARGE: [u8; 1024] = [b'x'; 1024];

struct Running {
    address: SocketAddr,
    stop: oneshot::Sender<()>,
    server: JoinHandle<io::Result<()>>,
    /// Notified when a request has reached `/slow`.
    reached: Arc<Notify>,
    /// Lets a request to `/slow` continue.
    release: Arc<Notify>,
    /// Notified when a response of `/endless`, or a request to `/never`, is dropped.
    dropped: Arc<Notify>,
}

/// A body without an end.
struct Endless(Arc<Notify>);

impl Stream for Endless {
    type Item = Result<Bytes, Infallible>;

    fn poll_next(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        Poll::Ready(Some(Ok(Bytes::from_static(&[b'x'; 1 << 16]))))
    }
}

impl Drop for Endless {
    fn drop(&mut self) {
        self.0.notify_one();
    }
}

async fn start(options: Options) -> Running {
    let (reached, release) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let slow = {
        let (reached, release) = (reached.clone(), release.clone());
        move || async move {
            reached.notify_one();
            release.notified().await;
            "slow"
        }
    };
    let dropped = Arc::new(Notify::new());
    let endless = {
        let dropped = dropped.clone();
        move || async move { Body::from_stream(Endless(dropped)) }
    };
    let router = Router::new().route("/", get(|| async { "hello" })).route("/slow", get(slow));
    let leave = || async { ([(header::CONNECTION, "close")], "bye") };
    // The query is the content type.
    let large = |uri: Uri| async move {
        ([(header::CONTENT_TYPE, uri.query().unwrap_or("application/json").to_owned())], LARGE)
    };
    let router = router.route("/endless", get(endless)).route("/leave", get(leave)).route("/large", get(large));
    let never = {
        let (reached, dropped) = (reached.clone(), dropped.clone());
        move |_: Bytes| async move {
            let _guard = Endless(dropped);
            reached.notify_one();
            std::future::pending::<()>().await;
        }
    };
    let router = router.route("/never", post(never)).route("/echo", post(|body: Bytes| async { body }));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
    let address = listener.local_addr().expect("an address");
    let (stop, stopped) = oneshot::channel();
    let server = tokio::spawn(async move { serve(listener, router, &options, async { _ = stopped.await }).await });
    Running { address, stop, server, reached, release, dropped }
}

async fn connect(address: SocketAddr) -> TcpStream {
    TcpStream::connect(address).await.expect("a connection")
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), path: &str) {
    let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("written");
}

/// Reads until the response has ended with `end`, or the connection has.
async fn read_until(stream: &mut (impl AsyncRead + Unpin), end: &str) -> String {
    let mut read = Vec::new();
    let reading = async {
        let mut chunk = [0; 1024];
        while !String::from_utf8_lossy(&read).ends_with(end) || end.is_empty() {
            match stream.read(&mut chunk).await {
                Ok(0) | Err(_) => break,
                Ok(n) => read.extend_from_slice(&chunk[..n]),
            }
        }
    };
    timeout(PATIENCE, reading).await.expect("the response or the end in time");
    String::from_utf8_lossy(&read).into_owned()
}

#[tokio::test]
async fn a_connection_beyond_the_bound_is_told_so_and_the_bound_frees_up() {
    let running = start(Options { connections_max: 1, ..Options::default() }).await;
    let mut first = connect(running.address).await;
    send(&mut first, "/slow").await;
    timeout(PATIENCE, running.reached.notified()).await.expect("the request in the handler");
    let mut second = connect(running.address).await;
    send(&mut second, "/").await;
    let refusal = read_until(&mut second, "").await;
    assert!(refusal.starts_with("HTTP/1.1 503") && refusal.contains("too-many-connections"), "{refusal}");
    running.release.notify_one();
    assert!(read_until(&mut first, "slow").await.starts_with("HTTP/1.1 200"));
    let accepted = async {
        loop {
            let mut next = connect(running.address).await;
            send(&mut next, "/").await;
            if read_until(&mut next, "hello").await.starts_with("HTTP/1.1 200") {
                break;
            }
        }
    };
    timeout(PATIENCE, accepted).await.expect("a free connection after the first request");
}

#[tokio::test]
async fn the_connection_that_has_been_idle_for_longest_gives_way() {
    let running = start(Options { connections_max: 3, ..Options::default() }).await;
    let mut busy = connect(running.address).await;
    send(&mut busy, "/slow").await;
    timeout(PATIENCE, running.reached.notified()).await.expect("the request in the handler");
    let [mut silent, mut dribbling] = [connect(running.address).await, connect(running.address).await];
    dribbling.write_all(b"GET / HT").await.expect("written");
    let mut others = Vec::new();
    for gives_way in [&mut silent, &mut dribbling] {
        let mut next = connect(running.address).await;
        send(&mut next, "/").await;
        assert!(read_until(&mut next, "hello").await.starts_with("HTTP/1.1 200"));
        others.push(next);
        assert_eq!(read_until(gives_way, "").await, "", "closed without an answer");
    }
    running.release.notify_one();
    assert!(read_until(&mut busy, "slow").await.starts_with("HTTP/1.1 200"));
}

#[tokio::test]
async fn a_burst_of_connections_does_not_pile_up_replaced_ones() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (mut clients, mut accepted) = (Vec::new(), Vec::new());
    for _ in 0..60 {
        clients.push(connect(listener.local_addr().expect("an address")).await);
        accepted.push(listener.accept().await.expect("a connection").0);
    }
    let mut server = Server::new(Router::new(), &Options { connections_max: 4, ..Options::default() }, None);
    for stream in accepted {
        server.admit(stream).await;
        assert!(server.connections.len() <= 4 + REPLACED_MAX, "{} are open", server.connections.len());
    }
}

#[tokio::test]
async fn a_client_that_dribbles_its_head_is_cut_off() {
    let options = Options { header_read_timeout: Duration::from_millis(100), ..Options::default() };
    let running = start(options).await;
    let mut slow = connect(running.address).await;
    slow.write_all(b"GET / HTTP/1.1\r\nhost:").await.expect("written");
    let ended = read_until(&mut slow, "").await;
    assert!(!ended.contains("200"), "{ended}");
}

#[tokio::test]
async fn a_client_that_takes_nothing_of_its_answer_is_cut_off() {
    let running = start(Options { send_timeout: Duration::from_millis(100), ..Options::default() }).await;
    let mut client = connect(running.address).await;
    send(&mut client, "/endless").await;
    timeout(PATIENCE, running.dropped.notified()).await.expect("the answer given up");
    // The client can read the data already sent. Then the connection closes, although the response is endless.
    _ = timeout(PATIENCE, client.read_to_end(&mut Vec::new())).await.expect("the end of the connection");
}

#[tokio::test]
async fn an_answer_may_take_longer_to_be_made_than_to_be_taken() {
    let send_timeout = Duration::from_millis(50);
    let running = start(Options { send_timeout, ..Options::default() }).await;
    let mut stream = connect(running.address).await;
    send(&mut stream, "/slow").await;
    timeout(PATIENCE, running.reached.notified()).await.expect("the request in the handler");
    tokio::time::sleep(send_timeout * 3).await;
    running.release.notify_one();
    assert!(read_until(&mut stream, "slow").await.starts_with("HTTP/1.1 200"));
}

#[tokio::test]
async fn a_request_in_flight_finishes_when_the_node_stops() {
    let running = start(Options::default()).await;
    let mut stream = connect(running.address).await;
    send(&mut stream, "/slow").await;
    timeout(PATIENCE, running.reached.notified()).await.expect("the request in the handler");
    running.stop.send(()).expect("the server runs");
    let refused = async {
        while TcpStream::connect(running.address).await.is_ok() {
            tokio::task::yield_now().await
        }
    };
    timeout(PATIENCE, refused).await.expect("no new connections while draining");
    running.release.notify_one();
    assert!(read_until(&mut stream, "").await.ends_with("slow"));
    timeout(PATIENCE, running.server).await.expect("the end in time").expect("no panic").expect("no error");
}

#[tokio::test]
async fn a_request_that_never_finishes_does_not_hold_up_the_end() {
    let running = start(Options { drain_timeout: Duration::from_millis(50), ..Options::default() }).await;
    let mut stream = connect(running.address).await;
    send(&mut stream, "/slow").await;
    timeout(PATIENCE, running.reached.notified()).await.expect("the request in the handler");
    running.stop.send(()).expect("the server runs");
    timeout(PATIENCE, running.server).await.expect("the end in time").expect("no panic").expect("no error");
}

#[tokio::test]
async fn an_idle_connection_does_not_hold_up_the_end() {
    let running = start(Options::default()).await;
    let mut idle = connect(running.address).await;
    send(&mut idle, "/").await;
    read_until(&mut idle, "hello").await;
    running.stop.send(()).expect("the server runs");
    timeout(PATIENCE, running.server).await.expect("the end in time").expect("no panic").expect("no error");
}
