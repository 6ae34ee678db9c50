//! Command-line errors: each prints one line and sets an exit code.

use crate::harness::{Cluster, assert_one_line, free_ports, run};
use quorate::{
    cluster::backup::BackupHeader,
    entity::{ClusterId, ShardId},
};
use quorate_runtime::cluster::backup::{BackupId, BackupWriter, STATE_FORMAT, ShardHead};
use std::{
    fs,
    net::{TcpListener, UdpSocket},
    path::{Path, PathBuf},
    process::Output,
};

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Valid arguments for a node. Each test makes one of them invalid.
fn node(dir: &Path, listen: u16, http: u16) -> Vec<String> {
    let [listen, http] = [listen, http].map(|port| format!("127.0.0.1:{port}"));
    let data = dir.join("data").display().to_string();
    let pairs =
        [("--name", "a"), ("--listen", &listen), ("--http", &http), ("--data-dir", &data), ("--seeds", &listen)];
    std::iter::once("node")
        .chain(pairs.into_iter().flat_map(|(flag, value)| [flag, value]))
        .map(str::to_owned)
        .collect()
}

async fn run_node(arguments: &[String]) -> Output {
    run(&arguments.iter().map(String::as_str).collect::<Vec<_>>()).await
}

#[tokio::test]
async fn a_configuration_with_an_unknown_key_is_refused_by_name_and_line() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("node.toml");
    fs::write(&file, "[node]\nname = \"a\"\nlistn = \"127.0.0.1:1\"\n").expect("writing");
    let file = file.to_str().expect("a path");
    let output = run(&["node", "--config", file]).await;
    assert_one_line(&output, 2, &["`node.listn`", "node.toml:3", "did you mean `node.listen`?"]);
    let output = run(&["config", "check", file]).await;
    assert_one_line(&output, 2, &["`node.listn`"]);
}

#[tokio::test]
async fn a_configuration_that_contradicts_itself_is_refused_with_both_keys() {
    let output = run(&["node", "--set", "replication.election_min=3s", "--seeds", "127.0.0.1:7101"]).await;
    assert_one_line(&output, 2, &["replication.election_min", "replication.election_max", "flag --set"]);
}

#[tokio::test]
async fn a_file_that_is_not_there_is_named() {
    let output = run(&["node", "--config", "/nonexistent/node.toml"]).await;
    assert_one_line(&output, 2, &["/nonexistent/node.toml", "--config"]);
}

#[tokio::test]
async fn a_node_without_seeds_is_told_how_to_be_alone() {
    let output = run(&["node"]).await;
    assert_one_line(&output, 2, &["node.seeds", "--seeds 127.0.0.1:7101"]);
}

#[tokio::test]
async fn a_data_directory_that_cannot_be_used_is_named() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("data"), "a file where a directory should be").expect("writing");
    let ports = free_ports(2);
    let output = run_node(&node(dir.path(), ports[0], ports[1])).await;
    assert_one_line(&output, 1, &["`node.data_dir`", "--data-dir"]);
}

#[tokio::test]
async fn a_taken_port_is_named_with_its_flag() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let holder = TcpListener::bind("127.0.0.1:0").expect("a port");
    let taken = holder.local_addr().expect("its number").port();
    let free = free_ports(1)[0];
    let output = run_node(&node(dir.path(), free, taken)).await;
    assert_one_line(&output, 1, &["is taken", &taken.to_string(), "node.http", "--http"]);
    let output = run_node(&node(dir.path(), taken, free)).await;
    assert_one_line(&output, 1, &["is taken", "(TCP)", "node.listen", "--listen"]);
    let holder = UdpSocket::bind(("127.0.0.1", free)).expect("a port that was free just now");
    let output = run_node(&node(dir.path(), free, free_ports(1)[0])).await;
    assert_one_line(&output, 1, &["is taken", "(UDP)", "--listen"]);
    drop(holder);
}

#[tokio::test]
async fn a_secret_that_cannot_be_read_is_named() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ports = free_ports(2);
    let mut arguments = node(dir.path(), ports[0], ports[1]);
    arguments.extend(["--secret-file".into(), "/nonexistent/secret".into()]);
    assert_one_line(&run_node(&arguments).await, 2, &["cluster.secret_file", "/nonexistent/secret"]);
}

