//! Tests of the kit, through its public interface.

mod asks;
mod checks;
mod cluster;
mod effects;
mod fixtures;
mod reports;
mod robot;
mod tasks;

use std::panic::{AssertUnwindSafe, catch_unwind};

/// The message with which `test` panics.
fn failure_of(test: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(test)).expect_err("the test must fail");
    quorate_telemetry::panic_message(&*panic).to_owned()
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "`{part}` is missing in:\n{text}");
}
