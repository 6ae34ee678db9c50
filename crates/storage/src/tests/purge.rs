//! A purge removes deleted data from all files, and nothing else.

use super::*;
use bytesize::ByteSize;
use std::{fs, path::PathBuf, sync::mpsc, time::Duration};

const MARK: &[u8] = b"12 Marked Street";
const MARKED_KEY: &[u8] = b"34 Deleted Key Road";
const GROUP: GroupId = GroupId(1);

fn options(state_engine: StateEngine) -> Options {
    Options { state_engine, segment_bytes: ByteSize::kib(4), ..Options::default() }
}

fn begin(store: &DiskStorage, step: PurgeStep) -> mpsc::Receiver<Result<(), Error>> {
    let (tx, rx) = mpsc::channel();
    store.purge(step, Box::new(move |result| drop(tx.send(result))));
    rx
}

fn take(store: &DiskStorage, step: PurgeStep) -> Result<(), Error> {
    begin(store, step).recv_timeout(Duration::from_secs(60)).expect("a step was never answered")
}

fn marked_files(dir: &Path) -> Vec<PathBuf> {
    files_with(dir, MARK)
}

/// Blocks with a few small pairs stay plain, so compression does not hide a mark there.
fn files_with(dir: &Path, mark: &[u8]) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let is_marked = |path: &Path| fs::read(path).is_ok_and(|bytes| bytes.windows(mark.len()).any(|at| at == mark));
    let search = |path: PathBuf| match path.is_dir() {
        true => files_with(&path, mark),
        false => Vec::from_iter(is_marked(&path).then_some(path)),
    };
    paths.flat_map(search).collect()
}

fn append_marked(store: &DiskStorage, range: std::ops::Range<u64>) {
    for index in range {
        let entries = vec![EntryRecord { index, term: 1, payload: MARK.repeat(60).into() }];
        write(store, Write::Append { group: GROUP, entries }).unwrap();
    }
}

fn drop_entries(store: &DiskStorage, upto: u64) {
    write(store, Write::Purge { group: GROUP, upto, mark: "mark".into() }).unwrap();
}

fn put(store: &DiskStorage, key: &[u8], value: Option<&[u8]>) {
    write(store, Write::State(vec![(key.to_vec(), value.map(Bytes::copy_from_slice))])).unwrap();
}

#[test]
fn purged_entries_leave_segments_and_spares_while_appends_go_on() {
    let dir = tempfile::tempdir().unwrap();
    let store = DiskStorage::open(dir.path(), &options(StateEngine::Runs)).unwrap();
    append_marked(&store, 1..20);
    drop_entries(&store, 10);
    append_marked(&store, 20..24);
    let is_spare = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "spare");
    assert!(marked_files(dir.path()).iter().any(is_spare));

    take(&store, PurgeStep::CloseSegment).unwrap();
    assert_eq!(store.outdated(GROUP), None, "other nodes may still need the entries");
    take(&store, PurgeStep::ExpireSegments).unwrap();
    assert_eq!(store.outdated(GROUP), Some(23));
    let refused = take(&store, PurgeStep::DeleteSegments).unwrap_err().to_string();
    assert!(refused.ends_with("group 1 still needs old entries of the journal"), "{refused}");
    drop_entries(&store, 23);
    // These fill more than one segment.
    (24..100).for_each(|index| write(&store, append(GROUP, index..index + 1, 1)).unwrap());
    take(&store, PurgeStep::DeleteSegments).unwrap();
    assert_eq!(marked_files(dir.path()), Vec::<PathBuf>::new());

    drop(store);
    assert_eq!(open(dir.path()).unwrap().entries(GROUP, 0..200).unwrap().len(), 76);
}

#[test]
fn store_opens_after_each_step_of_a_purge() {
    let steps =
        [PurgeStep::CloseSegment, PurgeStep::ExpireSegments, PurgeStep::DeleteSegments, PurgeStep::RewriteState];
    for engine in ENGINES {
        let dir = tempfile::tempdir().unwrap();
        let reopen = || DiskStorage::open(dir.path(), &options(engine)).unwrap();
        for (taken, index) in (1..=steps.len()).zip(1..) {
            let store = reopen();
            append_marked(&store, index..index + 1);
            drop_entries(&store, index);
            put(&store, b"kept", Some(b"value"));
            steps[..taken].iter().for_each(|step| take(&store, step.clone()).unwrap());
        }
        let store = reopen();
        assert_eq!((store.group(GROUP).entries, store.get(b"kept").unwrap()), (5..5, Some("value".into())));
        assert_eq!(marked_files(dir.path()), Vec::<PathBuf>::new(), "{engine}");
    }
}