#[tokio::test]
async fn a_cluster_that_is_not_there_is_exit_code_3() {
    // Bound, so that no other test's node takes the port, but nobody listens on it.
    let nobody = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).expect("a socket");
    nobody.bind(&std::net::SocketAddr::from(([127, 0, 0, 1], 0)).into()).expect("some port");
    let port = nobody.local_addr().expect("bound").as_socket().expect("an IP address").port();
    let url = format!("http://127.0.0.1:{port}");
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [free, written] = ["free", "written"].map(|name| dir.path().join(name).to_str().expect("a path").to_owned());
    fs::write(&written, empty_backup()).expect("writing");
    let commands = [
        &["status"][..],
        &["ready"],
        &["members"],
        &["shards"],
        &["entity", "order", "ord_1"],
        &["jobs"],
        &["sagas", "--status", "needs_attention"],
        &["dead-letters", "list"],
        &["dead-letters", "retry", "dl_0_1"],
        &["backup", &free],
        &["restore", &written],
        &["bench"],
    ];
    for command in commands {
        let arguments: Vec<&str> = command.iter().copied().chain(["--url", &url]).collect();
        assert_one_line(&run(&arguments).await, 3, &[&url, "quorate dev"]);
    }
    assert!(!Path::new(&free).exists() && !dir.path().join("free.part").exists());
}

/// A backup of an empty cluster.
fn empty_backup() -> Vec<u8> {
    let shard = ShardHead { shard: ShardId(0), term: 1, index: 1, effects: 0, timers: 0, origins: vec![] };
    let header = BackupHeader {
        state_format: STATE_FORMAT,
        backup: BackupId(1),
        cluster: ClusterId(1),
        taken_at_ms: 0,
        version: "0.1.0".into(),
        entity_types: [].into(),
        shards: vec![shard],
    };
    let (mut writer, first) = BackupWriter::begin(&header).expect("encodes");
    let end = writer.end(ShardId(0)).expect("compressed");
    [first, end, writer.finish()].concat()
}

#[tokio::test]
async fn backups_are_refused_by_file_before_anybody_is_asked() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| dir.path().join(name).to_str().expect("a path").to_owned();
    let (taken, damaged, absent) = (path("taken"), path("damaged"), path("absent"));
    fs::write(&taken, "a backup").expect("writing");
    let mut bytes = empty_backup();
    *bytes.last_mut().expect("a trailer") ^= 1;
    fs::write(&damaged, bytes).expect("writing");
    assert_one_line(&run(&["backup", &taken]).await, 2, &[&taken, "never overwritten"]);
    assert_eq!(fs::read(&taken).expect("still there"), b"a backup");
    assert_one_line(&run(&["backup", "/nonexistent/b"]).await, 2, &["/nonexistent/b.part"]);
    assert_one_line(&run(&["restore", &absent]).await, 2, &[&absent]);
    assert_one_line(&run(&["restore", &damaged]).await, 1, &[&damaged, "at byte", "nothing was sent"]);
}

#[tokio::test]
async fn bad_usage_is_exit_code_2_and_help_is_0() {
    assert_eq!(run(&["no-such-command"]).await.status.code(), Some(2));
    assert_eq!(run(&["bench", "--workload", "nonsense"]).await.status.code(), Some(2));
    assert_eq!(run(&["dead-letters", "discard"]).await.status.code(), Some(2), "it discards nothing unnamed");
    for command in
        [&["--help"][..], &["--version"], &["dev", "--help"], &["bench", "--help"], &["config", "show", "--help"]]
    {
        let output = run(command).await;
        assert_eq!(output.status.code(), Some(0), "{command:?}: {}", stderr(&output));
        assert!(output.stderr.is_empty() && !output.stdout.is_empty(), "{command:?}");
    }
}

