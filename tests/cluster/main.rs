//! Tests with real processes of the real binary, on loopback.

#![allow(clippy::disallowed_methods, reason = "a test joins its tasks, or ends them with its runtime")]

mod bench;
mod certs;
mod cli;
mod demo;
mod dev;
mod documents;
mod duplicates;
mod events;
mod garbage;
mod grow;
mod metrics;
mod purge;
mod quorum;
mod refusals;
mod resources;
#[path = "../support/rust/mod.rs"]
mod support;
mod tokens;
mod traces;
mod upkeep;
mod verify;

use support::{audit, certified, exposition, harness, https, marks, shop};
