//! Copies a shard's state from one replica to another.

use super::*;
use crate::{
    replica::{
        LogPlace, Registry,
        applied::{AppliedState, Outgoing, tests::checkpoint},
        entry::{Change, Item, KeyedAnswer, Outcome},
        rows::keys,
    },
    request::{CausalChain, Cause},
};
use bytes::Bytes;
use proptest::{collection::vec, prelude::*};
use quorate_entity::{
    ClusterId, Context, Decision, Effect, Entity, EntityKey, GroupId, Row, ShardId, Versioned, encode_event,
};
use quorate_storage::{MemoryStorage, Storage};
use std::sync::Arc;

const GROUP: GroupId = GroupId(3);
const CLUSTER: ClusterId = ClusterId(77);
const BACKUP: BackupId = BackupId(5);

/// An entity that adds numbers and is listed by its total.
struct Purse;

impl Entity for Purse {
    const TYPE: &'static str = "purse";
    const LISTS_VERSION: u16 = 1;
    type State = u64;
    type Command = ();
    type Event = u64;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(total: &mut u64, add: &u64) {
        *total += add;
    }

    fn rows(total: &u64) -> Vec<Row> {
        vec![Row::new("all", "", *total), Row::new("parity", (total % 2).to_string(), *total)]
    }
}

fn disk() -> Arc<dyn Storage> {
    Arc::new(MemoryStorage::new())
}

fn open(storage: &Arc<dyn Storage>) -> AppliedState {
    let mut registry = Registry::default();
    registry.add_entity::<Purse>();
    AppliedState::open(storage.clone(), GROUP, Arc::new(registry)).expect("opens")
}

fn purse(number: u8) -> EntityKey {
    EntityKey::new("purse", format!("p{number}")).expect("a name")
}

/// A step that changes a shard.
#[derive(Debug, Clone)]
enum Step {
    Pay {
        purse: u8,
        add: u64,
        keyed: bool,
    },
    /// Three events in one row.
    PayThrice(u8),
    Tell(u8),
    Task(u8),
    Wait {
        purse: u8,
        at_ms: u64,
    },
    Receive {
        source: u16,
        number: u64,
        done_below: u64,
    },
    EndFirst,
    GiveUpFirst,
    Checkpoint,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => (0..6_u8, 1..9_u64, any::<bool>()).prop_map(|(purse, add, keyed)| Step::Pay { purse, add, keyed }),
        2 => (0..6_u8).prop_map(Step::PayThrice),
        2 => (0..6_u8).prop_map(Step::Tell),
        2 => (0..6_u8).prop_map(Step::Task),
        2 => (0..6_u8, 0..50_u64).prop_map(|(purse, at_ms)| Step::Wait { purse, at_ms }),
        2 => (0..3_u16, 1..20_u64, 0..9_u64)
            .prop_map(|(source, number, done_below)| Step::Receive { source, number, done_below }),
        1 => Just(Step::EndFirst),
        1 => Just(Step::GiveUpFirst),
        1 => Just(Step::Checkpoint),
    ];
    vec(step, 0..60)
}

fn change(state: &mut AppliedState, of: u8, effects: Vec<Effect>, cause: Cause, pays: Option<(u64, bool)>) -> Item {
    let key = purse(of);
    let base_version = state.entity_writer().entity(&key).expect("readable").version;
    let event = |(add, _)| encode_event::<Purse>(&add).expect("encodes");
    let answer = pays.filter(|(_, keyed)| *keyed).map(|_| KeyedAnswer {
        idempotency_key: format!("k{base_version}"),
        fingerprint: [1; 16],
        reply: vec![9],
        version: base_version + 1,
        expires_at_ms: 1000 + base_version,
    });
    let events = pays.map(event).into_iter().collect();
    let chain = CausalChain::default();
    Item::Change(Change { key, base_version, at_ms: 5 + base_version, events, effects, cause, chain, answer })
}

fn live(state: &mut AppliedState, steps: Vec<Step>) {
    let last = state.meta.progress.position.map_or(0, |last| last.index);
    live_from(state, last, steps);
}

