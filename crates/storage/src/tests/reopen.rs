//! Reopening a store: the data that survives, and the errors if it cannot be opened.

use super::*;
use std::time::{Duration, SystemTime};

const A: GroupId = GroupId(1);
const B: GroupId = GroupId(2);

fn state(key: &str, bytes: usize, fill: u8) -> (Vec<u8>, Option<Bytes>) {
    (key.as_bytes().to_vec(), Some(Bytes::from(vec![fill; bytes])))
}

#[test]
fn everything_survives_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let (before, entries) = {
        let store = open(dir.path()).unwrap();
        write(&store, append(A, 1..500, 1)).unwrap();
        write(&store, append(A, 300..400, 2)).unwrap();
        write(&store, Write::Truncate { group: A, from: 390 }).unwrap();
        write(&store, Write::Purge { group: A, upto: 10, mark: Bytes::from_static(b"ten") }).unwrap();
        write(&store, Write::Vote { group: B, vote: Bytes::from_static(b"vote") }).unwrap();
        write(
            &store,
            Write::Append {
                group: B,
                entries: vec![EntryRecord { index: 7, term: 3, payload: vec![9; 1 << 20].into() }],
            },
        )
        .unwrap();
        write(&store, Write::State(vec![state("small", 10, 1), state("large", 1 << 20, 2)])).unwrap();
        ([store.group(A), store.group(B)], [store.entries(A, 0..1000).unwrap(), store.entries(B, 0..1000).unwrap()])
    };
    for _ in 0..2 {
        let store = open(dir.path()).unwrap();
        assert_eq!([store.group(A), store.group(B)], before);
        assert_eq!([store.entries(A, 0..1000).unwrap(), store.entries(B, 0..1000).unwrap()], entries);
        assert_eq!(store.get(b"large").unwrap(), state("large", 1 << 20, 2).1);
        assert_eq!(store.get(b"small").unwrap(), state("small", 10, 1).1);
    }
}

#[test]
fn the_journal_stays_bounded_over_many_lives() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options { segment_bytes: bytesize::ByteSize::kib(8), ..Options::default() };
    let (mut next, mut kept) = (1, 1);
    for life in 1..=12u64 {
        let store = DiskStorage::open(dir.path(), &options).unwrap();
        if life > 1 {
            assert_eq!(store.group(A).entries, next - 5..next);
            assert_eq!(store.group(A).vote, Some(Bytes::from(format!("vote {}", life - 1))));
            assert_eq!(store.group(B).entries, kept..life, "one entry of every life");
        }
        for _ in 0..200 {
            write(&store, append(A, next..next + 3, life)).unwrap();
            next += 3;
        }
        write(&store, append(B, life..life + 1, life)).unwrap();
        write(&store, Write::Vote { group: A, vote: Bytes::from(format!("vote {life}")) }).unwrap();
        write(&store, Write::Purge { group: A, upto: next - 6, mark: Bytes::from_static(b"m") }).unwrap();
        // Group B's oldest entry keeps every segment after it.
        let segments = std::fs::read_dir(dir.path().join("journal")).unwrap().count() as u64;
        assert!(segments < (life - kept + 2) * 6 + 5, "life {life}: {segments} segments");
        if life % 4 == 0 {
            kept = life;
            write(&store, Write::Purge { group: B, upto: kept - 1, mark: Bytes::from_static(b"b") }).unwrap();
        }
    }
    let store = DiskStorage::open(dir.path(), &options).unwrap();
    assert_eq!(store.group(A).purged, Some((next - 6, Bytes::from_static(b"m"))));
    let found: Vec<u64> = store.entries(A, 0..u64::MAX).unwrap().iter().map(|e| e.index).collect();
    assert_eq!(found, (next - 5..next).collect::<Vec<_>>());
}

#[test]
fn a_second_opener_is_told_that_the_store_is_in_use() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    assert!(matches!(open(dir.path()), Err(Error::InUse { .. })));
    drop(store);
    open(dir.path()).unwrap();
}

#[test]
fn a_file_in_place_of_the_directory_is_unusable() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("file");
    std::fs::write(&path, "not a directory").unwrap();
    let error = open(&path).err().unwrap();
    assert!(matches!(&error, Error::Unusable { path, .. } if path.contains("file")), "{error}");
    assert!(matches!(open(&path.join("below")), Err(Error::Unusable { .. })));
}

#[test]
fn a_large_checkpoint_is_written_in_one_batch() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options { cache_bytes_max: bytesize::ByteSize::mib(8), ..Options::default() };
    let changes = |fill: u8| (0..600).map(|n| state(&format!("key {n:04}"), 90_000, fill)).collect();
    let store = DiskStorage::open(dir.path(), &options).unwrap();
    for fill in 1..4 {
        write(&store, Write::State(changes(fill))).unwrap();
    }
    drop(store);
    let store = DiskStorage::open(dir.path(), &options).unwrap();
    let found = store.scan(b"", b"z", 1000).unwrap();
    assert_eq!(found.len(), 600);
    assert!(found.iter().all(|(_, value)| value.len() == 90_000 && value.iter().all(|byte| *byte == 3)));
}

#[test]
fn entries_are_outdated_by_the_size_of_the_journal_and_by_their_age() {
    const HOUR: Duration = Duration::from_secs(3600);
    let dir = tempfile::tempdir().unwrap();
    let open = |segments: u64, journal_kept_for| {
        let segment_bytes = bytesize::ByteSize::kib(8);
        let journal_kept = bytesize::ByteSize::kib(8 * segments);
        DiskStorage::open(dir.path(), &Options { segment_bytes, journal_kept, journal_kept_for, ..Options::default() })
            .unwrap()
    };
    // Seven of these fit into one segment.
    let large = |index| EntryRecord { index, term: 1, payload: Bytes::from(vec![7; 1000]) };
    let store = open(4, HOUR);
    write(&store, append(B, 1..2, 1)).unwrap();
    assert_eq!(store.outdated(B), None);
    for index in 1..=70 {
        write(&store, Write::Append { group: A, entries: vec![large(index)] }).unwrap();
    }
    let outdated = store.outdated(A).unwrap();
    assert_eq!(outdated, 42, "the newest four segments are kept");
    assert_eq!(store.outdated(B), Some(1), "although it is the only one of its group");
    write(&store, Write::Purge { group: A, upto: outdated, mark: Bytes::from_static(b"m") }).unwrap();
    assert_eq!(store.outdated(A), None);
    drop(store);

    let outdated = |segments, kept_for| open(segments, kept_for).outdated(A);
    assert_eq!(outdated(4, HOUR), None);
    assert_eq!(outdated(0, HOUR), Some(63), "the newest segment is always kept");
    assert_eq!(outdated(4, Duration::ZERO), Some(63), "the others are too old");
    for file in std::fs::read_dir(dir.path().join("journal")).unwrap() {
        let file = std::fs::File::options().write(true).open(file.unwrap().path()).unwrap();
        file.set_modified(SystemTime::now() - 2 * HOUR).unwrap();
    }
    assert_eq!(outdated(4, HOUR), Some(63), "a restart does not make them younger");
}
