//! The task as a pure state machine.

use super::{
    rows::{DUE, READY, RUNNING, UNIQUE},
    *,
};
use proptest::{collection::vec, prelude::*};
use quorate_entity::Retry;

const ID: &str = "tsk_mail.0123456789";
const RETENTION_MS: u64 = 5000;

/// One task, and the time.
struct Bench {
    state: State,
    version: u64,
    now_ms: u64,
    effects: Vec<Effect>,
}

fn spec(change: impl FnOnce(&mut Spec)) -> Spec {
    let retry = Retry { attempts_max: 3, backoff_min_ms: 100, backoff_max_ms: 1000, attempt_timeout_ms: 0 };
    let mut spec = Spec {
        queue: "mail".into(),
        payload: JsonText::from_checked("1"),
        priority: 0,
        sequence: 7,
        unique_key: None,
        run_at_ms: 0,
        deadline_ms: None,
        policy: Policy { retry, retention_ms: RETENTION_MS },
        requested_by: None,
        created_at_ms: 0,
    };
    change(&mut spec);
    spec
}

impl Bench {
    fn with(change: impl FnOnce(&mut Spec)) -> Self {
        let mut bench = Self { state: State::default(), version: 0, now_ms: 1000, effects: Vec::new() };
        bench.ask(Command::Create(Box::new(spec(change)))).expect("a new task");
        bench
    }

    fn ask(&mut self, command: Command) -> Result<Reply, Rejection> {
        let context = Context { id: ID, version: self.version, now_ms: self.now_ms, random: 1 << 63 | self.version };
        match Task::decide(&self.state, command, &context) {
            Decision::Reject(rejection) => Err(rejection),
            Decision::Accept { events, effects, reply } => {
                events.iter().for_each(|event| Task::evolve(&mut self.state, event));
                self.version += events.len() as u64;
                if effects.contains(&Effect::Erase) {
                    (self.state, self.version) = (State::default(), 0);
                }
                self.effects = effects;
                Ok(reply)
            }
        }
    }

    fn lease(&mut self) -> Lease {
        match self.ask(Command::Lease { worker: "w".into(), lease_ms: 100 }) {
            Ok(Reply::Leased(lease)) => lease,
            other => panic!("no lease: {other:?}"),
        }
    }

    fn start(&mut self, worker: &str) -> u64 {
        match self.ask(Command::Start { worker: worker.into(), lease_ms: 100, request: None }) {
            Ok(Reply::Leased(lease)) => lease.token,
            other => panic!("no lease: {other:?}"),
        }
    }

    fn fail(&mut self, token: u64) -> Result<Reply, Rejection> {
        self.ask(Command::Fail { token, error: "no".into(), retry: true, delay_ms: None })
    }

    fn wake_at(&mut self, now_ms: u64) {
        self.now_ms = now_ms;
        self.ask(Command::Wake).expect("a wake is never refused");
    }

    fn rows(&self, list: &str) -> Vec<u64> {
        Task::rows(&self.state).into_iter().filter(|row| row.list == list).map(|row| row.order).collect()
    }

    fn status(&self) -> Status {
        self.state.status()
    }
}

#[test]
fn a_task_goes_from_its_queue_to_a_worker_and_succeeds() {
    let mut task = Bench::with(|_| {});
    assert_eq!((task.status(), task.rows(READY).len(), task.rows(DUE)), (Status::Queued, 1, vec![]));
    let lease = task.lease();
    assert_eq!((lease.attempt, lease.until_ms, task.rows(DUE)), (1, 1100, vec![1100]));
    assert_eq!((task.status(), task.rows(READY).len(), task.rows(RUNNING).len()), (Status::Running, 0, 1));
    assert_eq!(task.ask(Command::Lease { worker: "v".into(), lease_ms: 1 }), Err(Rejection::NotReady));
    let complete = || Command::Complete { token: lease.token, result: Some(JsonText::from_checked("2")) };
    task.ask(complete()).expect("its worker");
    assert_eq!((task.status(), task.rows(DUE)), (Status::Succeeded, vec![1000 + RETENTION_MS]));
    task.now_ms = 3000;
    task.ask(complete()).expect("the same worker again, after its lease");
    assert_eq!(
        task.ask(Command::Complete { token: 1, result: None }),
        Err(Rejection::LeaseLost { status: Status::Succeeded })
    );
    task.wake_at(1000 + RETENTION_MS);
    assert_eq!(task.ask(Command::Cancel), Err(Rejection::NotFound), "it is deleted");
}

