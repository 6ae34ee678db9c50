//! Compares the state store with a map, with merges and reopening in between.

mod pieces;

use super::*;
use crate::StateChange;
use crate::{DiskSpace, Options, StateRead as _, faults::Faults, pipeline::Poison, state_changes::borrowed};
use bytesize::ByteSize;
use compactor::Compactor;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use scheduler::{Did, Scheduler};
use std::{
    collections::{BTreeSet, VecDeque},
    fs,
    path::Path,
};

fn open(dir: &Path) -> StateStore {
    let store = try_open(dir).unwrap();
    store.delete_unnamed().unwrap();
    store
}

fn try_open(dir: &Path) -> Result<StateStore, Error> {
    try_open_with(dir, Options::default().segment_bytes.as_u64() / PIECES_PER_SEGMENT)
}

fn try_open_with(dir: &Path, piece_bytes: u64) -> Result<StateStore, Error> {
    let (cache_bytes_max, segment_bytes) = (ByteSize::mib(1), ByteSize::b(piece_bytes * PIECES_PER_SEGMENT));
    let options = Options { cache_bytes_max, segment_bytes, ..Options::default() };
    fs::create_dir_all(dir.join("sled")).unwrap();
    StateStore::open(ListDb::open(&dir.join("sled")).unwrap(), &dir.join("runs"), &options, Poison::default())
}

fn work(store: &StateStore) -> Work {
    let space = DiskSpace::in_memory(&Options::default(), Faults::none());
    let rewrites = crossbeam_channel::never();
    Work { store: store.clone(), space, rewrites, poison: Poison::default(), closing: Arc::default() }
}

fn compactor(store: &StateStore) -> (Compactor, Poison) {
    let work = work(store);
    let poison = work.poison.clone();
    (Compactor::start(work).unwrap(), poison)
}

fn any_change(random: &mut StdRng) -> StateChange {
    let key = format!("{}:{:03}", random.random_range(0..3), random.random_range(0..300)).into_bytes();
    let length = if random.random_range(0..200) == 0 { 250_000 } else { random.random_range(0..600) };
    let value = (random.random_range(0..4) > 0).then(|| Bytes::from(vec![random.random::<u8>(); length]));
    (key, value)
}

#[test]
fn random_writes_read_back_through_merges_and_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let mut random = StdRng::seed_from_u64(11);
    let mut model = BTreeMap::new();
    for life in 0..6 {
        let store = try_open_with(dir.path(), 4 << 10).unwrap();
        store.delete_unnamed().unwrap();
        let (compactor, poison) = compactor(&store);
        let mut pins = VecDeque::new();
        for round in 0..60 {
            let changes: Vec<StateChange> = (0..random.random_range(1..80)).map(|_| any_change(&mut random)).collect();
            store.apply(borrowed(&changes).collect()).unwrap();
            for (key, value) in changes {
                match value {
                    Some(value) => model.insert(key, value),
                    None => model.remove(&key),
                };
            }
            compactor.wake();
            let key = format!("{}:{:03}", random.random_range(0..3), random.random_range(0..300)).into_bytes();
            assert_eq!(store.get(&key).unwrap(), model.get(&key).cloned(), "life {life}, round {round}");
            let (start, limit) = (key, random.random_range(0..50));
            let expected: Vec<_> =
                model.range(start.clone()..).take(limit).map(|(k, v)| (k.clone(), v.clone())).collect();
            assert_eq!(store.scan(&start..b"~", limit).unwrap(), expected, "life {life}, round {round}");
            if round % 4 == 0 {
                let group = [b'0' + random.random_range(0..3), b':'];
                let then = model.range(group.to_vec()..).take_while(|(key, _)| key.starts_with(&group));
                let then: Vec<_> = then.map(|(k, v)| (k.clone(), v.clone())).collect();
                pins.push_back((store.pin(GroupId(u16::from_be_bytes(group))), then));
                if pins.len() > 4 {
                    pins.pop_front();
                }
            }
            for (pin, then) in &pins {
                assert_eq!(pin.scan(b"", b"~", usize::MAX).unwrap(), *then, "life {life}, round {round}");
            }
        }
        drop((compactor, pins));
        assert!(poison.lock().is_none());
        store.db().sync().unwrap();
    }
    let store = open(dir.path());
    let all: Vec<_> = model.into_iter().collect();
    assert_eq!(store.scan(b""..b"~", usize::MAX).unwrap(), all);
}

