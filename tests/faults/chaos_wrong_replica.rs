//! A replica that has lost rows fails a run of `quorate chaos`, also if the cluster repairs it.

use crate::{
    chaos::{node_script, report, run_plan, verdict},
    harness::{PATIENCE, shared_turn, wait_until},
};
use quorate_storage::{DiskStorage, Options, Storage, Write};
use serde_json::Value;
use std::{fs, path::Path, sync::Arc};

/// An order must reach a checkpoint before the kill. With more shards, the frequent checkpoints would take all cores.
const PLAN: &str = "shards = 3\nduration = \"5s\"\nseed = 3\nrecover_within = \"10s\"\n\
                    [[fault]]\nat = \"4s\"\nlasts = \"100ms\"\nkind = \"kill\"\nnode = 2\n";
/// At its second start, a node waits until the test has damaged its directory.
const WAITS_FOR_DAMAGE: &str = r#"
here=$(dirname "$0")
for argument; do [ "$previous" = --data-dir ] && data=$argument; previous=$argument; done
if [ -d "$data" ]; then
    ln -s "$data" "$here/stopped"
    while [ -L "$here/stopped" ]; do sleep 0.02; done
fi"#;

#[tokio::test]
async fn final_round_names_the_replica_that_has_lost_rows() {
    let report = run_with_lost_rows("0s").await;
    let details = violations(&report, "every-replica-serves");
    assert!(details.iter().any(|detail| detail.contains("differs: through n2 it is missing;")), "{details:?}");
    assert!(
        !details.iter().any(|detail| detail.contains("through n1") || detail.contains("through n3")),
        "{details:?}"
    );
}

#[tokio::test]
async fn replica_that_the_cluster_repairs_fails_the_run() {
    let report = run_with_lost_rows("100ms").await;
    let details = violations(&report, "no-replica-repaired");
    let is_logged = |detail: &&str| detail.starts_with("n2 has logged") && detail.contains("replica is barred");
    assert!(details.iter().any(is_logged), "{details:?}");
    assert!(details.iter().any(|detail| detail.contains("on n2 is refilled")), "{details:?}");
}

/// Deletes an order on n2 while that node is down. Returns the report of the failed run.
async fn run_with_lost_rows(audit_interval: &str) -> Value {
    let _turn = shared_turn().await;
    let dir = tempfile::tempdir().expect("a directory");
    let settings = format!("--set shard.audit_interval={audit_interval} --set shard.checkpoint_interval=100ms");
    let binary = node_script(dir.path(), WAITS_FOR_DAMAGE, &settings);
    let damage = async {
        let stopped = dir.path().join("stopped");
        wait_until("n2 is down", PATIENCE, || async { stopped.exists() }).await;
        delete_an_order(&fs::read_link(&stopped).expect("a link")).await;
        fs::remove_file(stopped).expect("removed");
    };
    let arguments = ["--binary", &binary];
    let ((code, said), ()) = tokio::join!(run_plan(PLAN, &arguments, dir.path()), damage);
    assert_eq!(code, Some(1), "{said}");
    report(dir.path())
}

async fn delete_an_order(data_dir: &Path) {
    let store: Arc<dyn Storage> = Arc::new(DiskStorage::open(data_dir, &Options::default()).expect("it opens"));
    let first_order = |shard: u16| {
        // The shard, its first generation, the rows of entities, and their type.
        let start = [&shard.to_be_bytes()[..], &[0; 4], b"e\x05order"].concat();
        store.scan(&start, &[&start[..], &[u8::MAX]].concat(), 1).expect("it is read").pop()
    };
    let (key, _) = (0..3).find_map(first_order).expect("a checkpoint has an order");
    store.write(Write::State(vec![(key, None)])).await.expect("it is written");
}

fn violations<'a>(report: &'a Value, invariant: &str) -> Vec<&'a str> {
    let violations = verdict(report, invariant)["violations"].as_array().expect("violations");
    violations.iter().filter_map(|violation| violation["detail"].as_str()).collect()
}
