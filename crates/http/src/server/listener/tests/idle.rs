//! An idle client has more time than a slow one.

use super::{
    http2::{client_on, get_text},
    *,
};

const SHORT: Duration = Duration::from_millis(50);

pub(super) async fn assert_served(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) {
    send(stream, "/").await;
    assert!(read_until(stream, "hello").await.starts_with("HTTP/1.1 200"));
}

/// Begins a second request, and waits until the header timeout has ended the connection.
pub(super) async fn until_slow_head_is_cut_off(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    assert_served(&mut stream).await;
    stream.write_all(b"GET / HTTP/1.1\r\n").await.expect("written");
    assert_eq!(read_until(&mut stream, "").await, "");
}

#[tokio::test]
async fn idle_connections_outlast_the_header_timeout() {
    let running = start(Options { header_read_timeout: SHORT, ..Options::default() }).await;
    // Load balancers also open connections before they need them, so the first round finds these unused.
    let mut http1 = connect(running.address).await;
    let (http2, _connection) = client_on(connect(running.address).await).await;
    for _ in 0..2 {
        for _ in 0..4 {
            until_slow_head_is_cut_off(connect(running.address).await).await;
        }
        assert_served(&mut http1).await;
        assert_eq!(get_text(&http2, "/").await, "hello");
    }
}

#[tokio::test]
async fn further_bytes_of_a_head_do_not_renew_the_header_timeout() {
    let running = start(Options { header_read_timeout: SHORT, ..Options::default() }).await;
    let mut stream = connect(running.address).await;
    stream.write_all(b"GET / HTTP/1.1\r\na: ").await.expect("written");
    let mut ticks = tokio::time::interval(SHORT / 10);
    let dribbling = async {
        while stream.write_all(b"x").await.is_ok() {
            ticks.tick().await;
        }
    };
    timeout(PATIENCE, dribbling).await.expect("the end of the connection");
}

#[tokio::test]
async fn used_and_unused_connections_close_after_the_idle_timeout() {
    let running = start(Options { idle_timeout: SHORT, header_read_timeout: SHORT, ..Options::default() }).await;
    let mut unused = connect(running.address).await;
    let mut used = connect(running.address).await;
    send(&mut used, "/").await;
    assert!(read_until(&mut used, "").await.ends_with("hello"));
    assert_eq!(read_until(&mut unused, "").await, "");
}

#[tokio::test]
async fn the_idle_timeout_is_at_least_the_header_timeout() {
    let running = start(Options { idle_timeout: Duration::from_nanos(1), ..Options::default() }).await;
    let mut stream = connect(running.address).await;
    assert_served(&mut stream).await;
    timeout(SHORT, stream.read_u8()).await.expect_err("the connection stays open");
    assert_served(&mut stream).await;
}
