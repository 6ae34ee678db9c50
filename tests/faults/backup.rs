//! Backups and restores on real nodes.

use crate::{
    audit::{audit, audit_on},
    harness::{Cluster, Node, PATIENCE, assert_one_line, run, shared_turn, wait_until},
    shop::{self, Customer, Load, Placed},
};
use futures::future::join_all;
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Output,
};

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

async fn quorate(command: &str, file: &Path, node: &Node) -> Output {
    run(&[command, &file.display().to_string(), "--url", &node.url, "--json"]).await
}

/// True if the backup succeeded. A failed backup must report an error and leave no file.
fn is_whole(output: &Output, file: &Path) -> bool {
    let (said, complained) = (text(&output.stdout), text(&output.stderr));
    let part = file.with_extension("backup.part");
    assert!(!part.exists(), "{} was left behind: {complained}", part.display());
    match output.status.code() {
        Some(0) => {
            assert!(file.exists() && said.contains("\"pairs\""), "{said}{complained}");
            true
        }
        code => {
            // The backup was interrupted, or an earlier interrupted one still blocks it.
            let is_excuse = code == Some(3) || (code == Some(1) && complained.contains("overloaded"));
            assert!(is_excuse && !file.exists() && complained.contains("error: "), "{code:?} {complained}");
            false
        }
    }
}

/// Retries until a backup succeeds, as a script would.
async fn take(file: &Path, node: &Node, reason: &str) {
    wait_until(reason, PATIENCE, || async { is_whole(&quorate("backup", file, node).await, file) }).await;
}

#[tokio::test]
async fn what_was_acknowledged_before_a_backup_is_in_it_whoever_dies_meanwhile() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start(3).await;
    shop::stock_up(cluster.node(0)).await;
    let load = Load::start(&cluster, "backup", 8);
    load.wait_more(40, "before the first backup").await;
    let mut files: Vec<PathBuf> = Vec::new();
    for victim in 0..3 {
        let asked = cluster.node((victim + 1) % 3);
        let [during, without] = ["during", "without"].map(|when| cluster.dir().join(format!("{when}{victim}.backup")));
        let (output, ()) = tokio::join!(quorate("backup", &during, asked), async {
            cluster.node(victim).kill9();
        });
        if is_whole(&output, &during) {
            files.push(during);
        }
        take(&without, asked, "two of three nodes are enough").await;
        files.push(without);
        cluster.node(victim).restart();
        cluster.node(victim).wait_ready("after it was killed").await;
        load.wait_more(10, "with three nodes again").await;
    }
    let acknowledged = load.acknowledged();
    let last = cluster.dir().join("last.backup");
    take(&last, cluster.node(2), "all nodes are there").await;
    let placed = load.finish().await;
    assert!(acknowledged <= placed.len());
    for file in &files {
        let replaced = quorate("backup", file, cluster.node(0)).await;
        assert_eq!(replaced.status.code(), Some(2), "a backup is not overwritten: {}", text(&replaced.stderr));
    }
    drop(cluster.nodes().iter().map(|node| node.kill9()).collect::<Vec<_>>());

    let into = Cluster::start(3).await;
    restore_though_killed(&into, &last).await;
    // Retry all orders. Those in the backup get their stored response.
    let again = order_again(&into, &placed).await;
    let replays = placed.iter().zip(&again).filter(|(first, again)| first.answer == again.answer).count();
    assert!(replays >= acknowledged, "{replays} of {acknowledged} that were acknowledged before it are in it");
    audit_on(into.nodes(), &again).await;
}

