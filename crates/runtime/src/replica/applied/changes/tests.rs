use crate::{
    replica::{
        applied::{AppliedState, Delivery},
        entry::{Change, Item, Outcome},
    },
    request::{AskPlace, CausalChain, Cause},
};
use quorate_entity::{AskOutcome, Effect, EntityKey, GroupId, Versioned};
use quorate_storage::MemoryStorage;
use std::sync::Arc;

const GROUP: GroupId = GroupId(3);

fn state() -> AppliedState {
    AppliedState::open(Arc::new(MemoryStorage::new()), GROUP, Arc::default()).unwrap()
}

fn key(id: &str) -> EntityKey {
    EntityKey::new("guest", id).unwrap()
}

/// A change with one event.
fn change(id: &str, base_version: u64, cause: Cause, effects: Vec<Effect>) -> Change {
    let (events, chain) = (vec![Versioned { version: 1, bytes: vec![7] }], CausalChain::default());
    Change { key: key(id), base_version, at_ms: 9, events, effects, cause, chain, answer: None }
}

fn tell(id: &str) -> Effect {
    Effect::Tell { entity_type: "guest".into(), id: id.into(), command: Versioned { version: 1, bytes: Vec::new() } }
}

/// `a` asks `b` and `far`.
fn asking() -> Change {
    let gather = Effect::Gather { tag: "t".into(), entity_type: "guest".into(), count: 2 };
    change("a", 0, Cause::Client, vec![gather, tell("b"), tell("far")])
}

fn versions(state: &AppliedState) -> [u64; 2] {
    ["a", "b"].map(|id| state.entity_reader().version_of(&key(id)).unwrap())
}

fn caused_by(effect: u32) -> Cause {
    Cause::SameItem { effect, ask: None }
}

#[test]
fn decided_tells_use_up_their_numbers_and_stay_out_of_the_outbox() {
    let mut state = state();
    let changes = vec![
        change("a", 0, Cause::Client, vec![tell("far"), tell("b")]),
        change("b", 0, caused_by(1), vec![tell("a"), tell("far")]),
        change("a", 1, caused_by(2), Vec::new()),
    ];
    assert_eq!(state.apply(Item::Changes(changes)).unwrap(), Outcome::Changed { version: 1 });
    assert_eq!((versions(&state), state.meta.next_effect), ([2, 1], 4));
    let senders: Vec<_> = state.outbox.iter().map(|(number, outgoing)| (*number, outgoing.from.clone())).collect();
    assert_eq!(senders, [(1, key("a")), (4, key("b"))]);
}

#[test]
fn no_change_takes_effect_if_one_has_another_version() {
    for (sender, receiver) in [(5, 0), (0, 5)] {
        let mut state = state();
        let changes = vec![
            change("a", sender, Cause::Client, vec![tell("b")]),
            change("b", receiver, caused_by(0), vec![tell("a")]),
        ];
        assert_eq!(state.apply(Item::Changes(changes)).unwrap(), Outcome::Refused { actual: 0 });
        assert_eq!((versions(&state), state.outbox.len(), state.meta.next_effect), ([0, 0], 0, 2));
    }
}

#[test]
fn gathering_keeps_the_outcome_of_an_ask_in_its_item() {
    let (mut state, outcome) = (state(), AskOutcome::Replied(vec![4]));
    let answering = change("b", 0, Cause::SameItem { effect: 1, ask: Some((0, outcome.clone())) }, Vec::new());
    state.apply(Item::Changes(vec![asking(), answering])).unwrap();
    state.settle().unwrap();
    state.load().unwrap();
    assert!(
        matches!(&state.outbox[&1].delivery, Delivery::Gathering(found) if found.outcomes == [Some(outcome), None])
    );
    assert_eq!(state.outbox[&3].delivery.ask_place(), Some(AskPlace { gathering: 1, index: 1 }));
    assert_eq!(state.outbox.len(), 2);
}

#[test]
fn replies_take_effect_once_and_only_after_the_local_asks() {
    let mut state = state();
    let replies =
        |base_version| Item::Change(change("a", base_version, Cause::Replies { number: 1, remote: vec![3] }, vec![]));
    state.apply(Item::Change(asking())).unwrap();
    assert_eq!(state.apply(replies(1)).unwrap(), Outcome::Duplicate);
    let ask = Cause::Ask { source: GROUP, number: 2, done_below: 0, outcome: AskOutcome::Replied(Vec::new()) };
    state.apply(Item::Change(change("b", 0, ask, Vec::new()))).unwrap();
    assert_eq!(state.apply(replies(1)).unwrap(), Outcome::Changed { version: 2 });
    assert_eq!(state.apply(replies(2)).unwrap(), Outcome::Duplicate);
    assert!(state.outbox.is_empty());
}
