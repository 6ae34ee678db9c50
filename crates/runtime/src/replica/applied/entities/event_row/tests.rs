use super::*;
use crate::{
    replica::{
        Registry,
        applied::{
            AppliedState,
            feed::{Deleted, Pointer},
            tests::checkpoint,
        },
        entry::{Change, Item, Outcome},
        rows::{RowKind, encode},
    },
    request::{CausalChain, Cause, HISTORY_BYTES_MAX},
};
use quorate_entity::{Context, Decision, Effect, GroupId, decode_event, encode_event};
use quorate_storage::MemoryStorage;
use std::{ops::RangeInclusive, sync::Arc};

const OLD: &[Effect] = &[];
const JOINED: &[Effect] = &[Effect::JoinEvents];

/// Its state is the list of its events. `V` is the version of that state.
struct Diary<const V: u16>;

impl<const V: u16> quorate_entity::Entity for Diary<V> {
    const TYPE: &'static str = "diary";
    const STATE_VERSION: u16 = V;
    type State = Vec<String>;
    type Command = ();
    type Event = String;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Vec<String>, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(lines: &mut Vec<String>, line: &String) {
        lines.push(line.clone());
    }
}

fn diary() -> EntityKey {
    EntityKey::new("diary", "a").unwrap()
}

fn registry<const V: u16>() -> Arc<Registry> {
    let mut registry = Registry::default();
    registry.add_entity::<Diary<V>>();
    Arc::new(registry)
}

fn empty() -> AppliedState {
    AppliedState::open(Arc::new(MemoryStorage::new()), GroupId(3), registry::<1>()).unwrap()
}

fn texts(numbers: RangeInclusive<u64>) -> Vec<String> {
    numbers.map(|number| number.to_string()).collect()
}

/// Applies a change whose time is its base version.
fn add(state: &mut AppliedState, lines: &[String], effects: &[Effect]) {
    let base_version = state.entity_reader().version_of(&diary()).unwrap();
    let change = Change {
        key: diary(),
        base_version,
        at_ms: base_version,
        events: lines.iter().map(|line| encode_event::<Diary<1>>(line).unwrap()).collect(),
        effects: effects.to_vec(),
        cause: Cause::Client,
        chain: CausalChain::default(),
        answer: None,
    };
    assert!(matches!(state.apply(Item::Change(change)).unwrap(), Outcome::Changed { .. }));
}

/// A diary with 50 events in rows of both kinds. Each event is the text of its number.
fn mixed() -> AppliedState {
    let mut state = empty();
    for (numbers, effects) in [(1..=3, OLD), (4..=6, JOINED), (7..=8, OLD), (9..=48, JOINED), (49..=50, JOINED)] {
        add(&mut state, &texts(numbers), effects);
    }
    state
}

/// The numbers in the keys of the rows.
fn row_numbers(state: &AppliedState) -> Vec<u64> {
    let rows = state.overlay.scan_all(RowKind::Event).unwrap();
    rows.iter().map(|(key, _)| keys::parse_history(key).unwrap().1).collect()
}

fn page(state: &AppliedState, after: u64, limit: usize) -> Vec<(u64, String)> {
    let events = state.entity_reader().history(&diary(), after, limit).unwrap();
    events.iter().map(|stored| (stored.sequence, decode_event::<Diary<1>>(&stored.event).unwrap())).collect()
}

#[test]
fn only_marked_changes_share_rows_and_a_row_has_at_most_eight_events() {
    assert_eq!(row_numbers(&mixed()), [1, 2, 3, 4, 7, 8, 9, 17, 25, 33, 41, 49]);
}

#[test]
fn row_of_one_event_has_the_bytes_of_format_6_and_further_events_follow() {
    let state = mixed();
    let row = |first| state.overlay.get(&keys::history(&diary(), first)).unwrap().unwrap();
    let event = |text: &str| encode_event::<Diary<1>>(&text.to_owned()).unwrap();
    assert_eq!(row(7), encode(&(6_u64, event("7"))).unwrap());
    assert_eq!(row(4), encode(&(3_u64, event("4"), event("5"), event("6"))).unwrap());
}

