//! The harness of the test programs `it`, `cluster`, `faults` and `tools`. A test in this folder would run in all four.

#![allow(dead_code, reason = "each test program uses a part of the harness")]
#![allow(clippy::disallowed_methods, reason = "a test joins its tasks, or ends them with its runtime")]

pub mod audit;
pub mod card_gateway;
pub mod certified;
pub mod documented;
pub mod examples;
pub mod exposition;
pub mod harness;
pub mod https;
pub mod marks;
pub mod mirrored;
pub mod postgres;
pub mod shop;
