use super::*;
use crate::{
    replica::entry::{Change, Item},
    request::{CausalChain, Cause},
};
use bytes::Bytes;
use futures::executor::block_on;
use quorate_entity::{Context, Decision, Entity, EntityKey, GroupId, Row, encode_event};
use quorate_storage::{MemoryStorage, Storage, Write};
use std::collections::HashMap;

const GROUP: GroupId = GroupId(3);

/// Its state encodes in another order in each process.
struct Words;

impl Entity for Words {
    const TYPE: &'static str = "words";
    const LISTS_VERSION: u16 = 1;
    type State = HashMap<String, u64>;
    type Command = ();
    type Event = String;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Self::State, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::accept(Vec::new(), ())
    }

    fn evolve(counts: &mut Self::State, word: &String) {
        *counts.entry(word.clone()).or_default() += 1;
    }

    fn rows(counts: &Self::State) -> Vec<Row> {
        vec![Row::new("all", "", counts.len() as u64)]
    }
}

fn open(storage: &Arc<dyn Storage>) -> AppliedState {
    let mut registry = Registry::default();
    registry.add_entity::<Words>();
    AppliedState::open(storage.clone(), GROUP, Arc::new(registry)).unwrap()
}

/// A replica with one entity, in memory only.
fn replica() -> AppliedState {
    let mut state = open(&(Arc::new(MemoryStorage::new()) as Arc<dyn Storage>));
    let events = (0..30).map(|word| encode_event::<Words>(&format!("word {word}")).unwrap()).collect();
    let (key, cause, chain) = (EntityKey::new("words", "a").unwrap(), Cause::Client, CausalChain::default());
    let effects = vec![quorate_entity::Effect::JoinEvents];
    let change = Change { key, base_version: 0, at_ms: 1, events, effects, cause, chain, answer: None };
    state.apply(Item::Change(change)).unwrap();
    state
}

/// The replica after a checkpoint and a restart. `change` gets the first stored row of a kind.
fn stored(kind: u8, change: impl FnOnce(Bytes) -> Option<Bytes>) -> AppliedState {
    let mut state = replica();
    state.prepare_checkpoint(u64::MAX).unwrap();
    let storage = state.overlay.storage().clone();
    block_on(storage.write(Write::from(state.overlay.begin_checkpoint()))).unwrap();
    let start = [keys::prefix(GROUP, 0), vec![kind]].concat();
    let (key, value) = storage.scan(&start, &keys::prefix(GROUP, 1), 1).unwrap().remove(0);
    block_on(storage.write(Write::State(vec![(key, change(value))]))).unwrap();
    open(&storage)
}

/// The checksums of the shared rows and of the derived ones.
fn checksums(mut state: AppliedState) -> (u64, Option<u64>) {
    let mut scan = DigestScan::of(&mut state).unwrap();
    let digest = std::iter::repeat_with(|| scan.step().unwrap()).flatten().next().unwrap();
    (digest.rows.checksum, digest.derived.map(|derived| derived.checksum))
}

fn with_last_byte(row: &[u8], change: impl FnOnce(u8) -> u8) -> Option<Bytes> {
    let (last, rest) = row.split_last()?;
    Some([rest, &[change(*last)]].concat().into())
}

#[test]
fn equal_replicas_have_one_digest_whatever_their_checkpoints_and_the_order_of_their_maps() {
    let sound = checksums(replica());
    assert!(sound.1.is_some());
    assert_eq!([checksums(replica()), checksums(stored(b'e', Some))], [sound; 2]);
}

#[test]
fn only_states_that_follow_from_their_events_agree_between_nodes() {
    let derived = |node, change: fn(Bytes) -> Option<Bytes>| {
        let mut scan = DigestScan::of(&mut stored(b'e', change)).unwrap();
        scan.node = NodeId(node);
        std::iter::repeat_with(|| scan.step().unwrap()).flatten().next().unwrap().derived.unwrap()
    };
    assert_eq!(derived(1, Some), derived(2, Some));
    let wrong = |record: Bytes| with_last_byte(&record, |count| count + 1);
    assert_ne!(derived(1, wrong), derived(2, wrong));
}

#[test]
fn lost_or_changed_row_changes_the_digest() {
    let (shared, derived) = checksums(replica());
    let damaged = [
        stored(b'e', |_| None),
        stored(b'e', |_| Some(Bytes::from_static(b"no record"))),
        stored(b'e', |_| Some(Bytes::from_static(b"\xff no difference"))),
        stored(b'h', |_| None),
        stored(b'h', |event| with_last_byte(&event, |byte| byte + 1)),
    ];
    damaged.into_iter().for_each(|state| assert_ne!(checksums(state).0, shared));
    // The last byte of the record is a count in the state.
    for state in [stored(b'e', |record| with_last_byte(&record, |count| count + 1)), stored(b'l', |_| None)] {
        let found = checksums(state);
        assert!(found.0 == shared && found.1.is_some() && found.1 != derived, "{found:?}");
    }
}
