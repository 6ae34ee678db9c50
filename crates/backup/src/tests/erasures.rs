//! The record of erasures.

use super::*;
use crate::Erased;
use quorate_entity::EntityKey;
use quorate_runtime::cluster::backup::Origin;

fn days_ago(days: u64) -> u64 {
    now_ms() - days * DAY_MS
}

/// Adds a record as a cluster with these ancestors would have, some days ago.
async fn record(dir: &Path, erasure: &str, (cluster, ancestors): (u128, &[u128]), days: u64) {
    let erased = Erased {
        erasure: erasure.into(),
        part: 0,
        cluster: ClusterId(cluster),
        ancestors: ancestors.iter().copied().map(ClusterId).collect(),
        recorded_at: UNIX_EPOCH + Duration::from_millis(days_ago(days)),
        entities: vec![EntityKey::new("order", "ord_1").expect("an id")],
    };
    open(dir).put_erased(&erased).await.expect("recorded");
    let file = fs::File::open(dir.join(format!("erasures/{}-{erasure}-0.json", erased.cluster))).expect("there");
    file.set_modified(erased.recorded_at).expect("dated back");
}

/// The erasures for a backup of this cluster. `restored` is its ancestor, and the age of that backup.
async fn needed(dir: &Path, cluster: u128, days: u64, restored: Option<(u128, u64)>) -> Result<Vec<String>, Error> {
    let origin = |(cluster, days): (u128, u64)| Origin {
        effects: 0,
        cluster: ClusterId(cluster),
        shard: ShardId(u16::MAX),
        offset: days_ago(days),
    };
    let origins = restored.map(origin).into_iter().collect();
    let header = BackupHeader {
        state_format: STATE_FORMAT,
        backup: BackupId(1),
        cluster: ClusterId(cluster),
        taken_at_ms: days_ago(days),
        version: "0.1.0".into(),
        entity_types: [].into(),
        shards: vec![ShardHead { shard: ShardId(0), term: 1, index: 2, effects: 3, timers: 4, origins }],
    };
    Ok(open(dir).erasures_after(&header).await?.into_iter().map(|erased| erased.erasure).collect())
}

#[tokio::test]
async fn backup_needs_the_later_erasures_of_related_clusters() {
    let root = tempfile::tempdir().expect("a directory");
    let dir = root.path();
    record(dir, "early", (1, &[]), 9).await;
    record(dir, "late", (1, &[]), 5).await;
    record(dir, "successor", (2, &[1]), 3).await;
    record(dir, "unrelated", (7, &[]), 2).await;
    assert_eq!(needed(dir, 1, 7, None).await.expect("read"), ["late", "successor"]);
    assert_eq!(needed(dir, 1, 5, None).await.expect("read"), ["late", "successor"], "clocks may differ");
    // The restore of cluster 2 may have been interrupted before it repeated the erasure.
    assert_eq!(needed(dir, 2, 1, Some((1, 7))).await.expect("read"), ["late"]);
    assert_eq!(needed(dir, 3, 1, Some((1, 4))).await.expect("read"), ["successor"]);
}

#[tokio::test]
async fn damaged_record_and_wrong_store_are_errors() {
    let root = tempfile::tempdir().expect("a directory");
    let dir = root.path();
    assert!(matches!(needed(dir, 1, 7, None).await, Err(Error::Empty { .. })));
    record(dir, "intact", (1, &[]), 1).await;
    fs::write(dir.join("erasures/unfinished.part"), "{").expect("written");
    assert_eq!(needed(dir, 1, 7, None).await.expect("read"), ["intact"]);
    fs::write(dir.join("erasures/torn.json"), "{").expect("written");
    let error = needed(dir, 1, 7, None).await.expect_err("damaged").to_string();
    assert!(error.contains("erasures/torn.json is damaged"), "{error}");
}

#[tokio::test]
async fn record_expires_with_the_last_backup_that_needs_it() {
    let root = tempfile::tempdir().expect("a directory");
    let (dir, store) = (root.path(), open(root.path()));
    for days in [40, 30, 20] {
        store.add(pieces(&file(days, days_ago(days), &[]))).await.expect("added");
    }
    record(dir, "first", (1, &[]), 35).await;
    record(dir, "second", (1, &[]), 25).await;
    assert_eq!(store.prune(Duration::from_millis(14 * DAY_MS)).await.expect("pruned"), 1);
    assert_eq!(needed(dir, 1, 50, None).await.expect("read"), ["second"]);
}
