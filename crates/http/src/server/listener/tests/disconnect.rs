use super::*;

fn posted(path: &str, declared_bytes: usize, body: &str) -> Vec<u8> {
    format!("POST {path} HTTP/1.1\r\nhost: x\r\ncontent-length: {declared_bytes}\r\n\r\n{body}").into_bytes()
}

#[tokio::test]
async fn request_is_dropped_when_its_client_disconnects() {
    let running = start(Options::default()).await;
    for bytes in [0, 2, 300_000] {
        let mut stream = connect(running.address).await;
        stream.write_all(&posted("/never", bytes, &"x".repeat(bytes))).await.unwrap();
        timeout(PATIENCE, running.reached.notified()).await.expect("the request in the handler");
        drop(stream);
        timeout(PATIENCE, running.dropped.notified()).await.expect("the end of the handler");
    }
}

#[tokio::test]
async fn request_that_arrives_during_another_one_loses_no_byte() {
    let running = start(Options::default()).await;
    let body = (0..20_000).map(|number| number.to_string()).collect::<String>() + "end";
    let next = posted("/echo", body.len(), &body);
    for early_bytes in [1, 2, 100] {
        let mut stream = connect(running.address).await;
        stream.set_nodelay(true).unwrap();
        send(&mut stream, "/slow").await;
        timeout(PATIENCE, running.reached.notified()).await.expect("the request in the handler");
        stream.write_all(&next[..early_bytes]).await.unwrap();
        // The server sees these bytes before it answers on another connection.
        let mut other = connect(running.address).await;
        send(&mut other, "/").await;
        read_until(&mut other, "hello").await;
        running.release.notify_one();
        assert!(read_until(&mut stream, "slow").await.starts_with("HTTP/1.1 200"));
        stream.write_all(&next[early_bytes..]).await.unwrap();
        assert!(read_until(&mut stream, "end").await.ends_with(&body));
    }
}

#[tokio::test]
async fn client_that_stops_sending_within_its_body_gets_400() {
    let running = start(Options::default()).await;
    let mut stream = connect(running.address).await;
    stream.write_all(&posted("/echo", 10, "half")).await.unwrap();
    stream.shutdown().await.unwrap();
    let response = read_until(&mut stream, "").await;
    assert!(response.starts_with("HTTP/1.1 400"), "{response}");
}