fn live_from(state: &mut AppliedState, last: u64, steps: Vec<Step>) {
    for (index, step) in (last + 1..).zip(steps) {
        let command = || Versioned { version: 1, bytes: vec![7] };
        let first = state.outbox.keys().next().copied();
        let item = match step {
            Step::Pay { purse, add, keyed } => change(state, purse, vec![], Cause::Client, Some((add, keyed))),
            Step::PayThrice(of) => {
                let mut item = change(state, of, vec![Effect::JoinEvents], Cause::Client, None);
                if let Item::Change(change) = &mut item {
                    change.events = [1, 2, 4].map(|add| encode_event::<Purse>(&add).expect("encodes")).into();
                }
                item
            }
            Step::Tell(of) => {
                let tell = Effect::Tell { entity_type: "purse".into(), id: "x".into(), command: command() };
                change(state, of, vec![tell], Cause::Client, None)
            }
            Step::Task(of) => {
                let task = Effect::job("mail", "t", vec![1_u8]);
                change(state, of, vec![task], Cause::Client, Some((1, false)))
            }
            Step::Wait { purse, at_ms } => {
                let wait = Effect::Schedule { name: format!("n{}", at_ms % 3), at_ms, command: command() };
                change(state, purse, vec![wait], Cause::Client, None)
            }
            Step::Receive { source, number, done_below } => {
                let cause = Cause::Effect { source: GroupId(source), number, done_below };
                change(state, 0, vec![], cause, Some((2, false)))
            }
            Step::EndFirst => Item::EffectsDone(first.into_iter().collect()),
            Step::GiveUpFirst => match first {
                Some(number) => Item::GiveUp { number, at_ms: 9, error: "no".into(), pool: Default::default() },
                None => continue,
            },
            Step::Checkpoint => {
                checkpoint(state);
                continue;
            }
        };
        apply_at(state, index, item);
    }
}

fn apply_at(state: &mut AppliedState, index: u64, item: Item) -> Outcome {
    state.begin(LogPlace { term: 1, index, entry_hash: 1 });
    let outcome = state.apply(item).expect("applies");
    state.end().expect("written");
    outcome
}

fn step(state: &mut AppliedState, backup: BackupId, step: Restore) -> Outcome {
    let index = state.meta.progress.position.map_or(1, |last| last.index + 1);
    apply_at(state, index, Item::Restore { backup, step })
}

/// The complete backup of a shard.
fn taken(state: &mut AppliedState) -> (ShardHead, Vec<(Bytes, usize)>) {
    let pinned = Pinned::of(state).expect("readable");
    let (mut chunks, mut after) = (Vec::new(), None);
    loop {
        let part = pinned.part(after.as_deref()).expect("readable");
        if !part.chunk.is_empty() {
            chunks.push((part.chunk, part.pairs as usize));
        }
        after = part.next;
        if after.is_none() {
            return (pinned.head().clone(), chunks);
        }
    }
}

fn sum_of(chunks: &[(Bytes, usize)]) -> Sum {
    chunks.iter().fold(Sum::default(), |sum, (chunk, pairs)| sum.and(chunk, *pairs))
}

/// The steps of a whole restore.
fn restore_of(head: &ShardHead, chunks: &[(Bytes, usize)]) -> Vec<Restore> {
    let mut steps = vec![Restore::Begin { cluster: CLUSTER, head: head.clone() }];
    steps.extend((0..).zip(chunks).map(|(number, (chunk, _))| Restore::Chunk { number, chunk: chunk.clone() }));
    steps.extend([Restore::End { sum: sum_of(chunks) }, Restore::Open]);
    steps
}

/// The key ranges in a backup of the formats 2 to 5.
const RANGES: [(&[u8], &[u8]); 7] =
    [(b"d", b"e"), (b"h", b"j"), (b"n", b"p"), (b"r", b"s"), (b"t", b"u"), (b"x", b"y"), (b"e", b"f")];

