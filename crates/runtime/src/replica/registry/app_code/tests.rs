use super::*;
use futures::FutureExt as _;
use std::sync::mpsc;

const PATIENCE: Duration = Duration::from_secs(60);

fn entity() -> EntityKey {
    EntityKey::new("probe", "a").expect("a valid id")
}

fn is_in_place(call: &Call<'_>) -> bool {
    matches!(call.0, Way::InPlace(..))
}

/// A runner without a watchdog, whose code has passed its trial.
async fn trusting(code: &Code) -> AppCode {
    let app_code = AppCode(Some(Shared::new(1, Handle::current())));
    for _ in 0..TRIAL_CALLS {
        assert!(!is_in_place(&app_code.begin(code, &entity()).await));
    }
    app_code
}

fn shared(app_code: &AppCode) -> &Shared {
    app_code.0.as_deref().expect("a multi-thread runner")
}

#[tokio::test]
async fn fast_code_runs_in_place_while_a_worker_stays_free() {
    let (code, entity) = (Code::Decide("probe".into()), entity());
    let app_code = trusting(&code).await;
    let first = app_code.begin(&code, &entity).await;
    assert!(is_in_place(&first));
    let mut second = pin!(app_code.begin(&code, &entity));
    assert!(futures::poll!(&mut second).is_pending());
    drop(first);
    assert!(second.now_or_never().is_some_and(|call| is_in_place(&call)));
}

#[tokio::test]
async fn calls_that_wait_behind_a_blocked_one_are_handed_off() {
    let (code, other, entity) = (Code::Decide("probe".into()), Code::Handler("mail".into()), entity());
    let app_code = trusting(&code).await;
    let record = Record { calls_to_hand_off: 0, threads: Arc::new(Semaphore::new(3)) };
    shared(&app_code).state.lock().records.insert(other.clone(), record);
    let _blocks = app_code.begin(&code, &entity).await;
    let mut waiting = futures::future::join_all((0..3).map(|_| app_code.begin(&other, &entity)));
    assert!(futures::poll!(&mut waiting).is_pending());
    for _ in 0..BLOCKING_TICKS {
        shared(&app_code).state.lock().tick();
    }
    shared(&app_code).wake_others();
    assert!(!tokio::time::timeout(PATIENCE, waiting).await.expect("all begin").iter().any(is_in_place));
}

#[tokio::test]
async fn calls_after_a_long_one_are_handed_off_until_the_code_is_fast_again() {
    let (code, entity) = (Code::Handler("mail".into()), entity());
    let app_code = trusting(&code).await;
    app_code.begin(&code, &entity).await.run(|| std::thread::sleep(LONG_CALL));
    for _ in 0..CALLS_AFTER_LONG {
        assert!(!is_in_place(&app_code.begin(&code, &entity).await));
    }
    assert!(is_in_place(&app_code.begin(&code, &entity).await));
}

#[tokio::test]
async fn code_that_has_blocked_is_reported_once_and_handed_off() {
    let (code, entity) = (Code::Decide("probe".into()), entity());
    let app_code = trusting(&code).await;
    let call = app_code.begin(&code, &entity).await;
    let ticks: Vec<_> = (0..8).map(|_| shared(&app_code).state.lock().tick()).collect();
    assert!(!ticks[0].0 && ticks[1..].iter().all(|(is_blocked, _)| *is_blocked));
    assert_eq!(ticks.iter().map(|(_, slow)| slow.len()).collect::<Vec<_>>(), [0, 0, 0, 0, 0, 1, 0, 0]);
    drop(call);
    assert!(!is_in_place(&app_code.begin(&code, &entity).await));
}

