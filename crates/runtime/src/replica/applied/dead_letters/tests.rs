use super::*;
use crate::{
    replica::{
        Registry,
        applied::{AppliedState, Delivery, QueuedTask},
        entry::{Change, Item, KeyedAnswer, Outcome},
    },
    request::{CausalChain, Cause, JobEnd},
};
use quorate_entity::{Effect, GroupId, TimedTask, Versioned};
use quorate_storage::MemoryStorage;
use std::sync::Arc;

fn entity() -> EntityKey {
    EntityKey::new("guest", "ada").expect("a valid id")
}

fn state() -> AppliedState {
    let storage = Arc::new(MemoryStorage::new());
    AppliedState::open(storage, GroupId(3), Arc::new(Registry::default())).expect("an empty shard opens")
}

fn apply(state: &mut AppliedState, item: Item) {
    let outcome = state.apply(item).expect("applies");
    assert!(matches!(outcome, Outcome::Done | Outcome::Changed { .. }), "{outcome:?}");
}

/// Adds an effect that an entity requests at `at_ms`.
fn ask_for(state: &mut AppliedState, effect: impl Into<Effect>, at_ms: u64) -> u64 {
    let (key, cause, effects) = (entity(), Cause::Client, vec![effect.into()]);
    apply(
        state,
        Item::Change(Change {
            key,
            base_version: 0,
            at_ms,
            events: Vec::new(),
            effects,
            cause,
            chain: CausalChain::default(),
            answer: None,
        }),
    );
    state.meta.next_effect
}

fn queued(state: &AppliedState, number: u64) -> &QueuedTask {
    match &state.outbox[&number].delivery {
        Delivery::Task(task) => task,
        other => panic!("not a task: {other:?}"),
    }
}

fn give_up(state: &mut AppliedState, number: u64, at_ms: u64) {
    apply(state, Item::GiveUp { number, at_ms, error: "no".into(), pool: Tail(Pool::Limited) });
}

fn count(state: &mut AppliedState) -> usize {
    while state.letters.count_more(&state.overlay).expect("readable") {}
    state.letters.count()
}

fn has(state: &AppliedState, number: u64) -> bool {
    state.letters.read(&state.overlay, number).expect("readable").is_some()
}

fn add_kept(state: &mut AppliedState) -> u64 {
    let task = quorate_entity::Task::new("mail", "t", Vec::<u8>::new());
    ask_for(state, Effect::KeptLetter { task, attempts: 1, error: "no".into() }, 1)
}

fn retry(state: &mut AppliedState, number: u64, at_ms: u64) {
    apply(state, Item::RetryDeadLetter { number, at_ms, answer: None });
}

#[test]
fn what_is_given_up_moves_from_the_outbox_to_the_dead_letters() {
    let mut state = state();
    let number = ask_for(&mut state, Effect::job("mail", "welcome", vec![1]), 5);
    apply(&mut state, Item::TaskFailed { number, attempts: 1, retry_at_ms: 9, error: "no".into() });
    give_up(&mut state, number, 10);
    assert!(state.outbox.is_empty());
    let letter = state.letters.read(&state.overlay, number).expect("readable").expect("there");
    assert_eq!((letter.error.as_str(), letter.at_ms, &letter.outgoing.from), ("no", 10, &entity()));
    assert!(matches!(letter.outgoing.delivery, Delivery::Task(QueuedTask { attempts: 1, .. })));
    give_up(&mut state, number, 11);
    assert_eq!(count(&mut state), 1, "a second time changes nothing");
}

#[test]
fn a_task_whose_end_is_told_to_its_entity_leaves_a_letter_in_the_same_entry() {
    let mut state = state();
    let number = ask_for(&mut state, Effect::job("mail", "welcome", vec![1]), 5);
    let cause = Cause::Task { number, end: JobEnd::KeptLetter("no".into()) };
    let (events, effects) = (Vec::new(), Vec::new());
    let chain = CausalChain::default();
    let told = Change { key: entity(), base_version: 0, at_ms: 8, events, effects, cause, chain, answer: None };
    apply(&mut state, Item::Change(told));
    assert_eq!((state.outbox.len(), state.letters.read(&state.overlay, number).unwrap().expect("there").at_ms), (0, 8));
}