fn tier_of(store: &StateStore, writer: Writer<'_>) -> Arc<Tier> {
    Tier::new(0, Vec::from_iter(store.finish(writer).unwrap())).unwrap()
}

fn rising(n: usize) -> Vec<u8> {
    format!("0:rising {n:06}").into_bytes()
}

fn wait_for_merges(compactor: &Compactor, store: &StateStore) {
    compactor.wake();
    crate::conformance::wait_until("no merge is due", || {
        policy::pick(&work::plain_sizes(&store.list(*b"0:"))).is_none()
    });
}

/// Most blocks of such sorted files pass through a merge whole.
#[test]
fn rising_keys_with_a_few_changes_of_old_ones_read_back_through_merges() {
    let (dir, mut random, mut model) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(5), BTreeMap::new());
    let store = open(dir.path());
    let (compactor, poison) = compactor(&store);
    for end in (100..=4000).step_by(100) {
        let old: Vec<usize> = (0..random.random_range(0..3)).map(|_| random.random_range(0..end)).collect();
        let mut value = |keeps| random.random_bool(keeps).then(|| Bytes::from(vec![random.random::<u8>(); 200]));
        let mut changes: Vec<StateChange> = (end - 100..end).map(|n| (rising(n), value(0.99))).collect();
        changes.extend(old.into_iter().map(|n| (rising(n), value(0.5))));
        store.apply(borrowed(&changes).collect()).unwrap();
        model.extend(changes);
        wait_for_merges(&compactor, &store);
    }
    assert!(model.iter().all(|(key, value)| store.get(key).unwrap() == *value));
    let pairs: Vec<_> = model.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
    assert_eq!(store.scan(b""..b"~", usize::MAX).unwrap(), pairs);
    let mut oldest = Merge::seek(&store.list(*b"0:")[..1], b"", Source::File).unwrap();
    while let Some((_, value)) = oldest.pair() {
        assert!(value.is_some(), "the oldest run has no deletions");
        oldest.advance().unwrap();
    }
    assert!(poison.lock().is_none());
}

#[test]
fn a_merge_copies_a_compressed_block_unless_another_run_has_a_key_in_its_range() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let run = |keys: &[usize]| {
        let mut writer = store.writer().unwrap().compressing(Codec::zstd().unwrap());
        keys.iter().for_each(|n| writer.push(&rising(*n), Some(&[7; 2000])).unwrap());
        tier_of(&store, writer)
    };
    let runs = [run(&[10, 11, 12, 13, 20, 21, 22, 24, 30, 31, 32, 33, 40, 41, 42, 43, 50]), run(&[23]), run(&[33])];
    let (mut pairs, mut copied) = (Merge::seek(&runs, b"", Source::File).unwrap(), Vec::new());
    while let Some((key, _)) = pairs.pair() {
        copied.extend(pairs.whole_block().map(|_| key.to_vec()));
        pairs.advance().unwrap();
    }
    assert_eq!(copied, [rising(10), rising(40)]);
}

#[test]
fn merging_leaves_few_runs_and_none_of_the_blocks_of_the_old_ones() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let change = |n: u32| (format!("k{n:05}").into_bytes(), Some(Bytes::from(vec![7; 100])));
    for n in 0..200 {
        store.apply(borrowed(&[change(n % 50), change(n)]).collect()).unwrap();
    }
    // After every pair is deleted, a merge that includes the oldest sorted file leaves nothing.
    store.apply(borrowed(&(0..200).map(|n| (change(n).0, None)).collect::<Vec<_>>()).collect()).unwrap();
    let (compactor, poison) = compactor(&store);
    compactor.wake();
    crate::conformance::wait_until("all runs are merged", || {
        store.partitions().iter().all(|partition| store.list(*partition).len() < 4)
    });
    drop(compactor);
    assert!(poison.lock().is_none());
    assert_eq!(store.scan(b"".as_slice()..b"~", 10).unwrap(), []);
    assert_eq!(stored(dir.path()), named(&store));
}

