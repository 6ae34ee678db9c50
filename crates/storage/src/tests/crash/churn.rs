//! Keeps a merge of many pieces in progress in the child, with deletions in each, and deletes ranges as installs do.

use super::*;

pub const GROUP: GroupId = GroupId(0x0900);
const PAIRS_PER_WRITE: u8 = 16;
/// A write deletes the pairs of the one that is this much older.
const WRITES_KEPT: u64 = 8;
/// The first writes have the oldest format that this build writes.
const WRITES_BEFORE_UPGRADE: u64 = 6;

fn key(kind: u8, rest: &[u8]) -> Vec<u8> {
    [&GROUP.0.to_be_bytes()[..], &[kind], rest].concat()
}

/// The keys of all writes are mixed, and the values do not compress.
fn pairs_of(kind: u8, number: u64) -> impl Iterator<Item = (Vec<u8>, Bytes)> {
    (0..PAIRS_PER_WRITE).map(move |pair| {
        let mut value = vec![0; 1000];
        blake3::Hasher::new().update(&number.to_le_bytes()).update(&[pair]).finalize_xof().fill(&mut value);
        (key(kind, &value[..8]), value.into())
    })
}

fn stored_number(store: &dyn Storage, name: &[u8]) -> Result<u64, Error> {
    Ok(store.get(&key(b'n', name))?.map_or(0, |bytes| u64::from_le_bytes(bytes[..].try_into().unwrap())))
}

fn number_change(name: &[u8], number: u64) -> StateChange {
    (key(b'n', name), Some(number.to_le_bytes().to_vec().into()))
}

pub fn write_forever(store: &dyn Storage, acked: &mpsc::Sender<String>) {
    for number in stored_number(store, b"written").unwrap() + 1.. {
        if number > WRITES_BEFORE_UPGRADE {
            store.raise_format(FORMAT).unwrap();
        }
        let mut changes = vec![number_change(b"written", number)];
        changes.extend(pairs_of(b'p', number).map(|(key, value)| (key, Some(value))));
        changes.extend(pairs_of(b'p', number.wrapping_sub(WRITES_KEPT)).map(|(key, _)| (key, None)));
        changes.extend(pairs_of(b's', number).map(|(key, value)| (key, Some(value))));
        write(store, Write::State(changes)).unwrap();
        acked.send(format!("acked {} {number}\n", GROUP.0)).unwrap();
        if number.is_multiple_of(3) {
            let (tx, rx) = mpsc::channel();
            store
                .purge(PurgeStep::DeleteRange(key(b's', b"")..key(b't', b"")), Box::new(move |end| drop(tx.send(end))));
            rx.recv().unwrap().unwrap();
            write(store, Write::State(vec![number_change(b"deleted", number)])).unwrap();
            store.purge(PurgeStep::RewriteState, Box::new(drop));
        }
    }
}

pub fn check(store: &DiskStorage, acked: u64) -> Result<(), String> {
    let text = |error: Error| error.to_string();
    let written = stored_number(store, b"written").map_err(text)?;
    let kept = written.saturating_sub(WRITES_KEPT) + 1..=written;
    let expected: BTreeMap<_, _> = kept.flat_map(|number| pairs_of(b'p', number)).collect();
    let found = store.scan(&key(b'p', b""), &key(b'q', b""), usize::MAX).map_err(text)?;
    if written < acked || !found.into_iter().eq(expected) {
        return Err(format!("write {acked} was acknowledged, and the pairs are not those of write {written}"));
    }
    let deleted = stored_number(store, b"deleted").map_err(text)?;
    let since: BTreeMap<_, _> = (deleted + 1..=written).flat_map(|number| pairs_of(b's', number)).collect();
    let found = store.scan(&key(b's', b""), &key(b't', b""), usize::MAX).map_err(text)?;
    match found.iter().find(|(key, _)| !since.contains_key(key)) {
        Some((key, _)) => Err(format!("the key {key:02x?} of a deleted range is back")),
        None => Ok(()),
    }
}
