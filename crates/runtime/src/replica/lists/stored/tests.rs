use super::*;
use crate::{
    replica::{
        Registry, ShardMachine,
        applied::{AppliedState, tests::checkpoint},
        entry::{Change, Item, Outcome},
        lists::{ListQuery, Room},
    },
    request::{CausalChain, Cause},
};
use proptest::{collection::vec, prelude::*};
use quorate_entity::{__private::IdRange, Context, Decision, Entity, EntityKey, GroupId, Row, encode_event};
use quorate_storage::MemoryStorage;
use std::{collections::BTreeMap, sync::Arc};

const STATUSES: [&str; 3] = ["open", "done", "lost"];
const ALL: (&str, &str) = ("all", "");

/// Its order, the index of its status, and its label.
type Stamp = (u64, usize, String);

/// With `V` = 1, each of its lists has rows.
struct Ticket<const V: u16>;

impl<const V: u16> Entity for Ticket<V> {
    const TYPE: &'static str = "ticket";
    const LISTS_VERSION: u16 = V;
    type State = Stamp;
    type Command = ();
    type Event = Stamp;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Stamp, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(state: &mut Stamp, event: &Stamp) {
        state.clone_from(event);
    }

    fn rows((order, status, label): &Stamp) -> Vec<Row> {
        let mut rows = vec![Row::new("status", STATUSES[*status], *order), Row::new("label", label.clone(), *order)];
        rows.extend((V == 1).then(|| Row::new("all", "", *order)));
        rows
    }

    fn list_source(list: &str, of: &str) -> ListSource {
        match list {
            "all" if V > 1 => ListSource::Union { list: "status", values: STATUSES.into() },
            "label" if V > 1 => ListSource::Ids(IdRange { prefix: format!("t_{of}"), id_bytes: 6 }),
            _ => ListSource::Rows,
        }
    }
}

fn registry<const V: u16>() -> Arc<Registry> {
    let mut registry = Registry::default();
    registry.add_entity::<Ticket<V>>();
    Arc::new(registry)
}

fn empty<const V: u16>() -> AppliedState {
    AppliedState::open(Arc::new(MemoryStorage::new()), GroupId(3), registry::<V>()).unwrap()
}

fn reopen<const V: u16>(mut state: AppliedState) -> AppliedState {
    checkpoint(&mut state);
    AppliedState::open(state.overlay.storage().clone(), GroupId(3), registry::<V>()).unwrap()
}

fn stamp(state: &mut AppliedState, id: &str, order: u64, status: usize, label: &str) {
    let key = EntityKey::new("ticket", id).unwrap();
    let change = Change {
        base_version: state.entity_reader().version_of(&key).unwrap(),
        key,
        at_ms: 1,
        events: vec![encode_event::<Ticket<1>>(&(order, status, label.to_owned())).unwrap()],
        effects: Vec::new(),
        cause: Cause::Client,
        chain: CausalChain::default(),
        answer: None,
    };
    assert!(matches!(state.apply(Item::Change(change)).unwrap(), Outcome::Changed { .. }));
}

fn fill(state: &mut AppliedState) {
    for (id, order, status, label) in [("a", 5, 0, "x"), ("b", 2, 1, "y"), ("c", 2, 0, "x"), ("d", 1, 2, "x")] {
        stamp(state, id, order, status, label);
    }
}

fn query(lists: &[(&str, &str)], limit: u32) -> ListQuery {
    let lists = lists.iter().map(|(list, of)| ((*list).to_owned(), (*of).to_owned())).collect();
    ListQuery { entity_type: "ticket".into(), lists, orders: (0, u64::MAX), after: None, limit }
}

/// Reads a whole list in pages, and calls `between` after each.
fn walk(state: &mut AppliedState, mut asked: ListQuery, mut between: impl FnMut(&mut AppliedState)) -> Vec<String> {
    let mut found = Vec::new();
    loop {
        let part = state.list(&asked, Room { rows: 3, bytes: usize::MAX, is_empty: true }).unwrap().unwrap();
        found.extend(part.entries.into_iter().map(|entry| entry.place.id));
        asked.after = part.rest_after;
        if asked.after.is_none() {
            return found;
        }
        between(state);
    }
}

fn ids(state: &mut AppliedState, lists: &[(&str, &str)]) -> Vec<String> {
    walk(state, query(lists, 2), |_| {})
}

fn stored_rows(state: &mut AppliedState) -> usize {
    let (start, end) = keys::rows_of("ticket");
    state.entity_writer().scan_rows(&start, &end, 1000).unwrap().len()
}