#[test]
fn after_a_failed_sync_no_run_goes_for_another_one() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    for n in 0..200_u32 {
        store.apply(borrowed(&[(b"key".to_vec(), Some(Bytes::from(n.to_le_bytes().to_vec())))]).collect()).unwrap();
    }
    let before = named(&store);
    let (compactor, poison) = compactor(&store);
    let failed = crate::Error::Poisoned { detail: "what was written may be lost".into() };
    *poison.lock() = Some(failed);
    compactor.wake();
    drop(compactor);
    assert_eq!(named(&store), before);
    assert!(before.is_subset(&stored(dir.path())), "all of them are there");
}

/// The sorted files that the lists name.
fn named(store: &StateStore) -> BTreeSet<u64> {
    store.partitions().into_iter().flat_map(|partition| ids(&store.list(partition))).collect()
}

fn ids(list: &List) -> BTreeSet<u64> {
    list.iter().flat_map(|tier| tier.runs()).map(|run| run.entry.id).collect()
}

/// The sorted files on disk.
fn stored(dir: &Path) -> BTreeSet<u64> {
    let files = fs::read_dir(dir.join("runs")).unwrap().map(|file| file.unwrap().path());
    files.map(|path| path.file_stem().unwrap().to_str().unwrap().parse().unwrap()).collect()
}

/// The group of the keys that [`numbered`] makes.
const K0: GroupId = GroupId(u16::from_be_bytes(*b"k0"));

fn numbered(n: usize, fill: u8) -> StateChange {
    (format!("k0{n:05}").into_bytes(), Some(Bytes::from(vec![fill; 100])))
}

fn merge_all_of(compactor: &Compactor, store: &StateStore, pin: &Pin) {
    crate::conformance::wait_until("every run of the pin is merged away", || {
        compactor.wake();
        ids(&pin.list().unwrap()).is_disjoint(&named(store))
    });
}

#[test]
fn a_pin_outlives_the_merges_of_all_that_it_reads_and_its_files_go_after_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    (0..20).for_each(|n| store.apply(borrowed(&[numbered(n, 1), numbered(n + 1, 1)]).collect()).unwrap());
    let (pin, then) = (store.pin(K0), store.scan(b"k0"..b"k1", 100).unwrap());
    assert_eq!((ids(&pin.list().unwrap()).len(), then.len()), (20, 21));
    let (compactor, poison) = compactor(&store);
    merge_all_of(&compactor, &store, &pin);
    // Sorted files written after the pin are merged again and again, and deleted without waiting for the pin.
    for n in 0..100 {
        store.apply(borrowed(&[numbered(n % 30, 2), (numbered((n + 15) % 30, 0).0, None)]).collect()).unwrap();
        compactor.wake();
    }
    crate::conformance::wait_until("the pin keeps its own runs and no other", || {
        compactor.wake();
        store.list(*b"k0").len() < 8 && stored(dir.path()) == &named(&store) | &ids(&pin.list().unwrap())
    });
    assert_eq!(pin.scan(b"", b"~", 100).unwrap(), then);
    for (key, value) in &then {
        assert_eq!(pin.get(key).unwrap().as_ref(), Some(value));
    }
    drop(compactor);
    assert_ne!(stored(dir.path()), named(&store));
    drop(pin);
    assert_eq!(stored(dir.path()), named(&store));
    assert!(poison.lock().is_none());
}

#[test]
fn a_run_that_is_still_pinned_when_the_process_ends_is_deleted_at_the_next_open() {
    let dir = tempfile::tempdir().unwrap();
    let then = {
        let store = open(dir.path());
        (0..20).for_each(|n| store.apply(borrowed(&[numbered(n, 1)]).collect()).unwrap());
        let (pin, then) = (store.pin(K0), store.scan(b"k0"..b"k1", 100).unwrap());
        let (compactor, poison) = compactor(&store);
        merge_all_of(&compactor, &store, &pin);
        drop(compactor);
        assert!(poison.lock().is_none());
        assert_eq!(stored(dir.path()), &named(&store) | &ids(&pin.list().unwrap()));
        assert_eq!(pin.scan(b"", b"~", 100).unwrap(), then);
        store.db().sync().unwrap();
        std::mem::forget(pin);
        then
    };
    let store = open(dir.path());
    assert_eq!(stored(dir.path()), named(&store));
    assert_eq!(store.scan(b"k0"..b"k1", 100).unwrap(), then);
}

