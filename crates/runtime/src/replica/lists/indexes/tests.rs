use super::*;
use crate::{
    replica::{
        Registry,
        applied::{AppliedState, tests::checkpoint},
        entry::{Change, Item},
    },
    request::{CausalChain, Cause},
};
use proptest::{collection::vec, prelude::*};
use quorate_entity::{Context, Decision, Effect, Entity, GroupId, Row, encode_event};
use quorate_storage::{MemoryStorage, Storage};
use std::sync::Arc;

/// A number. The index `n` has its remainders of the divisions by `n` and by `n + 1`.
struct Number;

impl Entity for Number {
    const TYPE: &'static str = "number";
    const LISTS_VERSION: u16 = 1;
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

    fn rows(_: &u8) -> Vec<Row> {
        vec![Row::new("all", "n", 0)]
    }

    fn index_keys(definition: &str, _: &str, state: &u8) -> Vec<Vec<u8>> {
        let divisor: u8 = definition.parse().expect("a number");
        vec![vec![state % divisor], vec![state % (divisor + 1)]]
    }
}

/// A replica, and the numbers that it should have.
struct Bench {
    state: AppliedState,
    numbers: BTreeMap<String, u8>,
}

fn open(storage: Arc<dyn Storage>) -> AppliedState {
    let mut registry = Registry::default();
    registry.add_entity::<Number>();
    AppliedState::open(storage, GroupId(3), Arc::new(registry)).expect("opens")
}

impl Bench {
    /// It has more entities than two steps add.
    fn new() -> Self {
        let mut bench = Self { state: open(Arc::new(MemoryStorage::new())), numbers: BTreeMap::new() };
        (0..600).for_each(|id| bench.write(id, Some(id.to_le_bytes()[0])));
        bench
    }

    /// `None` erases the entity.
    fn write(&mut self, id: u16, number: Option<u8>) {
        let id = format!("n:{id}");
        let key = EntityKey::new("number", id.as_str()).expect("a valid id");
        let change = Change {
            base_version: self.state.entity_writer().entity(&key).expect("readable").version,
            key,
            at_ms: 1,
            events: number.iter().map(|number| encode_event::<Number>(number).expect("encodes")).collect(),
            effects: if number.is_some() { Vec::new() } else { vec![Effect::erase()] },
            cause: Cause::Client,
            chain: CausalChain::default(),
            answer: None,
        };
        self.state.apply(Item::Change(change)).expect("applies");
        self.numbers.remove(&id);
        self.numbers.extend(number.map(|number| (id, number)));
    }

    fn set(&mut self, version: u64, divisors: &[u8]) {
        let definitions = divisors.iter().map(u8::to_string).collect();
        let set = IndexSet { scope: "n".into(), list: "all".into(), version, definitions };
        self.state.apply(Item::Index(IndexStep::Set { entity_type: "number".into(), set })).expect("applies");
    }

    /// Returns `false` if there was nothing to do.
    fn step(&mut self) -> bool {
        let step = self.state.indexes.next_steps().pop();
        step.map(|step| self.state.apply(Item::Index(step)).expect("applies")).is_some()
    }

    fn restart(&mut self) {
        checkpoint(&mut self.state);
        self.state = open(self.state.overlay.storage().clone());
    }

    fn assert_rows(&self, divisors: &BTreeSet<u8>) {
        let mut expected = BTreeSet::new();
        for divisor in divisors {
            let scope = &self.state.indexes.0[&scope_key("number", "n")];
            let index = scope.indexes.iter().find(|index| index.definition == divisor.to_string()).expect("declared");
            for (id, number) in &self.numbers {
                let keys = Number::index_keys(&index.definition, id, number).into_iter();
                expected.extend(keys.map(|key| [scope.prefix(index), key, id.clone().into_bytes()].concat()));
            }
        }
        let rows = self.state.overlay.scan(ROWS, b"r", 100_000).expect("readable");
        assert_eq!(rows.into_iter().map(|(row, _)| row).collect::<BTreeSet<_>>(), expected);
    }
}

#[test]
fn index_is_unreadable_until_it_is_built_and_an_older_set_is_ignored() {
    let mut bench = Bench::new();
    let first = |bench: &Bench| {
        let rows =
            bench.state.indexes.scan(&bench.state.overlay, ("number", "n", "3"), [].as_slice()..[9].as_slice(), 1);
        rows.expect("readable").map(|rows| rows[0].position.clone())
    };
    bench.set(2, &[3]);
    for _ in 0..2 {
        assert_eq!(first(&bench), None);
        bench.restart();
        assert!(bench.step());
    }
    bench.set(1, &[]);
    assert_eq!(first(&bench), Some(b"\0n:0".to_vec()));
    bench.set(3, &[]);
    while bench.step() {}
    bench.restart();
    bench.set(2, &[3]);
    assert_eq!((first(&bench), bench.state.indexes.scopes()), (None, 0));
    bench.assert_rows(&BTreeSet::new());
}

#[derive(Debug, Clone)]
enum Action {
    Write(u16, Option<u8>),
    Set(Vec<u8>),
    Step,
    Restart,
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        8 => (0..14_u16, any::<Option<u8>>()).prop_map(|(id, number)| Action::Write(id * 50, number)),
        1 => vec(2..5_u8, 0..3).prop_map(Action::Set),
        2 => Just(Action::Step),
        1 => Just(Action::Restart),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]
    #[test]
    fn rows_match_the_entities_after_any_order_of_writes_steps_and_restarts(actions in vec(action(), 20..80)) {
        let (mut bench, mut declared) = (Bench::new(), BTreeSet::from([2]));
        bench.set(1, &[2]);
        for (version, action) in (2..).zip(actions) {
            match action {
                Action::Write(id, number) => bench.write(id, number),
                Action::Set(divisors) => {
                    bench.set(version, &divisors);
                    declared = divisors.into_iter().collect();
                }
                Action::Step => _ = bench.step(),
                Action::Restart => bench.restart(),
            }
        }
        while bench.step() {}
        bench.assert_rows(&declared);
    }
}
