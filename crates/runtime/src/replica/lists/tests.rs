use super::rows::Versions;
use crate::{
    replica::{
        Registry, ShardMachine,
        applied::{AppliedState, tests::checkpoint},
        entry::{Change, Item, Outcome},
        lists::*,
        observed_storage::ObservedStorage,
        rows::keys,
    },
    request::{CausalChain, Cause},
};
use proptest::{collection::vec, prelude::*};
use quorate_entity::{Context, Decision, Effect, Entity, EntityKey, Row, encode_event};
use quorate_storage::{MemoryStorage, Storage};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
};

/// An entity with an age and a colour. `V` is the version of its lists.
struct Balloon<const V: u16>;

type Paint = (u64, u8);

impl<const V: u16> Entity for Balloon<V> {
    const TYPE: &'static str = "balloon";
    const LISTS_VERSION: u16 = V;
    type State = Paint;
    type Command = ();
    type Event = Paint;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Paint, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(state: &mut Paint, event: &Paint) {
        assert!(event.1 != BURSTS, "it bursts");
        *state = *event;
    }

    fn rows((age, colour): &Paint) -> Vec<Row> {
        let list = ["colour", "paint", "#colour"][usize::from(V) - 1];
        vec![Row::new("all", "", *age), Row::new(list, colour.to_string(), *age)]
    }
}

const BURSTS: u8 = 200;

fn registry<const V: u16>() -> Arc<Registry> {
    let mut registry = Registry::default();
    registry.add_entity::<Balloon<V>>();
    Arc::new(registry)
}

fn open(storage: &Arc<dyn Storage>, registry: Arc<Registry>) -> AppliedState {
    AppliedState::open(storage.clone(), GroupId(3), registry).expect("opens")
}

fn disk() -> Arc<dyn Storage> {
    Arc::new(MemoryStorage::new())
}

fn paint(state: &mut AppliedState, id: &str, event: Paint) {
    paint_with(state, id, event, Vec::new());
}

fn paint_with(state: &mut AppliedState, id: &str, event: Paint, effects: Vec<Effect>) {
    let key = EntityKey::new("balloon", id).expect("a valid id");
    let base_version = state.entity_writer().entity(&key).expect("readable").version;
    let events = vec![encode_event::<Balloon<1>>(&event).expect("encodes")];
    let change = Change {
        key,
        base_version,
        at_ms: 1,
        events,
        effects,
        cause: Cause::Client,
        chain: CausalChain::default(),
        answer: None,
    };
    let outcome = state.apply(Item::Change(change)).expect("applies");
    assert!(matches!(outcome, Outcome::Changed { .. }), "{outcome:?}");
}

fn query(lists: &[(&str, &str)], limit: u32) -> ListQuery {
    let lists = lists.iter().map(|(list, of)| ((*list).to_owned(), (*of).to_owned())).collect();
    ListQuery { entity_type: "balloon".into(), lists, orders: (0, u64::MAX), after: None, limit }
}

/// Reads a whole list, a few rows at a time.
fn walk(state: &mut AppliedState, mut asked: ListQuery, rows: usize) -> Vec<String> {
    let mut found = Vec::new();
    loop {
        let room = Room { rows, bytes: usize::MAX, is_empty: true };
        let part = state.list(&asked, room).expect("readable").expect("whole");
        assert!(part.entries.len() <= asked.limit as usize);
        assert!(part.rest_after.is_none() || part.rest_after > asked.after, "it gets on");
        found.extend(part.entries.into_iter().map(|entry| entry.place.id));
        match part.rest_after {
            Some(after) => asked.after = Some(after),
            None => return found,
        }
    }
}

fn rows(state: &AppliedState) -> usize {
    let (start, end) = keys::rows_of("balloon");
    state.overlay.scan(&start, &end, usize::MAX / 2).expect("readable").len()
}

