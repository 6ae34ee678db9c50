use super::*;
use crate::{
    replica::entry::{self, Change, EffectRef, Item, KeyedAnswer, Outcome},
    request::{CausalChain, Cause},
};
use proptest::{collection::vec, prelude::*};
use quorate_entity::Effect;
use quorate_storage::{MemoryStorage, Write};
use std::collections::{BTreeMap, BTreeSet};

fn state() -> AppliedState {
    let storage = Arc::new(MemoryStorage::new());
    AppliedState::open(storage, GroupId(3), Arc::new(Registry::default())).expect("an empty shard opens")
}

/// Writes a checkpoint, and drops all written data from memory.
pub fn checkpoint(state: &mut AppliedState) {
    state.prepare_checkpoint(u64::MAX).expect("encodes");
    let changes = state.overlay.begin_checkpoint();
    futures::executor::block_on(state.overlay.storage().clone().write(Write::from(changes))).expect("written");
    state.overlay.flushed();
    state.shrink_cache(0);
}

fn entity() -> EntityKey {
    EntityKey::new("guest", "ada").expect("a valid id")
}

fn answer(key: &str, expires_at_ms: u64) -> KeyedAnswer {
    KeyedAnswer { idempotency_key: key.into(), fingerprint: [1; 16], reply: vec![7], version: 0, expires_at_ms }
}

fn reject(state: &mut AppliedState, base_version: u64, key: &str) -> Outcome {
    let answer = answer(key, 100);
    state.apply(Item::Rejected { key: entity(), base_version, answer }).expect("applies")
}

#[test]
fn answers_are_forgotten_a_bounded_number_at_a_time_and_none_before_its_time() {
    let mut state = state();
    for n in 0..10_u64 {
        let answer = answer(&format!("k{n}"), 100 + n);
        assert_eq!(
            state.apply(Item::Rejected { key: entity(), base_version: 0, answer }).expect("applies"),
            Outcome::Changed { version: 0 }
        );
    }
    let left = |state: &AppliedState| {
        let rows = |first, end| state.overlay.scan(first, end, 100).expect("readable").len();
        (rows(b"i".as_slice(), b"j".as_slice()), rows(b"x", b"y"))
    };
    let mut forget = |before_ms, limit| {
        state.apply(Item::ForgetKeys { before_ms, limit }).expect("applies");
        (left(&state), state.answers.has_expired(&state.overlay, before_ms).expect("readable"))
    };
    assert_eq!(forget(100, 4), ((10, 10), false), "at its time it is still kept");
    assert_eq!(forget(107, 4), ((6, 6), true), "four and no more");
    assert_eq!(forget(107, 4), ((3, 3), false));
    assert_eq!(forget(u64::MAX, 4), ((0, 0), false));
}

#[test]
fn a_rejection_is_kept_once_and_only_at_the_version_that_it_was_decided_on() {
    let mut state = state();
    assert_eq!(reject(&mut state, 1, "early"), Outcome::Refused { actual: 0 });
    assert!(state.answer(&entity(), "early").expect("readable").is_none());
    assert_eq!(reject(&mut state, 0, "k"), Outcome::Changed { version: 0 });
    assert_eq!(reject(&mut state, 0, "k"), Outcome::Duplicate);
    let kept = state.answer(&entity(), "k").expect("readable").expect("kept");
    assert_eq!((kept.answer, kept.rejected), (answer("k", 100), true));
    let (key, cause) = (entity(), Cause::Client);
    let events = vec![Versioned { version: 1, bytes: Vec::new() }];
    let change = Change {
        key,
        base_version: 0,
        at_ms: 1,
        events,
        effects: Vec::new(),
        cause,
        chain: CausalChain::default(),
        answer: Some(answer("k", 9)),
    };
    assert_eq!(state.apply(Item::Change(change)).expect("applies"), Outcome::Duplicate, "it never takes effect");
}

#[test]
fn commands_of_clients_have_roots_of_their_own_in_all_shards() {
    let mut roots = BTreeSet::new();
    for group in 0..8 {
        let storage = Arc::new(MemoryStorage::new());
        let mut state = AppliedState::open(storage, GroupId(group), Arc::new(Registry::default())).expect("it opens");
        for _ in 0..100 {
            let chain = state.effect_writer().next_link(CausalChain::default());
            assert!(roots.insert(chain.root), "{chain:?}");
            let tell = EffectRef::Tell {
                entity_type: "guest",
                id: "ada",
                command: entry::VersionedRef { version: 1, bytes: &[] },
            };
            state.effect_writer().add(&entity(), tell, 0, chain, &mut Default::default()).expect("applies");
        }
        assert_eq!(
            state.effect_writer().next_link(CausalChain { root: 7, length: 3 }),
            CausalChain { root: 7, length: 4 }
        );
    }
}

