//! The schedule as a pure state machine.

use super::*;
use serde_json::json;

const MINUTE: u64 = 60_000;

struct Bench {
    state: State,
    version: u64,
    now_ms: u64,
    effects: Vec<Effect>,
}

fn every_minute(missed: Missed) -> Plan {
    let task = serde_json::from_value(json!({"queue": "reports", "payload": 1})).expect("a task");
    Plan { timing: Timing::Every { interval_ms: MINUTE, from_ms: 0 }, missed, task }
}

impl Bench {
    fn of(plan: Plan) -> Self {
        let mut bench = Self { state: State::default(), version: 0, now_ms: 1000, effects: Vec::new() };
        assert!(matches!(bench.ask(Command::Put(Box::new(plan))), Ok(Reply::Created(_))));
        bench
    }

    fn ask(&mut self, command: Command) -> Result<Reply, Rejection> {
        let context = Context { id: "nightly", version: self.version, now_ms: self.now_ms, random: 0 };
        match Schedule::decide(&self.state, command, &context) {
            Decision::Reject(rejection) => Err(rejection),
            Decision::Accept { events, effects, reply } => {
                events.iter().for_each(|event| Schedule::evolve(&mut self.state, event));
                self.version += events.len() as u64;
                self.effects = effects;
                Ok(reply)
            }
        }
    }

    /// The tasks that are enqueued when the timer fires at this time.
    fn due_at(&mut self, now_ms: u64) -> Vec<String> {
        self.now_ms = now_ms;
        self.ask(Command::Due).expect("a timer is never refused");
        let tags = self.effects.iter().filter_map(|effect| match effect {
            Effect::Task(task) => Some(task.tag.rsplit(':').next().unwrap_or_default().to_owned()),
            _ => None,
        });
        tags.collect()
    }

    fn timer(&self) -> Option<u64> {
        self.effects.iter().find_map(|effect| match effect {
            Effect::Schedule { at_ms, .. } => Some(*at_ms),
            _ => None,
        })
    }
}