#[test]
fn a_failed_attempt_waits_and_the_last_one_leaves_a_dead_letter() {
    let mut task = Bench::with(|_| {});
    for attempt in 1..=3 {
        let lease = task.lease();
        assert_eq!(lease.attempt, attempt);
        task.fail(lease.token).expect("its worker");
        task.fail(lease.token).expect("again, because the answer was lost");
        assert!(task.effects.is_empty(), "and that changes nothing");
        if attempt < 3 {
            assert_eq!(task.status(), Status::Queued);
            let [due] = task.rows(DUE)[..] else { panic!("it waits") };
            assert!((50..=300).contains(&(due - task.now_ms)), "{due}");
            task.wake_at(due - 1);
            assert!(task.rows(READY).is_empty());
            task.wake_at(due);
        }
    }
    assert_eq!((task.status(), task.state.last_error.as_deref()), (Status::Failed, Some("no")));
    task.ask(Command::Retry).expect("an operator retries it");
    assert_eq!((task.status(), task.lease().attempt), (Status::Queued, 1));
}

#[test]
fn a_task_that_is_given_up_is_a_dead_letter_unless_an_entity_asked_for_it() {
    for (requested_by, letters) in [(None, 1), (Some("guest/ada".to_owned()), 0)] {
        let mut task = Bench::with(|spec| spec.requested_by = requested_by);
        let token = task.lease().token;
        task.ask(Command::Fail { token, error: "never".into(), retry: false, delay_ms: None }).expect("its worker");
        let found =
            task.effects.iter().filter(|effect| matches!(effect, Effect::DeadLetter { attempts: 1, .. })).count();
        assert_eq!((task.status(), found), (Status::Failed, letters));
    }
}

#[test]
fn a_lease_that_has_run_out_is_lost_when_the_task_is_woken() {
    let mut task = Bench::with(|_| {});
    let lost = task.lease();
    task.wake_at(lost.until_ms);
    let refused = Err(Rejection::LeaseLost { status: Status::Queued });
    assert_eq!(task.ask(Command::Complete { token: lost.token, result: None }), refused);
    assert_eq!(task.ask(Command::Extend { token: lost.token, lease_ms: 100 }), refused);
    assert_eq!((task.status(), task.rows(READY).len()), (Status::Queued, 1));
    let next = task.lease();
    assert_eq!((next.attempt, next.token == lost.token), (2, false));
    assert_eq!(task.fail(lost.token), Err(Rejection::LeaseLost { status: Status::Running }));
    task.ask(Command::Extend { token: next.token, lease_ms: 1000 }).expect("it is in time");
    task.wake_at(next.until_ms);
    assert_eq!((task.status(), task.rows(DUE)), (Status::Running, vec![lost.until_ms + 1000]));
}

#[test]
fn a_report_after_an_outage_counts_unless_the_deadline_has_passed() {
    for (deadline_ms, status) in [(None, Status::Succeeded), (Some(50_000), Status::Failed)] {
        let mut task = Bench::with(|spec| (spec.policy.retry.attempts_max, spec.deadline_ms) = (1, deadline_ms));
        let token = task.lease().token;
        task.now_ms = 50_000;
        assert_eq!(task.state.at(task.now_ms).state.status() == Status::Running, deadline_ms.is_none());
        assert_eq!(task.ask(Command::Complete { token, result: None }).is_ok(), deadline_ms.is_none());
        assert_eq!(task.state.at(task.now_ms).state.status(), status);
    }
}

#[test]
fn a_lease_that_nobody_received_is_no_attempt() {
    let mut task = Bench::with(|_| {});
    let token = task.lease().token;
    task.ask(Command::Release { token }).expect("the dispatcher");
    assert_eq!((task.status(), task.state.attempts, task.lease().attempt), (Status::Queued, 0, 1));
}

#[test]
fn a_deadline_ends_a_task_wherever_it_is() {
    let late = |spec: &mut Spec| spec.deadline_ms = Some(1050);
    let mut queued = Bench::with(late);
    queued.wake_at(1050);
    let mut scheduled = Bench::with(|spec| (spec.run_at_ms, spec.deadline_ms) = (9999, Some(1050)));
    assert_eq!((scheduled.status(), scheduled.rows(DUE)), (Status::Scheduled, vec![1050]));
    scheduled.wake_at(1050);
    let mut running = Bench::with(late);
    assert_eq!(running.lease().until_ms, 1050, "no attempt goes on after it");
    running.wake_at(1050);
    let mut failed = Bench::with(late);
    let token = failed.lease().token;
    failed.ask(Command::Fail { token, error: "no".into(), retry: true, delay_ms: Some(60) }).expect("its worker");
    for task in [queued, scheduled, running, failed] {
        assert_eq!(task.status(), Status::Failed);
    }
}