#[tokio::test]
async fn handed_off_call_that_waits_for_a_processor_causes_no_further_hand_off() {
    let (code, entity) = (Code::Decide("probe".into()), entity());
    let app_code = trusting(&code).await;
    shared(&app_code).state.lock().records.get_mut(&code).expect("known code").calls_to_hand_off = 1;
    let waits = app_code.begin(&code, &entity).await;
    assert!(!is_in_place(&waits));
    for _ in 0..=SLOW_TICKS {
        shared(&app_code).state.lock().tick();
    }
    let next = app_code.begin(&code, &entity).await;
    assert!(is_in_place(&next));
    assert!(app_code.begin(&code, &entity).now_or_never().is_none(), "it waits for the worker");
}

#[tokio::test]
async fn blocked_code_takes_a_limited_number_of_threads() {
    let (code, other, entity) = (Code::Rebuild("probe".into()), Code::Handler("mail".into()), entity());
    let app_code = trusting(&code).await;
    let mut calls = Vec::new();
    for _ in 0..HANDED_OFF_MAX {
        calls.push(app_code.begin(&code, &entity).await);
    }
    tokio::task::yield_now().await;
    assert!(app_code.begin(&code, &entity).now_or_never().is_none());
    assert!(app_code.begin(&other, &entity).now_or_never().is_some());
    calls.pop();
    assert!(app_code.begin(&code, &entity).now_or_never().is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_that_blocks_in_place_traps_neither_a_woken_task_nor_one_that_has_yielded() {
    let (code, app_code) = (Code::Decide("probe".into()), AppCode::current());
    let record = Record { calls_to_hand_off: 0, threads: Arc::new(Semaphore::new(1)) };
    shared(&app_code).state.lock().records.insert(code.clone(), record);
    let (woken, yielded) = (mpsc::channel(), mpsc::channel());
    let ((send_woken, woken), (send_yielded, yielded)) = (woken, yielded);
    let blocking = async move {
        let entity = entity();
        tokio::spawn(async move { send_woken.send(()) });
        let call = app_code.begin(&code, &entity).await;
        call.release_woken_task();
        (is_in_place(&call), call.run(move || (woken.recv_timeout(PATIENCE), yielded.recv_timeout(PATIENCE))))
    };
    let yielding = tokio::spawn(async move {
        // It runs next, on this thread.
        let blocking = tokio::spawn(blocking);
        quorate_net::yielding::yield_now().await;
        send_yielded.send(()).expect("the call waits");
        blocking.await.expect("no panic")
    });
    assert_eq!(yielding.await.expect("no panic"), (true, (Ok(()), Ok(()))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn code_that_has_blocked_under_the_lock_is_reported_and_then_leaves_the_worker_free() {
    let entity = EntityKey::new("blocks_under_lock", "a").expect("a valid id");
    let calls = async move {
        let (runtime, mut slow) = (Handle::current().id(), Vec::new());
        let ticks = || (0..8).filter(|_| under_lock::tick(runtime, &mut slow)).count();
        assert_eq!(under_lock::run(Code::Rows, &entity, ticks), 7);
        assert!(slow == [(Code::Rows(entity.entity_type.clone()), entity.clone())]);
        assert!(!under_lock::tick(runtime, &mut slow), "the call has ended");
        let (send, other_task) = mpsc::channel();
        tokio::spawn(async move { send.send(()) });
        under_lock::run(Code::Rows, &entity, move || other_task.recv_timeout(PATIENCE))
    };
    assert_eq!(tokio::spawn(calls).await.expect("no panic"), Ok(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn work_of_a_local_set_runs_in_place() {
    let local = tokio::task::LocalSet::new();
    let task = local.spawn_local(async { hand_off(|| 7) });
    assert_eq!(local.run_until(task).await.expect("no panic"), 7);
}

#[test]
fn only_a_slow_call_in_place_causes_many_hand_offs() {
    let code = || Code::Evolve("order".into());
    let after = |ticks, is_in_place| Running { code: code(), entity: entity(), ticks, is_in_place }.hand_offs();
    assert_eq!([after(2, true), after(6, true), after(6, false)], [100, 10_000, 100]);
}