#[test]
fn deleted_keys_and_overwritten_values_leave_the_state_and_the_store_that_was_set_aside() {
    for engine in ENGINES {
        let dir = tempfile::tempdir().unwrap();
        let reopen = || DiskStorage::open(dir.path(), &options(engine)).unwrap();
        put(&reopen(), b"old", Some(MARK));
        set_aside(dir.path()).unwrap();
        let store = reopen();
        for _ in 0..2 {
            put(&store, MARKED_KEY, Some(MARK));
            put(&store, b"key", Some(MARK));
            put(&store, MARKED_KEY, None);
            put(&store, b"key", Some(b"redacted"));
            assert!(marked_files(dir.path()).iter().any(|path| !path.starts_with(dir.path().join("set-aside"))));
            take(&store, PurgeStep::RewriteState).unwrap();
            assert_eq!(marked_files(dir.path()), Vec::<PathBuf>::new(), "{engine}");
            assert_eq!(files_with(dir.path(), MARKED_KEY), Vec::<PathBuf>::new(), "{engine}");
        }
        put(&store, b"later", Some(b"value"));
        drop(store);
        let store = reopen();
        assert_eq!(store.state_engine(), engine);
        let keys: Vec<_> = store.scan(b"", b"z", 9).unwrap().into_iter().map(|(key, _)| key).collect();
        assert_eq!(keys, [b"key".to_vec(), b"later".to_vec()]);
    }
}

#[test]
fn key_that_only_old_lists_name_leaves_with_the_next_purge() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    put(&store, b"key", Some(b"value"));
    put(&store, MARKED_KEY, Some(b"value"));
    take(&store, PurgeStep::DeleteBelow(b"34~".to_vec())).unwrap();
    drop(store);
    assert_eq!(files_with(dir.path(), MARKED_KEY), [dir.path().join("sled/db")]);
    // A crash has interrupted a purge.
    fs::create_dir(dir.path().join("sled.new")).unwrap();
    fs::copy(dir.path().join("sled/db"), dir.path().join("sled.new/db")).unwrap();

    let store = open(dir.path()).unwrap();
    assert!(!dir.path().join("sled.new").exists());
    take(&store, PurgeStep::RewriteState).unwrap();
    assert_eq!(files_with(dir.path(), MARKED_KEY), Vec::<PathBuf>::new());
    drop(store);
    assert_eq!(open(dir.path()).unwrap().get(b"key").unwrap(), Some("value".into()));
}

#[test]
fn rewrite_keeps_the_writes_and_pins_of_its_time_and_can_be_interrupted() {
    let key = |number: u16| [GROUP.0.to_be_bytes(), number.to_be_bytes()].concat();
    let all = |state: &dyn StateRead| state.scan(&key(0), &key(u16::MAX), usize::MAX).unwrap();
    for engine in ENGINES {
        let dir = tempfile::tempdir().unwrap();
        let store = open_with(dir.path(), engine).unwrap();
        // With sled, this takes several steps.
        let mut model: Vec<_> = (0..400).map(|number| (key(number), Bytes::from(vec![1; 10_000]))).collect();
        write(&store, Write::State(model.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect()))
            .unwrap();
        let (pin, pinned) = (store.pin(GROUP), model.clone());
        let rewritten = begin(&store, PurgeStep::RewriteState);
        for _ in 0..4 {
            put(&store, &model.remove(0).0, None);
            put(&store, &model.remove(model.len() - 1).0, None);
        }
        rewritten.recv_timeout(Duration::from_secs(60)).unwrap().unwrap();
        assert!(all(&store) == model && all(&*pin) == pinned, "{engine}");

        drop((pin, begin(&store, PurgeStep::RewriteState)));
        put(&store, &model.remove(0).0, None);
        drop(store);
        assert!(all(&open(dir.path()).unwrap()) == model, "{engine}");
        assert!(!dir.path().join("sled.new").exists());
    }
}

