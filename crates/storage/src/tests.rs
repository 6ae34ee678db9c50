//! Tests of complete stores. Crashes, damage and reopening have their own files.

mod compression;
mod crash;
mod damage;
mod model;
mod oracle;
mod purge;
mod reopen;

use super::conformance::*;
use crate::{journal::*, *};
use std::{path::Path, sync::Arc};

const ENGINES: [StateEngine; 2] = [StateEngine::Runs, StateEngine::Sled];

fn open(dir: &Path) -> Result<DiskStorage, Error> {
    DiskStorage::open(dir, &Options::default())
}

fn open_with(dir: &Path, state_engine: StateEngine) -> Result<DiskStorage, Error> {
    DiskStorage::open(dir, &Options { state_engine, ..Options::default() })
}

fn conforms(state_engine: StateEngine) {
    let root = tempfile::tempdir().unwrap();
    let number = std::cell::Cell::new(0);
    run_all(&|options, faults| {
        number.set(number.get() + 1);
        let dir = root.path().join(number.get().to_string());
        let store = DiskStorage::open_with_faults(&dir, &Options { state_engine, ..options.clone() }, faults).unwrap();
        assert_eq!(store.state_engine(), state_engine);
        Arc::new(store)
    });
}

#[test]
fn the_store_with_runs_conforms() {
    conforms(StateEngine::Runs);
}

#[test]
fn the_store_on_sled_conforms() {
    conforms(StateEngine::Sled);
}

#[test]
fn a_failed_state_write_poisons_the_store_and_is_whole_or_absent_after_reopening() {
    let put = |value: &'static str| Write::State([b"a", b"b"].map(|key| (key.to_vec(), Some(value.into()))).to_vec());
    let failures: [fn(&Faults); 2] = [|faults| faults.fill_up(true), |faults| faults.fail_next("input/output error")];
    for (state_engine, fail) in ENGINES.into_iter().flat_map(|engine| failures.map(|fail| (engine, fail))) {
        let (dir, faults) = (tempfile::tempdir().unwrap(), Faults::armed());
        let options = Options { state_engine, ..Options::default() };
        let store = DiskStorage::open_with_faults(dir.path(), &options, faults.clone()).unwrap();
        write(&store, put("old")).unwrap();
        // The journal notes that write first, so it does not meet the fault.
        write(&store, append(GroupId(1), 1..2, 1)).unwrap();
        fail(&faults);
        assert!(matches!(write(&store, put("new")), Err(Error::Poisoned { .. })));
        faults.fill_up(false);
        assert!(matches!(write(&store, append(GroupId(1), 2..3, 1)), Err(Error::Poisoned { .. })));
        drop(store);
        let found = open_with(dir.path(), state_engine).unwrap().scan(b"a", b"c", 3).unwrap();
        assert!(found.len() == 2 && found[0].1 == found[1].1, "{state_engine}: {found:?}");
    }
}

#[test]
fn the_store_in_memory_conforms() {
    run_all(&|options, faults| Arc::new(MemoryStorage::with_faults(options, faults)));
}

#[test]
fn a_crash_of_the_memory_store_loses_exactly_what_was_not_flushed() {
    let faults = Faults::armed();
    let group = GroupId(1);
    let store = MemoryStorage::with_faults(&Options::default(), faults.clone());
    write(&store, append(group, 1..3, 1)).unwrap();
    write(&store, Write::State(vec![(b"k".to_vec(), Some(Bytes::from_static(b"old")))])).unwrap();
    faults.hold();
    let lost = submit(&store, append(group, 3..5, 1));
    let also_lost = submit(&store, Write::State(vec![(b"k".to_vec(), Some(Bytes::from_static(b"new")))]));
    assert_eq!(store.group(group).entries, 1..5);
    let reopened = store.crash();
    assert!(lost.recv().unwrap().is_err() && also_lost.recv().unwrap().is_err());
    assert!(write(&store, append(group, 5..6, 1)).is_err(), "the crashed store is gone");
    assert_eq!(reopened.group(group).entries, 1..3);
    assert_eq!(reopened.get(b"k").unwrap(), Some(Bytes::from_static(b"old")));
    write(&reopened, append(group, 3..4, 2)).unwrap();
    assert_eq!(reopened.crash().group(group).entries, 1..4);
}

/// Regression: a checkpoint kept the journal waiting for seconds, until owners lost their elections.
#[test]
fn a_state_write_that_takes_long_holds_up_neither_the_journal_nor_readers() {
    ENGINES.into_iter().for_each(hold_a_state_write);
}

fn hold_a_state_write(state_engine: StateEngine) {
    let dir = tempfile::tempdir().unwrap();
    let faults = Faults::armed();
    let options = Options { state_engine, ..Options::default() };
    let store = DiskStorage::open_with_faults(dir.path(), &options, faults.clone()).unwrap();
    faults.hold_state();
    let held = submit(&store, Write::State(vec![(b"k".to_vec(), Some(Bytes::from_static(b"v")))]));
    wait_until("the state write is at its sync", || faults.is_holding());
    write(&store, append(GroupId(1), 1..3, 1)).unwrap();
    assert_eq!(store.entries(GroupId(1), 1..3).unwrap().len(), 2);
    assert_eq!(store.get(b"other").unwrap(), None);
    assert!(held.try_recv().is_err(), "answered before its sync");
    faults.release();
    held.recv().unwrap().unwrap();
}

#[test]
fn a_completion_that_panics_harms_nobody_else() {
    let store = MemoryStorage::new();
    store.submit(append(GroupId(1), 1..2, 1), Box::new(|_| panic!("on purpose")));
    write(&store, append(GroupId(1), 2..3, 1)).unwrap();
}

#[test]
fn a_completion_may_own_the_last_handle() {
    let dir = tempfile::tempdir().unwrap();
    let store: Arc<dyn Storage> = Arc::new(open(dir.path()).unwrap());
    let (tx, rx) = std::sync::mpsc::channel();
    let handle = store.clone();
    store.submit(
        append(GroupId(1), 1..2, 1),
        Box::new(move |result| {
            drop(handle);
            drop(tx.send(result));
        }),
    );
    drop(store);
    rx.recv().unwrap().unwrap();
}