#[test]
fn a_task_can_be_cancelled_until_it_has_ended() {
    let mut task = Bench::with(|spec| spec.unique_key = Some("k".into()));
    let token = task.lease().token;
    assert_eq!(task.rows(UNIQUE).len(), 1);
    task.ask(Command::Cancel).expect("it runs");
    task.ask(Command::Cancel).expect("again");
    assert_eq!((task.status(), task.rows(UNIQUE).len()), (Status::Cancelled, 0), "its key is free");
    let complete = Command::Complete { token, result: None };
    assert_eq!(task.ask(complete), Err(Rejection::LeaseLost { status: Status::Cancelled }));
    let mut done = Bench::with(|_| {});
    let token = done.lease().token;
    done.ask(Command::Complete { token, result: None }).expect("its worker");
    assert_eq!(done.ask(Command::Cancel), Err(Rejection::Ended { status: Status::Succeeded }));
}

#[test]
fn a_queue_is_sorted_by_priority_and_then_by_age() {
    let place =
        |priority, sequence| Bench::with(|spec| (spec.priority, spec.sequence) = (priority, sequence)).rows(READY)[0];
    let now_us = 1_800_000_000_000_000;
    let order = [place(9, now_us + 5), place(1, now_us), place(1, now_us + 1), place(0, 0), place(0, now_us)];
    assert!(order.is_sorted(), "{order:?}");
}

