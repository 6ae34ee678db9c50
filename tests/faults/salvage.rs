//! `quorate salvage` on the directories of real nodes.

use crate::{
    audit::audit,
    harness::{Cluster, assert_one_line, run, shared_turn},
    shop::{self, Load},
};
use quorate_entity::ShardId;
use serde_json::{Value, json};
use std::{collections::BTreeMap, fs, path::Path, process::Command, time::SystemTime};

fn text(path: &Path) -> &str {
    path.to_str().expect("text")
}

/// The time of the last change and the hash of each file and directory.
fn fingerprint(path: &Path) -> BTreeMap<String, (SystemTime, Option<blake3::Hash>)> {
    let modified = fs::metadata(path).and_then(|metadata| metadata.modified()).expect("a time");
    let hash = path.is_file().then(|| blake3::hash(&fs::read(path).expect("readable")));
    let below =
        fs::read_dir(path).into_iter().flatten().flat_map(|entry| fingerprint(&entry.expect("an entry").path()));
    below.chain([(text(path).to_owned(), (modified, hash))]).collect()
}

async fn succeed(arguments: &[&str]) -> Value {
    let output = run(&[arguments, &["--json"]].concat()).await;
    assert_eq!(output.status.code(), Some(0), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Salvages a directory, which must not change, and restores it into a new node. Also returns the report.
async fn salvage_and_restore(dir: &Path) -> (Value, Cluster) {
    let (before, rescue) = (fingerprint(dir), tempfile::tempdir().expect("a directory"));
    let file = rescue.path().join("last.qb");
    let report = succeed(&["salvage", text(dir), text(&file)]).await;
    assert_eq!(fingerprint(dir), before);
    assert_eq!(fs::read_dir(rescue.path()).expect("a directory").count(), 1, "the copy is removed");
    assert_eq!(succeed(&["backup", "verify", text(&file)]).await["pairs"], report["pairs"]);
    let into = Cluster::start(1).await;
    succeed(&["restore", text(&file), "--url", &into.node(0).url]).await;
    (report, into)
}

#[tokio::test]
async fn killed_survivor_is_salvaged_and_the_books_agree() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start_with(3, &["--set", "shard.checkpoint_interval=10m"]).await;
    let (dir, file) = (cluster.node(2).data_dir(), cluster.dir().join("last.qb"));
    shop::stock_up(cluster.node(0)).await;
    let load = Load::start(&cluster, "salvage", 8);
    load.wait_more(20, "before the disks are lost").await;
    assert_one_line(&run(&["salvage", text(&dir), text(&file)]).await, 1, &["in use", "stop the running node"]);
    let placed = load.finish().await;
    // It also waits until every replica has every order.
    audit(&cluster, &placed).await;
    cluster.nodes().iter().for_each(|node| node.kill9());

    assert_one_line(&run(&["salvage", text(&dir), text(&dir.join("last.qb"))]).await, 2, &["outside"]);
    let other = cluster.dir().join("n1");
    assert_one_line(&run(&["salvage", text(&other), text(&file)]).await, 1, &["not the data directory"]);
    assert!(!file.exists());
    let (report, into) = salvage_and_restore(&dir).await;
    let is_replayed = |shard: &Value| shard["coverage"] == "replica" && shard["replayed_entries"].as_u64() > Some(0);
    assert!(report["by_shard"].as_array().expect("a list").iter().all(is_replayed), "{report}");
    audit(&into, &placed).await;
}

#[tokio::test]
async fn shards_without_a_replica_on_the_node_are_named() {
    const SHARDS: u16 = 5;
    let _turn = shared_turn().await;
    let arguments = ["--set", "cluster.shards=5", "--set", "cluster.replication_factor=1"];
    let cluster = Cluster::start_with(3, &arguments).await;
    let ids: Vec<String> = (0..20).map(|number| format!("sku-{number}")).collect();
    for id in &ids {
        assert_eq!(cluster.node(0).put(&format!("/v1/inventory/{id}"), &json!({"on_hand": 7})).await.status, 200);
    }
    cluster.nodes().iter().for_each(|node| node.kill9());
    let (report, into) = salvage_and_restore(&cluster.node(0).data_dir()).await;
    let missing = report["missing_shards"].as_array().expect("a list");
    assert!((1..usize::from(SHARDS)).contains(&missing.len()), "{report}");
    assert!(report["warnings"][0].as_str().is_some_and(|warning| warning.contains("are missing")), "{report}");
    for id in &ids {
        let expected = if missing.contains(&json!(ShardId::of(id, SHARDS).0)) { 404 } else { 200 };
        assert_eq!(into.node(0).http_get(&format!("/v1/inventory/{id}")).await.status, expected, "{id}");
    }
}

#[tokio::test]
async fn directory_of_format_2_is_salvaged() {
    let _turn = shared_turn().await;
    let (fixture, dir) = (Path::new("tests/releases/compat/5c24d06"), tempfile::tempdir().expect("a directory"));
    let tar = Command::new("tar").arg("-xzf").arg(fixture.join("data.tar.gz")).arg("-C").arg(dir.path()).status();
    assert!(tar.expect("tar runs").success());
    let (_, into) = salvage_and_restore(&dir.path().join("n2/data")).await;
    let expected: Value =
        serde_json::from_slice(&fs::read(fixture.join("expected.json")).expect("read")).expect("JSON");
    let answers = expected["answers"].as_array().expect("a list").iter();
    let is_order = |recorded: &&Value| {
        let id = recorded["path"].as_str().and_then(|path| path.strip_prefix("/v1/orders/"));
        recorded["method"] == "GET"
            && recorded["valid_until"].is_null()
            && recorded["answer"]["body"]["id"].as_str() == id
            && id.is_some()
    };
    let orders: Vec<&Value> = answers.filter(is_order).collect();
    assert!(!orders.is_empty());
    for recorded in orders {
        let order = into.node(0).http_get(recorded["path"].as_str().expect("a path")).await.json();
        for field in ["status", "total", "created_at"] {
            assert_eq!(order[field], recorded["answer"]["body"][field], "{}", recorded["path"]);
        }
    }
}
