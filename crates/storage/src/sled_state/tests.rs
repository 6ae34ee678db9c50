//! Tests of the things that this engine adds to sled. The tests of complete stores run on it, too.

use super::*;
use crate::{
    DiskSpace, Faults, Options, STATE_KEY_BYTES_MAX, StateChange, StateRead as _, pipeline::Poison,
    state_changes::borrowed,
};
use std::{fs, path::Path};

const GROUP: GroupId = GroupId(1);

fn try_open(dir: &Path) -> Result<Writer, Error> {
    Writer::open(dir, 1 << 20, DiskSpace::in_memory(&Options::default(), Faults::none()), Poison::default())
}

fn open(dir: &Path) -> Writer {
    try_open(dir).unwrap()
}

fn write(writer: &mut Writer, changes: &[StateChange]) {
    let record = writer.begin(borrowed(changes)).unwrap();
    writer.complete(&record).unwrap();
}

/// Changes of 12 keys. Each round deletes other keys, and gives the values other numbers of parts.
fn round(round: u8) -> Vec<StateChange> {
    let value = |n: u8| Bytes::from(vec![round; [0, 100, 8 << 10, 30_000][usize::from(n + round) % 4]]);
    (0..12_u8).map(|n| (vec![0, 1, n], (!(n + round).is_multiple_of(5)).then(|| value(n)))).collect()
}

/// The pairs after a round.
fn pairs(number: u8) -> Pairs {
    round(number).into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}

fn all(state: &SledState) -> Pairs {
    state.scan(b"".as_slice()..b"\xff", usize::MAX).unwrap()
}

fn pinned(pin: &Pin) -> Pairs {
    pin.scan(b"", b"\xff", usize::MAX).unwrap()
}

#[test]
fn readers_and_pins_see_whole_writes_after_every_cell() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    let state = writer.state().clone();
    write(&mut writer, &round(0));
    let (before, mut during) = (state.pin(GROUP), Vec::new());
    let record = writer.begin(borrowed(&round(1))).unwrap();
    for (cell, value) in record.changes() {
        writer.set(cell, value).unwrap();
        during.push(state.pin(GROUP));
        assert_eq!((all(&state), pinned(&before)), (pairs(1), pairs(0)));
        round(1).into_iter().for_each(|(key, value)| assert_eq!(state.get(&key).unwrap(), value));
    }
    writer.complete(&record).unwrap();
    write(&mut writer, &round(2));
    assert_eq!((all(&state), pinned(&before)), (pairs(2), pairs(0)));
    during.iter().for_each(|pin| assert_eq!(pinned(pin), pairs(1)));
}

#[test]
fn reader_on_another_thread_sees_whole_writes() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    let state = writer.state().clone();
    write(&mut writer, &round(0));
    let writing = std::thread::spawn(move || (1..60).for_each(|number| write(&mut writer, &round(number))));
    while !writing.is_finished() {
        for found in [all(&state), pinned(&state.pin(GROUP))] {
            let number = found.iter().find_map(|(_, value)| value.first().copied()).unwrap();
            assert!(found == pairs(number), "round {number} is mixed with another one");
        }
    }
    writing.join().unwrap();
}

#[test]
fn interrupted_write_is_completed_at_open() {
    let dir = tempfile::tempdir().unwrap();
    write(&mut open(dir.path()), &round(0));
    for (number, cells) in (1..).zip([0, 1, 4, 15]) {
        let mut writer = open(dir.path());
        let record = writer.begin(borrowed(&round(number))).unwrap();
        record.changes().take(cells).for_each(|(cell, value)| writer.set(cell, value).unwrap());
        writer.state().tree().flush().unwrap();
        drop(writer);
        let writer = open(dir.path());
        assert_eq!((writer.epoch(), all(writer.state())), (u64::from(number) + 1, pairs(number)));
    }
}

#[test]
fn write_with_a_torn_redo_file_has_not_happened() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    write(&mut writer, &round(0));
    let bytes = writer.begin(borrowed(&round(1))).unwrap().bytes();
    drop(writer);
    for left in [bytes - 1, 5] {
        fs::File::options().write(true).open(dir.path().join(redo::FILE)).unwrap().set_len(left).unwrap();
        assert_eq!(all(open(dir.path()).state()), pairs(0));
    }
}

#[test]
fn old_and_missing_cells_are_noticed_at_open() {
    let refused = |change: &dyn Fn(&sled::Tree)| {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = open(dir.path());
        (0..2).for_each(|number| write(&mut writer, &round(number)));
        change(&writer.state().tree());
        writer.state().tree().flush().unwrap();
        drop(writer);
        try_open(dir.path()).err().expect("not noticed").to_string()
    };
    let wrong_sum = "the state store is corrupt: its pairs are not those that were written";
    assert_eq!(refused(&|tree| drop(tree.insert(b"p\0\x01\0", &b"\0\0old"[..]).unwrap())), wrong_sum);
    assert_eq!(refused(&|tree| drop(tree.remove(b"p\0\x01\x01").unwrap())), wrong_sum);
    assert!(refused(&|tree| drop(tree.pop_max().unwrap())).contains("a part of key"));
}

#[test]
fn deleted_and_shortened_values_leave_no_cells() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    (0..4).for_each(|number| write(&mut writer, &round(number)));
    write(&mut writer, &round(0).into_iter().map(|(key, _)| (key, None)).collect::<Vec<_>>());
    let left: Vec<_> = writer.state().tree().iter().keys().map(|key| key.unwrap().to_vec()).collect();
    assert_eq!(left, [cells::ROOT]);
}

#[test]
fn longest_keys_and_large_values_make_no_files_that_sled_does_not_sync() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    // They differ only at the end, so sled cannot shorten them in its index pages.
    let key = |n: u16| [&[7; STATE_KEY_BYTES_MAX - 2][..], &n.to_be_bytes()].concat();
    let value = |n: u16| Bytes::from(vec![1; if n == 0 { 2 << 20 } else { 1 }]);
    write(&mut writer, &(0..2500).map(|n| (key(n), Some(value(n)))).collect::<Vec<_>>());
    assert_eq!(fs::read_dir(dir.path().join("blobs")).unwrap().count(), 0);
}

#[test]
fn pin_over_its_limit_refuses_reads_and_the_store_goes_on() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    let state = writer.state().clone();
    write(&mut writer, &round(0));
    let [small, large, other] = [(GROUP, 1000), (GROUP, 200_000), (GroupId(2), 1000)]
        .map(|(group, bytes_max)| state.pin_within(group, bytes_max));
    (1..8).for_each(|number| write(&mut writer, &round(number)));
    assert!(matches!(small.get(&[0, 1, 1]), Err(Error::Refused { .. })));
    assert!(matches!(small.scan(b"", b"\xff", 1), Err(Error::Refused { .. })));
    assert_eq!((pinned(&large), pinned(&other), all(&state)), (pairs(0), vec![], pairs(7)));
}

#[test]
fn snapshot_that_sled_did_not_finish_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    write(&mut open(dir.path()), &round(0));
    fs::write(dir.path().join("snap.00000000FFFFFFFF.generating"), "torn").unwrap();
    assert_eq!(all(open(dir.path()).state()), pairs(0));
}