#[test]
fn pairs_below_a_key_leave_the_files_and_those_of_other_groups_stay() {
    let key = |group: u16, number: u16| [group.to_be_bytes(), number.to_be_bytes()].concat();
    let keys = |store: &DiskStorage| Vec::from_iter(store.scan(b"", b"z", 9).unwrap().into_iter().map(|(key, _)| key));
    let dir = tempfile::tempdir().unwrap();
    let store = open_with(dir.path(), StateEngine::Runs).unwrap();
    // They fill several blocks, and the last one of those also has a pair that stays.
    let old =
        (0..=5000).map(|number| (key(1, number), Some(Bytes::from_static(if number < 5000 { MARK } else { b"" }))));
    write(&store, Write::State(old.collect())).unwrap();
    [key(0, 0), key(1, 5001), key(1, 5002), key(2, 0)].iter().for_each(|key| put(&store, key, Some(b"value")));
    put(&store, &key(1, 5001), None);

    take(&store, PurgeStep::DeleteBelow(key(1, 5000))).unwrap();
    assert_eq!(marked_files(dir.path()), Vec::<PathBuf>::new());
    assert_eq!(keys(&store), [key(0, 0), key(1, 5000), key(1, 5002), key(2, 0)]);
    for group in [1, 3] {
        take(&store, PurgeStep::DeleteBelow(key(group, u16::MAX))).unwrap();
    }
    drop(store);
    assert_eq!(keys(&open(dir.path()).unwrap()), [key(0, 0), key(2, 0)]);
}

#[test]
fn sled_refuses_to_delete_below_a_key() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_with(dir.path(), StateEngine::Sled).unwrap();
    put(&store, b"key", Some(b"value"));
    assert!(matches!(take(&store, PurgeStep::DeleteBelow(b"kez".to_vec())), Err(Error::Refused { .. })));
    assert_eq!(store.get(b"key").unwrap(), Some("value".into()));
}

#[test]
fn forgotten_log_keeps_its_vote_and_begins_anywhere() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    // This entry keeps all segments.
    write(&store, append(GroupId(2), 1..2, 1)).unwrap();
    write(&store, Write::Vote { group: GROUP, vote: "vote".into() }).unwrap();
    write(&store, append(GROUP, 1..9, 1)).unwrap();
    drop_entries(&store, 5);
    take(&store, PurgeStep::ForgetLogs(vec![GROUP])).unwrap();
    let forgotten = GroupState { vote: Some("vote".into()), purged: None, entries: 0..0 };
    assert_eq!(store.group(GROUP), forgotten);
    drop(store);

    let store = open(dir.path()).unwrap();
    assert_eq!(store.group(GROUP), forgotten);
    write(&store, append(GROUP, 0..3, 2)).unwrap();
    drop(store);
    let store = open(dir.path()).unwrap();
    assert_eq!(store.entries(GROUP, 0..9).unwrap(), [entry(0, 2), entry(1, 2), entry(2, 2)]);
    assert_eq!(store.group(GroupId(2)).entries, 1..2);
}

#[test]
fn purge_is_refused_on_a_full_disk_and_works_afterwards() {
    let (dir, faults) = (tempfile::tempdir().unwrap(), Faults::armed());
    let options = Options { reserve_bytes: ByteSize::kib(64), ..options(StateEngine::Runs) };
    let store = DiskStorage::open_with_faults(dir.path(), &options, faults.clone()).unwrap();
    for free in [Some(0), None] {
        faults.limit_free_space(free);
        store.space().check().unwrap();
        for step in [PurgeStep::CloseSegment, PurgeStep::DeleteSegments, PurgeStep::RewriteState] {
            match take(&store, step) {
                Ok(()) => assert_eq!(free, None),
                Err(error) => assert!(free.is_some() && error.to_string().contains("no room"), "{error}"),
            }
        }
    }
}

#[test]
fn replica_can_be_deleted_on_a_full_disk() {
    let dir = tempfile::tempdir().unwrap();
    let faults = Faults::armed();
    let store = DiskStorage::open_with_faults(dir.path(), &options(StateEngine::Runs), faults.clone()).unwrap();
    write(&store, append(GROUP, 1..9, 1)).unwrap();
    put(&store, &[0, 1, 0], Some(MARK));
    faults.limit_free_space(Some(0));
    assert!(store.space().check().unwrap().is_read_only);
    take(&store, PurgeStep::ForgetLogs(vec![GROUP])).unwrap();
    take(&store, PurgeStep::DeleteBelow(vec![0, 1, 1])).unwrap();
    assert_eq!(marked_files(dir.path()), Vec::<PathBuf>::new());
}