#[test]
fn union_has_the_same_entries_without_rows_after_an_upgrade_and_gets_them_back() {
    let check = |state: &mut AppliedState, rows: usize| {
        assert_eq!(ids(state, &[ALL]), ["d", "b", "c", "a"]);
        assert_eq!(ids(state, &[ALL, ("label", "x")]), ["d", "c", "a"]);
        assert_eq!(ids(state, &[("label", "x"), ALL]), ["d", "c", "a"]);
        assert_eq!(walk(state, ListQuery { orders: (2, 4), ..query(&[ALL], 1) }, |_| {}), ["b", "c"]);
        assert_eq!(stored_rows(state), rows);
    };
    let mut state = empty::<1>();
    fill(&mut state);
    check(&mut state, 12);
    let mut state = reopen::<2>(state);
    check(&mut state, 8);
    check(&mut reopen::<1>(state), 12);
}

#[test]
fn service_reads_a_union_after_a_position_and_up_to_an_order() {
    let machine = ShardMachine::open(GroupId(3), Arc::new(MemoryStorage::new()), registry::<2>(), 100).unwrap();
    machine.look_mut(fill);
    let ids = |after: Option<&Place>, last: u64, limit: usize| -> Vec<String> {
        let places = machine.places("ticket", ALL, Span { orders: (0, last), after }, limit).unwrap().unwrap();
        places.into_iter().map(|place| place.id).collect()
    };
    assert_eq!(ids(None, u64::MAX, 3), ["d", "b", "c"]);
    assert_eq!(ids(Some(&Place { order: 2, id: "b".into() }), 4, 3), ["c"]);
    assert_eq!(ids(Some(&Place { order: 5, id: "a".into() }), 1, 3), [""; 0]);
}

#[test]
fn list_by_ids_has_entities_with_and_without_rows_in_one_order() {
    let label = ("label", "x");
    let check = |state: &mut AppliedState, rows: usize| {
        assert_eq!(ids(state, &[label]), ["t_x002", "t_X003", "t_x001", "t_x4", "other"]);
        assert_eq!(ids(state, &[("status", "done"), label]), ["t_x001", "t_x4"]);
        assert_eq!(ids(state, &[label, ("status", "done")]), ["t_x001", "t_x4"]);
        assert_eq!(ids(state, &[("label", "y")]), ["t_x005"]);
        assert_eq!(walk(state, ListQuery { orders: (2, 3), ..query(&[label], 1) }, |_| {}), ["t_X003", "t_x001"]);
        assert_eq!(stored_rows(state), rows);
    };
    let mut state = empty::<2>();
    // Only the first two have the ids of their list. The last one has such an id, but another label.
    for (id, order, status) in [("t_x001", 3, 1), ("t_x002", 1, 0), ("t_X003", 2, 0), ("t_x4", 4, 1), ("other", 5, 0)] {
        stamp(&mut state, id, order, 0, "z");
        stamp(&mut state, id, order, status, "x");
    }
    stamp(&mut state, "t_x005", 2, 1, "y");
    check(&mut state, 10);
    let mut state = reopen::<1>(state);
    check(&mut state, 18);
    check(&mut reopen::<2>(state), 10);
}

#[test]
fn list_by_ids_fails_above_its_limit() {
    let mut state = empty::<2>();
    for number in 0..by_id::ENTITIES_MAX {
        stamp(&mut state, &format!("t_x{number:03}"), 1, 0, "x");
    }
    let room = Room { rows: 1000, bytes: usize::MAX, is_empty: true };
    let asked = query(&[("label", "x")], 1000);
    assert_eq!(state.list(&asked, room).unwrap().unwrap().entries.len(), 256);
    stamp(&mut state, "t_x999", 1, 0, "x");
    let refusal = state.list(&asked, room).unwrap().unwrap_err();
    assert!(refusal.to_string().ends_with("more than 256 ids in one shard begin with `t_x`"), "{refusal}");
}

proptest! {
    #[test]
    fn entity_that_moves_between_the_parts_of_a_union_is_listed_once(
        tickets in vec((0..5_u64, 0..3_usize), 1..20),
        moves in vec(vec((0..20_usize, 0..3_usize), 0..6), 20),
        limit in 1..5_u32,
    ) {
        let mut state = empty::<2>();
        let mut expected = BTreeMap::new();
        for (number, (order, status)) in tickets.iter().enumerate() {
            stamp(&mut state, &number.to_string(), *order, *status, "x");
            expected.insert((*order, number.to_string()), number.to_string());
        }
        let mut moves = moves.into_iter();
        let found = walk(&mut state, query(&[ALL], limit), |state| {
            checkpoint(state);
            for (number, status) in moves.next().unwrap_or_default() {
                let number = number % tickets.len();
                stamp(state, &number.to_string(), tickets[number].0, status, "x");
            }
        });
        prop_assert_eq!(found, expected.into_values().collect::<Vec<_>>());
    }
}
