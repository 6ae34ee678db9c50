use super::*;
use crate::{
    catalog::Layout,
    replica::{
        LogPlace, Registry,
        applied::{AppliedState, tests::checkpoint},
        entry::{Change, Item, KeyedAnswer, Outcome},
        lists::{IndexSet, IndexStep},
    },
    request::{CausalChain, Cause},
};
use proptest::{collection::vec, prelude::*};
use quorate_entity::{ClusterId, Context, Decision, Effect, Entity, EntityKey, GroupId, ShardId, encode_event};
use quorate_storage::MemoryStorage;
use std::{collections::BTreeMap, sync::Arc};

const MOVE: Move = Move {
    from: Layout { number: 0, shards: 1 },
    to: Layout { number: 1, shards: 3 },
    began_at_ms: 0,
    attempts: 0,
    is_sealing: false,
};

/// The text of its last event. It is long enough to be stored as a difference to the first one.
struct Note;

impl Entity for Note {
    const TYPE: &'static str = "note";
    const LISTS_VERSION: u16 = 1;
    type State = String;
    type Command = ();
    type Event = String;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &String, (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(state: &mut String, event: &String) {
        state.clone_from(event);
    }

    fn rows(state: &String) -> Vec<quorate_entity::Row> {
        vec![quorate_entity::Row::new("all", "n", 0), quorate_entity::Row::new("by", state[..1].to_owned(), 0)]
    }

    fn index_keys(_: &str, _: &str, state: &String) -> Vec<Vec<u8>> {
        vec![state.as_bytes()[..1].to_vec()]
    }
}

/// A parent with its children, and the part of an owner that connects them.
struct Family {
    parent: AppliedState,
    children: Vec<AppliedState>,
    reader: Reader,
    chunk: ChunkId,
    /// All chunks that were sent, each with its child.
    sent: Vec<(usize, Chunk)>,
}

fn open(storage: Arc<dyn quorate_storage::Storage>, group: GroupId) -> AppliedState {
    let mut registry = Registry::default();
    registry.add_entity::<Note>();
    AppliedState::open(storage, group, Arc::new(registry)).expect("opens")
}

fn restart(state: &mut AppliedState) {
    checkpoint(state);
    *state = open(state.overlay.storage().clone(), state.overlay.group());
}

/// Applies an item as an entry of its own.
fn apply(state: &mut AppliedState, item: Item) -> Outcome {
    state.begin(LogPlace { term: 1, index: state.next_index(), entry_hash: 0 });
    let outcome = state.apply(item).expect("applies");
    state.end().expect("ends");
    outcome
}

fn key(id: u8) -> EntityKey {
    EntityKey::new("note", format!("n:{id}")).expect("a valid id")
}

/// The rows that belong to entities, with their lists and indexes. The answers' places in the log are left out.
fn rows(state: &mut AppliedState) -> BTreeMap<String, Bytes> {
    state.settle().expect("settles");
    let all = state.overlay.scan(&[], keys::END, usize::MAX / 2).expect("readable").into_iter();
    let kept = all.filter(|(key, _)| b"dehilnostx".contains(&key[0]) || key.starts_with(b"q\x01"));
    kept.map(|(key, value)| (key.escape_ascii().to_string(), if key[0] == b'x' { Bytes::new() } else { value }))
        .collect()
}

impl Family {
    fn new() -> Self {
        let empty = |group| open(Arc::new(MemoryStorage::new()), group);
        let (parent, children) = (empty(GroupId(0)), MOVE.to.groups().map(empty).collect());
        let chunk = ChunkId { session: 1, number: 0 };
        Self { parent, children, reader: Reader::from(Position::default()), chunk, sent: Vec::new() }
    }

    fn step(&mut self, step: Step) {
        assert_eq!(apply(&mut self.parent, Item::Move(step)), Outcome::Done);
    }

    fn write(&mut self) -> Outcome {
        let change = self.change(1, 1, Vec::new());
        apply(&mut self.parent, change)
    }

