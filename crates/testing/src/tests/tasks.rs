//! Attempts of jobs, and their faults.

use super::{assert_contains, failure_of, robot::*};
use crate::{TaskFaults, World, explore};
use quorate_entity::{Retry, TimedTask};
use quorate_runtime::replica::{TaskContext, TaskError, TaskQueue};
use std::{cell::RefCell, collections::BTreeSet, rc::Rc, time::Duration};

type Calls = Rc<RefCell<Vec<TaskContext>>>;

/// A world whose handler `mail` succeeds, and the calls of that handler.
fn with_handler(seed: u64, faults: TaskFaults) -> (World, Calls) {
    let calls = Calls::default();
    let seen = calls.clone();
    let handler = move |context: TaskContext, to: String| {
        seen.borrow_mut().push(context);
        Ok(to)
    };
    (world(seed).task_faults(faults).task_handler("mail", handler), calls)
}

#[test]
fn some_tasks_fail_or_run_twice_and_each_reports_once() {
    let (mut failed, mut repeated) = (0, 0);
    for seed in 0..100 {
        let (mut world, calls) = with_handler(seed, TaskFaults::default());
        ask(&mut world, "a", [run(mail())]);
        world.run_until_idle();
        let (calls, notes) = (calls.borrow(), world.state::<Robot>("a"));
        assert!(notes.len() == 1 && notes[0].starts_with("Ok(\"ada\")"), "{notes:?}");
        assert!(calls.iter().all(|call| call.idempotency_key == calls[0].idempotency_key));
        failed += usize::from(calls[0].attempt > 1);
        repeated += usize::from(calls.len() > 1);
    }
    assert!(failed > 0 && repeated > 0, "{failed} failed, {repeated} ran twice");
}

#[test]
fn without_faults_each_task_runs_once_with_a_key_of_its_own() {
    let (mut world, calls) = with_handler(0, TaskFaults::None);
    ask(&mut world, "a", vec![run(mail()); 50]);
    world.settle();
    let keys: BTreeSet<_> = calls.borrow().iter().map(|call| call.idempotency_key.clone()).collect();
    assert_eq!((calls.borrow().len(), keys.len(), world.version::<Robot>("a")), (50, 50, 50));
}

#[test]
fn transient_faults_spare_the_last_attempt() {
    explore(0..50, |seed| {
        let (mut world, _) = with_handler(seed, TaskFaults::Transient);
        let once = mail().retry(Retry { attempts_max: 1, ..Retry::default() });
        ask(&mut world, "a", [run(once), run(mail().deadline_ms(World::START_MS + 1))]);
        world.settle();
        assert_eq!(world.state::<Robot>("a"), ["Ok(\"ada\") after 1"; 2]);
    });
}

#[test]
fn permanent_faults_leave_dead_letters_that_a_retry_completes() {
    let (mut world, _) = with_handler(0, TaskFaults::Permanent);
    ask(&mut world, "a", vec![run(mail()); 50]);
    world.run_until_idle();
    let count =
        |world: &World, kind| world.state::<Robot>("a").iter().filter(|note| note.starts_with::<&str>(kind)).count();
    assert!(!world.dead_letters().is_empty());
    assert_eq!(count(&world, "Err"), world.dead_letters().len());
    world.retry_dead_letters();
    world.run_until_idle();
    assert_eq!((count(&world, "Ok"), world.dead_letters().len()), (50, 0));
}

#[test]
fn a_task_starts_at_its_time_and_ends_at_the_deadline_of_its_queue() {
    let queue = TaskQueue { deadline: Some(Duration::from_secs(62)), ..TaskQueue::default() };
    let away = |_: TaskContext, _: String| Err::<(), _>(TaskError::Retry("away".into()));
    let mut world = world(0).task_faults(TaskFaults::None).task_queue("mail", queue).task_handler("mail", away);
    ask(&mut world, "a", [run(mail().run_at_ms(World::START_MS + 60_000))]);
    world.advance(Duration::from_secs(59));
    assert!(!world.steps().contains("attempt 1"));
    world.advance(Duration::from_secs(3));
    assert_eq!(world.dead_letters()[0].error, "not done by its deadline; the last attempt: away");
}

#[test]
fn an_entity_learns_that_its_dead_letter_is_discarded() {
    let mut world = world(0);
    ask(&mut world, "a", [run(TimedTask::new("fax", "unwanted", ()))]);
    world.run_until_idle();
    world.discard_dead_letters();
    world.settle();
    assert_eq!(world.state::<Robot>("a"), ["fax discarded"]);
}

#[test]
fn a_payload_that_its_handler_cannot_decode_fails() {
    let failure = failure_of(|| {
        let mut world = world(0).task_handler("mail", |_, number: u64| Ok(number));
        ask(&mut world, "a", [run(mail())]);
        world.run_until_idle();
    });
    assert_contains(&failure, "the payload or the output of the task `mail` of robot/a cannot be decoded");
}