fn tell() -> Effect {
    let command = Versioned { version: 1, bytes: Vec::new() };
    Effect::Tell { entity_type: "guest".into(), id: "ada".into(), command }
}

/// A change without events, so that the entity's version does not matter.
fn change(cause: Cause, effects: Vec<Effect>) -> Item {
    let (key, chain, events) = (entity(), CausalChain::default(), Vec::new());
    Item::Change(Change { key, base_version: 0, at_ms: 1, events, effects, cause, chain, answer: None })
}

fn own_effect(number: u64) -> Cause {
    Cause::Effect { source: GroupId(3), number, done_below: 0 }
}

fn entry(state: &mut AppliedState, index: u64, items: Vec<Item>) -> Vec<Outcome> {
    state.begin(LogPlace { term: 1, index, entry_hash: 1 });
    let outcomes = items.into_iter().map(|item| state.apply(item).expect("applies")).collect();
    state.end().expect("written");
    outcomes
}

#[test]
fn a_history_is_the_same_whether_its_entity_is_cached_or_not() {
    let mut state = state();
    for (base_version, count, effects) in [(0, 20, vec![]), (20, 10, vec![Effect::ForgetHistory]), (30, 10, vec![])] {
        checkpoint(&mut state);
        let Item::Change(empty) = change(Cause::Client, effects) else { unreachable!() };
        let events = (0..count).map(|number| Versioned { version: 1, bytes: vec![number] }).collect();
        state.apply(Item::Change(Change { base_version, events, ..empty })).expect("applies");
    }
    let pages = |state: &AppliedState| {
        let asked = (0..=41).chain([u64::MAX]).flat_map(|after| [0, 3, 100].map(|limit| (after, limit)));
        asked
            .map(|(after, limit)| state.entity_reader().history(&entity(), after, limit).expect("readable"))
            .collect::<Vec<_>>()
    };
    let cached = pages(&state);
    assert_eq!(cached[2].iter().map(|event| event.sequence).collect::<Vec<_>>(), (21..=40).collect::<Vec<_>>());
    checkpoint(&mut state);
    assert!(state.entities.iter().next().is_none());
    assert_eq!(pages(&state), cached);
}

#[test]
fn an_effect_of_the_shard_itself_takes_effect_once_and_leaves_no_rows() {
    let mut state = state();
    let done = Outcome::Changed { version: 0 };
    let items = vec![
        change(Cause::Client, vec![tell(), tell(), tell()]),
        change(own_effect(2), vec![tell()]),
        change(own_effect(2), vec![]),
    ];
    assert_eq!(entry(&mut state, 1, items), [done, done, Outcome::Duplicate]);
    assert_eq!(state.outbox.keys().copied().collect::<Vec<_>>(), [1, 3, 4]);
    let rows = |state: &AppliedState, kind: &[u8]| {
        let rows = state.overlay.scan(kind, &[kind[0] + 1], 100).expect("readable");
        rows.iter().filter_map(|(key, _)| keys::parse_number(key)).collect::<Vec<_>>()
    };
    assert_eq!(rows(&state, b"o"), [1, 3, 4], "what was delivered in the same entry was never written");
    let outcomes = entry(&mut state, 2, [1, 4, 4, 3].map(|number| change(own_effect(number), vec![])).into());
    assert_eq!(outcomes, [done, done, Outcome::Duplicate, done]);
    assert_eq!((rows(&state, b"o"), rows(&state, b"r"), state.received.count()), (vec![], vec![], 0));
}

#[test]
fn a_dead_letter_can_no_longer_take_effect() {
    let mut state = state();
    entry(&mut state, 1, vec![change(Cause::Client, vec![tell()])]);
    let give_up = Item::GiveUp { number: 1, at_ms: 1, error: "no".into(), pool: Default::default() };
    assert_eq!(entry(&mut state, 2, vec![give_up, change(own_effect(1), vec![])]), [Outcome::Done, Outcome::Duplicate]);
    assert!(state.has_received(GroupId(3), 1) && !state.has_received(GroupId(3), 2), "the next number is not used yet");
}