    /// With a `text` from 100 on, it has several events. They share a row if that number is even.
    fn change(&mut self, id: u8, text: u8, mut effects: Vec<Effect>) -> Item {
        let count = usize::from(text / 100) + 1;
        if count > 1 && text.is_multiple_of(2) {
            effects.push(Effect::JoinEvents);
        }
        let (index, text) = (self.parent.next_index(), text.to_string().repeat(300));
        let answer = KeyedAnswer {
            idempotency_key: index.to_string(),
            fingerprint: [0; 16],
            reply: text.clone().into(),
            version: 0,
            expires_at_ms: index,
        };
        let change = Change {
            key: key(id),
            base_version: self.parent.entity_writer().entity(&key(id)).expect("readable").version,
            at_ms: index,
            events: vec![encode_event::<Note>(&text).expect("encodes"); count],
            effects,
            cause: Cause::Client,
            chain: CausalChain::default(),
            answer: Some(answer),
        };
        Item::Change(change)
    }

    /// One of the things that happen in a shard that serves.
    fn work(&mut self, kind: u8, id: u8, value: u8) {
        let effect = self.parent.outbox.keys().nth(usize::from(value) % 4).copied().unwrap_or_default();
        let letters = self.parent.letters.after(&self.parent.overlay, 0, 1).expect("readable");
        let letter = letters.first().map_or(0, |(number, _)| *number);
        let item = match kind {
            0 => self.change(id, value, Vec::new()),
            1 => self.change(id, value, vec![Effect::erase()]),
            2 => self.change(id, value, vec![Effect::forget_history()]),
            3 => self.change(id, value, vec![Effect::schedule::<Note>("t", value.into(), &())]),
            4 => self.change(id, value, vec![Effect::cancel_schedule("t"), Effect::tell::<Note>("n:0", &())]),
            5 => Item::EffectsDone(vec![effect]),
            6 => Item::GiveUp { number: effect, at_ms: 0, error: String::new(), pool: Default::default() },
            7 => Item::RetryDeadLetter { number: letter, at_ms: 0, answer: None },
            8 => Item::SetStopped { key: key(id), stopped: value.is_multiple_of(2), answer: None },
            9 => Item::ForgetKeys { before_ms: value.into(), limit: 3 },
            _ => {
                let (scope, list, definitions) = ("n".into(), "all".into(), vec!["first".into()]);
                let set = IndexSet { scope, list, version: 1, definitions };
                Item::Index(IndexStep::Set { entity_type: "note".into(), set })
            }
        };
        apply(&mut self.parent, item);
    }

    /// Sends the rows of one step. Returns `true` if the parent had no more.
    fn send(&mut self) -> bool {
        let mut rows = Vec::new();
        let is_complete = self.read(&mut rows);
        self.deliver(rows);
        is_complete
    }

    fn read(&mut self, rows: &mut Vec<Row>) -> bool {
        if self.reader.waits(&self.parent) {
            self.store_position();
        }
        self.take_step(rows)
    }

    /// One step of the scan or of the tracked keys. The parent may change while a scan has its pin.
    fn take_step(&mut self, rows: &mut Vec<Row>) -> bool {
        if self.reader.is_scanning() {
            self.reader.scan(rows).expect("readable");
            return false;
        }
        let is_last = self.reader.follow(&self.parent, rows).expect("readable");
        if is_last {
            self.reader.begin_scan(&mut self.parent).expect("readable");
        }
        is_last && self.reader.position().is_catching_up()
    }

    fn store_position(&mut self) {
        self.step(Step::Sent { layout: 1, position: self.reader.position().clone() });
    }

    /// Sends the rest of the present range, and does not store the position after it.
    fn send_range(&mut self) {
        self.send();
        while !self.reader.waits(&self.parent) {
            self.send();
        }
    }

    fn deliver(&mut self, rows: Vec<Row>) {
        self.chunk.number += 1;
        for (child, state) in self.children.iter_mut().enumerate() {
            let is_for_child = |row: &&Row| match Receiver::of(row).expect("readable") {
                Receiver::ShardOf(entity) => usize::from(ShardId::of(&entity.id, MOVE.to.shards).0) == child,
                Receiver::First => child == 0,
                Receiver::All => true,
            };
            let rows: Vec<Row> = rows.iter().filter(is_for_child).cloned().collect();
            let chunk = Chunk::new(self.chunk, &rows).expect("encodes");
            self.sent.push((child, chunk.clone()));
            apply(state, Item::Move(Step::Chunk(chunk)));
        }
    }