#[test]
fn a_retried_task_begins_anew_under_a_new_number_and_its_first_ones_key() {
    let mut state = state();
    let task = TimedTask::new("mail", "welcome", vec![1]).run_at_ms(50).deadline_ms(105);
    let first = ask_for(&mut state, task, 5);
    assert_eq!(queued(&state, first).next_at_ms, 50);
    apply(&mut state, Item::TaskFailed { number: first, attempts: 3, retry_at_ms: 90, error: "no".into() });
    give_up(&mut state, first, 105);
    retry(&mut state, first, 1000);
    assert_eq!(count(&mut state), 0);
    let second = state.meta.next_effect;
    assert!(second > first);
    let task = queued(&state, second);
    assert_eq!((task.first_number, task.attempts, task.next_at_ms), (Some(first), 0, 0));
    assert_eq!((task.queued_at_ms, task.deadline_ms), (1000, Some(1100)), "as much time as it had");
    give_up(&mut state, second, 1100);
    retry(&mut state, second, 2000);
    assert_eq!(queued(&state, state.meta.next_effect).first_number, Some(first), "however often");
}

#[test]
fn a_retried_tell_has_a_new_number_and_a_discarded_one_is_gone() {
    let mut state = state();
    let command = Versioned { version: 1, bytes: vec![7] };
    let tell = || Effect::Tell { entity_type: "guest".into(), id: "bob".into(), command: command.clone() };
    let (first, second) = (ask_for(&mut state, tell(), 1), ask_for(&mut state, tell(), 1));
    give_up(&mut state, first, 2);
    give_up(&mut state, second, 2);
    retry(&mut state, first, 3);
    apply(&mut state, Item::DiscardDeadLetter { number: second, answer: None, notice: None });
    assert_eq!(state.outbox.keys().copied().collect::<Vec<_>>(), [second + 1]);
    assert_eq!(count(&mut state), 0);
    retry(&mut state, first, 4);
    apply(&mut state, Item::DiscardDeadLetter { number: first, answer: None, notice: None });
    assert_eq!(state.outbox.len(), 1, "what is gone is neither retried nor discarded again");
}

#[test]
fn the_answer_to_a_request_is_kept_with_what_it_did_and_only_then() {
    let mut state = state();
    let number = ask_for(&mut state, Effect::job("mail", "t", vec![1]), 1);
    give_up(&mut state, number, 2);
    let answer = |key: &str| KeyedAnswer {
        idempotency_key: key.into(),
        fingerprint: [1; 16],
        reply: Vec::new(),
        version: 0,
        expires_at_ms: 100,
    };
    apply(&mut state, Item::DiscardDeadLetter { number, answer: Some(answer("k1")), notice: None });
    apply(&mut state, Item::DiscardDeadLetter { number, answer: Some(answer("k2")), notice: None });
    let kept_at = EffectId { shard: ShardId(3), number }.answers_at();
    let kept = state.answer(&kept_at, "k1").unwrap().expect("there");
    assert_eq!((kept.answer, kept.rejected), (answer("k1"), false));
    assert!(state.answer(&kept_at, "k2").unwrap().is_none());
}

#[test]
fn only_limited_letters_push_each_other_out_also_after_a_restart() {
    let mut state = state();
    let task = || quorate_entity::Task::new("mail", "t", Vec::<u8>::new());
    let add_limited = |state: &mut AppliedState| ask_for(state, Effect::dead_letter(task(), 1, "no"), 1);
    let kept = add_kept(&mut state);
    let limited: Vec<u64> = (0..LIMITED_MAX).map(|_| add_limited(&mut state)).collect();
    for _ in 0..LIMITED_MAX {
        add_kept(&mut state);
    }
    assert_eq!(count(&mut state), 2 * LIMITED_MAX + 1);
    state.settle().expect("written");
    state.load().expect("read");
    add_limited(&mut state);
    assert_eq!([kept, limited[0], limited[1]].map(|number| has(&state, number)), [true, false, true]);
    apply(&mut state, Item::DiscardDeadLetter { number: limited[2], answer: None, notice: None });
    add_limited(&mut state);
    assert!(has(&state, limited[1]), "a discarded letter makes room");
    assert_eq!(count(&mut state), 2 * LIMITED_MAX + 1);
}