/// All rows except those about the log.
fn rows(state: &AppliedState) -> Vec<(Vec<u8>, Bytes)> {
    let mut rows = Vec::new();
    for (start, end) in RANGES.iter().chain([&(b"l".as_slice(), b"m".as_slice())]) {
        rows.extend(state.overlay.scan(start, end, usize::MAX / 2).expect("readable"));
    }
    rows.retain(|(key, _)| key[0] != b'e');
    // The positions of answers refer to a log that no longer exists.
    rows.iter_mut().filter(|(key, _)| key[0] == b'x').for_each(|(_, value)| *value = Bytes::new());
    rows
}

fn assert_same(restored: &mut AppliedState, original: &mut AppliedState) {
    assert_eq!(rows(restored), rows(original));
    assert_eq!(*restored.outbox, *original.outbox);
    assert_eq!(restored.meta.next_effect, original.meta.next_effect);
    assert_eq!(restored.meta.next_timer, original.meta.next_timer);
    restored.timers.find_next(&restored.overlay).expect("readable");
    original.timers.find_next(&original.overlay).expect("readable");
    assert_eq!(restored.timers.next_at_ms(), original.timers.next_at_ms());
    for number in 0..6 {
        let state = |state: &mut AppliedState| {
            let mut entities = state.entity_writer();
            let entity = entities.entity(&purse(number)).expect("readable");
            let total = entity.state.as_ref().and_then(|state| state.downcast_ref::<u64>().copied());
            (entity.version, entity.at_ms, total)
        };
        assert_eq!(state(restored), state(original), "purse {number}");
    }
    for (source, number) in (0..3).flat_map(|source| (1..20).map(move |number| (GroupId(source), number))) {
        assert_eq!(restored.has_received(source, number), original.has_received(source, number));
    }
}

/// A replica of format 6 ignores stops when it checks or clears a shard, so the stops from before a restore must stay.
#[test]
fn restore_adds_its_stops_and_takes_back_only_those() {
    let with_stopped = |number| {
        let mut state = open(&disk());
        apply_at(&mut state, 1, Item::SetStopped { key: purse(number), stopped: true, answer: None });
        state
    };
    let (head, chunks) = taken(&mut with_stopped(1));
    for (last, expected) in [(Restore::Open, [true, true]), (Restore::Clear { limit: 100 }, [true, false])] {
        let mut restored = with_stopped(0);
        let mut steps = restore_of(&head, &chunks);
        *steps.last_mut().expect("it ends with `Open`") = last;
        for next in steps {
            assert_eq!(step(&mut restored, BackupId(1), next), Outcome::Done);
        }
        assert_eq!([0, 1].map(|number| restored.stopped.contains(&purse(number))), expected);
    }
}

