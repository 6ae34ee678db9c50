//! Repeats a test with many random seeds, and reports the first failure.

use quorate_telemetry::panic_message;
use std::{
    cell::RefCell,
    panic::{AssertUnwindSafe, catch_unwind},
};

/// The environment variable that selects one random seed.
const SEED_VARIABLE: &str = "QUORATE_SEED";

thread_local! {
    /// The steps of the worlds that a panic has dropped. `None` outside of [`explore`].
    static STEPS: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs `test` once for each random seed, or only with the one in the environment variable `QUORATE_SEED`.
///
/// # Panics
/// At the first seed with which `test` panics. The message has the seed, the steps of its [`World`](crate::World), and
/// the command that repeats them. Also if there is no seed.
#[track_caller]
pub fn explore(seeds: impl IntoIterator<Item = u64>, test: impl FnMut(u64)) {
    let chosen = std::env::var(SEED_VARIABLE).ok();
    explore_or_repeat(chosen.as_deref(), seeds, test);
}

/// `chosen` is the value of the environment variable.
#[track_caller]
pub(crate) fn explore_or_repeat(chosen: Option<&str>, seeds: impl IntoIterator<Item = u64>, mut test: impl FnMut(u64)) {
    if let Some(chosen) = chosen.filter(|chosen| !chosen.is_empty()) {
        let Ok(seed) = chosen.parse() else { panic!("{SEED_VARIABLE} must be a number, not `{chosen}`") };
        return run(seed, &mut test);
    }
    let mut seeds = seeds.into_iter().peekable();
    assert!(seeds.peek().is_some(), "`explore` has no seed, so it would test nothing");
    for seed in seeds {
        run(seed, &mut test);
    }
}

/// Takes the steps of a world that is dropped during a panic.
pub(crate) fn report(seed: u64, steps: &str) {
    STEPS.with_borrow_mut(|collected| match collected {
        Some(collected) => collected.push_str(steps),
        #[expect(clippy::print_stderr, reason = "the test harness shows it with the failure")]
        None => eprintln!("\nThe steps of `World::new({seed})`:\n{steps}"),
    });
}

#[track_caller]
fn run(seed: u64, test: &mut dyn FnMut(u64)) {
    let outer = STEPS.replace(Some(String::new()));
    let result = catch_unwind(AssertUnwindSafe(|| test(seed)));
    let steps = STEPS.replace(outer).unwrap_or_default();
    if let Err(panic) = result {
        // The test harness names each thread after its test.
        let thread = std::thread::current();
        let name = thread.name().filter(|name| *name != "main").unwrap_or_default();
        panic!(
            "the test fails with seed {seed}: {}\n\nThe steps:\n{steps}\n\
             To repeat them: {SEED_VARIABLE}={seed} cargo test {name}",
            panic_message(&*panic)
        );
    }
}