/// The store is a directory, or the bucket of `tests/api/s3/run`.
#[tokio::test]
async fn nodes_take_backups_by_themselves_and_any_cluster_can_restore_them() {
    let _turn = shared_turn().await;
    let dir = tempfile::tempdir().expect("a directory");
    let store = std::env::var("QUORATE_TEST_STORE").unwrap_or_else(|_| dir.path().display().to_string());
    let to = format!("backup.to={store}");
    let mut cluster = Some(Cluster::start_with(3, &["--set", &to, "--set", "backup.every=1s"]).await);
    let node = |index: usize| cluster.as_ref().expect("it runs").node(index);
    assert_eq!(node(0).put("/v1/inventory/mug", &json!({"on_hand": 7})).await.status, 200);
    assert_eq!(node(0).put("/v1/documents/carts/ada", &json!({})).await.status, 201);
    let listed = || async { list(&store).await.len() };
    // A backup in progress may predate these changes. The next one cannot.
    let before = listed().await;
    wait_until("there are two more backups", PATIENCE, || async { listed().await >= before + 2 }).await;
    let with_cart = list(&store).await[0]["name"].as_str().expect("a name").to_owned();
    succeed(&["erase", "--document", "carts/ada", "--url", &node(0).url]).await;
    let shards = node(0).http_get("/admin/v1/shards").await.json();
    let owner = shards["data"][0]["owner"].as_u64().expect("an owner") as usize - 1;
    node(owner).kill9();
    let before = listed().await;
    wait_until("another node goes on", PATIENCE, || async { listed().await > before + 1 }).await;
    cluster.take();

    let verified = run(&["backup", "verify", &store]).await;
    assert_eq!(verified.status.code(), Some(0), "{}", text(&verified.stderr));
    let into = Cluster::start_with(1, &["--set", "cluster.shards=4"]).await;
    let restored = succeed(&["restore", &store, "--backup", &with_cart, "--json", "--url", &into.node(0).url]).await;
    assert_eq!(serde_json::from_str::<Value>(&restored).expect("JSON")["erasures"], 1);
    assert_eq!(into.node(0).http_get("/v1/inventory/mug").await.json()["on_hand"], 7);
    assert_eq!(into.node(0).http_get("/v1/documents/carts/ada").await.status, 404);
}

/// The backups in a store, latest first.
async fn list(store: &str) -> Vec<Value> {
    let listed = run(&["backup", "list", store, "--json"]).await;
    let listed: Value = serde_json::from_slice(&listed.stdout).expect("JSON");
    listed["data"].as_array().expect("a list").clone()
}

/// Waits for a backup that was begun after this call. The next one may be in progress already.
async fn wait_for_backup(store: &str) {
    for _ in 0..2 {
        let latest = list(store).await.first().cloned();
        wait_until("there is another backup", PATIENCE, || async { list(store).await.first() != latest.as_ref() })
            .await;
    }
}

/// Runs the command, which must succeed, and returns its output.
async fn succeed(arguments: &[&str]) -> String {
    let output = run(arguments).await;
    assert_eq!(output.status.code(), Some(0), "{arguments:?}: {}", text(&output.stderr));
    text(&output.stdout)
}

/// Follows docs/operate/backup.md, "When everything is lost".
#[tokio::test]
async fn runbook_restores_the_latest_backup_into_new_nodes_with_the_same_configuration() {
    let _turn = shared_turn().await;
    let dir = tempfile::tempdir().expect("a directory");
    let store = dir.path().display().to_string();
    let to = format!("backup.to={store}");
    let cluster = Cluster::start_with(3, &["--set", &to, "--set", "backup.every=1s", "--set", "backup.keep=1s"]).await;
    shop::stock_up(cluster.node(0)).await;
    let load = Load::start(&cluster, "runbook", 8);
    load.wait_more(20, "before everything is lost").await;
    let placed = load.finish().await;
    wait_for_backup(&store).await;
    cluster.nodes().iter().for_each(|node| node.kill9());
    cluster.nodes().iter().for_each(|node| fs::remove_dir_all(node.data_dir()).expect("removed"));
    let before = list(&store).await;

    cluster.nodes().iter().for_each(Node::restart);
    cluster.wait_ready("on empty directories").await;
    let refusals =
        || cluster.nodes().iter().map(|node| node.log_text().matches("was not restored from").count()).sum::<usize>();
    wait_until("`backup.every` has passed twice", PATIENCE, || async { refusals() >= 3 }).await;
    let url = cluster.node(0).url.as_str();
    assert_one_line(&run(&["backup", &store, "--url", url]).await, 1, &["was not restored from", "quorate restore"]);
    assert_eq!(list(&store).await, before, "the new cluster neither adds nor deletes");

    succeed(&["status", "--url", url]).await;
    let said = succeed(&["restore", &store, "--url", url]).await;
    assert!(
        said.starts_with("restored backup ") && said.ends_with(&format!("B (format {})\n", quorate_storage::FORMAT)),
        "{said}"
    );
    audit(&cluster, &placed).await;

    wait_for_backup(&store).await;
    let latest = list(&store).await.swap_remove(0);
    assert_eq!(latest["restored_from"], json!([before[0]["cluster"]]), "the restored cluster goes on in the store");
}

