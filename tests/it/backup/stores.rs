//! Several clusters and one store of backups.

use super::{PATIENCE, bank, header, open_accounts, put, start, take, with_shards};
use bytes::Bytes;
use futures::{TryStreamExt as _, stream};
use quorate::{Cluster, cluster::backup::BackupHeader};
use quorate_backup::{Error, Store};
use quorate_runtime::cluster::backup::{BackupWriter, Origin};
use std::{
    fs,
    path::Path,
    sync::{Arc, OnceLock},
    time::{Duration, Instant, UNIX_EPOCH},
};
use tempfile::TempDir;

pub(super) fn store() -> (TempDir, Store) {
    let dir = tempfile::tempdir().expect("a directory");
    let store = Store::open(dir.path().to_str().expect("text")).expect("a store");
    (dir, store)
}

pub(super) async fn add_file(store: &Store, file: Vec<u8>) -> Result<String, Error> {
    store.add(stream::iter([Ok::<_, String>(Bytes::from(file))])).await.map(|added| added.name)
}

/// Adds a backup that is later than all before it, and returns its name.
pub(super) async fn add(store: &Store, cluster: &Cluster) -> String {
    let latest = store.entries().await.expect("listed").first().map(|entry| entry.stored.taken_at);
    loop {
        let file = take(cluster).await;
        if Some(UNIX_EPOCH + Duration::from_millis(header(&file).taken_at_ms)) > latest {
            return add_file(store, file).await.expect("added");
        }
    }
}

pub(super) async fn read(store: &Store, name: &str) -> Vec<u8> {
    store.read(name).await.expect("a manifest").try_collect::<Vec<_>>().await.expect("all blocks").concat()
}

async fn restored(file: &[u8], shards: u16) -> Cluster {
    let cluster = with_shards(bank(Cluster::in_memory(1), &Arc::default()), shards).start().await.expect("starts");
    put(&cluster, file).await.expect("restored");
    cluster
}

pub(super) async fn original() -> Cluster {
    let cluster = start(1).await;
    open_accounts(&cluster).await;
    cluster
}

/// Oldest first.
pub(super) async fn names(store: &Store) -> Vec<String> {
    store.entries().await.expect("listed").into_iter().rev().map(|entry| entry.stored.name).collect()
}

/// Prunes as if all backups and blocks were old.
async fn prune(dir: &Path, store: &Store, cluster: &Cluster) {
    for block in fs::read_dir(dir.join("blocks")).expect("blocks") {
        fs::File::open(block.expect("readable").path()).and_then(|file| file.set_modified(UNIX_EPOCH)).expect("set");
    }
    store.prune_for(&cluster.lineage().await.expect("a member"), Duration::ZERO).await.expect("pruned");
    for name in names(store).await {
        read(store, &name).await;
    }
}