#[tokio::test]
async fn every_example_configuration_passes_the_check() {
    let files = examples();
    assert!(files.len() >= 4, "{files:?}");
    for file in files {
        let file = file.to_str().expect("a path");
        let output = run(&["config", "check", file]).await;
        assert_eq!(output.status.code(), Some(0), "{file}: {}", stderr(&output));
    }
}

#[tokio::test]
async fn the_check_reads_every_file_that_the_configuration_names() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| dir.path().join(name).to_str().expect("a path").to_owned();
    let (file, secret, token, absent) = (path("node.toml"), path("secret"), path("token"), path("absent"));
    let utf16 = |text: &str| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let secrets = format!("[cluster]\r\nsecret_file = {secret:?}\r\n[http]\r\ntokens = [\"ops:admin:{token}\"]\r\n");
    let pair = format!("certificate_file = {absent:?}\nkey_file = {absent:?}\n");
    let ca = format!("ca_file = {absent:?}\n");
    fs::write(&file, format!("{secrets}[http.tls]\n{pair}[transport.tls]\n{ca}{pair}[outbound]\n{ca}"))
        .expect("writing");
    let output = run(&["config", "check", &file]).await;
    assert_eq!(output.status.code(), Some(2));
    for key in ["cluster.secret_file", "token_file", "http.tls.", "transport.tls.", "outbound.ca_file"] {
        assert!(stderr(&output).contains(key), "{key}: {}", stderr(&output));
    }
    fs::write(&file, utf16(&secrets)).expect("writing");
    fs::write(&secret, utf16(&format!("{:064}\r\n", 1))).expect("writing");
    fs::write(&token, format!("\u{feff}{:032}\r\n", 2)).expect("writing");
    let output = run(&["config", "check", &file]).await;
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
}

fn examples() -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("cluster-config");
    let entries = fs::read_dir(dir).expect("cluster-config/").map(|entry| entry.expect("an entry").path());
    entries.filter(|path| path.extension().is_some_and(|extension| extension == "toml")).collect()
}

#[tokio::test]
async fn the_configuration_shown_says_where_each_value_came_from() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("cluster-config/node-2.toml");
    let output = run(&["config", "show", "--config", file.to_str().expect("a path"), "--zone", "z9"]).await;
    let shown = stdout(&output);
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    let line = |key: &str| shown.lines().find(|line| line.starts_with(key)).unwrap_or_else(|| panic!("{key}: {shown}"));
    assert!(line("name").contains("node-2.toml:"), "{shown}");
    assert!(line("zone").ends_with("flag --zone"), "{shown}");
    assert!(line("heartbeat").ends_with("# default"), "{shown}");
}

#[tokio::test]
async fn dev_says_which_port_is_taken_before_it_starts_anything() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let holder = TcpListener::bind("127.0.0.1:0").expect("a port");
    let taken = holder.local_addr().expect("its address");
    let data = dir.path().to_str().expect("a path");
    let output = run(&["dev", "--nodes", "1", "--data-dir", data, "--http", &taken.to_string()]).await;
    assert_one_line(&output, 1, &[&taken.port().to_string(), "is taken", "--http"]);
    assert!(!dir.path().join("n1/log").exists(), "nothing was started");
}

#[tokio::test]
async fn erase_lists_a_document_in_a_dry_run_and_then_deletes_it() {
    let cluster = Cluster::start(1).await;
    let (node, cart) = (cluster.node(0), "/v1/documents/carts/ada");
    assert_eq!(node.put(cart, &serde_json::json!({"street": "1 High Street"})).await.status, 201);
    let erase = ["erase", "--url", node.url.as_str(), "--customer", "ada", "--document", "carts/ada", "--dry-run"];
    let listed = run(&erase).await;
    assert!(stdout(&listed).contains("erase   document  carts:ada"), "{listed:?}");
    assert_eq!(node.http_get(cart).await.status, 200);
    let erased = run(&erase[..7]).await;
    assert!(erased.status.success() && stdout(&erased).contains("is done: 0 redacted, 1 erased"), "{erased:?}");
    assert_eq!(node.http_get(cart).await.status, 404);
    assert_eq!(run(&erase[..3]).await.status.code(), Some(2), "it names nothing");
}
