//! A store in a directory.

mod erasures;

use crate::{Error, Store};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_entity::{ClusterId, ShardId};
use quorate_runtime::{
    cluster::backup::{BackupHeader, BackupId, BackupWriter, STATE_FORMAT, ShardHead},
    replica::backup::{Pairs, encode_chunk},
};
use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

const DAY_MS: u64 = 24 * 3600 * 1000;
const PAIRS: u16 = 4000;

/// A backup of some hundred chunks. Each of the `changed` pairs has its own value in this backup.
fn file(number: u64, taken_at_ms: u64, changed: &[u16]) -> Vec<u8> {
    let head = ShardHead { shard: ShardId(0), term: 1, index: 2, effects: 3, timers: 4, origins: vec![] };
    let header = BackupHeader {
        state_format: STATE_FORMAT,
        backup: BackupId(u128::from(number) << 96),
        cluster: ClusterId(1),
        taken_at_ms,
        version: "0.1.0".into(),
        entity_types: [].into(),
        shards: vec![head],
    };
    let (mut writer, first) = BackupWriter::begin(&header).expect("encodes");
    let mut bytes = first.to_vec();
    for start in (0..PAIRS).step_by(20) {
        let pair = |key: u16| {
            let own = if changed.contains(&key) { number } else { 0 };
            // Not to be compressed to nothing.
            let value = blake3::hash(&[key.to_be_bytes().as_slice(), &own.to_be_bytes()].concat());
            ([b"h".as_slice(), &key.to_be_bytes()].concat(), Bytes::from(value.as_bytes().repeat(10)))
        };
        let pairs: Pairs = (start..start + 20).map(pair).collect();
        bytes.extend(writer.chunk(&encode_chunk(&pairs).expect("encodes"), pairs.len()).expect("compressed"));
    }
    bytes.extend(writer.end(ShardId(0)).expect("compressed"));
    bytes.extend(writer.finish());
    bytes
}

fn pieces(file: &[u8]) -> impl futures::Stream<Item = Result<Bytes, String>> + Unpin + use<> {
    stream::iter(file.chunks(10_000).map(|piece| Ok(Bytes::copy_from_slice(piece))).collect::<Vec<_>>())
}

fn open(dir: &Path) -> Store {
    Store::open(dir.to_str().expect("text")).expect("a directory")
}

async fn read(store: &Store, name: &str) -> Result<Vec<u8>, Error> {
    let parts: Vec<Bytes> = store.read(name).await?.try_collect().await?;
    Ok(parts.concat())
}

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() as u64
}

#[tokio::test]
async fn a_backup_adds_what_has_changed_and_is_read_as_it_was_sent() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = open(dir.path());
    assert!(matches!(store.find(None).await, Err(Error::Empty { .. })));
    let (first, second) = (file(1, DAY_MS, &[]), file(2, 2 * DAY_MS, &[2000]));
    let one = store.add(pieces(&first)).await.expect("added");
    assert_eq!((one.contents.bytes, one.contents.pairs), (first.len() as u64, u64::from(PAIRS)));
    assert_eq!(one.name, "1970-01-02T00-00-00Z-00000001");
    let two = store.add(pieces(&second)).await.expect("added");
    assert!(two.new_bytes > 0 && two.new_bytes < one.new_bytes / 2, "{} of {}", two.new_bytes, one.new_bytes);

    let names: Vec<String> = store.list().await.expect("listed").into_iter().map(|stored| stored.name).collect();
    assert_eq!(names, [two.name.clone(), one.name.clone()], "latest first");
    assert_eq!(store.find(None).await.expect("there").name, two.name);
    assert!(read(&store, &one.name).await.expect("read") == first);
    assert!(read(&store, &two.name).await.expect("read") == second);
}

#[tokio::test]
async fn list_has_the_cluster_of_a_backup_with_a_long_header() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = open(dir.path());
    let header = store.add(pieces(&file(1, DAY_MS, &[]))).await.expect("added").contents.header;
    let (_, long) = BackupWriter::begin(&BackupHeader { version: "1".repeat(100_000), ..header }).expect("encodes");
    fs::write(dir.path().join("backups/1970-01-03T00-00-00Z-00000002"), long).expect("written");
    let entries = store.entries().await.expect("listed");
    let clusters: Vec<_> = entries.iter().map(|entry| entry.lineage.as_ref().map(|of| of.cluster)).collect();
    assert_eq!(clusters, [Some(ClusterId(1)); 2]);
}

#[tokio::test]
async fn description_of_a_restored_cluster_says_that_its_count_includes_ancestors() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = open(dir.path());
    store.add(pieces(&file(1, DAY_MS, &[]))).await.expect("added");
    let mut series = store.series().await.expect("listed").remove(0);
    assert!(series.to_string().contains("(backups: 1, latest"), "{series}");
    series.lineage.ancestors.insert(ClusterId(2), Some(1));
    assert!(series.to_string().contains("(backups: 1 including those of its ancestors, latest"), "{series}");
}

#[tokio::test]
async fn what_is_not_whole_is_not_listed() {
    let dir = tempfile::tempdir().expect("a directory");
    let (store, whole) = (open(dir.path()), file(1, DAY_MS, &[]));
    let cut = store.add(pieces(&whole[..whole.len() - 1])).await;
    assert!(matches!(cut, Err(Error::Damaged(_))), "{cut:?}");
    let broken = pieces(&whole[..50_000]).chain(stream::iter([Err("the node is gone".to_owned())]));
    let broken = store.add(broken).await;
    assert!(matches!(&broken, Err(Error::Unreadable(why)) if why == "the node is gone"), "{broken:?}");
    assert_eq!(store.list().await.expect("listed"), []);

    let added = store.add(pieces(&whole)).await.expect("added");
    let block = fs::read_dir(dir.path().join("blocks")).expect("blocks").next().expect("one").expect("readable").path();
    fs::write(&block, b"something else").expect("written");
    let damaged = read(&store, &added.name).await;
    assert!(matches!(&damaged, Err(Error::Unusable { why, .. }) if why.ends_with("is damaged")), "{damaged:?}");
}