#[test]
fn late_copy_of_a_dead_letter_has_no_effect_after_the_next_tell_although_a_task_waits() {
    let mut sender = state();
    entry(&mut sender, 1, vec![change(Cause::Client, vec![Effect::job("mail", "tag", ()), tell(), tell()])]);
    assert_eq!(sender.first_waiting_tell(), 2);
    entry(&mut sender, 2, vec![Item::GiveUp { number: 2, at_ms: 1, error: "no".into(), pool: Default::default() }]);
    let received = |number, done_below| change(Cause::Effect { source: GroupId(0), number, done_below }, vec![]);
    let outcomes = entry(&mut state(), 1, vec![received(3, sender.first_waiting_tell()), received(2, 2)]);
    assert_eq!(outcomes, [Outcome::Changed { version: 0 }, Outcome::Duplicate]);
}

#[test]
fn outbox_is_full_until_its_large_payloads_are_delivered() {
    let mut state = state();
    let job = || Effect::Task(quorate_entity::Task::new("mail", "tag", "x".repeat(600)));
    entry(&mut state, 1, vec![change(Cause::Client, vec![job(), job(), tell()])]);
    assert!(state.outbox.is_full(10, 1000) && !state.outbox.is_full(10, 2000) && state.outbox.is_full(3, 2000));
    state.load().expect("readable");
    assert!(state.outbox.is_full(10, 1000) && !state.outbox.is_full(10, 2000));
    entry(&mut state, 2, vec![Item::EffectsDone(vec![1])]);
    assert!(!state.outbox.is_full(10, 1000));
}

#[test]
fn first_waiting_tell_skips_jobs_and_delivered_tells() {
    let (mut state, job) = (state(), || Effect::Task(quorate_entity::Task::new("mail", "tag", 7)));
    entry(&mut state, 1, vec![change(Cause::Client, vec![job(), tell(), tell(), job(), tell(), job()])]);
    for (index, (delivered, first)) in (2..).zip([(3, 2), (1, 2), (2, 5), (5, 7)]) {
        entry(&mut state, index, vec![Item::EffectsDone(vec![delivered])]);
        assert_eq!(state.first_waiting_tell(), first, "after effect {delivered}");
    }
    entry(&mut state, 6, vec![change(Cause::Client, vec![job(), tell()])]);
    assert_eq!(state.first_waiting_tell(), 8);
    state.load().expect("readable");
    assert_eq!(state.first_waiting_tell(), 8);
}

/// The owner counts the effects of an item when it proposes it, before it knows the outcome.
#[test]
fn an_item_uses_up_its_effect_numbers_whatever_its_outcome() {
    let mut state = state();
    let cancel = || Effect::CancelSchedule { name: "none".into() };
    let items = vec![
        change(own_effect(9), vec![tell(), tell()]),
        change(Cause::Client, vec![cancel(), tell(), cancel()]),
        Item::RetryDeadLetter { number: 70, at_ms: 1, answer: None },
        Item::TimerToOutbox { at_ms: 1, number: 70 },
        change(Cause::Client, vec![tell()]),
    ];
    let numbers: u64 = items.iter().map(Item::effect_numbers).sum();
    entry(&mut state, 1, items);
    assert_eq!((state.meta.next_effect, numbers), (8, 8));
    assert_eq!(state.outbox.keys().copied().collect::<Vec<_>>(), [4, 8]);
}

/// An entity whose state has the size that its last event names. A state of size 0 cannot be encoded.
struct Balloon;

#[derive(Default, Clone, Deserialize)]
struct Air(Option<usize>);

impl Serialize for Air {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Some(0) => Err(serde::ser::Error::custom("nothing to write")),
            size => serializer.serialize_bytes(&vec![7; size.unwrap_or(0)]),
        }
    }
}

impl quorate_entity::Entity for Balloon {
    const TYPE: &'static str = "balloon";
    type State = Air;
    type Command = ();
    type Event = usize;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Air, (): (), _: &quorate_entity::Context<'_>) -> quorate_entity::Decision<Self> {
        quorate_entity::Decision::reply(())
    }

    fn evolve(state: &mut Air, size: &usize) {
        state.0 = Some(*size);
    }
}