#[test]
fn files_that_no_list_names_are_deleted_at_open() {
    let dir = tempfile::tempdir().unwrap();
    {
        let store = open(dir.path());
        store.apply(borrowed(&[(b"kept".to_vec(), Some(Bytes::from_static(b"1")))]).collect()).unwrap();
        // A crash between the sync of a sorted file and the list that names it, and one while a sorted file is written.
        let mut writer = store.writer().unwrap();
        writer.push(b"lost", Some(b"2")).unwrap();
        writer.finish().unwrap().unwrap();
        std::mem::forget(store.writer().unwrap());
        // Nothing is left of a merge that was given up.
        drop(store.writer().unwrap());
        assert_eq!(stored(dir.path()).len(), 3);
        store.db().sync().unwrap();
    }
    let store = open(dir.path());
    assert_eq!(stored(dir.path()), named(&store));
    assert_eq!(store.get(b"kept").unwrap(), Some(Bytes::from_static(b"1")));
    assert_eq!(store.get(b"lost").unwrap(), None);
}

/// A store with one plain sorted file of `count` pairs, and the path of that file.
fn one_run(dir: &Path, count: usize) -> (StateStore, std::path::PathBuf) {
    let store = open(dir);
    let mut writer = store.writer().unwrap();
    (0..count).map(|n| numbered(n, 1)).for_each(|(key, value)| writer.push(&key, value.as_deref()).unwrap());
    let list = Arc::new(vec![tier_of(&store, writer)]);
    store.replace(1, || vec![(*b"k0", list)]).unwrap();
    store.db().sync().unwrap();
    let file = dir.join(format!("runs/{}.run", store.runs()[0].entry.id));
    (store, file)
}

#[test]
fn a_run_of_several_index_blocks_is_found_and_read_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let count = 60_000;
    let (store, file) = one_run(dir.path(), count);
    assert!(fs::metadata(file).unwrap().len() > 6 << 20);
    assert_eq!(store.scan(b"k0"..b"k1", usize::MAX).unwrap().len(), count);
    for n in (0..count).step_by(997).chain([count - 1]) {
        let (key, value) = numbered(n, 1);
        assert_eq!(store.get(&key).unwrap(), value);
        let next = [&key[..], b"-"].concat();
        assert_eq!(store.get(&next).unwrap(), None);
        let expected: Vec<_> = (n + 1..count.min(n + 3)).map(|n| numbered(n, 1).0).collect();
        let found = store.scan(&next..b"k1", 2).unwrap();
        assert_eq!(found.into_iter().map(|(key, _)| key).collect::<Vec<_>>(), expected);
    }
    assert_eq!(store.get(b"k0").unwrap(), None);
    assert!(store.0.files.cached_bytes() <= 1 << 20, "the cache is bounded");
}

#[test]
fn a_read_from_a_compressed_run_decompresses_at_most_8_kib() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let mut writer = store.writer().unwrap().compressing(Codec::zstd().unwrap());
    (0..2000).map(|n| numbered(n, 1)).for_each(|(key, value)| writer.push(&key, value.as_deref()).unwrap());
    let list = Arc::new(vec![tier_of(&store, writer)]);
    let cached_after_reading = |n| {
        let (key, value) = numbered(n, 1);
        assert_eq!(find(&list, &key).unwrap(), value);
        store.0.files.cached_bytes()
    };
    let with_index = cached_after_reading(0);
    let read = cached_after_reading(1000) - with_index;
    assert!((1..=8192).contains(&read), "{read} bytes");
}

