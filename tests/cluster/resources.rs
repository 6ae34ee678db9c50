//! File descriptors, memory and the space for the log run out. The nodes keep serving.

use crate::{
    harness::{BINARY, Cluster, Node, shared_turn, with_open_files},
    shop,
};
use serde_json::json;
use std::{collections::BTreeSet, fs, process::Command};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    task::JoinSet,
};

const OPEN_FILES: u32 = 256;
/// The number of journal segments that every node must open while clients hold all available connections.
const NEW_SEGMENTS: usize = 2;

#[tokio::test]
async fn silent_connections_take_no_files_that_the_journal_needs() {
    let _turn = shared_turn().await;
    let mut cluster = Cluster::plan(3, &["--set", "storage.segment_bytes=1MiB"]);
    cluster.start_through(&with_open_files(OPEN_FILES));
    cluster.nodes().iter().for_each(Node::restart);
    cluster.wait_ready("with few files").await;
    shop::stock_up(cluster.node(0)).await;
    let before: Vec<_> = cluster.nodes().iter().map(segments).collect();
    let mut silent = Vec::new();
    for node in cluster.nodes() {
        for _ in 0..OPEN_FILES {
            silent.push(connect(node).await);
        }
    }
    let mut placed = 0;
    while !cluster.nodes().iter().zip(&before).all(|(node, old)| segments(node).difference(old).count() >= NEW_SEGMENTS)
    {
        let key = format!("heavy-{placed}");
        let answer =
            cluster.node(placed % 3).post("/v1/orders", &shop::large_order(), &[("idempotency-key", &key)]).await;
        assert_eq!(answer.status, 201, "{}", answer.text());
        placed += 1;
        assert!(placed < 5000, "the journal has grown by many segments");
    }
    cluster.wait_ready("with as many connections as it takes").await;
    drop(silent);
}

async fn connect(node: &Node) -> TcpStream {
    let address = node.url.trim_start_matches("http://");
    TcpStream::connect(address).await.unwrap_or_else(|error| panic!("connecting to {}: {error}", node.name))
}

/// The node's current and past journal segments.
fn segments(node: &Node) -> BTreeSet<String> {
    let files = fs::read_dir(node.data_dir().join("journal")).expect("the journal's directory");
    let names = files.map(|file| file.expect("an entry").file_name().to_string_lossy().into_owned());
    names.filter(|name| name.ends_with(".segment")).collect()
}

#[test]
fn more_connections_than_files_are_refused_by_the_check() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("node.toml");
    fs::write(&file, "[http]\nconnections_max = 2000\n").expect("writing");
    let check = |limit| {
        let file = file.to_str().expect("a path");
        let [program, before @ ..] = with_open_files(limit);
        let mut command = Command::new(program);
        command.args(before).args([BINARY.as_str(), "config", "check", file]).output().expect("running the check")
    };
    let refused = check(1024);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(2), "{said}");
    assert!(said.contains("`http.connections_max` = 2000") && said.contains("1024 files"), "{said}");
    assert!(check(4000).status.success());
}

const STALLED: usize = 64;
/// Without a memory limit, the bodies would take 256 MiB in total.
const BODY: u64 = 4 << 20;
const MEMORY: u64 = 16 << 20;

#[tokio::test(flavor = "multi_thread")]
async fn bodies_that_stall_take_no_more_memory_than_there_is_for_them() {
    let _turn = shared_turn().await;
    let set = ["http.body_bytes_max=4MiB", "http.body_memory_max=16MiB", "http.body_read_timeout=5s"];
    let cluster = Cluster::start_with(1, &set.map(|set| ["--set", set]).concat()).await;
    let node = cluster.node(0);
    shop::stock_up(node).await;
    // The first order pages in the code that orders need.
    place(node, "before").await;
    let before = resident_bytes(node).await;
    let mut clients = JoinSet::new();
    for _ in 0..STALLED {
        let stream = connect(node).await;
        clients.spawn(send_all_but_one_byte(stream));
    }
    // Clients over the limit are refused while the others still stall.
    let refused = clients.join_next().await.expect("clients").expect("no panic");
    assert!(refused.starts_with("HTTP/1.1 503") && refused.contains("body-memory-full"), "{refused}");
    place(node, "meanwhile").await;
    let mut answers = vec![refused];
    let mut most = 0;
    while let Some(answer) = clients.join_next().await {
        most = most.max(resident_bytes(node).await);
        answers.push(answer.expect("no panic"));
    }
    let with = |status: &str| answers.iter().filter(|answer| answer.starts_with(status)).count();
    let (late, full) = (with("HTTP/1.1 408"), with("HTTP/1.1 503"));
    assert!(late > 0 && late + full == STALLED, "{late} were too late, {full} found no room");
    // Memory use also includes connection buffers, and copies made while a body grows.
    let taken = most.saturating_sub(before);
    assert!(taken < MEMORY * 4, "{taken} bytes more than before");
}

/// The thread that writes the log goes on after a failed write.
#[tokio::test]
async fn a_log_on_a_full_disk_does_not_end_the_node() {
    let _turn = shared_turn().await;
    let mut cluster = Cluster::plan(1, &[]);
    cluster.start_through(&["sh", "-c", r#"exec "$0" "$@" 2>/dev/full"#].map(str::to_owned));
    let node = cluster.node(0);
    node.restart();
    node.wait_ready("without a log").await;
    assert_eq!(node.put("/v1/inventory/mug", &json!({"on_hand": 1})).await.status, 200);
    assert!(node.terminate().await.success());
}

async fn place(node: &Node, key: &str) {
    let answer = node.post("/v1/orders", &shop::order(0), &[("idempotency-key", key)]).await;
    assert_eq!(answer.status, 201, "{}", answer.text());
}

/// Returns the node's response.
async fn send_all_but_one_byte(mut stream: TcpStream) -> String {
    let head = format!(
        "POST /v1/orders HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nidempotency-key: k\r\n\
         content-type: application/json\r\ncontent-length: {BODY}\r\n\r\n"
    );
    let (mut reader, mut writer) = stream.split();
    let mut answer = Vec::new();
    let sending = async {
        // A write error means that the node refused the request. Its response gives the reason.
        _ = writer.write_all(head.as_bytes()).await;
        _ = tokio::io::copy(&mut tokio::io::repeat(b' ').take(BODY - 1), &mut writer).await;
    };
    let (_, read) = tokio::join!(sending, reader.read_to_end(&mut answer));
    // A read error after the response means the same.
    _ = read;
    String::from_utf8_lossy(&answer).into_owned()
}

async fn resident_bytes(node: &Node) -> u64 {
    let metrics = node.http_get("/metrics").await;
    let text = metrics.text();
    let line = text.lines().find_map(|line| line.strip_prefix("process_resident_memory_bytes "));
    line.and_then(|value| value.parse::<f64>().ok()).expect("a figure") as u64
}
