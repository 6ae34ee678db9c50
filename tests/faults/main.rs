//! The longest tests with real processes: nodes are killed, frozen, cut off, replaced and restarted under load.
//!
//! `cargo test` leaves them out, so that it stays quick; `cargo test --test faults` runs them, and so does CI.

#[path = "../cluster/audit.rs"]
mod audit;
mod books;
#[path = "../it/http/card_gateway.rs"]
mod card_gateway;
mod cards;
mod catch_up;
mod chaos;
mod chaos_combined;
mod chaos_load;
mod chaos_wrong_replica;
mod clocks;
mod copies;
mod cut_off;
mod forming;
mod frozen;
#[path = "../cluster/harness.rs"]
mod harness;
mod hold;
#[path = "../it/http/https.rs"]
#[allow(dead_code, reason = "it can do more than these scenarios ask of it")]
mod https;
mod kills;
mod members;
mod mirror;
#[path = "../cluster/mirrored.rs"]
mod mirrored;
#[path = "../cluster/postgres.rs"]
mod postgres;
mod purges;
mod replace;
mod rolling;
mod routes;
mod rush;
mod settings;
mod settling;
#[path = "../cluster/shop.rs"]
mod shop;
mod wrong_replicas;
mod zones;