    fn change_owner(&mut self) {
        restart(&mut self.parent);
        self.reader = Reader::from(self.parent.moving.outflow.as_ref().expect("it tracks").position.clone());
        self.chunk = ChunkId { session: self.chunk.session + 1, number: 0 };
    }

    fn switch(&mut self) {
        self.step(Step::Seal { layout: 1, attempt: 1 });
        // A seal ends the session, and its reader with it.
        self.change_owner();
        while !self.send() {}
        self.deliver(self.parent.inheritance(MOVE, ClusterId(9)).expect("encodes"));
        for (child, late) in self.sent.clone().into_iter().step_by(2) {
            apply(&mut self.children[child], Item::Move(Step::Chunk(late)));
        }
        for child in &mut self.children {
            apply(child, Item::Move(Step::Open { at_ms: 7 }));
            restart(child);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, rng_seed: prop::test_runner::RngSeed::Fixed(53), ..Default::default() })]

    #[test]
    fn each_row_ends_in_one_child_with_its_last_value(
        before in vec((0..11_u8, 0..12_u8, any::<u8>()), 0..60),
        during in vec((0..22_u8, 0..12_u8, any::<u8>()), 0..200),
    ) {
        let mut family = Family::new();
        before.into_iter().for_each(|(kind, id, value)| family.work(kind, id, value));
        family.step(Step::Track(MOVE));
        for (kind, id, value) in during {
            match kind {
                0..11 => family.work(kind, id, value),
                11..16 => _ = family.send(),
                16 => family.store_position(),
                17 => family.change_owner(),
                18..20 => family.reader.end_scan(),
                _ => restart(&mut family.children[usize::from(id) % 3]),
            }
        }
        family.switch();
        let mut copied: Vec<_> = family.children.iter_mut().flat_map(rows).collect();
        copied.sort();
        prop_assert_eq!(copied, rows(&mut family.parent).into_iter().collect::<Vec<_>>());
    }
}

#[test]
fn rows_that_are_written_ahead_of_the_scan_are_sent_once() {
    let mut family = Family::new();
    family.step(Step::Track(MOVE));
    (0..12).for_each(|id| family.work(3, id, 1));
    let mut sent = Vec::new();
    while !family.read(&mut sent) {}
    let keys: BTreeSet<_> = sent.iter().map(|(key, _)| key).collect();
    // Each entity has an event, a record, an answer with its expiry, and a timer.
    assert_eq!((sent.len(), keys.len()), (12 * 5, 12 * 5));
}

#[test]
fn total_follows_the_rows_that_clients_add_and_delete_ahead_of_the_scan() {
    let mut family = Family::new();
    (10..50).for_each(|id| family.work(3, id, 1));
    family.step(Step::Track(MOVE));
    let mut count = RowCount::of(&mut family.parent).expect("readable").expect("the scan has not ended");
    // These come ahead of the scan, during the count.
    (50..80).for_each(|id| family.work(3, id, 1));
    let counted = std::iter::repeat_with(|| count.step().expect("readable")).flatten().next().expect("it ends");
    assert_eq!(counted + family.parent.overlay.rows_added(), 70 * 5);
    while family.reader.position().rows < 30 {
        family.send();
    }
    family.reader.end_scan();
    family.store_position();
    // New entities, further events, erasures and deleted histories, behind the scan and ahead of it.
    for (kind, id) in [(3, 1), (3, 90), (0, 10), (0, 70), (1, 11), (1, 71), (2, 12), (2, 72), (4, 73)] {
        family.work(0, id, 200);
        family.work(kind, id, 1);
    }
    let total = counted + family.parent.overlay.rows_added();
    while !family.send() {}
    assert_eq!(total, family.reader.position().rows.cast_signed());
}

#[test]
fn step_is_bounded_among_entities_without_events() {
    let mut family = Family::new();
    for id in 0..=u8::MAX {
        family.work(0, id, 1);
        if id < u8::MAX {
            family.parent.overlay.replicated().delete(keys::history(&key(id), 1));
        }
    }
    family.step(Step::Track(MOVE));
    let (mut records, mut is_complete) = (0, false);
    while !is_complete {
        let mut rows = Vec::new();
        is_complete = family.read(&mut rows);
        let in_step = rows.iter().filter(|(key, _)| RowKind::Entity.has(key)).count();
        assert!(in_step <= 128, "{in_step}");
        records += in_step;
    }
    assert_eq!(records, 256);
}

