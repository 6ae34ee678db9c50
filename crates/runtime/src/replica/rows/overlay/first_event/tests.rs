use super::*;
use crate::{
    replica::{
        Registry,
        applied::AppliedState,
        entry::{Change, Item, KeyedAnswer, Outcome},
        transfer::snapshot::Source,
    },
    replication::SnapshotSource as _,
    request::{CausalChain, Cause},
};
use futures::executor::block_on;
use quorate_entity::{Context, Decision, Effect, GroupId, encode_event};
use quorate_storage::{MemoryStorage, Storage, Write};
use std::sync::Arc;

const GROUP: GroupId = GroupId(3);
const DETAILS_BYTES: usize = 4096;

/// Its state is the text of its events.
struct Note;

impl quorate_entity::Entity for Note {
    const TYPE: &'static str = "note";
    type State = String;
    type Command = ();
    type Event = String;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &String, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(text: &mut String, added: &String) {
        text.push_str(added);
    }
}

fn note() -> EntityKey {
    EntityKey::new("note", "a").unwrap()
}

/// Random text, of which compression alone saves half.
fn details(seed: &str) -> String {
    (0..DETAILS_BYTES / 64).map(|n| blake3::hash(format!("{seed}{n}").as_bytes()).to_string()).collect()
}

fn open(storage: &Arc<dyn Storage>) -> AppliedState {
    let mut registry = Registry::default();
    registry.add_entity::<Note>();
    AppliedState::open(storage.clone(), GROUP, Arc::new(registry)).unwrap()
}

/// Adds events. The answer under `key` has the text of the events.
fn change(state: &mut AppliedState, events: &[&str], key: &str, effects: Vec<Effect>) {
    let base_version = state.entity_writer().entity(&note()).unwrap().version;
    let (idempotency_key, reply) = (key.into(), events.concat().into_bytes());
    let answer = Some(KeyedAnswer { idempotency_key, fingerprint: [1; 16], reply, version: 1, expires_at_ms: 9 });
    let events = events.iter().map(|text| encode_event::<Note>(&(*text).to_owned()).unwrap()).collect();
    let (cause, chain) = (Cause::Client, CausalChain::default());
    let change = Change { key: note(), base_version, at_ms: 1, events, effects, cause, chain, answer };
    assert!(matches!(state.apply(Item::Change(change)).unwrap(), Outcome::Changed { .. }));
}

/// Writes a checkpoint, and opens the state again.
fn reopen(mut state: AppliedState) -> AppliedState {
    state.prepare_checkpoint(u64::MAX).unwrap();
    let storage = state.overlay.storage().clone();
    block_on(storage.write(Write::from(state.overlay.begin_checkpoint()))).unwrap();
    open(&storage)
}

/// A stored note with `details("a")` in its first event, in its state and in the answer under `first`.
fn stored_note(storage: &Arc<dyn Storage>) -> AppliedState {
    let mut state = open(storage);
    change(&mut state, &[&details("a"), "!"], "first", Vec::new());
    reopen(state)
}

fn in_memory() -> Arc<dyn Storage> {
    Arc::new(MemoryStorage::new())
}

fn stored_copies(storage: &Arc<dyn Storage>) -> usize {
    let values = storage.scan(b"", b"\xff", 100).unwrap().into_iter().map(|(_, value)| value.len());
    values.sum::<usize>().div_ceil(DETAILS_BYTES / 2) / 2
}

fn text(state: &mut AppliedState) -> String {
    state.entity_writer().entity(&note()).unwrap().state.as_ref().unwrap().downcast_ref::<String>().unwrap().clone()
}

fn reply(state: &AppliedState, key: &str) -> String {
    String::from_utf8(state.answer(&note(), key).unwrap().unwrap().answer.reply).unwrap()
}

#[test]
fn details_are_stored_once_and_read_whole() {
    let storage = in_memory();
    let mut state = stored_note(&storage);
    assert_eq!(stored_copies(&storage), 1);
    change(&mut state, &["?"], "second", Vec::new());
    let mut state = reopen(state);
    assert_eq!(stored_copies(&storage), 1);
    assert_eq!((text(&mut state), reply(&state, "first")), (details("a") + "!?", details("a") + "!"));
    let scanned = state.overlay.pin().scan(b"e", b"j", 100).unwrap();
    assert_eq!(scanned.iter().filter(|(_, row)| row.len() > DETAILS_BYTES).count(), 3);
}

#[test]
fn whole_rows_of_format_2_are_read_and_replaced_as_they_change() {
    let storage = in_memory();
    let state = stored_note(&storage);
    let whole = state.overlay.pin().scan(b"e", b"j", 100).unwrap();
    let changes = whole.into_iter().map(|(key, row)| (state.overlay.full(&key), Some(row))).collect();
    block_on(storage.write(Write::State(changes))).unwrap();
    let mut state = open(&storage);
    assert_eq!(stored_copies(&storage), 3);
    change(&mut state, &["?"], "second", Vec::new());
    assert_eq!(text(&mut reopen(state)), details("a") + "!?");
    assert_eq!(stored_copies(&storage), 2, "the answer has not changed");
}

#[test]
fn snapshot_has_whole_rows() {
    let storage = in_memory();
    let applied = stored_note(&storage).meta.progress;
    let mut source = Source::new(Overlay::at(storage, GROUP, 0), applied);
    let chunk = source.next_chunk(usize::MAX).unwrap().unwrap();
    let rows: Vec<(Vec<u8>, Bytes)> = wire::decode("chunk", &chunk).unwrap();
    assert_eq!(rows.iter().filter(|(_, row)| row.len() > DETAILS_BYTES).count(), 3);
}

#[test]
fn answer_outlives_the_first_event() {
    for deletion in [Effect::Erase, Effect::ForgetHistory] {
        let mut state = stored_note(&in_memory());
        change(&mut state, &["?"], "second", vec![deletion]);
        // After an erasure, this is a new first event under the same key.
        change(&mut state, &[&details("b"), "!"], "third", Vec::new());
        let mut state = reopen(state);
        assert_eq!((reply(&state, "first"), reply(&state, "third")), (details("a") + "!", details("b") + "!"));
        assert!(text(&mut state).ends_with(&(details("b") + "!")));
    }
}

#[test]
fn damaged_difference_or_event_is_corrupt() {
    let storage = in_memory();
    let state = stored_note(&storage);
    let [record, event] = [keys::entity(&note()), keys::history(&note(), 1)].map(|key| state.overlay.full(&key));
    let (difference, row) = (storage.get(&record).unwrap().unwrap(), storage.get(&event).unwrap().unwrap());
    let mut too_long = difference.to_vec();
    too_long[9..13].fill(0xff);
    let mut other = row.to_vec();
    other[100] ^= 1;
    let cut = (1..difference.len()).map(|length| (Some(difference.slice(..length)), Some(row.clone())));
    let forged =
        [(too_long.into(), Some(row.clone())), (difference.clone(), Some(other.into())), (difference.clone(), None)];
    for (difference, row) in cut.chain(forged.map(|(difference, row): (Bytes, Option<Bytes>)| (Some(difference), row)))
    {
        block_on(storage.write(Write::State(vec![(record.clone(), difference), (event.clone(), row)]))).unwrap();
        assert!(matches!(state.overlay.get(&keys::entity(&note())), Err(Error::WrongRow { .. })));
    }
}