#[test]
fn large_events_get_rows_of_their_own_and_pages_end_inside_a_row() {
    let mut state = empty();
    add(&mut state, &[20_000, 9000, 9000, 10, 20_000].map(|bytes| "x".repeat(bytes)), JOINED);
    assert_eq!(row_numbers(&state), [1, 2, 3, 5]);

    let mut state = empty();
    let count = HISTORY_BYTES_MAX / 2000 + 8;
    for _ in 0..count.div_ceil(7) {
        add(&mut state, &vec!["x".repeat(2000); 7], JOINED);
    }
    let first = page(&state, 0, usize::MAX).len();
    assert!(first < count);
    assert_eq!(page(&state, first as u64, 1)[0].0, first as u64 + 1);
}

#[test]
fn every_page_of_a_mixed_history_has_its_events() {
    let mut state = mixed();
    for _ in ["cached", "stored"] {
        for after in 0..=60 {
            for limit in [0, 1, 2, 9, 100] {
                let expected: Vec<_> = (after + 1..=50).take(limit).map(|n: u64| (n, n.to_string())).collect();
                assert_eq!(page(&state, after, limit), expected, "{limit} after {after}");
            }
        }
        assert_eq!(page(&state, u64::MAX, 9), []);
        checkpoint(&mut state);
    }
}

#[test]
fn event_is_found_by_its_number() {
    let state = mixed();
    let read = |sequence| state.entity_reader().later_event(&diary(), sequence).unwrap();
    for sequence in 1..=50_u64 {
        let expected = encode_event::<Diary<1>>(&sequence.to_string()).unwrap();
        assert_eq!(read(sequence).unwrap().bytes[..], expected.bytes[..]);
    }
    assert_eq!([6, 48, 49].map(|sequence| read(sequence).unwrap().at_ms), [3, 8, 48]);
    assert!([0, 51, 99].into_iter().all(|sequence| read(sequence).is_none()));
}

#[test]
fn feed_finds_the_events_of_each_change() {
    let state = mixed();
    for (base, version) in [(0, 3), (3, 6), (6, 8), (8, 48), (48, 50)] {
        let pointer = Pointer { key: diary(), at_ms: base, version, events: version - base, deleted: Deleted::Nothing };
        let events = pointer.stored_events(&state.overlay).unwrap();
        let found: Vec<_> = events.iter().map(|(n, event)| (*n, decode_event::<Diary<1>>(event).unwrap())).collect();
        assert_eq!(found, (base + 1..=version).map(|n| (n, n.to_string())).collect::<Vec<_>>());
    }
}

#[test]
fn state_is_rebuilt_from_a_mixed_history() {
    let mut state = mixed();
    add(&mut state, &texts(51..=700), JOINED);
    checkpoint(&mut state);
    let mut state = AppliedState::open(state.overlay.storage().clone(), GroupId(3), registry::<2>()).unwrap();
    let (version, _, lines) = state.entity_writer().copy_of(&diary()).unwrap();
    assert_eq!((version, lines.unwrap().downcast_ref()), (700, Some(&texts(1..=700))));
}

#[test]
fn deletions_remove_all_rows_of_short_and_long_histories() {
    for last in [60, 2000] {
        let mut state = mixed();
        add(&mut state, &texts(51..=last), JOINED);
        checkpoint(&mut state);
        add(&mut state, &texts(last + 1..=last + 3), &[Effect::ForgetHistory, Effect::JoinEvents]);
        assert_eq!(row_numbers(&state), [last + 1]);
        assert_eq!(page(&state, 0, 1), [(last + 1, (last + 1).to_string())]);
        add(&mut state, &texts(1..=2), &[Effect::Erase, Effect::JoinEvents]);
        assert_eq!(row_numbers(&state), [0_u64; 0]);
    }
}

#[test]
fn history_goes_on_after_skipped_versions() {
    let mut state = empty();
    add(&mut state, &texts(1001..=1003), &[Effect::StartVersion(1000), Effect::JoinEvents]);
    checkpoint(&mut state);
    for after in [0, 995, 1000] {
        assert_eq!(page(&state, after, 2), [(1001, "1001".into()), (1002, "1002".into())]);
    }
}

#[test]
fn empty_cut_and_overfull_rows_are_wrong() {
    let event = encode(&Versioned { version: 1, bytes: vec![7; 3] }).unwrap();
    let row = |events: usize| [vec![5], event.repeat(events)].concat();
    assert_eq!(EventRow::decode(&row(8)).unwrap().events.len(), 8);
    for wrong in [Vec::new(), row(0), row(9), row(2)[..9].to_vec()] {
        assert!(matches!(EventRow::decode(&wrong), Err(Error::WrongRow { .. })));
    }
}