#[test]
fn a_list_is_in_order_and_an_entity_moves_from_list_to_list() {
    let mut state = open(&disk(), registry::<1>());
    for (id, age) in [("c", 1), ("b", 2), ("a", 2), ("d", 300)] {
        paint(&mut state, id, (age, 7));
    }
    assert_eq!(walk(&mut state, query(&[("colour", "7")], 2), 3), ["c", "a", "b", "d"]);
    paint(&mut state, "a", (2, 8));
    assert_eq!(walk(&mut state, query(&[("colour", "7")], 100), 100), ["c", "b", "d"]);
    assert_eq!(walk(&mut state, query(&[("colour", "8")], 100), 100), ["a"]);
    assert_eq!(walk(&mut state, query(&[("all", ""), ("colour", "7")], 1), 1), ["c", "b", "d"], "those in both");
    let between = ListQuery { orders: (2, 299), ..query(&[("all", "")], 100) };
    assert_eq!(walk(&mut state, between, 100), ["a", "b"]);
    let nothing = ListQuery { orders: (3, 2), ..query(&[("all", "")], 100) };
    assert!(walk(&mut state, nothing, 100).is_empty() && walk(&mut state, query(&[("hue", "7")], 1), 1).is_empty());
}

#[test]
fn rows_that_do_not_change_are_not_written_again() {
    let mut state = open(&disk(), registry::<1>());
    paint(&mut state, "a", (2, 7));
    checkpoint(&mut state);
    paint(&mut state, "a", (2, 7));
    state.entity_writer().update_rows();
    let written = state.overlay.begin_checkpoint();
    let written: Vec<_> = written.pairs().collect();
    assert!(!written.iter().any(|(key, _)| key[6] == b'l'), "{written:?}");
}

#[test]
fn a_checkpoint_has_the_rows_of_the_last_state_although_no_list_was_read() {
    let disk = disk();
    let mut state = open(&disk, registry::<1>());
    (0..3).for_each(|colour| paint(&mut state, "a", (2, colour)));
    assert_eq!(rows(&state), 0, "nobody needs them yet");
    checkpoint(&mut state);
    let mut state = open(&disk, registry::<1>());
    assert_eq!(rows(&state), 2);
    assert_eq!(walk(&mut state, query(&[("colour", "2")], 100), 100), ["a"]);
}

#[test]
fn a_look_has_an_end_in_rows_and_in_bytes() {
    let mut state = open(&disk(), registry::<1>());
    (0..10).for_each(|at| paint(&mut state, &format!("a{at}"), (at, if at == 9 { 8 } else { 7 })));
    let room = Room { rows: 4, bytes: usize::MAX, is_empty: true };
    let rare = query(&[("all", ""), ("colour", "8")], 100);
    let part = state.list(&rare, room).expect("readable").expect("whole");
    assert_eq!((part.entries.len(), part.rest_after.map(|place| place.order)), (0, Some(3)), "found nothing so far");
    let all = query(&[("all", "")], 100);
    let part = state.list(&all, Room { rows: 100, bytes: 0, is_empty: true }).expect("readable").expect("whole");
    assert_eq!((part.entries.len(), part.rest_after.map(|place| place.order)), (1, Some(0)), "one in any case");
    let part = state.list(&all, Room { rows: 100, bytes: 0, is_empty: false }).expect("readable").expect("whole");
    assert_eq!((part.entries.len(), part.rest_after), (0, None), "where it began");
}

#[test]
fn lists_that_an_older_build_wrote_are_written_anew() {
    let disk = disk();
    let mut state = open(&disk, registry::<1>());
    (0..600).for_each(|at| paint(&mut state, &format!("a{at}"), (at, 7)));
    checkpoint(&mut state);
    let mut state = open(&disk, registry::<2>());
    assert_eq!((walk(&mut state, query(&[("paint", "7")], 100), 100).len(), rows(&state)), (600, 1200));
    assert!(walk(&mut state, query(&[("colour", "7")], 100), 100).is_empty());
    let mut back = open(&disk, registry::<1>());
    assert_eq!(walk(&mut back, query(&[("colour", "7")], 100), 100).len(), 600, "and back");
    checkpoint(&mut back);
    assert_eq!(open(&disk, registry::<1>()).lists.versions, Versions::from([("balloon".to_owned(), 1)]));
}

