use super::*;
use crate::{
    replica::{
        LogPlace, Registry,
        applied::{AppliedState, tests::checkpoint},
        entry::{Change, Item},
    },
    request::{CausalChain, Cause},
};
use quorate_entity::{Effect, GroupId, Versioned};
use quorate_storage::MemoryStorage;
use std::sync::Arc;

fn empty() -> AppliedState {
    AppliedState::open(Arc::new(MemoryStorage::new()), GroupId(3), Arc::new(Registry::default())).expect("it opens")
}

/// Applies one log entry, and returns its index.
fn commit(state: &mut AppliedState, items: Vec<Item>) -> u64 {
    let index = state.next_index().max(1);
    state.begin(LogPlace { term: 1, index, entry_hash: 0 });
    for item in items {
        state.apply(item).expect("applies");
    }
    state.end().expect("ends");
    index
}

fn set(revision: u64, types: &[&str]) -> Item {
    let settings = Settings { revision, types: types.iter().map(ToString::to_string).collect(), retention_ms: 1000 };
    Item::Feed(FeedStep::Set { settings, epoch: 100 + revision })
}

fn trim(before_ms: u64, limit: u32) -> Item {
    Item::Feed(FeedStep::Trim { before_ms, limit })
}

/// A change of the entity `a` of a type.
fn change(entity_type: &str, base_version: u64, at_ms: u64, events: usize, effects: Vec<Effect>) -> Item {
    Item::Change(Change {
        key: EntityKey::new(entity_type, "a").expect("a valid id"),
        base_version,
        at_ms,
        events: vec![Versioned { version: 1, bytes: vec![7] }; events],
        effects,
        cause: Cause::Client,
        chain: CausalChain::default(),
        answer: None,
    })
}

fn pointers(state: &AppliedState) -> Vec<Pointer> {
    let rows = state.feed.oldest_rows(&state.overlay, 100).expect("readable");
    rows.iter().flat_map(|row| row.changes().expect("readable")).map(|(_, pointer)| pointer).collect()
}

fn versions(state: &AppliedState) -> Vec<u64> {
    pointers(state).iter().map(|pointer| pointer.version).collect()
}

#[test]
fn feed_that_was_never_on_writes_nothing() {
    let mut state = empty();
    commit(&mut state, vec![change("cart", 0, 10, 1, vec![])]);
    assert_eq!(state.overlay.scan(b"f", b"g", 1).expect("readable"), []);
    assert_eq!(state.overlay.get(keys::FEED).expect("readable"), None);
}

#[test]
fn rows_have_only_applied_changes_of_published_types() {
    let mut state = empty();
    commit(&mut state, vec![change("cart", 0, 10, 1, vec![]), set(1, &["cart"]), change("cart", 1, 10, 2, vec![])]);
    let (other_type, refused, without_events) =
        (change("seat", 0, 11, 1, vec![]), change("cart", 9, 11, 1, vec![]), change("cart", 3, 11, 0, vec![]));
    commit(&mut state, vec![other_type, refused, without_events]);
    commit(&mut state, vec![change("cart", 3, 12, 1, vec![Effect::ForgetHistory])]);
    commit(&mut state, vec![change("cart", 4, 13, 0, vec![Effect::Erase])]);
    commit(&mut state, vec![change("cart", 0, 14, 0, vec![Effect::Erase])]);
    let found: Vec<_> = pointers(&state).iter().map(|it| (it.version, it.events, it.deleted)).collect();
    assert_eq!(found, [(3, 2, Deleted::Nothing), (4, 1, Deleted::EarlierEvents), (4, 0, Deleted::Entity)]);
}

#[test]
fn events_of_an_erased_entity_are_not_taken_from_its_successor() {
    let mut state = empty();
    commit(&mut state, vec![set(1, &["cart"]), change("cart", 0, 10, 1, vec![])]);
    commit(&mut state, vec![change("cart", 1, 11, 0, vec![Effect::Erase]), change("cart", 0, 12, 1, vec![])]);
    let counts: Vec<_> =
        pointers(&state).iter().map(|it| it.stored_events(&state.overlay).expect("readable").len()).collect();
    assert_eq!(counts, [0, 0, 1]);
}

#[test]
fn trimming_deletes_old_rows_in_steps_also_after_a_restart() {
    let mut state = empty();
    commit(&mut state, vec![set(1, &["cart"])]);
    let indexes: Vec<_> = (0..4).map(|at| commit(&mut state, vec![change("cart", at, at, 1, vec![])])).collect();
    commit(&mut state, vec![trim(3, 2)]);
    assert_eq!((versions(&state), state.feed.record.first), (vec![3, 4], indexes[2]));
    checkpoint(&mut state);
    let mut state =
        AppliedState::open(state.overlay.storage().clone(), GroupId(3), state.registry.clone()).expect("opens");
    commit(&mut state, vec![trim(3, 2)]);
    assert_eq!((versions(&state), state.feed.record.first), (vec![4], indexes[3]));
}

#[test]
fn turning_on_begins_an_epoch_and_older_settings_are_ignored() {
    let mut state = empty();
    commit(&mut state, vec![set(1, &["cart"]), change("cart", 0, 10, 1, vec![])]);
    commit(&mut state, vec![set(3, &["cart", "seat"]), set(2, &[])]);
    assert_eq!((state.feed.record.epoch, state.feed.record.types.len()), (101, 2));
    commit(&mut state, vec![set(4, &[])]);
    let first = commit(&mut state, vec![set(5, &["cart"]), change("cart", 1, 11, 1, vec![])]);
    commit(&mut state, vec![trim(0, 10)]);
    assert_eq!((state.feed.record.epoch, state.feed.record.first, versions(&state)), (105, first, vec![2]));
}
