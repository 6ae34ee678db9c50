//! Node certificates: creation on the command line, mutual authentication, and rejection of invalid ones.

use crate::{
    certified::{certs, cluster, confirm, make, metric, shows, start},
    harness::{Cluster, PATIENCE, assert_one_line, quorate, run, run_with, wait_until},
    https::Https,
};
use serde_json::{Value, json};
use std::{fs, os::unix::fs::PermissionsExt as _};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_with_certificates_sells_through_a_kill_and_a_renewal() {
    const NOT_AFTER: &str = "quorate_tls_certificate_not_after_timestamp_seconds";
    let cluster = cluster(3).await;
    let dir = cluster.dir();
    cluster.node(0).put("/v1/inventory/mug", &json!({ "on_hand": 100 })).await;
    for (number, node) in cluster.nodes().iter().enumerate() {
        confirm(node, &format!("at-first-{number}")).await;
    }
    let before = metric(cluster.node(2), NOT_AFTER).await;
    make(dir, &["node", "n3", "--days", "20", "--overwrite"]).await;
    wait_until("n3 has read it", PATIENCE, || async {
        // 20 days from now instead of 365.
        metric(cluster.node(2), NOT_AFTER).await < before - 300.0 * 24.0 * 3600.0
    })
    .await;
    wait_until("it says so", PATIENCE, || async {
        let log = cluster.node(2).log_text();
        log.contains("certificates of the node links were read again") && log.contains("ends soon")
    })
    .await;
    // A restarted node makes new handshakes with its peers.
    for dead in [0, 1] {
        cluster.node(dead).kill9();
        confirm(cluster.node(2), &format!("without-{dead}")).await;
        start(cluster.node(dead), &shows(dir, &cluster.node(dead).name));
        cluster.node(dead).wait_ready("again").await;
        confirm(cluster.node(dead), &format!("again-{dead}")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_who_has_a_certificate_of_the_authority_for_its_own_name_gets_in() {
    let cluster = cluster(2).await;
    let dir = cluster.dir();
    let foreign = dir.join("foreign");
    make(&foreign, &["init"]).await;
    make(&foreign, &["node", "n9"]).await;
    let newcomer = cluster.another("n9");

    // With a certificate from another CA, or with none, the node cannot join. Both sides log the reason.
    for (flags, here, there) in [
        (
            shows(&foreign, "n9"),
            "by an authority that is not in transport.tls.ca_file",
            "does not trust the authority of this node's certificate",
        ),
        (Vec::new(), "one side has a certificate for node links (transport.tls)", "one side has a certificate"),
    ] {
        start(&newcomer, &flags);
        wait_until("the one outside says why", PATIENCE, || async { newcomer.log_text().contains(here) }).await;
        wait_until("the one inside says why", PATIENCE, || async {
            cluster.nodes().iter().any(|member| member.log_text().contains(there))
        })
        .await;
        assert_ne!(newcomer.http_get("/readyz").await.status, 200);
        newcomer.kill9();
    }

    // With another node's certificate, the node does not start.
    let output = run(&[newcomer.arguments(), shows(dir, "n1")].concat()).await;
    assert_one_line(&output, 2, &["`transport.tls.certificate_file`", "is for \"n1\", and this node is \"n9\""]);

    // With its own certificate, the node joins.
    make(dir, &["node", "n9"]).await;
    start(&newcomer, &shows(dir, "n9"));
    newcomer.wait_ready("with a certificate of its own").await;
}

#[tokio::test]
async fn certificates_are_made_once_and_keys_are_for_their_owner_only() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path().join("certs");
    let output = certs(&dir, &["node", "n1"]).await;
    assert_one_line(&output, 1, &["ca.crt", "No such file", "quorate certs init"]);

    let said = make(&dir, &["init"]).await;
    assert!(said.contains("ca.crt") && said.contains("valid until 20"), "{said}");
    let said: Value = serde_json::from_str(&make(&dir, &["node", "n1", "--json"]).await).expect("JSON");
    for member in ["certificate", "key", "not_after"] {
        assert!(said[member].is_string(), "{member}: {said}");
    }
    for (file, mode) in [("ca.key", 0o600), ("ca.crt", 0o644), ("n1.key", 0o600), ("n1.crt", 0o644)] {
        let found = fs::metadata(dir.join(file)).expect(file).permissions().mode() & 0o777;
        // The user may have a stricter umask.
        assert_eq!(found & !mode, 0, "{file}: {found:o}");
        assert_ne!(found & 0o400, 0, "{file}: {found:o}");
    }
    let mut all: Vec<_> =
        fs::read_dir(&dir).expect("a directory").map(|entry| entry.expect("one").file_name()).collect();
    all.sort();
    assert_eq!(all, ["ca.crt", "ca.key", "n1.crt", "n1.key"], "and nothing else");

    let before = fs::read(dir.join("ca.key")).expect("the key");
    assert_one_line(&certs(&dir, &["init"]).await, 1, &["ca.crt exists already"]);
    assert_one_line(&certs(&dir, &["node", "n1"]).await, 1, &["n1.crt exists already", "--overwrite"]);
    assert_eq!(fs::read(dir.join("ca.key")).expect("the key"), before);
    assert_one_line(&certs(&dir, &["node", "N 1"]).await, 2, &["\"N 1\" is not a node name", "1 to 63 of a-z"]);
    assert_one_line(&certs(&dir, &["node", "ca", "--overwrite"]).await, 2, &["of the authority"]);
    assert_eq!(certs(&dir, &["node", "n2", "--days", "0"]).await.status.code(), Some(2));

    fs::write(dir.join("ca.key"), fs::read(dir.join("n1.key")).expect("a key")).expect("written");
    assert_one_line(&certs(&dir, &["node", "n2"]).await, 1, &["ca.key", "the key does not belong to the certificate"]);
    assert!(!dir.join("n2.key").exists());

    // A dangling symlink also counts as an existing file, and no key is written.
    let dir = dir.join("other");
    fs::create_dir_all(&dir).expect("a directory");
    std::os::unix::fs::symlink(dir.join("nowhere").join("ca.crt"), dir.join("n1.crt")).expect("a link");
    make(&dir, &["init"]).await;
    assert_one_line(&certs(&dir, &["node", "n1"]).await, 1, &["n1.crt exists already"]);
    assert!(!dir.join("n1.key").exists());
}

#[test]
fn half_of_a_configuration_is_refused_with_what_is_missing() {
    let output = quorate(&["node", "--seeds", "127.0.0.1:1", "--set", "transport.tls.ca_file=ca.crt"]).output();
    assert_one_line(
        &output.expect("it runs"),
        2,
        &["transport.tls.ca_file", "transport.tls.certificate_file", "flag --set", "all three, or none"],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_line_goes_through_a_proxy_with_tls_and_no_further_than_it_trusts_it() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0).url.trim_start_matches("http://").to_owned();
    let https = Https::new();
    let door = https.listen().await;
    let url = door.url();
    let proxy = tokio::spawn(door.serve(move |mut client| {
        let node = node.clone();
        async move {
            let mut node = tokio::net::TcpStream::connect(node).await.expect("the node listens");
            // An error means that one side has closed the connection.
            let _ = tokio::io::copy_bidirectional(&mut client, &mut node).await;
        }
    }));
    let file = https.ca_file().display().to_string();
    let trusting = [("SSL_CERT_FILE", file.as_str())];
    let shown = run_with(&trusting, &["status", "--url", &url, "--json"]).await;
    assert_eq!(shown.status.code(), Some(0), "{}", String::from_utf8_lossy(&shown.stderr));
    assert!(serde_json::from_slice::<Value>(&shown.stdout).is_ok_and(|status| status["name"] == "n1"));
    let backup = cluster.dir().join("backup").display().to_string();
    let taken = run_with(&trusting, &["backup", &backup, "--url", &url]).await;
    assert_eq!(taken.status.code(), Some(0), "{}", String::from_utf8_lossy(&taken.stderr));
    assert_one_line(&run(&["status", "--url", &url]).await, 3, &["cannot reach https://", "SSL_CERT_FILE"]);
    proxy.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_https_serves_the_command_line_and_reads_new_tokens_without_a_restart() {
    let cluster = Cluster::plan(1, &[]);
    let (node, dir) = (cluster.node(0), cluster.dir());
    let file = |name: &str| dir.join(name).display().to_string();
    make(dir, &["init"]).await;
    make(dir, &["https", "127.0.0.1", "localhost"]).await;
    for (name, token) in [("token", "a-token-of-the-first-day"), ("old", "a-token-of-the-first-day")] {
        fs::write(file(name), token).expect("written");
    }
    let settings = [
        format!("http.tls.certificate_file={}", file("https.crt")),
        format!("http.tls.key_file={}", file("https.key")),
        format!("http.tokens=ops:admin:{}", file("token")),
    ];
    let flags: Vec<String> = settings.into_iter().flat_map(|setting| ["--set".to_owned(), setting]).collect();
    start(node, &flags);

    let (url, ca, receipts) = (node.url.replace("http://", "https://"), file("ca.crt"), file("receipts"));
    let trusting = [("QUORATE_URL", url.as_str()), ("QUORATE_CA_FILE", &ca)];
    let code = async |arguments: &[&str], token: &str| {
        let token = file(token);
        let arguments = [arguments, &["--token-file", &token]].concat();
        run_with(&trusting, &arguments).await.status.code()
    };
    wait_until("the node is ready", PATIENCE, async || code(&["status"], "token").await == Some(0)).await;
    let load = ["bench", "--workload", "place", "--concurrency", "4", "--skus", "4", "--warmup", "0s"];
    let load = [&load[..], &["--duration", "1s", "--receipts", &receipts]].concat();
    assert_eq!(code(&load, "token").await, Some(0));
    assert_eq!(code(&["verify", &receipts], "token").await, Some(0));

    fs::write(file("token"), "a-token-of-the-second-day").expect("written");
    wait_until("the node knows the new token", PATIENCE, async || code(&["members"], "token").await == Some(0)).await;
    assert_eq!(code(&["members"], "old").await, Some(1), "the old token is refused");

    assert_one_line(&run(&["status", "--url", &url]).await, 3, &["cannot reach https://", "--ca-file"]);
    assert_one_line(&run(&["status", "--url", &node.url]).await, 1, &["this port accepts HTTPS only"]);
    let missing = run(&["status", "--url", &url, "--ca-file", "/nowhere/ca.crt"]).await;
    assert_one_line(&missing, 2, &["--ca-file", "/nowhere/ca.crt", "No such file"]);
}
