//! Tells, timers and time.

use super::{assert_contains, failure_of, robot::*};
use crate::{World, explore};
use quorate_entity::Effect;
use quorate_runtime::cluster::{AskError, Unavailable};
use std::{collections::BTreeSet, time::Duration};

const SECOND: Duration = Duration::from_secs(1);

/// The notes of the robot `z` that a test ends with, for 100 seeds.
fn endings(test: impl Fn(u64) -> World) -> Vec<String> {
    let endings: BTreeSet<_> = (0..100).map(|seed| test(seed).state::<Robot>("z").concat()).collect();
    endings.into_iter().collect()
}

#[test]
fn seeds_find_every_order_that_keeps_the_tells_of_each_pair_in_order() {
    for delay in [Duration::ZERO, SECOND] {
        let found = endings(|seed| {
            let mut world = world(seed).delay_tells(delay);
            ask(&mut world, "x", [tell("z", note("1")), tell("z", note("2"))]);
            ask(&mut world, "y", [tell("z", note("a")), tell("z", note("b"))]);
            world.advance(delay);
            world
        });
        assert_eq!(found, ["12ab", "1a2b", "1ab2", "a12b", "a1b2", "ab12"]);
    }
}

#[test]
fn the_same_seed_gives_the_same_steps() {
    let steps = |seed| {
        let mut world = world(seed).task_handler("mail", |_, to: String| Ok(to));
        for id in ["a", "b", "c"] {
            ask(&mut world, id, [tell("z", Do::NoteRandom), run(mail()), schedule("t", 5, Do::NoteRandom)]);
        }
        world.run_until_idle();
        world.steps()
    };
    assert_eq!(steps(1), steps(1));
    assert_ne!(steps(1), steps(2));
}

#[test]
fn each_timer_fires_at_its_own_time() {
    let mut world = world(0);
    ask(&mut world, "a", [Do::Tick(400)]);
    world.advance(Duration::from_millis(1199));
    assert_eq!(world.state::<Robot>("a"), ["0", "400", "800"]);
    world.advance(Duration::from_millis(1));
    assert_eq!((world.version::<Robot>("a"), world.now_ms()), (4, World::START_MS + 1200));
}

#[test]
fn a_timer_that_is_due_can_still_be_cancelled() {
    let found = endings(|seed| {
        let mut world = world(seed);
        ask(&mut world, "z", [schedule("t", 500, note("fired"))]);
        ask(&mut world, "a", [tell("z", Do::Effect(Effect::cancel_schedule("t")))]);
        world.skip(SECOND);
        world.settle();
        world
    });
    assert_eq!(found, ["", "fired"]);
}

#[test]
fn only_a_delayed_tell_comes_after_a_later_timer() {
    let race = |delay| {
        endings(|seed| {
            let mut world = world(seed).delay_tells(delay);
            ask(&mut world, "z", [schedule("t", 500, note("timer ")), tell("z", note("tell "))]);
            world.run_until_idle();
            world
        })
    };
    assert_eq!(race(Duration::ZERO), ["tell timer "]);
    assert_eq!(race(SECOND), ["tell timer ", "timer tell "]);
}

#[test]
fn run_some_lets_a_command_race_with_effects() {
    let found = endings(|seed| {
        let mut world = world(seed);
        ask(&mut world, "a", [tell("z", note("1"))]);
        world.run_some();
        ask(&mut world, "z", [note("2")]);
        world.settle();
        world
    });
    assert_eq!(found, ["12", "21"]);
}

#[test]
fn a_refused_tell_holds_back_only_its_pair_until_it_is_a_dead_letter() {
    explore(0..5, |seed| {
        let mut world = world(seed).configure(|shard| (shard.refusals_max, shard.refusals_for) = (3, SECOND));
        ask(&mut world, "a", [tell("z", Do::Grow(700 << 10)), tell("z", note("held back"))]);
        ask(&mut world, "b", [tell("z", note("other"))]);
        world.advance(SECOND / 2);
        assert_eq!(world.state::<Robot>("z"), ["other"]);
        assert!(world.dead_letters().is_empty());
        world.run_until_idle();
        assert_eq!(world.state::<Robot>("z"), ["other", "held back"]);
        assert_contains(&world.dead_letters()[0].error, "the limit is");
    });
}

#[test]
fn a_dead_tell_arrives_after_a_retry() {
    let mut world = world(0).configure(|shard| (shard.refusals_max, shard.refusals_for) = (1, Duration::ZERO));
    ask(&mut world, "z", [Do::Grow(500 << 10)]);
    ask(&mut world, "z", [schedule("t", 1, Do::Grow(500 << 10))]);
    world.run_until_idle();
    assert_eq!((world.dead_letters().len(), world.version::<Robot>("z")), (1, 1));
    ask(&mut world, "z", [Do::Clear]);
    world.retry_dead_letters();
    world.settle();
    assert_eq!((world.dead_letters().len(), world.version::<Robot>("z")), (0, 3));
}

#[test]
fn a_rejected_tell_is_dropped_and_listed() {
    let mut world = world(0);
    ask(&mut world, "a", [tell("z", Do::Reject)]);
    world.settle();
    assert_eq!(world.rejections(), ["tell from robot/a to robot/z: no"]);
    assert!(world.messages().is_empty() && world.dead_letters().is_empty());
}

#[test]
fn a_full_outbox_refuses_commands() {
    let mut world = world(0).configure(|shard| shard.outbox = 2);
    ask(&mut world, "a", [tell("z", note("1")), tell("z", note("2"))]);
    let refused = world.ask::<Robot>("a", [note("3")]);
    assert_eq!(refused, Err(AskError::Unavailable(Unavailable::Overloaded { limit: "shard.outbox".into() })));
    world.settle();
    ask(&mut world, "a", [note("3")]);
}

#[test]
fn a_test_can_reorder_and_repeat_messages() {
    let mut world = world(0);
    ask(&mut world, "a", [tell("z", note("1")), tell("z", note("2"))]);
    let second = world.messages_mut().pop().expect("a tell");
    assert_eq!((&*second.sender().id, &*second.receiver().id), ("a", "z"));
    assert!(second.command::<Robot>().is_some() && second.task().is_none());
    world.deliver(second.clone());
    world.deliver(second);
    world.settle();
    assert_eq!(world.state::<Robot>("z"), ["2", "2", "1"]);
}

#[test]
fn given_states_and_events_begin_a_history() {
    let mut world = world(0);
    world.given_state::<Robot>("a", vec!["1".into()]);
    world.given_events::<Robot>("a", &[Event::Noted("2".into())]);
    ask(&mut world, "a", [note("3")]);
    assert_eq!((world.state::<Robot>("a").concat(), world.events::<Robot>("a").len()), ("123".into(), 2));
    assert_eq!(world.states::<Robot>().into_keys().collect::<Vec<_>>(), ["a"]);
}

#[test]
fn skewed_clocks_differ_between_entities() {
    let mut world = world(0).skew_clocks(SECOND);
    ask(&mut world, "a", [Do::NoteTime]);
    ask(&mut world, "b", [Do::NoteTime]);
    assert_ne!(world.state::<Robot>("a"), world.state::<Robot>("b"));
}

#[test]
fn a_world_that_never_becomes_idle_fails() {
    let failure = failure_of(|| {
        let mut world = world(0).configure(|shard| shard.refusals_for = Duration::MAX);
        ask(&mut world, "a", [tell_stranger()]);
        world.run_until_idle();
    });
    assert_contains(&failure, "never becomes idle");
}
