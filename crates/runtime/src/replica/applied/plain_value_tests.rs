//! The shortcuts for [`Entity::IS_PLAIN_VALUE`] change no row, except that a counted list has only its counts.

use super::{AppliedState, tests::checkpoint};
use crate::{
    replica::{
        Registry,
        entry::{Change, Item},
        integrity::digest::{Derived, DigestScan},
        rows::keys,
    },
    request::{CausalChain, Cause},
};
use bytes::Bytes;
use proptest::{collection::vec, prelude::*};
use quorate_entity::{Context, Decision, Effect, Entity, EntityKey, GroupId, Row, encode_event};
use quorate_storage::{MemoryStorage, Storage};
use std::sync::Arc;

struct Note<const IS_PLAIN: bool>;

impl<const IS_PLAIN: bool> Entity for Note<IS_PLAIN> {
    const TYPE: &'static str = "note";
    const LISTS_VERSION: u16 = 1;
    const IS_PLAIN_VALUE: bool = IS_PLAIN;
    type State = u8;
    type Command = ();
    type Event = u8;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u8, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(state: &mut u8, event: &u8) {
        *state = *event;
    }

    fn rows(state: &u8) -> Vec<Row> {
        vec![Row::new("value", state.to_string(), 0), Row::new("#value", state.to_string(), 0)]
    }
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Put(u8, u8),
    Erase(u8),
    /// A change without events, as an expired timer of an erased entity makes it.
    Touch(u8),
    Checkpoint,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => (0..3_u8, 0..3_u8).prop_map(|(id, value)| Step::Put(id, value)),
        2 => (0..3_u8).prop_map(Step::Erase),
        2 => (0..3_u8).prop_map(Step::Touch),
        1 => Just(Step::Checkpoint),
    ];
    vec(step, 0..30)
}

/// Opens a replica, applies the steps, and writes a checkpoint.
fn after<const IS_PLAIN: bool>(storage: &Arc<dyn Storage>, steps: &[Step]) -> AppliedState {
    let mut registry = Registry::default();
    registry.add_entity::<Note<IS_PLAIN>>();
    let mut state = AppliedState::open(storage.clone(), GroupId(3), Arc::new(registry)).unwrap();
    for step in steps.iter().chain([&Step::Checkpoint]) {
        let (id, events, effects) = match *step {
            Step::Put(id, value) => {
                (id, vec![encode_event::<Note<true>>(&value).unwrap()], vec![Effect::ForgetHistory])
            }
            Step::Erase(id) => (id, Vec::new(), vec![Effect::Erase]),
            Step::Touch(id) => (id, Vec::new(), Vec::new()),
            Step::Checkpoint => {
                checkpoint(&mut state);
                continue;
            }
        };
        let (key, cause, chain) =
            (EntityKey::new("note", id.to_string()).unwrap(), Cause::Client, CausalChain::default());
        let base_version = state.entity_writer().entity(&key).unwrap().version;
        let change = Change { key, base_version, at_ms: 1, events, effects, cause, chain, answer: None };
        state.apply(Item::Change(change)).unwrap();
    }
    state
}

fn disk() -> Arc<dyn Storage> {
    Arc::new(MemoryStorage::new())
}

fn rows(state: &AppliedState) -> Vec<(Vec<u8>, Bytes)> {
    state.overlay.scan(b"", keys::END, usize::MAX / 2).unwrap()
}

fn derived(mut state: AppliedState) -> Derived {
    let mut scan = DigestScan::of(&mut state).unwrap();
    std::iter::repeat_with(|| scan.step().unwrap()).flatten().next().unwrap().derived.unwrap()
}

#[test]
fn an_erased_entity_gets_no_record_from_a_change_without_events() {
    let state = after::<true>(&disk(), &[Step::Put(0, 1), Step::Put(0, 2), Step::Erase(0), Step::Touch(0)]);
    assert_eq!(state.overlay.scan(b"e", b"f", 1).unwrap(), []);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(51), ..ProptestConfig::default() })]

    #[test]
    fn a_plain_value_has_the_same_rows_and_counts(steps in steps()) {
        let mut expected = rows(&after::<false>(&disk(), &steps));
        expected.retain(|(key, _)| !key.starts_with(b"l\x04note\x06#value"));
        prop_assert_eq!(rows(&after::<true>(&disk(), &steps)), expected);
    }

    #[test]
    fn rows_from_before_an_upgrade_change_no_digest_and_go_with_their_entities(before in steps(), later in steps()) {
        let upgraded = disk();
        after::<false>(&upgraded, &before);
        let sound = derived(after::<true>(&disk(), &[before, later.clone()].concat()));
        prop_assert_eq!(derived(after::<true>(&upgraded, &later)), sound);
        let emptied = after::<true>(&upgraded, &[0, 1, 2].map(Step::Erase));
        prop_assert_eq!(emptied.overlay.scan(b"l", b"m", 1).unwrap(), []);
    }
}