async fn wait_for_backups(store: &Store, count: usize) {
    let began = Instant::now();
    while names(store).await.len() < count {
        assert!(began.elapsed() < PATIENCE, "there are no {count} backups");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn unrelated_cluster_neither_adds_nor_prunes() {
    let ((dir, store), a, other) = (store(), original().await, original().await);
    let of_a = [add(&store, &a).await, add(&store, &a).await, add(&store, &a).await];
    let blocks = || fs::read_dir(dir.path().join("blocks")).expect("blocks").count();
    let before = blocks();
    let refused = add_file(&store, take(&other).await).await;
    assert!(matches!(refused, Err(Error::OtherCluster { .. })), "{refused:?}");
    prune(dir.path(), &store, &other).await;
    assert_eq!((names(&store).await, blocks()), (of_a.to_vec(), before));
}

#[tokio::test]
async fn cluster_goes_on_in_the_store_after_several_restores() {
    let ((dir, store), a) = (store(), original().await);
    let [_, a2] = [add(&store, &a).await, add(&store, &a).await];
    // No cluster has an effect, and each has another number of shards.
    let b = restored(&read(&store, &a2).await, 3).await;
    let [_, b2] = [add(&store, &b).await, add(&store, &b).await];
    let without_backups = restored(&read(&store, &b2).await, 3).await;
    let c = restored(&take(&without_backups).await, 5).await;
    let c1 = add(&store, &c).await;
    prune(dir.path(), &store, &c).await;
    assert_eq!(names(&store).await, [a2, b2, c1], "the last backup of each ancestor stays until the cluster has two");
    let [c2, c3] = [add(&store, &c).await, add(&store, &c).await];
    assert_eq!(store.find(None).await.expect("one series").name, c3);
    prune(dir.path(), &store, &c).await;
    assert_eq!(names(&store).await, [c2, c3.clone()], "the backups of the ancestors have the erased people");
    assert_eq!(store.find(None).await.expect("one series").name, c3);
}

#[tokio::test]
async fn drill_neither_prunes_nor_hides_the_backups_of_the_original() {
    let ((dir, store), a) = (store(), original().await);
    let [a1, a2] = [add(&store, &a).await, add(&store, &a).await];
    let drill = restored(&read(&store, &a2).await, 4).await;
    open_accounts(&a).await;
    let a3 = add(&store, &a).await;
    let [_, d2, d3] = [add(&store, &drill).await, add(&store, &drill).await, add(&store, &drill).await];
    assert!(matches!(store.find(None).await, Err(Error::SeveralClusters { .. })));
    prune(dir.path(), &store, &drill).await;
    assert_eq!(names(&store).await, [a1, a2, a3.clone(), d2.clone(), d3.clone()]);
    let a4 = add(&store, &a).await;
    prune(dir.path(), &store, &a).await;
    assert_eq!(names(&store).await, [a3, d2, d3, a4]);
}

async fn hold(cluster: &Cluster) {
    cluster.hold(Duration::ZERO).await.expect("held");
}

#[tokio::test]
async fn moved_cluster_continues_the_old_one_whose_backups_go_on_during_the_hold() {
    let ((dir, store), a) = (store(), original().await);
    add(&store, &a).await;
    hold(&a).await;
    let b = restored(&take(&a).await, 7).await;
    let [_, b2, b3] = [add(&store, &b).await, add(&store, &b).await, add(&store, &b).await];
    for _ in 0..2 {
        add(&store, &a).await;
    }
    assert_eq!(store.find(None).await.expect("one series").name, b3);
    prune(dir.path(), &store, &b).await;
    assert_eq!(names(&store).await, [b2, b3], "the latest two of the new cluster stay");

    hold(&b).await;
    let c = restored(&take(&b).await, 9).await;
    let c1 = add(&store, &c).await;
    for old in [&a, &b] {
        add(&store, old).await;
    }
    assert_eq!(store.find(None).await.expect("one series after a second move").name, c1);
}

#[tokio::test]
async fn backups_of_the_held_cluster_do_not_delay_those_of_the_moved_one() {
    let ((dir, store), a) = (store(), original().await);
    hold(&a).await;
    let b = restored(&take(&a).await, 7).await;
    // The second one is later than the restored backup for certain.
    let [first, _] = [add(&store, &a).await, add(&store, &a).await];
    fs::remove_file(dir.path().join("backups").join(first)).expect("removed");
    let daily = quorate_backup::Options::default();
    let schedule = tokio::spawn(quorate_backup::run((*b).clone(), store.clone(), daily));
    wait_for_backups(&store, 2).await;
    schedule.abort();
}

#[tokio::test]
async fn drill_hides_no_backup_that_is_not_from_the_hold_of_its_own() {
    for (is_held_first, is_held_later) in [(false, false), (false, true), (true, false), (true, true)] {
        let ((dir, store), a) = (store(), original().await);
        if is_held_first {
            hold(&a).await;
        }
        let a1 = add(&store, &a).await;
        let drill = restored(&read(&store, &a1).await, 4).await;
        a.end_hold().await.expect("not held");
        if is_held_later {
            hold(&a).await;
        }
        let a2 = add(&store, &a).await;
        let [_, d2, d3] = [add(&store, &drill).await, add(&store, &drill).await, add(&store, &drill).await];
        let found = store.find(None).await;
        assert!(matches!(found, Err(Error::SeveralClusters { .. })), "{is_held_first}, {is_held_later}: {found:?}");
        prune(dir.path(), &store, &drill).await;
        assert_eq!(names(&store).await, [a1, a2, d2, d3]);
    }
}

/// An empty backup with the header of format 2, which has no record of a restore but the origins of effects.
fn of_format_2(mut header: BackupHeader, restored_from: Option<&BackupHeader>) -> Vec<u8> {
    header.state_format = 2;
    let origin =
        |from: &BackupHeader| Origin { effects: 0, cluster: from.cluster, shard: from.shards[0].shard, offset: 0 };
    header.shards[0].origins = restored_from.map(origin).into_iter().collect();
    let (mut writer, first) = BackupWriter::begin(&header).expect("encodes");
    let ends: Vec<_> = header.shards.iter().map(|head| writer.end(head.shard).expect("compressed")).collect();
    [first, ends.concat().into(), writer.finish()].concat()
}

#[tokio::test]
async fn store_of_format_2_has_a_series_for_each_unrelated_cluster() {
    let mut headers = Vec::new();
    for taken_at_ms in [1000, 2000, 3000] {
        headers.push(BackupHeader { taken_at_ms, ..header(&take(&start(1).await).await) });
    }
    let (dir, store) = store();
    add_file(&store, of_format_2(headers[0].clone(), None)).await.expect("added");
    let continued = add_file(&store, of_format_2(headers[1].clone(), Some(&headers[0]))).await.expect("added");
    assert_eq!(store.find(None).await.expect("one series").name, continued);

    // Builds of format 2 add to any store.
    let (other_dir, other) = self::store();
    let name = add_file(&other, of_format_2(headers[2].clone(), None)).await.expect("added");
    fs::copy(other_dir.path().join("backups").join(&name), dir.path().join("backups").join(&name)).expect("copied");
    let series = store.series().await.expect("listed").into_iter().map(|series| (series.latest.name, series.backups));
    assert_eq!(series.collect::<Vec<_>>(), [(name, 1), (continued, 2)]);
    assert!(matches!(store.prune(Duration::ZERO).await, Err(Error::SeveralClusters { .. })));
}

#[tokio::test]
async fn embedded_nodes_take_scheduled_backups_until_they_stop() {
    let (dir, store) = store();
    let (to, node) = (dir.path().display().to_string(), Arc::new(OnceLock::new()));
    let handle = node.clone();
    let builder = Cluster::in_memory(3).extend(move |node| _ = handle.set(node.node())).configure(move |config| {
        (config.backup.to, config.backup.every) = (Some(to.clone()), Duration::from_millis(100));
    });
    let cluster = builder.start().await.expect("starts");
    wait_for_backups(&store, 2).await;
    cluster.shutdown().await;
    drop(cluster);
    // A schedule that still runs holds its node.
    let began = Instant::now();
    while node.get().expect("a handle").cluster().is_some() {
        assert!(began.elapsed() < PATIENCE, "the node is still in use");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn empty_backup_from_before_a_restore_does_not_delay_the_next_one() {
    let ((_dir, store), cluster) = (store(), start(1).await);
    add(&store, &cluster).await;
    put(&cluster, &take(&original().await).await).await.expect("restored");
    let daily = quorate_backup::Options::default();
    let schedule = tokio::spawn(quorate_backup::run((*cluster).clone(), store.clone(), daily));
    wait_for_backups(&store, 2).await;
    schedule.abort();
}
