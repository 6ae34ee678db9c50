//! The limits of a request head, as docs/reference/limits.md states them.

use super::{http2::client_on, *};
use http_body_util::Empty;

const LIMIT: usize = 64 * 1024;
const START: &str = "GET / HTTP/1.1\r\nhost: x\r\n";

/// The status of the response to a request with these further lines. Another request comes before it, because hyper's
/// buffer grows with use.
async fn status_over_http1(address: SocketAddr, lines: &str) -> String {
    let mut stream = connect(address).await;
    let first = format!("{START}large: {}\r\n\r\n", "x".repeat(LIMIT - 100));
    stream.write_all(first.as_bytes()).await.expect("written");
    read_until(&mut stream, "hello").await;
    stream.write_all(format!("{START}{lines}\r\n").as_bytes()).await.expect("written");
    read_until(&mut stream, "hello").await["HTTP/1.1 ".len()..][..3].to_owned()
}

#[tokio::test]
async fn a_head_of_http1_has_at_most_64_kib_and_100_headers() {
    let running = start(Options::default()).await;
    for (bytes, status) in [(LIMIT, "200"), (LIMIT + 1, "431")] {
        let value = "x".repeat(bytes - START.len() - "a: \r\n\r\n".len());
        assert_eq!(status_over_http1(running.address, &format!("a: {value}\r\n")).await, status, "{bytes} bytes");
    }
    for (headers, status) in [(100, "200"), (101, "431")] {
        let beside_host = "a: x\r\n".repeat(headers - 1);
        assert_eq!(status_over_http1(running.address, &beside_host).await, status, "{headers} headers");
    }
}

#[tokio::test]
async fn a_head_of_http2_has_at_most_64_kib() {
    let running = start(Options::default()).await;
    let (mut client, _connection) = client_on(connect(running.address).await).await;
    // HTTP/2 counts the name and the value of each field, and 32 bytes more.
    let others = [":methodGET", ":schemehttp", ":authorityx", ":path/", "a"].map(|field| field.len() + 32);
    for (bytes, status) in [(LIMIT + 1, 431), (LIMIT, 200)] {
        let value = "x".repeat(bytes - others.iter().sum::<usize>());
        let request = Request::get("http://x/").header("a", value).body(Empty::new()).expect("a request");
        let response = timeout(PATIENCE, client.send_request(request)).await.expect("in time").expect("a response");
        assert_eq!(response.status(), status, "{bytes} bytes");
    }
}