#[tokio::test]
async fn backup_writes_lost_and_damaged_blocks_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let (store, first, second) = (open(dir.path()), file(1, DAY_MS, &[]), file(2, 2 * DAY_MS, &[]));
    let one = store.add(pieces(&first)).await.expect("added");
    let mut blocks =
        fs::read_dir(dir.path().join("blocks")).expect("blocks").map(|file| file.expect("readable").path());
    let (lost, damaged) = (blocks.next().expect("one"), blocks.next().expect("two"));
    let mut bytes = fs::read(&damaged).expect("read");
    let size = bytes.len() as u64 + fs::metadata(&lost).expect("there").len();
    bytes[10] ^= 1;
    fs::write(damaged, bytes).expect("written");
    fs::remove_file(lost).expect("removed");

    let two = store.add(pieces(&second)).await.expect("added");
    assert_eq!(two.new_bytes, size);
    assert!(read(&store, &two.name).await.expect("read") == second);
    assert!(read(&store, &one.name).await.expect("it shares the blocks") == first);
}

#[tokio::test]
async fn damaged_manifest_does_not_stop_later_backups() {
    let dir = tempfile::tempdir().expect("a directory");
    let (store, second) = (open(dir.path()), file(2, 2 * DAY_MS, &[]));
    let one = store.add(pieces(&file(1, DAY_MS, &[]))).await.expect("added");
    fs::write(dir.path().join("backups").join(one.name), "something else").expect("written");
    let two = store.add(pieces(&second)).await.expect("added");
    assert!(read(&store, &two.name).await.expect("read") == second);
}

#[tokio::test]
async fn blocks_are_written_while_the_file_has_no_new_bytes() {
    let dir = tempfile::tempdir().expect("a directory");
    let (store, second) = (open(dir.path()), file(2, 2 * DAY_MS, &[2000]));
    store.add(pieces(&file(1, DAY_MS, &[]))).await.expect("added");
    let blocks = || fs::read_dir(dir.path().join("blocks")).expect("blocks").count();
    let (before, (most, end)) = (blocks(), second.split_at(second.len() - 1));
    // The last byte comes only when the changed block is in the store.
    let end = stream::once(async {
        let mut tick = tokio::time::interval(Duration::from_millis(5));
        while blocks() == before {
            tick.tick().await;
        }
        Ok(Bytes::copy_from_slice(end))
    });
    let adding = store.add(Box::pin(pieces(most).chain(end)));
    tokio::time::timeout(Duration::from_secs(20), adding).await.expect("the blocks are written").expect("added");
}

#[tokio::test]
async fn old_backups_go_with_the_blocks_that_only_they_need() {
    let dir = tempfile::tempdir().expect("a directory");
    let (store, now) = (open(dir.path()), now_ms());
    let mut added = Vec::new();
    for (number, age) in [(1, 30), (2, 20), (3, 1), (4, 0)] {
        let file = file(number, now - age * DAY_MS, &[100, 2000]);
        added.push((store.add(pieces(&file)).await.expect("added").name, file));
    }
    let blocks = || fs::read_dir(dir.path().join("blocks")).expect("blocks").count();
    let (all, month) = (blocks(), Duration::from_millis(25 * DAY_MS));
    assert_eq!(store.prune(month).await.expect("pruned"), 1);
    assert_eq!(blocks(), all, "young blocks may belong to a backup that is being added");
    for block in fs::read_dir(dir.path().join("blocks")).expect("blocks") {
        let file = fs::File::options().write(true).open(block.expect("readable").path()).expect("opened");
        file.set_modified(SystemTime::now() - Duration::from_millis(2 * DAY_MS)).expect("set");
    }
    assert_eq!(store.prune(Duration::ZERO).await.expect("pruned"), 1, "the latest two stay");
    assert!(blocks() < all);
    for (name, file) in &added[2..] {
        assert!(read(&store, name).await.expect("read") == *file);
    }
}

#[tokio::test]
async fn newer_backup_is_named_keeps_its_blocks_and_does_not_stop_further_backups() {
    let dir = tempfile::tempdir().expect("a directory");
    let store = open(dir.path());
    for number in 1..=2 {
        store.add(pieces(&file(number, number * DAY_MS, &[]))).await.expect("added");
    }
    let header = store.add(pieces(&file(3, 3 * DAY_MS, &[]))).await.expect("added").contents.header;
    let (_, newer) = BackupWriter::begin(&BackupHeader { state_format: STATE_FORMAT + 1, ..header }).expect("encodes");
    assert!(matches!(store.add(pieces(&newer)).await, Err(Error::Newer(_))));

    let (name, its_block) = ("1970-01-05T00-00-00Z-00000004", dir.path().join("blocks/of-the-newer-one"));
    fs::write(dir.path().join("backups").join(name), &newer).expect("written");
    fs::File::create(&its_block).and_then(|file| file.set_modified(UNIX_EPOCH)).expect("written");
    assert!(
        matches!(read(&store, name).await, Err(Error::Newer(why)) if why.contains(&format!("format {STATE_FORMAT}")))
    );
    store.add(pieces(&file(5, 5 * DAY_MS, &[]))).await.expect("added");
    assert!(matches!(store.prune(Duration::ZERO).await, Err(Error::Newer(_))));
    assert!(its_block.exists());
}
