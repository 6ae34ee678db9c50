//! The report of a failure, and its repetition.

use super::{assert_contains, failure_of, robot::*};
use crate::explore::explore_or_repeat;
use std::time::Duration;

/// Fails with the seeds that deliver the second tell first.
fn race(seed: u64) {
    let mut world = world(seed);
    ask(&mut world, "a", [schedule("t", 1500, tell("z", note("1")))]);
    ask(&mut world, "b", [schedule("t", 1500, tell("z", note("2")))]);
    world.advance(Duration::from_secs(2));
    assert!(world.state::<Robot>("z") == ["1", "2"], "overtaken");
}

#[test]
fn a_failure_shows_the_seed_the_steps_and_the_command_that_repeats_them() {
    let mut last = 0;
    let failure = failure_of(|| {
        explore_or_repeat(None, 100..200, |seed| {
            last = seed;
            race(seed);
        });
    });
    assert_contains(&failure, &format!("the test fails with seed {last}: overtaken"));
    assert_contains(&failure, "0.000s ask robot/a: [Schedule(\"t\", 1500, [Tell(\"z\", [Note(\"1\")])])]");
    assert_contains(&failure, "1.500s tell from robot/b to robot/z: [Note(\"2\")]");
    assert_contains(&failure, "event Noted(\"2\")");
    assert_contains(&failure, &format!("QUORATE_SEED={last} cargo test "));
    assert_eq!(failure_of(|| explore_or_repeat(Some(&last.to_string()), 0..1, race)), failure);
}

#[test]
fn a_long_run_shows_its_last_steps() {
    let mut world = world(0);
    ask(&mut world, "a", [Do::Tick(1)]);
    world.advance(Duration::from_millis(250));
    ask(&mut world, "a", [Do::Grow(10_000)]);
    let steps = world.steps();
    assert!(steps.starts_with("(104 earlier lines are left out)") && steps.ends_with("xxx…\n"), "{steps}");
}

#[test]
fn every_seed_runs_and_a_missing_or_malformed_one_fails() {
    let mut seen = Vec::new();
    explore_or_repeat(None, [3, 1, 4], |seed| seen.push(seed));
    assert_eq!(seen, [3, 1, 4]);
    assert_contains(&failure_of(|| explore_or_repeat(None, [], race)), "has no seed");
    assert_contains(&failure_of(|| explore_or_repeat(Some("x"), 0..1, race)), "must be a number, not `x`");
}
