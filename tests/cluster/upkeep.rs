//! The commands that show what needs an operator: `status` before an outage, and `restore` after one.

use crate::{
    certified::{confirm, make, shows, start},
    harness::{Cluster, Node, PATIENCE, run, wait_until},
};
use quorate_test_gateway::{Fault, Gateway, Request};
use serde_json::{Value, json};
use std::fs;

/// Runs a command at a node. Returns its exit code and all of its output.
async fn command(node: &Node, arguments: &[&str]) -> (Option<i32>, String) {
    let output = run(&[arguments, &["--url", &node.url]].concat()).await;
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Waits until `quorate status` has this exit code and these texts. Returns its output.
async fn until_status(node: &Node, code: i32, texts: &[&str]) -> String {
    let fits = |said: &str| texts.iter().all(|text| said.contains(text));
    let last = std::cell::RefCell::default();
    wait_until(&format!("the status exits with {code} and has {texts:?}"), PATIENCE, || async {
        let (found, said) = command(node, &["status"]).await;
        let is_done = found == Some(code) && fits(&said);
        last.replace(said);
        is_done
    })
    .await;
    last.take()
}

async fn status(node: &Node) -> Value {
    node.http_get("/admin/v1/status").await.json()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_of_each_node_warns_of_all_certificates_until_they_are_renewed() {
    let cluster = Cluster::plan(2, &[]);
    let (dir, first, second) = (cluster.dir(), cluster.node(0), cluster.node(1));
    make(dir, &["init", "--days", "29"]).await;
    for arguments in
        [["node", "n1", "--days", "20"], ["node", "n2", "--days", "20"], ["https", "127.0.0.1", "--days", "1"]]
    {
        make(dir, &arguments).await;
    }
    let https = [("certificate", "crt"), ("key", "key")]
        .map(|(key, end)| format!("--set=http.tls.{key}_file={}/https.{end}", dir.display()));
    start(first, &shows(dir, "n1"));
    start(second, &[shows(dir, "n2"), https.into()].concat());
    let warnings =
        ["ENDS SOON", "the authority on n1, n2 ends", "for links on n1, n2 ends", "for HTTPS on n2 ends", "--renew"];
    until_status(first, 0, &warnings).await;
    // The command asks the catalog's owner, but the route shows the node's own copy.
    let count = async || status(first).await["certificates"].as_array().map_or(0, Vec::len);
    wait_until("the copy of n1 has all certificates", PATIENCE, || async { count().await == 5 }).await;

    // A node keeps its certificate while the new one lacks its key, so the status must not change either.
    let end_of = async |kind: &str| {
        let all = status(first).await["certificates"].as_array().expect("a list").clone();
        all.into_iter().find(|one| one["node"] == "n2" && one["kind"] == kind).expect("listed")["not_after"].clone()
    };
    let (https_end, links_end) = (end_of("https").await, end_of("links").await);
    let other = dir.join("other");
    make(&other, &["init"]).await;
    make(&other, &["https", "127.0.0.1"]).await;
    fs::copy(other.join("https.crt"), dir.join("https.crt")).expect("copied");
    make(dir, &["node", "n2", "--days", "25", "--overwrite"]).await;
    wait_until("n2 has reported its files again", PATIENCE, || async { end_of("links").await != links_end }).await;
    assert_eq!(end_of("https").await, https_end);

    fs::copy(other.join("https.key"), dir.join("https.key")).expect("copied");
    wait_until("the renewal counts", PATIENCE, || async { end_of("https").await != https_end }).await;
    assert!(!until_status(first, 0, &[]).await.contains("for HTTPS"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_of_each_node_shows_failing_backups_and_the_last_good_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = dir.path().join("store");
    // The node can list the store, but cannot create its folders.
    std::os::unix::fs::symlink(dir.path().join("mounted"), &store).expect("a link");
    let to = format!("backup.to={}/", store.display());
    let cluster = Cluster::start_with(2, &["--set", &to, "--set", "backup.every=1s"]).await;
    for node in cluster.nodes() {
        let said =
            until_status(node, 0, &["none; scheduled backups FAIL", "scheduled backups have failed since"]).await;
        assert!(said.contains(&store.display().to_string()), "{said}");
        assert!(!node.http_get("/metrics").await.text().contains("\nquorate_backup_last_success_timestamp_seconds 1"));
    }

    fs::create_dir(dir.path().join("mounted")).expect("a directory");
    for node in cluster.nodes() {
        wait_until("the backups work", PATIENCE, || async {
            let backups = &status(node).await["backups"];
            backups["failure"].is_null() && backups["last_good_at"].is_string()
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreadable_backup_shows_in_the_status_the_metrics_and_the_erasures_while_backups_go_on() {
    let dir = tempfile::tempdir().expect("a directory");
    let unreadable = dir.path().join("backups/2020-01-01T00-00-00Z-00000001");
    fs::create_dir_all(&unreadable).expect("a folder");
    let to = format!("backup.to={}/", dir.path().display());
    let cluster = Cluster::start_with(1, &["--set", &to, "--set", "backup.every=300ms"]).await;
    let node = cluster.node(0);
    assert_eq!(node.post("/admin/v1/erasures", &json!({"customer_id": "alice"}), &[]).await.status, 202);
    let wait_for = async |is_failing: bool| {
        wait_until(&format!("the backups fail: {is_failing}"), PATIENCE, || async {
            let erasure = node.http_get("/admin/v1/erasures").await.json()["data"][0].clone();
            let metric = format!("\nquorate_backup_failing {}", u8::from(is_failing));
            erasure["status"] == "done"
                && erasure["gone_from_backups_by"].is_null() == is_failing
                && node.http_get("/metrics").await.text().contains(&metric)
        })
        .await;
    };
    wait_for(true).await;
    let said = until_status(node, 0, &["new backups are taken", "00000001 cannot be read"]).await;
    assert!(!said.contains("last good backup  none"), "{said}");
    fs::remove_dir(unreadable).expect("removed");
    wait_for(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_store_fails_through_restarts_and_delays_erasures_until_it_is_back_or_accepted() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = dir.path().join("store");
    // The link changes in one step, as a mount does.
    let mount = |name: &str| {
        let link = dir.path().join("link");
        fs::create_dir_all(dir.path().join(name)).expect("a directory");
        std::os::unix::fs::symlink(name, &link).expect("a link");
        fs::rename(link, &store).expect("mounted");
    };
    let files = |folder: &str| fs::read_dir(dir.path().join(folder)).map_or(0, Iterator::count);
    mount("first");
    let to = format!("backup.to={}/", store.display());
    let cluster = Cluster::start_with(2, &["--set", &to, "--set", "backup.every=500ms"]).await;
    let node = cluster.node(0);
    let erasure = async || node.http_get("/admin/v1/erasures").await.json()["data"][0]["status"].clone();
    let until_failing = async |is_failing: bool| {
        let metric = format!("\nquorate_backup_failing {}", u8::from(is_failing));
        wait_until(&format!("the backups fail: {is_failing}"), PATIENCE, || async {
            status(node).await["backups"]["failure"].is_object() == is_failing
                && node.http_get("/metrics").await.text().contains(&metric)
        })
        .await;
    };
    let is_marked = || async { node.http_get("/admin/v1/entities/_catalog/cluster").await.text().contains("/store\"") };
    wait_until("the catalog has the store", PATIENCE, is_marked).await;
    until_failing(false).await;

    cluster.nodes().iter().for_each(|node| node.kill9());
    mount("second");
    cluster.nodes().iter().for_each(Node::restart);
    cluster.wait_ready("with an empty store").await;
    until_status(node, 0, &["scheduled backups FAIL", "has lost this cluster's backups", "backup accept-store"]).await;
    assert_eq!(
        node.post("/admin/v1/erasures", &json!({"documents": [{"collection": "carts", "id": "ada"}]}), &[])
            .await
            .status,
        202
    );
    let goes_on = || async { files("second/backups") > 3 && files("second/erasures") > 0 };
    wait_until("the new store gets backups and the record", PATIENCE, goes_on).await;
    assert!(status(node).await["backups"]["failure"].is_object());
    assert_eq!(erasure().await, "running");

    mount("first");
    until_failing(false).await;
    wait_until("the erasure is done", PATIENCE, || async { erasure().await == "done" }).await;
    assert_eq!(files("first/erasures"), 1);

    mount("third");
    until_failing(true).await;
    let (code, said) = command(cluster.node(1), &["backup", "accept-store"]).await;
    assert_eq!(code, Some(0), "{said}");
    until_failing(false).await;
    mount("fourth");
    until_failing(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shop_that_is_restored_without_its_gateway_charges_cards_once_it_has_the_gateway_again() {
    let gateway = Gateway::open(|_: &Request, _| Fault::None).await.expect("a port");
    let settings: Vec<String> = gateway.settings().iter().map(|setting| format!("--set={setting}")).collect();
    let old = Cluster::plan(1, &[]);
    start(old.node(0), &settings);
    old.wait_ready("with the gateway").await;
    old.node(0).put("/v1/inventory/mug", &json!({"on_hand": 9})).await;
    until_status(old.node(0), 0, &["last good backup  none; no backups are scheduled"]).await;
    let file = old.dir().join("monday.qb").display().to_string();
    let (_, taken) = command(old.node(0), &["backup", &file, "--json"]).await;
    let taken: Value = serde_json::from_str(&taken).expect("JSON");
    let line = format!("last good backup  {}", taken["taken_at"].as_str().expect("a time"));
    assert!(command(old.node(0), &["status"]).await.1.contains(&line));
    old.node(0).kill9();

    let new = Cluster::start(1).await;
    let node = new.node(0);
    let (code, said) = command(node, &["restore", &file]).await;
    assert_eq!(code, Some(0), "{said}");
    let advice =
        ["payments wait, because `gateway.kind` is `sandbox`, but was `http`", "restore --accept gateway.kind"];
    for text in advice.iter().chain(&["gateway.api_key is not set", "gateway.base_url is not set"]) {
        assert!(said.contains(text), "{text} in {said}");
    }
    let order = json!({"customer_id": "cus_1", "currency": "USD", "payment_method": "pm_card_ok",
        "items": [{"sku": "mug", "quantity": 1, "unit_price": 1999}]});
    assert_eq!(node.post("/v1/orders", &order, &[("idempotency-key", "early")]).await.status, 201);
    node.kill9();
    node.restart();
    until_status(node, 1, &advice).await;

    node.terminate().await;
    start(node, &settings);
    until_status(node, 0, &[]).await;
    confirm(node, "early").await;
    assert_eq!(gateway.ledger().intents.len(), 1);
    node.kill9();

    // A drill accepts the sandbox, with its restore or after it.
    let accept = ["restore", "--accept", "gateway.kind"];
    let at_once = [&accept[..], &[&file]].concat();
    for commands in [&[&at_once[..]][..], &[&["restore", &file], &accept]] {
        let drill = Cluster::start(1).await;
        let mut last = (None, String::new());
        for arguments in commands {
            last = command(drill.node(0), arguments).await;
        }
        assert!(last.0 == Some(0) && !last.1.contains("payments wait"), "{last:?}");
        until_status(drill.node(0), 0, &[]).await;
        confirm(drill.node(0), "test").await;
    }
    assert_eq!(gateway.ledger().intents.len(), 1);
}

/// The test's server is the proxy. Nothing listens at the endpoint's own address.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_webhooks_fail_the_status_across_a_restart_and_a_move_and_then_go_through_the_proxy() {
    const URL: &str = "http://127.0.0.1:9/hooks";
    let (sender, mut requests) = tokio::sync::mpsc::unbounded_channel();
    let proxy = axum::Router::new().fallback(async move |uri: axum::http::Uri| _ = sender.send(uri.to_string()));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let proxy_url = format!("http://{}", listener.local_addr().expect("an address"));
    let serving = tokio::spawn(async { axum::serve(listener, proxy).await });

    let two_shards = ["--set", "cluster.shards=2"];
    let (old, new) = tokio::join!(Cluster::start_with(1, &two_shards), Cluster::start_with(1, &two_shards));
    let endpoint = old.node(0).post("/v1/webhook_endpoints", &json!({"url": URL}), &[]).await.json();
    let (id, node) = (endpoint["id"].as_str().expect("an id"), new.node(0));
    let file = old.dir().join("monday.qb").display().to_string();
    assert_eq!(command(old.node(0), &["backup", &file]).await.0, Some(0));
    let advice = [id, URL, "quorate webhooks resume --all"];
    let (code, said) = command(node, &["restore", &file]).await;
    assert!(code == Some(0) && advice.iter().all(|text| said.contains(text)), "{said}");
    assert!(node.post(&format!("/v1/webhook_endpoints/{id}/send"), &json!({}), &[]).await.is_success());

    node.kill9();
    node.start(&[], &[("HTTP_PROXY", proxy_url.as_ref()), ("NO_PROXY", "".as_ref())]);
    until_status(node, 1, &advice).await;
    let (code, said) = command(node, &["grow", "--shards", "4"]).await;
    assert_eq!(code, Some(0), "{said}");
    until_status(node, 1, &advice).await;
    assert!(requests.is_empty());

    assert_eq!(command(node, &["webhooks", "resume", "we_unknown"]).await.0, Some(1));
    let (_, resumed) = command(node, &["webhooks", "resume", "--all", "--json"]).await;
    assert_eq!(serde_json::from_str::<Value>(&resumed).expect("JSON")["data"][0]["id"], id);
    assert_eq!(tokio::time::timeout(PATIENCE, requests.recv()).await, Ok(Some(URL.to_owned())));
    until_status(node, 0, &[]).await;
    assert_eq!(command(node, &["webhooks", "resume", id]).await.0, Some(0));
    serving.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_lists_the_tokens_that_are_suspended() {
    const ADMIN: &str = "token-of-the-operator";
    let dir = tempfile::tempdir().expect("a directory");
    let [token, file] = ["token", "monday.qb"].map(|name| dir.path().join(name).display().to_string());
    fs::write(&token, ADMIN).expect("written");
    let tokens = ["--set", &format!("http.tokens=ops:admin:{token}")];
    let succeed = async |cluster: &Cluster, arguments: &[&str]| {
        let (code, said) = command(cluster.node(0), &[arguments, &["--token", ADMIN]].concat()).await;
        assert_eq!(code, Some(0), "{arguments:?}: {said}");
        said
    };
    let (old, new) = tokio::join!(Cluster::start_with(1, &tokens), Cluster::start_with(1, &tokens));
    succeed(&old, &["tokens", "create", "mailer", "--role", "write", "--only", "queues:mail"]).await;
    succeed(&old, &["backup", &file]).await;

    let said = succeed(&new, &["restore", &file]).await;
    for text in ["mailer", "queues:mail", "quorate tokens resume --all", "the shared settings equal"] {
        assert!(said.contains(text), "{text} in {said}");
    }
    let suspended = async || {
        let answer: Value = serde_json::from_str(&succeed(&new, &["restore", &file, "--json"]).await).expect("JSON");
        answer["suspended_tokens"].as_array().expect("a list").iter().map(|one| one["name"].clone()).collect::<Value>()
    };
    assert_eq!(suspended().await, json!(["mailer"]));
    succeed(&new, &["tokens", "resume", "--all"]).await;
    assert_eq!(suspended().await, json!([]));
}
