use super::*;
use crate::{
    replica::{
        Registry,
        applied::{AppliedState, tests::checkpoint},
        entry::{Change, Item, Outcome},
    },
    request::{CausalChain, Cause},
};
use quorate_entity::{Context, Decision, Effect, GroupId, encode_event};
use quorate_storage::{MemoryStorage, Storage};

/// Adds up its events. If `LISTS` is above 0, it has one row, at its sum.
struct Sum<const STATE: u16, const LISTS: u16>;

impl<const STATE: u16, const LISTS: u16> quorate_entity::Entity for Sum<STATE, LISTS> {
    const TYPE: &'static str = "sum";
    const STATE_VERSION: u16 = STATE;
    const LISTS_VERSION: u16 = LISTS;
    type State = u64;
    type Command = ();
    type Event = u64;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(sum: &mut u64, added: &u64) {
        *sum += added;
    }

    fn rows(sum: &u64) -> Vec<Row> {
        vec![Row::new("all", "", *sum)]
    }
}

fn key() -> EntityKey {
    EntityKey::new("sum", "a").expect("a valid id")
}

fn open<const STATE: u16, const LISTS: u16>(storage: &Arc<dyn Storage>) -> AppliedState {
    let mut registry = Registry::default();
    registry.add_entity::<Sum<STATE, LISTS>>();
    AppliedState::open(storage.clone(), GroupId(3), Arc::new(registry)).expect("opens")
}

fn add(state: &mut AppliedState, added: u64, effects: Vec<Effect>) {
    let base_version = state.entity_writer().entity_without_rebuild(&key()).expect("readable").version;
    let events = vec![encode_event::<Sum<1, 0>>(&added).expect("encodes")];
    let (cause, chain) = (Cause::Client, CausalChain::default());
    let change = Change { key: key(), base_version, at_ms: 1, events, effects, cause, chain, answer: None };
    assert!(matches!(state.apply(Item::Change(change)), Ok(Outcome::Changed { .. })));
}

/// A replica whose entity was stored with the sum 10 by an earlier build, and has got 5 more since.
fn upgraded<const LISTS: u16>() -> (Arc<dyn Storage>, AppliedState) {
    let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
    let mut earlier = open::<1, LISTS>(&storage);
    add(&mut earlier, 10, Vec::new());
    checkpoint(&mut earlier);
    let mut state = open::<2, LISTS>(&storage);
    add(&mut state, 5, Vec::new());
    assert!(state.entities.has_waiting_rebuilds(), "apply leaves the rebuild to others");
    (storage, state)
}

fn finish(state: &mut AppliedState, mut rebuild: Rebuild) {
    while let Some(events) = state.entity_writer().continue_rebuild(&mut rebuild).expect("readable") {
        rebuild.fold(&events);
    }
}

/// Begins the rebuild, and folds all present events.
fn begin(state: &mut AppliedState) -> Rebuild {
    let (_, mut rebuild) = state.entity_writer().begin_rebuild().expect("one is pending");
    let events = state.entity_writer().continue_rebuild(&mut rebuild).expect("readable").expect("there are events");
    rebuild.fold(&events);
    rebuild
}

fn built_sum(state: &mut AppliedState) -> Option<u64> {
    state.entity_writer().entity_without_rebuild(&key()).expect("readable").state.as_ref()?.downcast_ref().copied()
}

fn rows(state: &mut AppliedState) -> Vec<u64> {
    let ((start, end), list) = (keys::rows_of("sum"), keys::list("sum", "all", ""));
    let rows = state.entity_writer().scan_rows(&start, &end, 10).expect("readable");
    rows.iter().map(|(row, _)| keys::parse_place(&list, row).expect("a row").0).collect()
}

#[test]
fn rebuild_includes_events_that_arrive_meanwhile_and_is_stored() {
    let (storage, mut state) = upgraded::<1>();
    let rebuild = begin(&mut state);
    add(&mut state, 1, Vec::new());
    checkpoint(&mut state);
    state.shrink_cache(0);
    finish(&mut state, rebuild);
    assert_eq!((built_sum(&mut state), rows(&mut state)), (Some(16), vec![16]));
    checkpoint(&mut state);
    let stored = state.overlay.get(keys::LISTS).expect("readable").expect("written");
    assert_eq!(stored, crate::replica::rows::encode(&lists::Versions::from([("sum".to_owned(), 1)])).expect("encodes"));
    assert_eq!(built_sum(&mut open::<2, 1>(&storage)), Some(16));
}

#[test]
fn restart_during_a_rebuild_corrects_the_rows() {
    let (storage, mut state) = upgraded::<1>();
    checkpoint(&mut state);
    assert_eq!(rows(&mut open::<2, 1>(&storage)), [15]);
}

#[test]
fn reader_that_does_not_wait_sees_the_present_state_and_rows() {
    let (_, mut state) = upgraded::<1>();
    let seen = state.entity_reader().with_state(&key(), |sum| sum.downcast_ref::<u64>().copied()).expect("readable");
    assert_eq!(seen, Some((2, Some(15))));
    assert_eq!(rows(&mut state), [15]);
}

#[test]
fn erasing_during_a_rebuild_leaves_no_row_and_no_state() {
    let (_, mut state) = upgraded::<1>();
    let rebuild = begin(&mut state);
    add(&mut state, 1, vec![Effect::Erase]);
    add(&mut state, 2, Vec::new());
    finish(&mut state, rebuild);
    assert_eq!((built_sum(&mut state), rows(&mut state)), (Some(2), vec![2]));
}

#[test]
fn forgetting_during_a_rebuild_begins_it_again() {
    let (_, mut state) = upgraded::<0>();
    let first = begin(&mut state);
    add(&mut state, 7, vec![Effect::ForgetHistory]);
    finish(&mut state, first);
    assert_eq!(built_sum(&mut state), None);
    let second = begin(&mut state);
    finish(&mut state, second);
    assert_eq!(built_sum(&mut state), Some(7));
}