#[test]
fn a_missing_or_truncated_run_is_noticed_at_open() {
    let dir = tempfile::tempdir().unwrap();
    let (store, file) = one_run(dir.path(), 1000);
    drop(store);
    let bytes = fs::read(&file).unwrap();
    let refused = || try_open(dir.path()).unwrap_err().to_string();
    fs::write(&file, &bytes[..bytes.len() - 1]).unwrap();
    assert!(refused().starts_with("run 1 of the state store is corrupt: its file has "), "{}", refused());
    fs::remove_file(&file).unwrap();
    assert_eq!(refused(), "run 1 of the state store is corrupt: its file is missing");
    fs::write(&file, &bytes).unwrap();
    try_open(dir.path()).unwrap();
}

#[test]
fn a_scrub_finds_damage_that_nobody_reads_and_the_next_open_refuses_it() {
    let dir = tempfile::tempdir().unwrap();
    let (store, file) = one_run(dir.path(), 30_000);
    store.apply(borrowed(&[(b"other".to_vec(), None)]).collect()).unwrap();
    store.db().sync().unwrap();
    let intact = fs::read(&file).unwrap();
    let round = |store: &StateStore| {
        let mut scrub = scrub::Scrub::default();
        (0..8).try_for_each(|_| scrub.step(store))
    };
    round(&store).unwrap();
    let mut damaged = intact.clone();
    damaged[3 << 20] ^= 1;
    fs::write(&file, damaged).unwrap();
    let found = round(&store).unwrap_err().to_string();
    assert!(found.starts_with("run 1 of the state store is corrupt: the block at byte 31"), "{found}");
    drop(store);
    for _ in 0..2 {
        assert_eq!(try_open(dir.path()).unwrap_err().to_string(), found);
    }
    // The disk had only read it wrong.
    fs::write(&file, intact).unwrap();
    let store = open(dir.path());
    assert_eq!(stored(dir.path()), named(&store));
    assert_eq!(fs::read_dir(dir.path().join("runs")).unwrap().count(), 2, "no suspicion is left");
}

/// The number of deletions that a scan of all keys with this prefix passes.
fn deletions_passed(store: &StateStore, prefix: &[u8]) -> usize {
    let mut pairs = Merge::seek(&store.list(partition(prefix)), prefix, Source::File).unwrap();
    let mut deletions = 0;
    while let Some((_, value)) = pairs.pair().filter(|(key, _)| key.starts_with(prefix)) {
        deletions += usize::from(value.is_none());
        pairs.advance().unwrap();
    }
    deletions
}

/// Each order leaves an event for good, a row in a list of open orders until the next checkpoint, and a reply for a day.
#[test]
fn deletions_that_a_scan_passes_do_not_pile_up_with_the_age_of_the_store() {
    const CHECKPOINTS_PER_DAY: usize = 12;
    const ORDERS: usize = 20;
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let mut scheduler = Scheduler::new(work(&store));
    let rows = |kind: char, checkpoint: usize, bytes: Option<usize>| -> Vec<StateChange> {
        let key = |order| format!("0:{kind}{checkpoint:04}{order:02}").into_bytes();
        (0..ORDERS).map(|order| (key(order), bytes.map(|bytes| vec![7; bytes].into()))).collect()
    };
    // The store is large already, so no merge reaches its oldest sorted file.
    store.apply(borrowed(&rows('a', 0, Some(100_000))).collect()).unwrap();
    let mut most = [[0; 2]; 31];
    for now in CHECKPOINTS_PER_DAY..31 * CHECKPOINTS_PER_DAY {
        let written = [rows('h', now, Some(40)), rows('l', now, Some(0)), rows('x', now, Some(8))];
        let deleted = [rows('l', now - 1, None), rows('x', now - CHECKPOINTS_PER_DAY, None)];
        store.apply(borrowed(&[written.concat(), deleted.concat()].concat()).collect()).unwrap();
        while scheduler.step().unwrap() != Did::Nothing {}
        for (most, prefix) in most[now / CHECKPOINTS_PER_DAY].iter_mut().zip([b"0:l", b"0:x"]) {
            *most = deletions_passed(&store, prefix).max(*most);
        }
    }
    eprintln!("deletions passed in the list and in the replies: {:?} on day 3, {:?} on day 30", most[3], most[30]);
    let [in_list, in_replies] = most[30];
    let per_day = CHECKPOINTS_PER_DAY * ORDERS;
    assert!(in_list <= per_day && in_replies <= 8 * per_day, "{most:?}");
}