/// A replica of format 2 knows no floor, so a restore without one must not change what `StartVersion` does.
#[test]
fn versions_are_skipped_once_and_only_below_a_floor() {
    let pay = |state: &mut AppliedState, start: u64| {
        let item = change(state, 0, vec![Effect::StartVersion(start)], Cause::Client, Some((1, false)));
        let index = state.meta.progress.position.map_or(1, |last| last.index + 1);
        apply_at(state, index, item)
    };
    let mut original = open(&disk());
    pay(&mut original, 0);
    let (head, chunks) = taken(&mut original);
    for (last, version) in [(Restore::Open, 2), (Restore::OpenAbove { version_floor: 5000 }, 5001)] {
        let (storage, mut steps) = (disk(), restore_of(&head, &chunks));
        let mut restored = open(&storage);
        steps.pop();
        for wanted in steps.into_iter().chain([last]) {
            assert_eq!(step(&mut restored, BACKUP, wanted), Outcome::Done);
        }
        checkpoint(&mut restored);
        let mut restarted = open(&storage);
        assert_eq!(pay(&mut restarted, 5000), Outcome::Changed { version });
        assert_eq!(pay(&mut restarted, 9000), Outcome::Changed { version: version + 1 });
        let history = restarted.entity_reader().history(&purse(0), 0, 10).expect("readable");
        assert_eq!(history.iter().map(|event| event.sequence).collect::<Vec<_>>(), [1, version, version + 1]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]
    #[test]
    fn a_shard_that_is_restored_is_as_it_was_whenever_it_was_taken_and_however_often_it_starts(
        before in steps(),
        restarts in vec(any::<bool>(), 0..12),
    ) {
        let mut original = open(&disk());
        live(&mut original, before);
        let (head, chunks) = taken(&mut original);
        let storage = disk();
        let mut restored = open(&storage);
        for (at, wanted) in restore_of(&head, &chunks).into_iter().enumerate() {
            prop_assert_eq!(step(&mut restored, BACKUP, wanted.clone()), Outcome::Done);
            if restarts.get(at).is_some_and(|restarts| *restarts) {
                checkpoint(&mut restored);
                restored = open(&storage);
                let again = step(&mut restored, BACKUP, wanted.clone());
                let expected = if wanted == Restore::Open { Outcome::Duplicate } else { Outcome::Done };
                prop_assert_eq!(again, expected, "again, after a restart");
            }
        }
        assert_same(&mut restored, &mut original);
        checkpoint(&mut restored);
        assert_same(&mut open(&storage), &mut original);
        // Back up the restored shard, too: all its data came from elsewhere.
        let (again, same) = taken(&mut restored);
        let origins = vec![Origin { effects: head.effects, cluster: CLUSTER, shard: head.shard, offset: 0 }];
        prop_assert_eq!((again.effects, again.timers, again.origins), (head.effects, head.timers, origins));
        prop_assert_eq!(sum_of(&same), sum_of(&chunks));
    }

    #[test]
    fn replicas_agree_whenever_each_has_taken_its_checkpoints(
        before in steps(),
        after in steps(),
        kept in 0..9_usize,
        checkpoints in vec((any::<bool>(), any::<bool>()), 40),
    ) {
        let mut original = open(&disk());
        live(&mut original, before);
        let (head, chunks) = taken(&mut original);
        let mut all = restore_of(&head, &chunks);
        // A restore that is cancelled, and another one after it.
        let mut steps: Vec<(BackupId, Restore)> = all.iter().take(kept).map(|step| (BackupId(9), step.clone())).collect();
        if kept < all.len() {
            steps.extend((0..60).map(|_| (BackupId(9), Restore::Clear { limit: 2 })));
            steps.extend(all.drain(..).map(|step| (BACKUP, step)));
        }
        let disks = [disk(), disk()];
        let mut replicas = [open(&disks[0]), open(&disks[1])];
        let mut moments = checkpoints.into_iter().cycle();
        for (backup, wanted) in steps {
            let (one, other) = moments.next().expect("endless");
            let outcomes = [0, 1].map(|at| {
                if [one, other][at] {
                    checkpoint(&mut replicas[at]);
                    replicas[at] = open(&disks[at]);
                }
                step(&mut replicas[at], backup, wanted.clone())
            });
            prop_assert_eq!(outcomes[0], outcomes[1]);
            prop_assert_eq!(replicas[0].overlay.running_hash.shown(), replicas[1].overlay.running_hash.shown());
        }
        let [mut one, mut other] = replicas;
        let at = one.meta.progress.position.map_or(0, |last| last.index);
        live_from(&mut one, at, after.clone());
        live_from(&mut other, at, after);
        for (state, disk) in [(&mut one, &disks[0]), (&mut other, &disks[1])] {
            checkpoint(state);
            *state = open(disk);
        }
        prop_assert_eq!(rows(&one), rows(&other), "also on disk");
        prop_assert_eq!(&*one.outbox, &*other.outbox);
    }

    #[test]
    fn what_is_pinned_is_of_its_moment(before in steps(), after in steps()) {
        let mut state = open(&disk());
        live(&mut state, before);
        let pinned = Pinned::of(&mut state).expect("readable");
        let then = sum_of(&taken(&mut state).1);
        live(&mut state, after);
        checkpoint(&mut state);
        let (mut sum, mut key) = (Sum::default(), None);
        loop {
            let part = pinned.part(key.as_deref()).expect("readable");
            if !part.chunk.is_empty() {
                sum = sum.and(&part.chunk, part.pairs as usize);
            }
            key = part.next;
            if key.is_none() {
                break;
            }
        }
        prop_assert_eq!(sum, then);
    }
}

#[test]
fn chunks_are_bounded_in_pairs_and_bytes_and_one_large_pair_is_alone() {
    let mut state = open(&disk());
    let row = |purse_number: u8, number: usize| keys::answer(&purse(purse_number), &format!("{number:03}"));
    for number in 0..200 {
        state.overlay.replicated().put(row(1, number), vec![7; 10]);
    }
    state.overlay.replicated().put(row(2, 1), vec![7; CHUNK_BYTES]);
    state.overlay.replicated().put(row(2, 2), vec![7; CHUNK_BYTES - 100]);
    let (_, chunks) = taken(&mut state);
    let pairs: Vec<usize> = chunks.iter().map(|(_, pairs)| *pairs).collect();
    let (small, large) = pairs.split_at(pairs.len() - 2);
    assert_eq!((small.iter().sum::<usize>(), large), (200, [1, 1].as_slice()));
    assert!(small.iter().all(|count| *count <= CHUNK_PAIRS) && small.len() < 8, "{small:?}");
    let all: Pairs = chunks.iter().flat_map(|(chunk, _)| decode_chunk(chunk).expect("a chunk")).collect();
    assert!(all.is_sorted() && all.len() == 202);
}

#[test]
fn what_has_not_changed_is_in_the_same_chunks() {
    let mut state = open(&disk());
    let pay = |state: &mut AppliedState, number: u32| {
        let key = EntityKey::new("purse", blake3::hash(&number.to_be_bytes()).to_hex().as_str()).expect("a name");
        let Item::Change(like) = change(state, 0, vec![], Cause::Client, Some((1, false))) else { unreachable!() };
        let index = state.meta.progress.position.map_or(1, |last| last.index + 1);
        let item = Item::Change(Change { key, base_version: 0, at_ms: u64::from(number), ..like });
        assert_eq!(apply_at(state, index, item), Outcome::Changed { version: 1 });
    };
    (0..5000).for_each(|number| pay(&mut state, number));
    let (_, before) = taken(&mut state);
    (5000..5050).for_each(|number| pay(&mut state, number));
    let (_, after) = taken(&mut state);
    let new = after.iter().filter(|chunk| !before.contains(chunk)).count();
    assert!(before.len() > 50 && new <= 4, "{new} of {} chunks are new, for one in a hundred entities", after.len());
}

/// The backup of a shard with some data.
fn example() -> (ShardHead, Vec<(Bytes, usize)>) {
    let mut state = open(&disk());
    let pay = |purse| Step::Pay { purse, add: 3, keyed: true };
    live(&mut state, vec![pay(1), pay(2), Step::Task(1), Step::Tell(2)]);
    taken(&mut state)
}

#[test]
fn only_an_empty_shard_begins() {
    let (head, _) = example();
    let begin = Restore::Begin { cluster: CLUSTER, head };
    let mut used = open(&disk());
    live(&mut used, vec![Step::Pay { purse: 0, add: 1, keyed: false }]);
    assert_eq!(step(&mut used, BACKUP, begin.clone()), Outcome::Declined(Declined::NotEmpty));
    // Its number was assigned, so the shard is not new.
    let mut quiet = open(&disk());
    live(&mut quiet, vec![Step::Tell(0), Step::EndFirst]);
    assert_eq!(step(&mut quiet, BACKUP, begin.clone()), Outcome::Declined(Declined::NotEmpty));
    let mut read = open(&disk());
    assert_eq!(read.entity_writer().entity(&purse(1)).expect("readable").version, 0);
    assert_eq!(step(&mut read, BACKUP, begin), Outcome::Done, "asking is not using");
}

#[test]
fn only_the_item_of_format_6_begins_beside_the_feed() {
    let (head, _) = example();
    for entity_type in [keys::FEED_SETTINGS_TYPE, keys::CURSOR_TYPE] {
        let mut state = open(&disk());
        let event = keys::history(&EntityKey::unchecked(entity_type, "a"), 1);
        state.overlay.replicated().put(event, Bytes::new());
        let released = Restore::Begin { cluster: CLUSTER, head: head.clone() };
        assert_eq!(step(&mut state, BACKUP, released), Outcome::Declined(Declined::NotEmpty));
        let begin = Item::BeginRestore { backup: BACKUP, cluster: CLUSTER, head: head.clone() };
        assert_eq!(state.apply(begin).expect("it applies"), Outcome::Done);
    }
}

#[test]
fn nothing_else_is_done_while_it_is_restored() {
    let (head, chunks) = example();
    let mut state = open(&disk());
    let pay = change(&mut state, 0, vec![], Cause::Client, Some((1, true)));
    let steps = restore_of(&head, &chunks);
    for (at, wanted) in steps.iter().enumerate() {
        assert_eq!(step(&mut state, BACKUP, wanted.clone()), Outcome::Done);
        if at + 1 < steps.len() {
            assert!(matches!(apply_at(&mut state, 100 + at as u64 * 2, pay.clone()), Outcome::Refused { .. }));
            let forget = Item::ForgetKeys { before_ms: u64::MAX, limit: 100 };
            assert_eq!(apply_at(&mut state, 101 + at as u64 * 2, forget), Outcome::Done);
        }
    }
    assert!(state.answer(&purse(1), "k0").expect("readable").is_some(), "it was not forgotten");
    assert_eq!(apply_at(&mut state, 1000, pay), Outcome::Changed { version: 1 });
}

#[test]
fn steps_out_of_turn_are_declined_and_change_nothing() {
    let (head, chunks) = example();
    let all: Pairs = chunks.iter().flat_map(|(chunk, _)| decode_chunk(chunk).expect("a chunk")).collect();
    let chunks = [(encode_chunk(&all).expect("encodes"), all.len())];
    let mut state = open(&disk());
    let [begin, chunk, end, open_it] = <[Restore; 4]>::try_from(restore_of(&head, &chunks)).expect("one chunk");
    let declined = Outcome::Declined;
    for early in [&chunk, &end, &open_it] {
        assert_eq!(step(&mut state, BACKUP, early.clone()), declined(Declined::OutOfOrder));
    }
    assert_eq!(step(&mut state, BACKUP, begin.clone()), Outcome::Done);
    assert_eq!(step(&mut state, BACKUP, begin.clone()), Outcome::Done, "again");
    let Restore::Chunk { chunk: bytes, .. } = &chunk else { panic!("a chunk") };
    let late = Restore::Chunk { number: 1, chunk: bytes.clone() };
    assert_eq!(step(&mut state, BACKUP, late.clone()), declined(Declined::OutOfOrder), "one is missing");
    assert_eq!(step(&mut state, BACKUP, open_it.clone()), declined(Declined::OutOfOrder));
    assert_eq!(step(&mut state, BACKUP, end.clone()), declined(Declined::Damaged), "nothing is there");
    assert_eq!(step(&mut state, BackupId(6), chunk.clone()), declined(Declined::OtherBackup));
    for done in [&chunk, &chunk, &end, &end] {
        assert_eq!(step(&mut state, BACKUP, done.clone()), Outcome::Done);
    }
    assert_eq!(step(&mut state, BACKUP, late), declined(Declined::OutOfOrder), "it has ended");
    assert_eq!(step(&mut state, BACKUP, open_it.clone()), Outcome::Done);
    for done in [begin, chunk, end, open_it] {
        assert_eq!(step(&mut state, BACKUP, done), Outcome::Duplicate, "the whole backup again");
    }
    assert!(!state.restores.under_way() && state.restores.has_past());
    assert_eq!(state.outbox.len(), 2);
}

#[test]
fn what_no_replica_could_read_does_not_get_into_one() {
    let (head, chunks) = example();
    let all: Pairs = chunks.iter().flat_map(|(chunk, _)| decode_chunk(chunk).expect("a chunk")).collect();
    let kinds: std::collections::BTreeSet<u8> = all.iter().map(|(key, _)| key[0]).collect();
    assert!(kinds.len() >= 5, "{kinds:?}");
    let refused = |key: Vec<u8>, value: Bytes| {
        let good = all[0].clone();
        let chunk = encode_chunk(&vec![good, (key.clone(), value)]).expect("encodes");
        assert_eq!(validation::read_chunk(&head, &chunk), None, "{key:?}");
        // If such a chunk is in the log all the same, a replica stops before it applies a part of it.
        let mut state = open(&disk());
        let begin = Restore::Begin { cluster: CLUSTER, head: head.clone() };
        assert_eq!(step(&mut state, BACKUP, begin), Outcome::Done);
        let item = Item::Restore { backup: BACKUP, step: Restore::Chunk { number: 0, chunk } };
        assert!(state.apply(item).is_err(), "{key:?}");
        assert_eq!(rows(&state), []);
    };
    refused(keys::META.to_vec(), Bytes::new());
    // One more byte after an answer means that it is no rejection.
    for (key, value) in all.iter().filter(|(key, _)| key[0] != b'i') {
        refused(key.clone(), [value.as_ref(), &[0]].concat().into());
    }
    for kind in RANGES.iter().map(|(start, _)| start[0]).chain(*b"io") {
        refused(vec![kind], Bytes::new());
        refused(vec![kind, 0xff, 1], Bytes::from_static(&[0xff; 3]));
    }
    // A number that the shard will assign itself.
    let outgoing = all.iter().find(|(key, _)| key[0] == b'o').expect("an effect").1.clone();
    refused(keys::outbox(head.effects + 1).into_vec(), outgoing.clone());
    // Keys that are too short or too long.
    let (purse, event) = all.iter().find(|(key, _)| key[0] == b'h').cloned().expect("an event");
    let entity = &purse[..purse.len() - 8];
    for sequence in [&[0_u8; 8][..], &[0, 0, 0, 1], &[1; 16], b""] {
        refused([entity, sequence].concat(), event.clone());
    }
    let named = |id: &str| EntityKey { entity_type: "purse".into(), id: id.into() };
    for id in ["", "a/b", "a b", "\u{e9}"] {
        refused(keys::history(&named(id), 1).into_vec(), event.clone());
    }
    let long = Outgoing { from: named(&"x".repeat(10_000)), ..crate::replica::rows::decode(&outgoing).expect("one") };
    refused(keys::outbox(1).into_vec(), crate::replica::rows::encode(&long).expect("encodes").into());
}

#[test]
fn a_head_that_no_shard_could_go_on_from_does_not_begin() {
    let (head, _) = example();
    for head in [ShardHead { effects: u64::MAX, ..head.clone() }, ShardHead { timers: u64::MAX, ..head }] {
        let begin = Restore::Begin { cluster: CLUSTER, head };
        assert_eq!(step(&mut open(&disk()), BACKUP, begin), Outcome::Declined(Declined::NotEmpty));
    }
}

/// An entity whose state is much larger than its events.
struct Heavy;

impl Entity for Heavy {
    const TYPE: &'static str = "heavy";
    type State = String;
    type Command = ();
    type Event = u32;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &String, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(state: &mut String, bytes: &u32) {
        *state = "7".repeat(*bytes as usize);
    }
}

#[test]
fn a_replica_that_applies_everything_at_once_has_a_checkpoint_that_one_write_takes() {
    const EACH: u32 = 300 << 10;
    const COUNT: u32 = 230;
    let mut registry = Registry::default();
    registry.add_entity::<Heavy>();
    let registry = Arc::new(registry);
    let open =
        |storage: &Arc<dyn Storage>| AppliedState::open(storage.clone(), GROUP, registry.clone()).expect("opens");
    let heavy = |number: u32| EntityKey::new("heavy", format!("h{number}")).expect("a name");
    let mut original = open(&disk());
    for number in 0..COUNT {
        let events = vec![encode_event::<Heavy>(&EACH).expect("encodes")];
        let (key, cause, effects) = (heavy(number), Cause::Client, Vec::new());
        let chain = CausalChain::default();
        let paid = Change { key, base_version: 0, at_ms: 1, events, effects, cause, chain, answer: None };
        apply_at(&mut original, u64::from(number) + 1, Item::Change(paid));
        if number % 16 == 0 {
            checkpoint(&mut original);
        }
    }
    let (head, chunks) = taken(&mut original);
    assert!(chunks.len() > 20, "few states are folded in one step: {} chunks", chunks.len());
    let storage = disk();
    let mut restored = open(&storage);
    for wanted in restore_of(&head, &chunks) {
        assert_eq!(step(&mut restored, BACKUP, wanted), Outcome::Done);
    }
    assert!(u64::from(EACH) * u64::from(COUNT) > quorate_storage::WRITE_BYTES_MAX as u64);
    checkpoint(&mut restored);
    let mut restored = open(&storage);
    for number in [0, COUNT / 2, COUNT - 1] {
        let mut entities = restored.entity_writer();
        let entity = entities.entity(&heavy(number)).expect("readable");
        let bytes = entity.state.as_ref().and_then(|state| state.downcast_ref::<String>()).map(String::len);
        assert_eq!((entity.version, bytes), (1, Some(EACH as usize)), "kept or folded again");
    }
}

#[test]
fn a_restore_is_given_up_in_steps_and_leaves_an_empty_shard() {
    let (head, chunks) = example();
    let storage = disk();
    let mut state = open(&storage);
    let steps = restore_of(&head, &chunks);
    for wanted in &steps[..steps.len() - 1] {
        assert_eq!(step(&mut state, BACKUP, wanted.clone()), Outcome::Done);
    }
    checkpoint(&mut state);
    let clear = Restore::Clear { limit: 3 };
    assert_eq!(step(&mut state, BackupId(6), clear.clone()), Outcome::Done, "of another one");
    assert!(state.restores.under_way());
    let mut rounds = 0;
    while step(&mut state, BACKUP, clear.clone()) != Outcome::Done {
        rounds += 1;
        assert!(state.restores.under_way() && rounds < 50);
    }
    assert!(rounds >= 3, "three rows at a time");
    assert_eq!((rows(&state), state.outbox.len()), (Vec::new(), 0));
    checkpoint(&mut state);
    let mut state = open(&storage);
    assert_eq!((rows(&state), state.restores.under_way()), (Vec::new(), false));
    for wanted in steps {
        assert_eq!(step(&mut state, BackupId(6), wanted), Outcome::Done, "another one is put in");
    }
    assert_eq!(state.outbox.len(), 2);
}

#[test]
fn a_number_belongs_to_the_shard_that_gave_it() {
    let first = Origin { effects: 5, cluster: ClusterId(1), shard: ShardId(2), offset: 1 };
    let head = ShardHead { shard: ShardId(GROUP.0), term: 4, index: 9, effects: 8, timers: 2, origins: vec![first] };
    let mut state = open(&disk());
    assert_eq!(state.restores.origin_of(1), None);
    for wanted in restore_of(&head, &[]) {
        assert_eq!(step(&mut state, BACKUP, wanted), Outcome::Done);
    }
    let origins = [1, 5, 6, 8, 9].map(|number| state.restores.origin_of(number));
    let first = |number| Some((ClusterId(1), ShardId(2), number));
    let second = |number| Some((CLUSTER, ShardId(GROUP.0), number));
    assert_eq!(origins, [first(0), first(4), second(6), second(8), None]);
    live(&mut state, vec![Step::Tell(0)]);
    assert_eq!(state.outbox.keys().collect::<Vec<_>>(), [&9], "and the next one is this cluster's");

    // Divided anew, the numbers of each shard follow those of the shards before it.
    let other = ShardHead { shard: ShardId(4), effects: 3, origins: Vec::new(), ..head.clone() };
    let reshard = Reshard::new(state.registry.clone(), CLUSTER, &[other, head], 2);
    let mut state = open(&disk());
    for wanted in restore_of(&reshard.heads()[0], &[]) {
        assert_eq!(step(&mut state, BACKUP, wanted), Outcome::Done);
    }
    let origins = [1, 3, 4, 8, 9, 11, 12].map(|number| state.restores.origin_of(number));
    let other = |number| Some((CLUSTER, ShardId(4), number));
    assert_eq!(origins, [other(1), other(3), first(0), first(4), second(6), second(8), None]);
}
