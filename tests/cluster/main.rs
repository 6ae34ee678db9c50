//! Tests with real processes of the real binary, on loopback.

#![allow(clippy::disallowed_methods, reason = "a test joins its tasks, or ends them with its runtime")]

mod audit;
mod backup;
mod certified;
mod certs;
mod chaos;
mod cli;
mod demo;
mod dev;
mod documents;
mod duplicates;
mod engines;
mod events;
mod exposition;
mod garbage;
mod grow;
mod harness;
#[path = "../it/http/https.rs"]
#[allow(dead_code, reason = "it can do more than these scenarios ask of it")]
mod https;
mod marks;
mod metrics;
mod purge;
mod quorum;
mod resources;
mod restart;
mod salvage;
mod shop;
mod tokens;
mod traces;
mod verify;
