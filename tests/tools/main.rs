//! Tests that need other programs than Rust, a C compiler and a shell. `programs.rs` lists them.
//!
//! `cargo test` leaves these tests out; `cargo test --test tools` runs them, and so does CI. A test fails if its program
//! is missing.

#![allow(clippy::disallowed_methods, reason = "a test joins its tasks, or ends them with its runtime")]

mod browser;
#[path = "../cluster/certified.rs"]
mod certified;
mod console;
#[path = "../it/http/documented.rs"]
mod documented;
mod erasure;
#[path = "../cluster/exposition.rs"]
mod exposition;
mod full_disk;
#[path = "../cluster/harness.rs"]
mod harness;
mod ignored;
#[path = "../cluster/marks.rs"]
mod marks;
mod mirror;
#[path = "../cluster/mirrored.rs"]
mod mirrored;
mod patches;
#[path = "../cluster/postgres.rs"]
mod postgres;
mod programs;
mod prometheus;
mod readme;
mod sessions;
mod week;