#[test]
fn count_includes_the_changes_on_both_sides_of_its_position() {
    let mut state = state();
    let waiting = ask_for(&mut state, Effect::job("mail", "t", vec![1]), 1);
    let letters: Vec<u64> = (0..2 * SCAN_STEP).map(|_| add_kept(&mut state)).collect();
    assert!(state.letters.count_more(&state.overlay).expect("readable"));
    for number in [letters[0], letters[SCAN_STEP - 1], letters[SCAN_STEP]] {
        apply(&mut state, Item::DiscardDeadLetter { number, answer: None, notice: None });
    }
    give_up(&mut state, waiting, 2);
    add_kept(&mut state);
    assert_eq!(count(&mut state), 2 * SCAN_STEP - 1);
    add_kept(&mut state);
    assert_eq!(state.letters.count(), 2 * SCAN_STEP);
}

#[test]
fn limited_ends_have_the_bytes_of_format_6() {
    let item = Item::GiveUp { number: 1, at_ms: 2, error: "no".into(), pool: Tail(Pool::Limited) };
    assert_eq!(encode(&item).expect("encodes"), [5, 1, 2, 2, b'n', b'o']);
    for (end, old) in [(JobEnd::Done, None), (JobEnd::LimitedLetter("no".into()), Some("no"))] {
        assert_eq!(encode(&end).expect("encodes"), encode(&old).expect("encodes"));
    }
}

#[test]
fn limited_letter_has_the_bytes_of_format_6() {
    let mut state = state();
    let number = ask_for(&mut state, Effect::job("mail", "t", vec![1]), 1);
    give_up(&mut state, number, 2);
    let letter = state.letters.read(&state.overlay, number).expect("readable").expect("there");
    let old = encode(&(&letter.outgoing, &letter.error, letter.at_ms)).expect("encodes");
    assert_eq!(encode(&letter).expect("encodes"), old);
}

#[test]
fn letters_come_in_pages() {
    let mut state = state();
    for _ in 0..5 {
        let number = ask_for(&mut state, Effect::job("mail", "t", Vec::<u8>::new()), 1);
        give_up(&mut state, number, 2);
    }
    let numbers = |after, limit| {
        let page = state.letters.after(&state.overlay, after, limit).expect("readable");
        page.into_iter().map(|(number, _)| number).collect::<Vec<_>>()
    };
    assert_eq!((numbers(0, 2), numbers(2, 2), numbers(4, 2)), (vec![1, 2], vec![3, 4], vec![5]));
}

#[test]
fn an_effect_has_one_name() {
    let id = EffectId { shard: ShardId(3), number: 17 };
    assert_eq!((id.to_string().as_str(), "3_17".parse()), ("3_17", Ok(id)));
    for other in ["", "3", "3_", "_17", "03_17", "3_+17", "3_17_1", "70000_1", "3_99999999999999999999"] {
        assert_eq!(other.parse::<EffectId>(), Err(InvalidEffectId), "{other:?}");
    }
}

#[test]
fn a_long_error_is_cut_between_characters() {
    assert_eq!(shorten("short".into()), "short");
    let long = shorten("é".repeat(ERROR_BYTES_MAX));
    assert!(long.len() <= ERROR_BYTES_MAX + '…'.len_utf8() && long.ends_with('…'));
}

#[test]
fn the_entity_of_a_discarded_task_is_told_once() {
    let mut state = state();
    let number = ask_for(&mut state, Effect::job("mail", "welcome", vec![1]), 5);
    give_up(&mut state, number, 10);
    let notice = Versioned { version: 1, bytes: vec![7] };
    for _ in 0..2 {
        apply(&mut state, Item::DiscardDeadLetter { number, answer: None, notice: Some(notice.clone()) });
    }
    assert_eq!(count(&mut state), 0);
    let told: Vec<_> = state.outbox.values().map(|outgoing| outgoing.delivery.clone()).collect();
    assert_eq!(told, [Delivery::Tell { to: entity(), command: notice }]);
}