#[test]
fn rebuild_scans_each_row_once_and_writes_in_large_bounded_parts() {
    let observed = ObservedStorage::new();
    let disk: Arc<dyn Storage> = observed.clone();
    let mut state = open(&disk, registry::<1>());
    (0..3000).for_each(|at| paint(&mut state, &format!("a{at}"), (at, 7)));
    checkpoint(&mut state);
    observed.writes.store(0, Ordering::Relaxed);
    observed.scans.lock().clear();
    let state = open(&disk, registry::<2>());
    let (writes, mut starts) = (observed.writes.load(Ordering::Relaxed), observed.scans.lock().clone());
    // The old rows and the new ones have about 200 KB each.
    assert!((6..=14).contains(&writes), "{writes}");
    starts.retain(|start| start[keys::prefix(GroupId(3), 0).len()] == b'l');
    assert!(starts.len() > 40 && starts.is_sorted_by(|one, next| one < next), "each scan continues the last one");
    assert_eq!(rows(&state), 6000);
}

#[test]
fn service_scans_a_list_without_the_lock_and_again_after_a_checkpoint() {
    let observed = ObservedStorage::new();
    let machine = ShardMachine::open(GroupId(3), observed.clone(), registry::<1>(), 100).expect("opens");
    machine.look_mut(|state| paint(state, "a", (5, 7)));
    let other = machine.clone();
    // The first scan has the old row among its changes, and finds the new one in the store.
    *observed.before_scan.lock() = Some(Box::new(move || {
        other.look_mut(|state| {
            paint(state, "a", (2, 7));
            checkpoint(state);
        });
    }));
    let list = keys::list("balloon", "all", "");
    let end = keys::place(&list, u64::MAX, "");
    let found = machine.scan_rows("balloon", (&list, &end), 10).expect("readable").expect("whole");
    assert_eq!(found.iter().map(|(key, _)| keys::parse_place(&list, key)).collect::<Vec<_>>(), [Some((2, "a"))]);
}

#[test]
fn lists_of_a_type_that_was_not_known_for_a_while_are_written_anew() {
    let disk = disk();
    let mut state = open(&disk, registry::<1>());
    paint(&mut state, "a", (1, 7));
    checkpoint(&mut state);
    let mut stranger = open(&disk, Arc::new(Registry::default()));
    paint(&mut stranger, "a", (1, 8));
    paint(&mut stranger, "b", (2, 8));
    checkpoint(&mut stranger);
    let mut state = open(&disk, registry::<1>());
    assert_eq!(walk(&mut state, query(&[("colour", "8")], 100), 100), ["a", "b"]);
    assert_eq!(rows(&state), 4);
}

#[test]
fn an_entity_that_cannot_be_folded_leaves_lists_that_are_written_anew() {
    let mut state = open(&disk(), registry::<1>());
    paint(&mut state, "a", (1, 7));
    assert!(state.lists.versions.contains_key("balloon"));
    paint(&mut state, "a", (1, BURSTS));
    assert!(!state.lists.versions.contains_key("balloon") && state.lists.has_changed);
}

#[derive(Debug, Clone)]
enum Step {
    Paint(u8, u8),
    Erase(u8, u8),
    Checkpoint,
    Reopen,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        12 => (0..20u8, 0..3u8).prop_map(|(id, colour)| Step::Paint(id, colour)),
        3 => (0..20u8, 0..3u8).prop_map(|(id, colour)| Step::Erase(id, colour)),
        2 => Just(Step::Checkpoint),
        1 => Just(Step::Reopen),
    ];
    vec(step, 0..120)
}

fn id(number: u8) -> String {
    format!("a{number:02}")
}

