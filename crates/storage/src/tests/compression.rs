//! Runs are compressed, but only in the forms that the directory's format has.

use super::*;
use std::{fs, path::PathBuf};

const WRITES: u8 = 4;
/// Size of the values of [`WRITES`] writes.
const PLAIN_BYTES: u64 = 400_000;

fn pairs(round: u8) -> impl Iterator<Item = (Vec<u8>, Bytes)> {
    (0..100).map(move |n| (vec![b'k', 0, round, n], Bytes::from(vec![n; 1000])))
}

/// Writes as many runs as one merge takes. Returns the file of the merged run.
fn write_and_merge(store: &SledStorage, dir: &Path) -> PathBuf {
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
fn runs_are_compressed_from_format_3_on() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    assert!(size(&write_and_merge(&store, dir.path())) > PLAIN_BYTES);
    drop(store);

    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    store.raise_format(3).unwrap();
    assert!(size(&write_and_merge(&store, dir.path())) < PLAIN_BYTES / 10);
    drop(store);
    let found = open(dir.path()).unwrap().scan(b"k", b"l", usize::MAX).unwrap();
    assert!(found.into_iter().eq((0..WRITES).flat_map(pairs)));
}

#[test]
fn damaged_compressed_block_is_named_at_a_read_and_at_the_next_open() {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).unwrap().raise_format(3).unwrap();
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
fn checkpoints_are_compressed_from_format_4_on_and_merge_with_plain_ones() {
    let dir = tempfile::tempdir().unwrap();
    let files = || fs::read_dir(dir.path().join("runs")).unwrap().map(|file| file.unwrap().path());
    let plain_bytes = PLAIN_BYTES / u64::from(WRITES);
    for (round, format, bytes) in [(8, 3, plain_bytes..2 * plain_bytes), (9, 4, 0..plain_bytes / 10)] {
        let store = open(dir.path()).unwrap();
        store.raise_format(format).unwrap();
        write(&store, Write::State(pairs(round).map(|(key, value)| (key, Some(value))).collect())).unwrap();
        assert!(bytes.contains(&size(&files().max().unwrap())), "format {format}");
        assert!(pairs(round).all(|(key, value)| store.get(&key).unwrap() == Some(value)));
    }
    let store = open(dir.path()).unwrap();
    for round in [10, 11] {
        write(&store, Write::State(pairs(round).map(|(key, value)| (key, Some(value))).collect())).unwrap();
    }
    wait_until("the runs are merged", || files().count() == 1);
    assert!(store.scan(b"k", b"l", usize::MAX).unwrap().into_iter().eq((8..12).flat_map(pairs)));
}
