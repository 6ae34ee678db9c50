//! Stores with files that are foreign, or that cannot be read or deleted. Root may read and delete any regular file, so
//! links, sockets and folders stand for such files.

use super::{
    PATIENCE, header,
    stores::{add, add_file, names, original, read, store},
    take,
};
use crate::support::harness::wait_until;
use quorate::{Cluster, cluster::backup::BackupHeader};
use quorate_backup::{Options, Store};
use quorate_runtime::cluster::backup::BackupWriter;
use std::{
    fs,
    os::unix::{
        fs::{MetadataExt as _, chown, symlink},
        net::UnixListener,
    },
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

const STRANGER: &str = "2020-01-01T00-00-00Z-00000001";

async fn prune(store: &Store, cluster: &Cluster) -> Result<usize, String> {
    let lineage = cluster.lineage().await.expect("a member");
    store.prune_for(&lineage, Duration::ZERO).await.map_err(|error| error.to_string())
}

fn make_old(path: &Path) {
    fs::File::open(path).and_then(|file| file.set_modified(UNIX_EPOCH)).expect("dated back");
}

/// Runs the turn of a node that has just begun to take daily backups, and waits until the failure has this text.
async fn turn_reports(cluster: &Cluster, store: &Store, expected: Option<&str>) {
    let failure = async || cluster.upkeep().latest_status().await.backups.failure.map(|failure| failure.error);
    assert_eq!(failure().await.is_some(), expected.is_none(), "the turn must change the failure");
    let schedule = tokio::spawn(quorate_backup::run((**cluster).clone(), store.clone(), Options::default()));
    wait_until(&format!("the failure is {expected:?}"), PATIENCE, || async {
        let found = failure().await;
        expected.map_or(found.is_none(), |text| found.is_some_and(|found| found.contains(text)))
    })
    .await;
    schedule.abort();
    // A node reports only what differs from its own copy of the catalog.
    let is_copied = || async { cluster.upkeep().status().backups.failure.is_some() == expected.is_some() };
    wait_until("the node has read the catalog", PATIENCE, is_copied).await;
}

#[tokio::test]
async fn unreadable_backup_stops_no_later_one_and_keeps_all_blocks() {
    let cluster = original().await;
    let kinds: [fn(&Path); 4] = [
        |path| fs::create_dir(path).expect("a folder"),
        |path| symlink("nowhere", path).expect("a link"),
        |path| symlink(path, path).expect("a loop"),
        |path| drop(UnixListener::bind(path).expect("a socket")),
    ];
    for make in kinds {
        let (dir, store) = store();
        add(&store, &cluster).await;
        make(&dir.path().join("backups").join(STRANGER));
        let unused = dir.path().join("blocks").join("0".repeat(64));
        fs::write(&unused, "a block of the unreadable backup").expect("written");
        make_old(&unused);

        let [second, third] = [add(&store, &cluster).await, add(&store, &cluster).await];
        let error = prune(&store, &cluster).await.expect_err("a problem");
        assert!(error.contains(&format!("{STRANGER} cannot be read")), "{error}");
        assert_eq!(names(&store).await, [STRANGER, &second, &third]);
        assert!(unused.exists());
        assert!(store.find(None).await.is_err(), "a restore does not guess");
        read(&store, &store.find(Some(&third)).await.expect("named").name).await;
    }
}

#[tokio::test]
async fn foreign_files_stay_and_are_no_problem() {
    let ((dir, store), cluster) = (store(), original().await);
    add(&store, &cluster).await;
    let foreign = ["notes.txt", "backups/README", "backups/x1.part", "blocks/.DS_Store", "blocks/.snapshot/a"];
    for name in foreign.iter().chain(&["blocks/abandoned.part"]) {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("created");
        fs::write(&path, "something").expect("written");
        make_old(&path);
    }
    make_old(&dir.path().join("blocks/.snapshot"));
    add(&store, &cluster).await;
    add(&store, &cluster).await;
    assert_eq!(prune(&store, &cluster).await, Ok(1));
    assert!(foreign.iter().all(|name| dir.path().join(name).exists()));
    assert!(!dir.path().join("blocks/abandoned.part").exists());
}

#[tokio::test]
async fn half_written_backups_do_not_replace_the_last_good_ones() {
    let ((dir, store), cluster) = (store(), original().await);
    let mut all = Vec::new();
    for _ in 0..5 {
        all.push(add(&store, &cluster).await);
    }
    // The first cut is at the start of the trailer.
    for (name, lost_bytes) in all[3..].iter().zip([41, 50]) {
        let file = fs::File::options().write(true).open(dir.path().join("backups").join(name)).expect("opened");
        file.set_len(file.metadata().expect("there").len() - lost_bytes).expect("cut");
    }
    let error = prune(&store, &cluster).await.expect_err("a problem");
    assert!(error.contains("is damaged"), "{error}");
    assert_eq!(names(&store).await, all[1..]);
}

#[tokio::test]
async fn backup_from_the_future_does_not_put_off_the_next_one() {
    let ((_dir, store), cluster) = (store(), original().await);
    let now = header(&take(&cluster).await);
    let future = BackupHeader { taken_at_ms: now.taken_at_ms + 365 * 86_400_000, ..now };
    let (mut writer, first) = BackupWriter::begin(&future).expect("encodes");
    let ends: Vec<_> = future.shards.iter().map(|head| writer.end(head.shard).expect("compressed")).collect();
    add_file(&store, [first, ends.concat().into(), writer.finish()].concat()).await.expect("added");
    turn_reports(&cluster, &store, Some("has a time in the future")).await;
    assert_eq!(names(&store).await.len(), 2);
}

#[tokio::test]
async fn each_new_schedule_reports_a_problem_until_it_is_solved_although_no_backup_is_due() {
    let ((dir, store), cluster) = (store(), original().await);
    add(&store, &cluster).await;
    for (name, text) in [
        (format!("backups/{STRANGER}"), "cannot be read"),
        (format!("blocks/{}", "0".repeat(64)), "cannot be deleted"),
        ("erasures/record.json".into(), "erasures/record.json"),
    ] {
        let path = dir.path().join(name);
        fs::create_dir_all(&path).expect("a folder");
        make_old(&path);
        turn_reports(&cluster, &store, Some(text)).await;
        fs::remove_dir(path).expect("removed");
        turn_reports(&cluster, &store, None).await;
    }
    assert_eq!(names(&store).await.len(), 1);
}

#[tokio::test]
async fn store_may_lose_its_latest_backup_and_a_cluster_may_change_its_store() {
    let ((dir, first), (_other_dir, second), cluster) = (store(), store(), original().await);
    let [older, latest] = [add(&first, &cluster).await, add(&first, &cluster).await];
    let until_marked = async |store: &Store, expected: &[&String]| {
        let schedule = tokio::spawn(quorate_backup::run((*cluster).clone(), store.clone(), Options::default()));
        wait_until("the catalog has the latest backups", PATIENCE, || async {
            let mark = cluster.upkeep().latest_status().await.store;
            mark.is_some_and(|mark| mark.backups.iter().eq(expected.iter().copied()))
        })
        .await;
        schedule.abort();
        assert_eq!(cluster.upkeep().latest_status().await.backups.failure, None);
    };
    until_marked(&first, &[&latest, &older]).await;
    fs::remove_file(dir.path().join("backups").join(&latest)).expect("removed");
    until_marked(&first, &[&older]).await;
    until_marked(&second, &[&add(&second, &cluster).await]).await;
}

#[tokio::test]
async fn files_belong_to_the_owner_of_the_store() {
    let ((dir, store), cluster) = (store(), original().await);
    // Only root can give the store to another user.
    _ = chown(dir.path(), Some(65534), Some(65534));
    let owner = |path: &Path| fs::metadata(path).expect("there").uid();
    add(&store, &cluster).await;
    for folder in ["backups", "blocks"].map(|name| dir.path().join(name)) {
        let files = fs::read_dir(&folder).expect("a folder").map(|file| file.expect("listed").path());
        for path in files.chain([folder.clone()]) {
            assert_eq!(owner(&path), owner(dir.path()), "{}", path.display());
        }
    }
}