#[test]
fn a_plan_is_stored_with_its_payload_as_it_was_sent() {
    let task = serde_json::from_str(r#"{"queue":"q","payload":{"b":1.10,"a":[null]}}"#).expect("a task");
    let command = Command::Put(Box::new(Plan { task, ..every_minute(Missed::All) }));
    let stored = Schedule::CODEC.encode("command", &command).expect("encodes");
    assert_eq!(Schedule::CODEC.decode::<Command>("command", &stored).expect("decodes"), command);
}

#[test]
fn each_time_enqueues_one_task_and_sets_the_next_timer() {
    let mut schedule = Bench::of(every_minute(Missed::Skip));
    assert_eq!(schedule.timer(), Some(1000 + MINUTE));
    assert!(schedule.due_at(1000 + MINUTE - 1).is_empty(), "too early");
    assert_eq!(schedule.due_at(1000 + MINUTE + 5), [(1000 + MINUTE).to_string()]);
    assert_eq!(schedule.timer(), Some(1000 + 2 * MINUTE));
    assert!(schedule.due_at(1000 + MINUTE + 6).is_empty(), "the timer fired twice");
}

#[test]
fn missed_times_are_left_out_or_made_up_for_as_the_plan_says() {
    let at = |minutes: u64| (1000 + minutes * MINUTE).to_string();
    let after_a_break = |missed, late_ms| Bench::of(every_minute(missed)).due_at(1000 + 3 * MINUTE + late_ms);
    assert_eq!(after_a_break(Missed::Skip, 10), [at(3)], "only the one that is still in time");
    assert_eq!(after_a_break(Missed::Once, 10), [at(3)]);
    assert_eq!(after_a_break(Missed::All, 10), [at(1), at(2), at(3)]);
    let daily = |missed| Plan {
        timing: Timing::Cron { expression: "0 0 * * *".into(), timezone: "UTC".into() },
        ..every_minute(missed)
    };
    let too_late = 86_400_000 + GRACE_MS + 1;
    assert_eq!(Bench::of(daily(Missed::Skip)).due_at(too_late), Vec::<String>::new());
    assert_eq!(Bench::of(daily(Missed::Once)).due_at(too_late), ["86400000"]);
}

#[test]
fn many_missed_times_are_made_up_for_in_steps() {
    let mut schedule = Bench::of(every_minute(Missed::All));
    let now_ms = 1000 + 250 * MINUTE;
    let steps: Vec<usize> = (0..4).map(|_| schedule.due_at(now_ms).len()).collect();
    assert_eq!(steps, [100, 100, 50, 0]);
}

#[test]
fn a_paused_schedule_runs_nothing_and_goes_on_with_its_next_time() {
    let mut schedule = Bench::of(every_minute(Missed::All));
    schedule.ask(Command::Pause).expect("it exists");
    assert!(schedule.due_at(1000 + 5 * MINUTE).is_empty());
    schedule.ask(Command::Trigger).expect("it can still be triggered");
    assert!(schedule.state.last.is_some() && schedule.state.next_at_ms.is_none());
    schedule.ask(Command::Resume).expect("it exists");
    assert_eq!(schedule.timer(), Some(1000 + 6 * MINUTE));
}

#[test]
fn the_same_plan_again_changes_nothing() {
    let mut schedule = Bench::of(every_minute(Missed::All));
    (schedule.now_ms, schedule.version) = (50_000, 1);
    assert!(matches!(schedule.ask(Command::Put(Box::new(every_minute(Missed::All)))), Ok(Reply::Is(_))));
    assert_eq!((schedule.version, schedule.state.next_at_ms), (1, Some(1000 + MINUTE)));
    schedule.ask(Command::Put(Box::new(every_minute(Missed::Once)))).expect("another plan");
    assert_eq!(schedule.state.next_at_ms, Some(1000 + MINUTE), "it has the same interval");
    let slower = Plan { timing: Timing::Every { interval_ms: 2 * MINUTE, from_ms: 0 }, ..every_minute(Missed::Once) };
    schedule.ask(Command::Put(Box::new(slower))).expect("another interval");
    assert_eq!(schedule.state.next_at_ms, Some(50_000 + 2 * MINUTE));
}

#[test]
fn a_new_task_keeps_the_times_that_are_still_to_be_made_up_for() {
    let mut schedule = Bench::of(every_minute(Missed::All));
    schedule.now_ms = 1000 + 150 * MINUTE;
    let task = serde_json::from_value(json!({"queue": "reports", "payload": 2})).expect("a task");
    schedule.ask(Command::Put(Box::new(Plan { task, ..every_minute(Missed::All) }))).expect("another task");
    assert_eq!(schedule.due_at(schedule.now_ms).len(), 150 - RUNS_MAX);
}

#[test]
fn a_single_time_comes_once_and_the_schedule_is_deleted_later() {
    let once = |at_ms| Plan { timing: Timing::At { at_ms }, ..every_minute(Missed::Skip) };
    let mut schedule = Bench::of(once(2000));
    assert_eq!(schedule.due_at(2000), ["2000"]);
    assert_eq!(schedule.timer(), Some(2000 + KEPT_MS));
    schedule.due_at(2000 + KEPT_MS);
    assert!(schedule.effects.contains(&Effect::Erase));
    let mut late = Bench::of(once(2000));
    late.now_ms = 5000;
    assert_eq!(late.ask(Command::Put(Box::new(once(4000)))), Err(Rejection::Past));
}

#[test]
fn a_long_history_begins_again_with_a_snapshot() {
    let mut schedule = Bench::of(every_minute(Missed::Skip));
    let mut forgotten = 0;
    for minute in 1..=2 * u64::from(EVENTS_MAX) {
        schedule.due_at(1000 + minute * MINUTE);
        forgotten += usize::from(schedule.effects.contains(&Effect::ForgetHistory));
        assert!(schedule.state.events < EVENTS_MAX);
    }
    assert_eq!(forgotten, 2);
}

fn every_second(missed: Missed) -> [Plan; 2] {
    let cron = Timing::Cron { expression: "* * * * * *".into(), timezone: "UTC".into() };
    [cron, Timing::Every { interval_ms: 1000, from_ms: 0 }].map(|timing| Plan { timing, ..every_minute(missed) })
}

#[test]
fn an_outage_of_up_to_a_minute_loses_no_time_under_any_rule() {
    for plan in [Missed::Skip, Missed::Once, Missed::All].into_iter().flat_map(every_second) {
        let mut schedule = Bench::of(plan.clone());
        assert_eq!(schedule.due_at(5400), ["2000", "3000", "4000", "5000"], "{plan:?}");
        assert_eq!(schedule.due_at(6000 + GRACE_MS).len(), 61, "{plan:?}");
        assert_eq!(schedule.timer(), Some(7000 + GRACE_MS));
    }
}

#[test]
fn a_longer_outage_ends_without_a_burst_of_tasks() {
    for plan in [Missed::Skip, Missed::Once].into_iter().flat_map(every_second) {
        assert_eq!(Bench::of(plan).due_at(2001 + GRACE_MS), ["62000"]);
    }
}

#[test]
fn a_command_that_comes_before_a_late_timer_loses_no_time() {
    let other = Command::Put(Box::new(every_minute(Missed::Skip)));
    for (command, tasks) in [(Command::Pause, 3), (other, 3), (Command::Trigger, 4)] {
        let [plan, _] = every_second(Missed::Skip);
        let mut schedule = Bench::of(plan);
        schedule.now_ms = 4500;
        schedule.ask(command).expect("it exists");
        assert_eq!(schedule.effects.iter().filter(|effect| matches!(effect, Effect::Task(_))).count(), tasks);
        assert!(schedule.due_at(4600).is_empty(), "each time runs once");
    }
}

#[test]
fn steps_that_make_up_for_missed_times_have_a_pause_between_them() {
    let mut schedule = Bench::of(every_minute(Missed::All));
    schedule.due_at(250 * MINUTE);
    assert_eq!(schedule.timer(), Some(250 * MINUTE + CATCH_UP_PAUSE_MS));
}

#[test]
fn an_expired_schedule_is_absent_before_its_timer_fires() {
    let mut schedule = Bench::of(Plan { timing: Timing::At { at_ms: 2000 }, ..every_minute(Missed::Skip) });
    schedule.due_at(2000);
    schedule.now_ms = 2000 + KEPT_MS;
    for command in [Command::Pause, Command::Resume, Command::Trigger, Command::Delete] {
        assert_eq!(schedule.ask(command), Err(Rejection::NotFound));
    }
    assert!(matches!(schedule.ask(Command::Put(Box::new(every_minute(Missed::Skip)))), Ok(Reply::Created(_))));
    assert_eq!((schedule.state.last, schedule.state.created_at_ms), (None, 2000 + KEPT_MS));
}