/// Reads the pages of one list while other steps change it between the pages.
fn reads_while_others_write(steps: Vec<Step>, page: u32) {
    let (disk, mut model, mut durable) = (disk(), BTreeMap::new(), BTreeMap::new());
    let mut state = open(&disk, registry::<1>());
    for number in 0..6 {
        paint(&mut state, &id(number), (u64::from(number / 2), 0));
        model.insert(id(number), 0);
    }
    let mut always: Vec<String> = model.keys().cloned().collect();
    let (mut asked, mut seen, mut ended) = (query(&[("colour", "0")], page), Vec::new(), false);
    for (at, step) in steps.into_iter().enumerate() {
        match step {
            Step::Paint(number, colour) => {
                paint(&mut state, &id(number), (u64::from(number / 2), colour));
                model.insert(id(number), colour);
                always.retain(|id| model[id] == 0);
            }
            Step::Erase(number, colour) => {
                paint_with(&mut state, &id(number), (u64::from(number / 2), colour), vec![Effect::erase()]);
                model.remove(&id(number));
                always.retain(|id| model.contains_key(id));
            }
            Step::Checkpoint => {
                checkpoint(&mut state);
                durable.clone_from(&model);
            }
            // The test keeps no log to apply again, so only durable data is left.
            Step::Reopen if durable == model => state = open(&disk, registry::<1>()),
            Step::Reopen => {}
        }
        if at % 5 == 0 && !ended {
            let part = state
                .list(&asked, Room { rows: 3, bytes: usize::MAX, is_empty: true })
                .expect("readable")
                .expect("whole");
            seen.extend(part.entries.into_iter().map(|entry| entry.place.id));
            ended = part.rest_after.is_none();
            asked.after = part.rest_after.or(asked.after);
        }
    }
    if !ended {
        seen.extend(walk(&mut state, asked, 3));
    }
    let mut once = seen.clone();
    once.sort();
    once.dedup();
    assert_eq!(once.len(), seen.len(), "shown twice: {seen:?}");
    assert!(always.iter().all(|id| seen.contains(id)), "{always:?} were there all the time, seen {seen:?}");
    for colour in 0..3 {
        let of: Vec<_> = model.iter().filter(|(_, painted)| **painted == colour).map(|(id, _)| id.clone()).collect();
        assert_eq!(walk(&mut state, query(&[("colour", &colour.to_string())], 4), 3), of, "as the model has it");
    }
    assert_eq!(rows(&state), 2 * model.len(), "no row is left behind");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]
    #[test]
    fn who_pages_through_a_list_misses_nothing_and_sees_nothing_twice(steps in steps(), page in 1..5_u32) {
        reads_while_others_write(steps, page);
    }
}

#[test]
fn what_is_stored_for_a_list_is_an_empty_value_under_its_place() {
    let mut state = open(&disk(), registry::<1>());
    paint(&mut state, "a", (1, 7));
    state.entity_writer().update_rows();
    let key = keys::place(&keys::list("balloon", "colour", "7"), 1, "a");
    assert_eq!(state.overlay.get(&key).expect("readable").expect("there").len(), 0);
    assert_eq!(key, b"l\x07balloon\x06colour\x00\x017\0\0\0\0\0\0\0\x01a");
}

fn counts(state: &mut AppliedState, prefix: &str, after: Option<&str>) -> Vec<(String, u64)> {
    super::read_counts(("balloon", "#colour"), prefix, after, |start, end| {
        state.entity_writer().scan_rows(start, end, 100)
    })
    .expect("readable")
}

#[test]
fn counts_are_built_for_stored_entities_and_read_by_prefix() {
    let storage = disk();
    let mut state = open(&storage, registry::<1>());
    [("a", 1), ("b", 1), ("c", 12), ("d", 2)].into_iter().for_each(|(id, colour)| paint(&mut state, id, (0, colour)));
    checkpoint(&mut state);
    let mut state = open(&storage, registry::<3>());
    assert_eq!(counts(&mut state, "", None), [("1".into(), 2), ("12".into(), 1), ("2".into(), 1)]);
    assert_eq!(counts(&mut state, "1", Some("1")), [("12".into(), 1)]);
    checkpoint(&mut state);
    assert_eq!(counts(&mut open(&storage, registry::<2>()), "", None), [], "a build without the list drops them");
}

proptest! {
    #[test]
    fn counts_follow_changes_erasures_and_restarts(steps in vec((0..6_u8, 0..3_u64, 0..3_u8, 0..8_u8), 0..60)) {
        let storage = disk();
        let (mut state, mut colours) = (open(&storage, registry::<3>()), BTreeMap::new());
        for (id, age, colour, then) in steps {
            let is_erased = then == 0;
            paint_with(&mut state, &id.to_string(), (age, colour), is_erased.then(Effect::erase).into_iter().collect());
            colours.insert(id, (!is_erased).then_some(colour));
            match then {
                1 => state.entity_writer().update_rows(),
                2 => {
                    checkpoint(&mut state);
                    state = open(&storage, registry::<3>());
                }
                _ => {}
            }
        }
        let mut expected = BTreeMap::<String, u64>::new();
        colours.values().flatten().for_each(|colour| *expected.entry(colour.to_string()).or_default() += 1);
        prop_assert_eq!(counts(&mut state, "", None), Vec::from_iter(expected));
    }
}