#[derive(Debug, Clone)]
enum Step {
    Ask(Command),
    Pass(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    // Tokens are the random numbers of the context: those of recent versions.
    let token = || (0..12_u64).prop_map(|version| 1 << 63 | version);
    let command = prop_oneof![
        3 => Just(Command::Lease { worker: "w".into(), lease_ms: 100 }),
        2 => token().prop_map(|token| Command::Complete { token, result: None }),
        2 => (token(), any::<bool>()).prop_map(|(token, retry)| Command::Fail { token, error: "e".into(), retry, delay_ms: None }),
        1 => token().prop_map(|token| Command::Extend { token, lease_ms: 100 }),
        1 => token().prop_map(|token| Command::Release { token }),
        1 => token().prop_map(|token| Command::HandBack { token, reason: "r".into() }),
        1 => Just(Command::Delete),
        1 => Just(Command::Cancel),
        1 => Just(Command::Retry),
        4 => Just(Command::Wake),
    ];
    vec(prop_oneof![4 => command.prop_map(Step::Ask), 1 => (1..400_u64).prop_map(Step::Pass)], 0..60)
}

proptest! {
    /// A task never gets stuck: unless a worker can lease it, there is a time at which it is woken, and waking it at its
    /// times ends and deletes it.
    #[test]
    fn a_task_never_gets_stuck(steps in steps(), deadline in prop::option::of(1100..3000_u64)) {
        let mut task = Bench::with(|spec| spec.deadline_ms = deadline);
        for step in steps {
            match step {
                Step::Ask(command) => _ = task.ask(command),
                Step::Pass(ms) => task.now_ms += ms,
            }
            if task.version > 0 {
                let (ready, due) = (task.rows(READY).len(), task.rows(DUE).len());
                prop_assert!(ready + due > 0, "{:?}", task.state);
                prop_assert!(task.state.attempts <= 3);
            }
        }
        for _ in 0..20 {
            match task.rows(DUE)[..] {
                [due] => task.wake_at(due.max(task.now_ms)),
                _ if task.version == 0 => break,
                _ => _ = task.ask(Command::Lease { worker: "w".into(), lease_ms: 100 }),
            }
        }
        prop_assert_eq!(task.version, 0, "{:?}", task.state);
    }
}

#[test]
fn a_late_wake_stores_what_a_read_has_shown_before() {
    let mut task = Bench::with(|spec| spec.deadline_ms = Some(2000));
    task.lease();
    let shown = |task: &Bench, now_ms| TaskView::at(ID, &task.state, task.version, now_ms);
    let statuses = [1099, 1100, 2000, 2000 + RETENTION_MS].map(|now_ms| shown(&task, now_ms).map(|view| view.status));
    assert_eq!(statuses, [Some(Status::Running), Some(Status::Running), Some(Status::Failed), None]);
    let before = shown(&task, 2500);
    task.wake_at(3000);
    assert_eq!(TaskView::of(ID, &task.state, task.version), before);
}

#[test]
fn commands_do_not_revive_a_task_that_was_not_woken_yet() {
    let mut task = Bench::with(|spec| spec.deadline_ms = Some(1050));
    let token = task.lease().token;
    task.now_ms = 1050;
    assert_eq!(task.ask(Command::Cancel), Err(Rejection::Ended { status: Status::Failed }));
    assert_eq!(task.fail(token), Err(Rejection::LeaseLost { status: Status::Failed }));
    task.now_ms = 1050 + RETENTION_MS;
    for command in [Command::Cancel, Command::Retry, Command::Complete { token, result: None }] {
        assert_eq!(task.ask(command), Err(Rejection::NotFound));
    }
}

#[test]
fn only_a_task_that_expires_while_it_waits_can_end_without_a_dead_letter() {
    for (is_leased, letters) in [(false, 0), (true, 1)] {
        let mut task = Bench::with(|spec| spec.deadline_ms = Some(1050));
        if is_leased {
            task.lease();
        }
        task.now_ms = 1050;
        task.ask(Command::WakeWithoutLetter).expect("a wake is never refused");
        assert_eq!((task.status(), task.effects.len()), (Status::Failed, letters));
    }
}

#[test]
fn a_lease_for_a_request_can_be_repeated_only_by_that_request() {
    let mut task = Bench::with(|_| {});
    let lease = |request| Command::LeaseFor { worker: "w".into(), lease_ms: 100, request };
    let first = task.ask(lease(7)).expect("it is ready");
    assert_eq!((task.ask(lease(7)), task.ask(lease(8))), (Ok(first), Err(Rejection::NotReady)));
}

#[test]
fn task_without_new_features_has_the_bytes_of_format_2() {
    let mut task = Bench::with(|_| {});
    let token = task.lease().token;
    task.fail(token).expect("its worker");
    let State { spec, phase, attempts, result, last_error, settled_token, updated_at_ms, later: _ } = &task.state;
    let released =
        Codec::Bincode.encode("state", &(spec, phase, attempts, result, last_error, settled_token, updated_at_ms));
    assert_eq!(Codec::Bincode.encode("state", &task.state), released);
}

#[test]
fn last_attempt_is_the_last_one_that_counted() {
    let attempt =
        |worker: &str, started_at_ms, ended_at_ms| Attempt { worker: worker.into(), started_at_ms, ended_at_ms };
    let mut task = Bench::with(|_| {});
    task.start("lost");
    task.wake_at(1500);
    let token = task.start("released");
    task.ask(Command::Release { token }).expect("its worker");
    assert_eq!(task.state.later.last_attempt, Some(attempt("lost", 1000, 1100)));
    let token = task.start("done");
    task.now_ms = 1550;
    task.ask(Command::Extend { token, lease_ms: 100 }).expect("its worker");
    task.now_ms = 1620;
    task.ask(Command::Complete { token, result: None }).expect("its worker");
    let stored = Codec::Bincode.encode("state", &task.state).expect("bytes");
    let read: State = Codec::Bincode.decode("state", &stored).expect("a state");
    assert_eq!(read.later.last_attempt, Some(attempt("done", 1500, 1620)));
}

#[test]
fn purge_leaves_a_task_that_returns_to_its_queue_after_the_bound() {
    for retry in [true, false] {
        let mut task = Bench::with(|_| {});
        let token = task.start("w");
        task.now_ms = if retry { 1050 } else { 1000 };
        task.ask(Command::Fail { token, error: "no".into(), retry, delay_ms: None }).expect("its worker");
        task.now_ms = 1050;
        task.ask(Command::Retry).expect("it changes only a failed task");
        for (purged_at_ms, status) in [(1020, Status::Queued), (1060, Status::Cancelled)] {
            task.ask(Command::Purge { bound: purged_at_ms * 1000 }).expect("a purge is never refused");
            assert_eq!(task.status(), status, "retry: {retry}");
        }
    }
}

#[test]
fn retry_of_all_failed_tasks_leaves_later_failures_and_tasks_of_jobs() {
    for (job, bound_ms, status) in
        [(None, 1001, Status::Queued), (None, 999, Status::Failed), (Some("order/1"), 1001, Status::Failed)]
    {
        let mut task = Bench::with(|spec| spec.requested_by = job.map(str::to_owned));
        let token = task.start("w");
        task.ask(Command::Fail { token, error: "no".into(), retry: false, delay_ms: None }).expect("its worker");
        assert_eq!(task.ask(Command::RetryBefore { bound: bound_ms * 1000 }), Ok(Reply::Nothing));
        assert_eq!(task.status(), status, "{job:?}, {bound_ms}");
    }
}
