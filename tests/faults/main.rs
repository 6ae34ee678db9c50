//! The longest tests with real processes: nodes are killed, frozen, cut off, replaced and restarted under load.
//!
//! `cargo test` leaves them out, so that it stays quick; `cargo test --test faults` runs them, and so does CI.

mod backup;
mod books;
mod cards;
mod catch_up;
mod chaos;
mod chaos_apps;
mod chaos_combined;
mod chaos_command;
mod chaos_load;
mod chaos_overload;
mod chaos_own_load;
mod chaos_wrong_replica;
mod clocks;
mod copies;
mod cut_off;
mod engines;
mod forming;
mod frozen;
mod hold;
mod kills;
mod last_items;
mod members;
mod mirror;
mod planted_retry;
mod purges;
mod replace;
mod restart;
mod rolling;
mod routes;
mod salvage;
mod settings;
mod settling;
#[path = "../support/rust/mod.rs"]
mod support;
mod wallet;
mod wrong_replicas;
mod zones;

use support::{audit, card_gateway, harness, https, mirrored, postgres, shop};
