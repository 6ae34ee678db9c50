//! Tests of entities without a cluster.
//!
//! A [`World`] runs entities with their tells, asks, timers and jobs in one thread and in virtual time. A random seed
//! chooses the order, and [`explore`] repeats a test with many of them. [`assert_events_readable`] and
//! [`assert_stored_readable`] keep stored entities readable.
//!
//! ```text
//! World::ask ─▶ decide, twice ─▶ events ─▶ state, and a copy that is read from storage
//!                   ▲              │
//!                   │              ▼
//!                   └── the seed ◀── tells · asks · timers · jobs ───▶ dead letters
//! ```
//!
//! A world never waits, and reads neither a clock nor a file. Its checks fail with a panic, like assertions.

#![warn(missing_docs)]

mod compare;
mod entities;
mod explore;
mod fixture;
mod message;
mod steps;
mod stored;
#[cfg(test)]
mod tests;
mod world;

pub use explore::explore;
pub use fixture::assert_events_readable;
pub use message::{DeadLetter, Message};
pub use stored::assert_stored_readable;
pub use world::{TaskFaults, World, WorldApp};
