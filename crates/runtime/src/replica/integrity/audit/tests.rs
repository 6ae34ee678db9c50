use super::*;
use crate::{
    replica::{
        Registry,
        applied::tests::checkpoint,
        entry::{Change, Item},
        observed_storage::ObservedStorage,
    },
    request::{CausalChain, Cause},
};
use quorate_entity::{Context, Decision, Entity, GroupId, encode_event};
use rand::{SeedableRng as _, rngs::StdRng};
use std::{
    collections::BTreeSet,
    sync::{Arc, mpsc},
    time::Duration,
};

/// Every state violates its invariants, so the frozen entities are those that were checked.
struct Cracked;

impl Entity for Cracked {
    const TYPE: &'static str = "cracked";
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

    fn check(_: &String) -> Result<(), String> {
        Err("it is cracked".into())
    }
}

fn open(storage: &Arc<ObservedStorage>) -> ShardMachine {
    let mut registry = Registry::default();
    registry.add_entity::<Cracked>();
    ShardMachine::open(GroupId(3), storage.clone(), Arc::new(registry), 100).unwrap()
}

fn store_with(entities: usize, bytes: usize) -> Arc<ObservedStorage> {
    let storage = ObservedStorage::new();
    open(&storage).look_mut(|state| {
        for number in 0..entities {
            let key = EntityKey::new(Cracked::TYPE, format!("order-2027-{number:03}")).unwrap();
            let events = vec![encode_event::<Cracked>(&"x".repeat(bytes)).unwrap()];
            let (cause, chain, effects) = (Cause::Client, CausalChain::default(), Vec::new());
            let change = Change { key, base_version: 0, at_ms: 1, events, effects, cause, chain, answer: None };
            state.apply(Item::Change(change)).unwrap();
        }
        checkpoint(state);
    });
    storage
}

#[test]
fn sweep_reaches_all_entities_from_its_random_start() {
    let machine = open(&store_with(300, 1));
    (0..2).for_each(|_| machine.audit_stored(usize::MAX).unwrap());
    assert_eq!(machine.frozen_count(), 300);
}

#[test]
fn starts_spread_over_all_entities_and_read_few_of_them() {
    let storage = store_with(300, 1);
    let rows = open(&storage).look(|state| state.overlay.without_changes());
    let mut rng = StdRng::seed_from_u64(92);
    storage.scans.lock().clear();
    let starts: BTreeSet<_> = (0..300).map(|_| random_key(&rows, RowKind::Entity, &mut rng).unwrap()).collect();
    assert!(starts.len() > 160, "{}", starts.len());
    assert!(storage.scans.lock().len() < 300 * 60);
}

#[test]
fn replica_that_restarts_often_reaches_more_than_its_first_entities() {
    let storage = store_with(300, 1);
    let mut checked = BTreeSet::new();
    for _ in 0..100 {
        let machine = open(&storage);
        machine.audit_stored(1).unwrap();
        checked.extend(machine.frozen().into_iter().map(|broken| broken.entity));
    }
    assert!(checked.len() > 50, "{}", checked.len());
}

#[test]
fn sweep_of_large_entities_stops_at_its_limit_of_bytes() {
    let machine = open(&store_with(40, SWEEP_BYTES_MAX / 4));
    *machine.auditor().sweep.lock() = Some(Scan::from(RowKind::Entity.prefix()));
    machine.audit_stored(128).unwrap();
    assert_eq!(machine.frozen_count(), 4);
}

#[test]
fn sweep_scans_the_store_without_the_lock() {
    let storage = store_with(3, 1);
    let (machine, (locked, lock)) = (open(&storage), mpsc::channel());
    let other = machine.clone();
    *storage.before_scan.lock() = Some(Box::new(move || {
        std::thread::spawn(move || locked.send(other.dirty_bytes()));
        lock.recv_timeout(Duration::from_secs(60)).expect("another thread gets the lock");
    }));
    machine.audit_stored(1).unwrap();
    assert!(storage.before_scan.lock().is_none());
}