#[test]
fn a_state_that_cannot_be_stored_is_left_out_of_checkpoints_and_folded_again() {
    let mut registry = Registry::default();
    registry.add_entity::<Balloon>();
    let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
    let open = || AppliedState::open(storage.clone(), GroupId(3), Arc::new(registry.clone())).expect("opens");
    let mut state = open();
    let sizes = [0, codec::STATE_STORED_BYTES_MAX + 1];
    let key = |size: usize| EntityKey::new("balloon", size.to_string()).expect("a valid id");
    for size in sizes {
        let events = vec![quorate_entity::encode_event::<Balloon>(&size).expect("encodes")];
        let (cause, chain, effects) = (Cause::Client, CausalChain::default(), Vec::new());
        let change = Change { key: key(size), base_version: 0, at_ms: 1, events, effects, cause, chain, answer: None };
        assert_eq!(state.apply(Item::Change(change)).expect("applies"), Outcome::Changed { version: 1 });
    }
    checkpoint(&mut state);
    for mut state in [state, open()] {
        for size in sizes {
            let mut entities = state.entity_writer();
            let entity = entities.entity(&key(size)).expect("readable");
            let found = entity.state.as_ref().and_then(|state| state.downcast_ref::<Air>()).expect("folded");
            assert_eq!((entity.version, found.0), (1, Some(size)));
            assert_eq!(state.encoded_state(&key(size)).expect("readable"), (1, None), "readers fold it, too");
        }
    }
}

#[derive(Debug, Clone)]
enum TimerStep {
    /// Schedules a timer with this name and due time. Replaces one with the same name.
    Schedule(u8, u64),
    Cancel(u8),
    /// Fires the n-th timer.
    Fire(usize),
    Refresh,
    Checkpoint,
    /// Reopens the replica.
    Open,
}

fn timer_steps() -> impl Strategy<Value = Vec<TimerStep>> {
    let step = prop_oneof![
        5 => (0..20_u8, 0..30_u64).prop_map(|(name, at_ms)| TimerStep::Schedule(name, at_ms)),
        1 => (0..20_u8).prop_map(TimerStep::Cancel),
        4 => (0..20_usize).prop_map(TimerStep::Fire),
        1 => Just(TimerStep::Refresh),
        1 => Just(TimerStep::Checkpoint),
        1 => Just(TimerStep::Open),
    ];
    vec(step, 0..120)
}

/// Compares the timers with a plain map by due time and number.
fn timers_follow(steps: Vec<TimerStep>) {
    let mut state = state();
    let mut model: BTreeMap<(u64, u64), String> = BTreeMap::new();
    let schedule = |state: &mut AppliedState, effect: EffectRef<'_>| {
        state
            .effect_writer()
            .add(&entity(), effect, 0, CausalChain::default(), &mut Default::default())
            .expect("applies")
    };
    for step in steps {
        match step {
            TimerStep::Schedule(name, at_ms) => {
                let (name, command) = (format!("t{name}"), Versioned { version: 1, bytes: Vec::new() });
                schedule(&mut state, EffectRef::Schedule { name: name.clone(), at_ms, command });
                model.retain(|_, known| *known != name);
                model.insert((at_ms, state.meta.next_timer), name);
            }
            TimerStep::Cancel(name) => {
                let name = format!("t{name}");
                model.retain(|_, known| *known != name);
                schedule(&mut state, EffectRef::CancelSchedule { name: &name });
            }
            TimerStep::Fire(nth) => {
                if let Some((at_ms, number)) = model.keys().nth(nth).copied() {
                    state.take_cause(&Cause::Timer { at_ms, number }, 0).expect("applies");
                    model.remove(&(at_ms, number));
                }
            }
            TimerStep::Refresh => {
                state.timers.find_next(&state.overlay).expect("readable");
                let first = model.keys().next().copied();
                assert_eq!(state.timers.next_at_ms(), first.map(|(at_ms, _)| at_ms));
                assert_eq!(state.timers.next(), first, "what has fired is not looked through again");
            }
            TimerStep::Checkpoint => checkpoint(&mut state),
            TimerStep::Open => {
                checkpoint(&mut state);
                let (storage, registry) = (state.overlay.storage().clone(), state.registry.clone());
                state = AppliedState::open(storage, GroupId(3), registry).expect("opens");
            }
        }
        let first = model.keys().next().map(|(at_ms, _)| *at_ms);
        assert!(
            first.is_none_or(|first| state.timers.next_at_ms().is_some_and(|next| next <= first)),
            "never too late"
        );
        for (now_ms, limit) in [(0, 1), (15, 3), (100, 100)] {
            let due = state.timers.due(&state.overlay, now_ms, limit).expect("readable");
            let due: Vec<_> = due.into_iter().map(|(at_ms, number, timer)| ((at_ms, number), timer.name)).collect();
            let expected = model.range(..=(now_ms, u64::MAX)).take(limit).map(|(place, name)| (*place, name.clone()));
            assert_eq!(due, expected.collect::<Vec<_>>());
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn the_timers_that_are_due_do_not_depend_on_which_have_fired_before(steps in timer_steps()) {
        timers_follow(steps);
    }
}