#[test]
fn a_row_that_only_a_former_owner_has_scanned_is_deleted() {
    let mut family = Family::new();
    family.work(3, 1, 1);
    family.step(Step::Track(MOVE));
    // The second range has the events.
    (0..2).for_each(|_| family.send_range());
    family.work(1, 1, 1);
    family.switch();
    let copied: BTreeMap<_, _> = family.children.iter_mut().flat_map(rows).collect();
    assert_eq!(copied, rows(&mut family.parent));
}

#[test]
fn the_scan_reads_no_range_whose_changes_are_not_tracked() {
    let mut family = Family::new();
    family.work(0, 1, 1);
    family.step(Step::Track(MOVE));
    let mut sent = Vec::new();
    (0..20).for_each(|_| assert!(!family.take_step(&mut sent)));
    assert_eq!(sent, []);
}

#[test]
fn timers_and_effects_that_end_before_the_scan_reaches_them_are_not_sent() {
    let mut family = Family::new();
    family.step(Step::Track(MOVE));
    family.send_range();
    family.store_position();
    [3, 4, 5].into_iter().for_each(|kind| family.work(kind, 1, 0));
    let mut sent = Vec::new();
    while !family.read(&mut sent) {}
    assert_eq!(sent.iter().map(|(key, _)| key[0]).collect::<BTreeSet<_>>(), BTreeSet::from(*b"ehix"));
}

#[test]
fn a_child_can_read_its_rows_after_their_first_event_is_replaced() {
    let mut family = Family::new();
    (0..2).for_each(|_| family.work(0, 1, 1));
    family.step(Step::Track(MOVE));
    // All rows share a checkpoint, which stores the record and the answers as differences.
    while !family.send() {}
    family.children.iter_mut().for_each(restart);
    [1, 0, 0].into_iter().for_each(|kind| family.work(kind, 1, 2));
    family.switch();
    let copied: BTreeMap<_, _> = family.children.iter_mut().flat_map(rows).collect();
    assert_eq!(copied, rows(&mut family.parent));
}

#[test]
fn a_sealed_parent_changes_nothing_until_that_attempt_is_aborted() {
    let mut family = Family::new();
    family.step(Step::Track(MOVE));
    family.step(Step::Seal { layout: 1, attempt: 2 });
    family.step(Step::Unseal { layout: 1, attempt: 1, at_ms: 5 });
    restart(&mut family.parent);
    assert_eq!(family.write(), Outcome::Refused { actual: 0 });
    family.step(Step::Unseal { layout: 1, attempt: 2, at_ms: 5 });
    family.step(Step::Seal { layout: 1, attempt: 2 });
    assert_eq!(family.write(), Outcome::Changed { version: 1 }, "a late seal is ignored");
}

#[test]
fn a_cancelled_move_leaves_no_row_behind() {
    let mut family = Family::new();
    family.step(Step::Track(MOVE));
    (0..300_u16).for_each(|number| family.work(0, number.to_le_bytes()[0], 1));
    family.step(Step::Seal { layout: 1, attempt: 1 });
    while family.parent.moving.is_under_way() {
        family.step(Step::Forget { layout: 1, at_ms: 5 });
        assert!(matches!(family.write(), Outcome::Changed { .. }));
    }
    assert_eq!(family.parent.overlay.scan_all(RowKind::TrackedKeys).expect("readable"), []);
    assert_eq!(family.parent.overlay.get(keys::OUTFLOW).expect("readable"), None);
}

#[test]
fn a_child_continues_the_numbers_of_its_parent_and_is_not_restored() {
    let mut family = Family::new();
    family.work(4, 1, 1);
    family.step(Step::Track(MOVE));
    family.switch();
    for child in &family.children {
        assert_eq!(child.meta.next_effect, family.parent.meta.next_effect);
        assert_eq!(child.restores.origin_of(2), Some((ClusterId(9), ShardId(0), 2)));
        assert_eq!(child.restores.origin_of(3), None);
        assert!(!child.restores.has_past());
    }
}
