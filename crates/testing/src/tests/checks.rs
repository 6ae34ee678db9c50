//! Each check of a world fails for an entity with its defect, and passes for hash maps.

use super::{assert_contains, failure_of};
use crate::{World, explore};
use quorate_entity::{Context, Decision, Effect, Entity};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use std::{
    cell::Cell,
    collections::{HashMap, HashSet},
};

thread_local! {
    /// Stands for a clock or another source that pure code must not read.
    static OUTSIDE: Cell<u64> = const { Cell::new(0) };
}

fn next_outside() -> u64 {
    OUTSIDE.replace(OUTSIDE.get() + 1)
}

/// The same three numbers, in another order than at the last two calls.
fn shuffled() -> Vec<u64> {
    let first = next_outside();
    (first..first + 3).map(|number| number % 3).collect()
}

/// Its types have only the traits that `Entity` requires.
struct Faulty;

#[derive(Serialize, Deserialize)]
enum Defect {
    ImpureEvent,
    ImpureReply,
    ImpureEffect,
    ShuffledPayload,
    ShuffledTell,
    ShuffledTimer,
    ShuffledReceiver,
    List(Vec<u64>),
    ImpureEvolve,
    EvolveReadsSetting,
    EventLosesField,
    StateLosesField,
    ReadLostField,
    Command(Unreadable),
    Event,
    Reply,
    Rejection,
    State,
    Tell,
    Timer,
    BreaksLaw,
    Panic,
}

#[derive(Clone, Serialize, Deserialize)]
enum Event {
    Added(u64),
    AddedOutside,
    AddedSetting,
    AddedUnstored(#[serde(skip)] u64, ()),
    Cached,
    Unreadable(Unreadable),
    Spoiled,
}

#[derive(Default, Clone, Serialize, Deserialize)]
struct State {
    sum: u64,
    #[serde(skip)]
    cache: u64,
    spoiled: Option<Unreadable>,
}

#[derive(Debug, Clone, Serialize)]
struct Unreadable(u8);

impl<'de> Deserialize<'de> for Unreadable {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        Err(D::Error::custom("unreadable"))
    }
}

impl std::fmt::Display for Unreadable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("unreadable")
    }
}

impl Entity for Faulty {
    const TYPE: &'static str = "faulty";
    type State = State;
    type Command = Defect;
    type Event = Event;
    type Reply = Result<u64, Unreadable>;
    type Rejection = Unreadable;

    fn decide(state: &State, defect: Defect, _: &Context<'_>) -> Decision<Self> {
        let emit = |event| Decision::<Self>::accept(vec![event], Ok(0));
        let with = |effect: Effect| Decision::<Self>::reply(Ok(0)).with(effect);
        match defect {
            Defect::ImpureEvent => emit(Event::Added(next_outside())),
            Defect::ImpureReply => Decision::reply(Ok(next_outside())),
            Defect::ImpureEffect => with(Effect::job("mail", "", next_outside())),
            Defect::ShuffledPayload => with(Effect::job("list", "", shuffled())),
            Defect::ShuffledTell => with(Effect::tell::<Self>("b", &Defect::List(shuffled()))),
            Defect::ShuffledTimer => with(Effect::schedule::<Self>("t", 0, &Defect::List(shuffled()))),
            Defect::ShuffledReceiver => {
                with(Effect::tell::<Self>(shuffled().iter().map(u64::to_string).collect::<String>(), &Defect::Event))
            }
            Defect::ImpureEvolve => emit(Event::AddedOutside),
            Defect::EvolveReadsSetting => emit(Event::AddedSetting),
            Defect::EventLosesField => emit(Event::AddedUnstored(5, ())),
            Defect::StateLosesField => emit(Event::Cached),
            Defect::ReadLostField => Decision::reply(Ok(state.cache)),
            Defect::Command(_) | Defect::List(_) => Decision::reply(Ok(0)),
            Defect::Event => emit(Event::Unreadable(Unreadable(0))),
            Defect::Reply => Decision::reply(Err(Unreadable(0))),
            Defect::Rejection => Decision::reject(Unreadable(0)),
            Defect::State => emit(Event::Spoiled),
            Defect::Tell => with(Effect::tell::<Self>("b", &Defect::Command(Unreadable(0)))),
            Defect::Timer => with(Effect::schedule::<Self>("t", 0, &Defect::Command(Unreadable(0)))),
            Defect::BreaksLaw => emit(Event::Added(1000)),
            Defect::Panic => panic!("a bug"),
        }
    }

    fn evolve(state: &mut State, event: &Event) {
        match event {
            Event::Added(number) | Event::AddedUnstored(number, ()) => state.sum += number,
            Event::AddedOutside => state.sum += next_outside(),
            Event::AddedSetting => state.sum += OUTSIDE.get(),
            Event::Cached => state.cache += 1,
            Event::Unreadable(_) => {}
            Event::Spoiled => state.spoiled = Some(Unreadable(0)),
        }
    }

