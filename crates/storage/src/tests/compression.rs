//! Sorted files are compressed, and merged only in a directory whose format allows it.

use super::*;
use std::{fs, path::PathBuf};

const WRITES: u8 = 4;
/// Size of the values of [`WRITES`] writes.
const PLAIN_BYTES: u64 = 400_000;

fn pairs(round: u8) -> impl Iterator<Item = (Vec<u8>, Bytes)> {
    (0..100).map(move |n| (vec![b'k', 0, round, n], Bytes::from(vec![n; 1000])))
}

/// Writes as many sorted files as one merge takes. Returns the merged sorted file.
fn write_and_merge(store: &DiskStorage, dir: &Path) -> PathBuf {
    for round in 0..WRITES {
        write(store, Write::State(pairs(round).map(|(key, value)| (key, Some(value))).collect())).unwrap();
    }
    let runs = || fs::read_dir(dir.join("runs")).unwrap().map(|file| file.unwrap().path()).collect::<Vec<_>>();
    wait_until("the runs are merged", || runs().len() == 1);
    runs().remove(0)
}

fn size(run: &Path) -> u64 {
    fs::metadata(run).unwrap().len()
}

#[test]
fn merged_runs_are_compressed() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    assert!(size(&write_and_merge(&store, dir.path())) < PLAIN_BYTES / 10);
    drop(store);
    let found = open(dir.path()).unwrap().scan(b"k", b"l", usize::MAX).unwrap();
    assert!(found.into_iter().eq((0..WRITES).flat_map(pairs)));
}

#[test]
fn damaged_compressed_block_is_named_at_a_read_and_at_the_next_open() {
    let dir = tempfile::tempdir().unwrap();
    let run = write_and_merge(&open(dir.path()).unwrap(), dir.path());
    assert!(size(&run) < PLAIN_BYTES / 10);
    let mut bytes = fs::read(&run).unwrap();
    bytes[40] ^= 1;
    fs::write(&run, bytes).unwrap();
    let read = open(dir.path()).and_then(|store| store.scan(b"k", b"l", 1)).unwrap_err().to_string();
    assert!(
        read.ends_with("of the state store is corrupt: the block at byte 0: the checksum does not match"),
        "{read}"
    );
    assert_eq!(open(dir.path()).err().unwrap().to_string(), read);
}

#[test]
fn large_checkpoints_are_compressed_and_merge_with_plain_ones() {
    let dir = tempfile::tempdir().unwrap();
    let files = || fs::read_dir(dir.path().join("runs")).unwrap().map(|file| file.unwrap().path());
    let store = open(dir.path()).unwrap();
    let mut model = Vec::new();
    for (round, count, is_plain) in [(8, 60, true), (9, 100, false), (10, 60, true), (11, 100, false)] {
        model.extend(pairs(round).take(count));
        write(&store, Write::State(pairs(round).take(count).map(|(key, value)| (key, Some(value))).collect())).unwrap();
        // The last write starts a merge.
        if round < 11 {
            let bytes = size(&files().max().unwrap());
            assert!(if is_plain { bytes > 60_000 } else { bytes < 10_000 }, "{bytes} bytes in round {round}");
        }
    }
    wait_until("the runs are merged", || files().count() == 1);
    assert_eq!(store.scan(b"k", b"l", usize::MAX).unwrap(), model);
}

#[test]
fn directory_of_an_older_format_is_merged_only_after_its_format_is_raised() {
    let dir = tempfile::tempdir().unwrap();
    let runs = || fs::read_dir(dir.path().join("runs")).unwrap().count();
    // The store is not started, so nothing merges these sorted files.
    let opened = recover::open(dir.path(), &Options::default(), Faults::none()).unwrap();
    let any_state::OpenedState::Runs { store, .. } = &opened.state else { panic!("the default engine has runs") };
    for round in 0..WRITES {
        let changes: Vec<StateChange> = pairs(round).map(|(key, value)| (key, Some(value))).collect();
        store.apply(state_changes::borrowed(&changes).collect()).unwrap();
    }
    store.db().sync().unwrap();
    format::mark(dir.path(), 5).unwrap();
    drop(opened);

    let store = open(dir.path()).unwrap();
    // An idle compactor looks for work once in a second.
    std::thread::sleep(std::time::Duration::from_millis(1200));
    assert_eq!((store.format(), runs()), (Some(5), WRITES.into()));
    store.raise_format(6).unwrap();
    wait_until("the runs are merged", || runs() == 1);
}