#[tokio::test]
async fn restore_from_a_store_with_several_clusters_needs_the_cluster() {
    let _turn = shared_turn().await;
    let (original, drill, into) = tokio::join!(Cluster::start(1), Cluster::start(1), Cluster::start(1));
    let store = format!("{}/store/", original.dir().display());
    let back_up = async |node: &Node, on_hand: u64| {
        assert_eq!(node.put("/v1/inventory/mug", &json!({"on_hand": on_hand})).await.status, 200);
        succeed(&["backup", &store, "--url", &node.url]).await;
        list(&store).await[0]["cluster"].as_str().expect("an id").to_owned()
    };
    back_up(original.node(0), 1).await;
    succeed(&["restore", &store, "--url", &drill.node(0).url]).await;
    let (of_original, of_drill) = (back_up(original.node(0), 2).await, back_up(drill.node(0), 3).await);

    let url = into.node(0).url.as_str();
    assert_one_line(&run(&["restore", &store, "--url", url]).await, 2, &[&of_original, &of_drill, "--cluster"]);
    assert_one_line(&run(&["restore", &store, "--url", url, "--cluster", "x"]).await, 2, &["no cluster"]);
    let verified: Value = serde_json::from_str(&succeed(&["backup", "verify", &store, "--json"]).await).expect("JSON");
    assert_eq!([&verified["cluster"], &verified["others"][0]["cluster"]], [&json!(of_drill), &json!(of_original)]);
    succeed(&["restore", &store, "--url", url, "--cluster", &of_original[..8]]).await;
    assert_eq!(into.node(0).http_get("/v1/inventory/mug").await.json()["on_hand"], 2);
}

#[tokio::test]
async fn node_with_the_variable_refuses_writes_until_its_restore_also_after_a_restart() {
    let _turn = shared_turn().await;
    let original = Cluster::start(1).await;
    original.node(0).put("/v1/inventory/mug", &json!({"on_hand": 2})).await;
    let file = original.dir().join("mugs.backup");
    take(&file, original.node(0), "the original has its stock").await;

    let mut into = Cluster::plan(1, &[]);
    into.start_through(&["env".into(), "QUORATE_AWAIT_RESTORE=1".into()]);
    let node = into.node(0);
    let restart = async || {
        node.kill9();
        node.restart();
        node.wait_ready("with the variable").await;
    };
    for _ in 0..2 {
        restart().await;
        assert_eq!(node.put("/v1/inventory/mug", &json!({"on_hand": 9})).await.json()["code"], "restoring");
    }
    let restored = quorate("restore", &file, node).await;
    assert_eq!(restored.status.code(), Some(0), "{}", text(&restored.stderr));
    restart().await;
    assert_eq!(node.http_get("/v1/inventory/mug").await.json()["on_hand"], 2);
}

/// Kills a node during the restore, then runs the restore again.
async fn restore_though_killed(into: &Cluster, file: &Path) {
    let refused_so = |code: &'static str| async move {
        let answer = into.node(1).get("/v1/inventory/mug").await;
        answer.is_ok_and(|answer| answer.json()["code"] == code)
    };
    let (first, ()) = tokio::join!(quorate("restore", file, into.node(0)), async {
        wait_until("it says that it is being restored", PATIENCE, || refused_so("restoring")).await;
        into.node(0).kill9();
    });
    let (first, complained) = (first.status.code(), text(&first.stderr));
    // The restore may finish before the node is killed.
    assert!(first == Some(0) || (first == Some(3) && complained.contains("same file")), "{first:?} {complained}");
    let second = quorate("restore", file, into.node(1)).await;
    assert_eq!(second.status.code(), Some(0), "{}", text(&second.stderr));
    into.node(0).restart();
    into.node(0).wait_ready("with what was restored without it").await;
    let third = quorate("restore", file, into.node(0)).await;
    let (second, third) = (text(&second.stdout), (third.status.code(), text(&third.stdout)));
    assert!(second.contains(&format!("\"was_before\":{}", first == Some(0))), "{second}");
    assert_eq!(third, (Some(0), second.replace("false", "true")), "it is there");
}

async fn order_again(cluster: &Cluster, placed: &[Placed]) -> Vec<Placed> {
    const CUSTOMERS: usize = 16;
    let customers = placed.chunks(placed.len().div_ceil(CUSTOMERS)).enumerate().map(|(number, part)| async move {
        let mut customer = Customer::new(cluster.nodes(), number);
        let mut again = Vec::new();
        for order in part {
            again.push(customer.place(&order.key, order.request.clone()).await);
        }
        again
    });
    join_all(customers).await.into_iter().flatten().collect()
}
