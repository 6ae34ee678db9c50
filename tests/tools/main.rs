//! Tests that need other programs than Rust, a C compiler, `make` and a shell. `programs.rs` lists them.
//!
//! `cargo test` leaves these tests out; `cargo test --test tools` runs them, and so does CI. A test fails if its program
//! is missing.

#![allow(clippy::disallowed_methods, reason = "a test joins its tasks, or ends them with its runtime")]

mod auction;
mod browser;
mod console;
mod erasure;
mod full_disk;
mod ignored;
mod mirror;
mod patches;
mod programs;
mod prometheus;
mod readme;
mod sessions;
#[path = "../support/rust/mod.rs"]
mod support;
mod week;

use support::{certified, documented, exposition, harness, marks, mirrored, postgres};