    fn check(state: &State) -> Result<(), String> {
        if state.sum < 1000 { Ok(()) } else { Err("the sum stays below 1000".into()) }
    }
}

/// The failure of a test that sends these commands and ignores their results.
fn failure_after<const N: usize>(defects: [Defect; N]) -> String {
    failure_of(|| {
        let mut world = World::new(0).entity::<Faulty>().task_handler("list", |_, _: Vec<u64>| Ok(()));
        for defect in defects {
            _ = world.ask::<Faulty>("a", defect);
        }
    })
}

#[test]
fn an_impure_decide_fails() {
    for defect in [Defect::ImpureEvent, Defect::ImpureReply, Defect::ImpureEffect] {
        assert_contains(&failure_after([defect]), "`decide` of faulty/a is not pure.");
    }
}

#[test]
fn an_effect_whose_bytes_change_only_their_order_fails() {
    for defect in [Defect::ShuffledPayload, Defect::ShuffledTell, Defect::ShuffledTimer, Defect::ShuffledReceiver] {
        assert_contains(&failure_after([defect]), "`decide` of faulty/a is not pure.");
    }
}

#[test]
fn a_decision_on_a_field_that_is_not_stored_fails() {
    let failure = failure_after([Defect::StateLosesField, Defect::ReadLostField]);
    assert_contains(&failure, "a part of the state that is not stored");
}

#[test]
fn each_kind_of_value_that_cannot_be_decoded_fails() {
    let values = [
        (Defect::Command(Unreadable(0)), "command"),
        (Defect::Event, "event"),
        (Defect::Reply, "reply"),
        (Defect::Rejection, "rejection"),
        (Defect::State, "state"),
    ];
    for (defect, what) in values {
        assert_contains(&failure_after([defect]), &format!("the {what} of faulty/a cannot be decoded"));
    }
    assert_contains(&failure_after([Defect::Tell]), "cannot be carried out: a tell to `faulty/b`");
    assert_contains(&failure_after([Defect::Timer]), "cannot be carried out: the schedule `t`");
}

#[test]
fn a_state_that_differs_from_its_history_fails() {
    for defect in [Defect::ImpureEvolve, Defect::EventLosesField] {
        assert_contains(&failure_after([defect]), "the state of faulty/a differs from its history");
    }
}

#[test]
fn a_history_that_later_leads_to_another_state_fails_at_the_end() {
    let failure = failure_of(|| {
        let mut world = World::new(0).entity::<Faulty>();
        world.ask::<Faulty>("a", Defect::EvolveReadsSetting).expect("accepted").expect("readable");
        next_outside();
    });
    assert_contains(&failure, "the state of faulty/a differs from its history");
}

#[test]
fn a_broken_law_and_a_panic_fail() {
    assert_contains(&failure_after([Defect::BreaksLaw]), "fails its `check`: the sum stays below 1000");
    assert_eq!(failure_after([Defect::Panic]), "a bug");
}

#[test]
fn a_check_of_the_test_sees_each_event() {
    let failure = failure_of(|| {
        let mut world = World::new(0).check_events::<Faulty>(|before, _, after| assert_eq!(before.cache, after.cache));
        _ = world.ask::<Faulty>("a", Defect::StateLosesField);
    });
    assert_contains(&failure, "left: 0");
}

#[test]
fn reading_a_type_that_is_not_registered_says_how_to_register_it() {
    assert_contains(&failure_of(|| _ = World::new(0).state::<Faulty>("a")), "add `.entity::<");
}

/// Has hash maps and sets in all of its values.
struct Hashed;

impl Entity for Hashed {
    const TYPE: &'static str = "hashed";
    type State = HashMap<u8, HashSet<u8>>;
    type Command = HashSet<u8>;
    type Event = HashSet<u8>;
    type Reply = Vec<u8>;
    type Rejection = String;

    fn decide(state: &Self::State, numbers: HashSet<u8>, context: &Context<'_>) -> Decision<Self> {
        let onward = (context.id == "a").then(|| Effect::tell::<Self>("b", &numbers));
        let tasks = ["known", "unknown"].map(|handler| Effect::job(handler, "", numbers.clone()));
        Decision::accept(vec![numbers], state.keys().copied().collect()).with_all(onward).with_all(tasks)
    }

    fn evolve(state: &mut Self::State, numbers: &HashSet<u8>) {
        state.extend(numbers.iter().map(|number| (*number, numbers.clone())));
    }
}

#[test]
fn the_order_of_hash_maps_is_no_defect() {
    explore(0..5, |seed| {
        let mut world = World::new(seed).entity::<Hashed>().task_handler("known", |_, _: HashSet<u8>| Ok(()));
        for first in [0, 10, 20] {
            let known = world.ask::<Hashed>("a", (first..first + 10).collect::<HashSet<u8>>()).expect("accepted");
            assert_eq!(known.len(), usize::from(first));
        }
        world.settle();
        assert_eq!(world.state::<Hashed>("a"), world.state::<Hashed>("b"));
    });
}
