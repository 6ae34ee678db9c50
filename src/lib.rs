//! Quorate: an actor-based clustered runtime.
//!
//! A cluster of equal nodes runs *entities*: supervised, event-sourced actors. Each entity runs on exactly one node
//! at a time. Its events are replicated to a quorum of peers and stored on local disks.
//!
//! An entity is two pure functions: `decide` turns a command into events, and `evolve` applies an event to the state.
//!
//! ```
//! use quorate::{Cluster, Config, Context, Decision, Entity};
//! use serde::{Deserialize, Serialize};
//!
//! struct Counter;
//!
//! #[derive(Clone, Serialize, Deserialize)]
//! struct Added(u64);
//!
//! impl Entity for Counter {
//!     const TYPE: &'static str = "counter";
//!     type State = u64;
//!     type Command = u64;
//!     type Event = Added;
//!     type Reply = u64;
//!     type Rejection = String;
//!
//!     fn decide(state: &u64, add: u64, _: &Context<'_>) -> Decision<Self> {
//!         match state.checked_add(add) {
//!             Some(sum) => Decision::accept(vec![Added(add)], sum),
//!             None => Decision::reject("the counter is full".to_owned()),
//!         }
//!     }
//!
//!     fn evolve(state: &mut u64, event: &Added) {
//!         *state += event.0;
//!     }
//! }
//!
//! async fn count() -> Result<(), Box<dyn std::error::Error>> {
//!     let config = Config::for_node("till-1", "/var/lib/till"); // a cluster of one; set `node.seeds` for more
//!     let cluster = Cluster::builder(config).entity::<Counter>().start().await?;
//!     let visits = cluster.entity::<Counter>("visits").ask(1u64).await?;
//!     println!("{visits} visits, durably");
//!     cluster.shutdown().await;
//!     Ok(())
//! }
//! ```
//!
//! This package is the public API, the whole configuration, and the command `quorate`. The parts are in crates/:
//!
//! | crate | is |
//! |---|---|
//! | [`entity`] | the programming model: `decide`, `evolve`, effects, encodings, ids |
//! | [`quorate_storage`] | the journal and the state store of one node |
//! | [`quorate_net`] | links between nodes, and gossip |
//! | [`quorate_runtime`] | replication, the catalog, shards, the cluster handle |
//! | [`testing`] | tests of entities without a cluster, in virtual time |
//! | `quorate_http` | the HTTP interface of a node |
//! | `quorate_work` | tasks, schedules and documents for programs in any language, an app on all of this |
//! | `quorate_shop` | orders, payments and stock, an app on all of this |
//! | `quorate_grpc` | gRPC for tasks, documents and orders |
//! | `quorate_backup` | stores of backups, and their schedule |
//! | `quorate_chaos` | fault injection: a cluster of real processes under load, and the checks of its guarantees |
//!
//! | feature | adds |
//! |---|---|
//! | `http` | `Cluster::http_router` |
//! | `work` | [`work`], with its routes |
//! | `shop` | [`shop`], with its routes |
//! | `grpc` | gRPC for tasks, documents and orders, on the port of the HTTP interface |
//! | `cli` | the command |

#[cfg(feature = "cli")]
pub mod cli;
pub mod cluster;
pub mod config;
mod deprecated;
mod format_1;
pub mod prelude;
#[cfg(feature = "shop")]
pub mod shop;
#[cfg(feature = "http")]
mod signals;
#[cfg(feature = "work")]
pub mod work;

pub use cluster::{
    App, AskError, AskOptions, Builder, Cluster, Consistency, EntityRef, Idempotency, TaskContext, TaskError,
    Unavailable, app,
};
pub use config::Config;
pub use deprecated::root::*;
pub use entity::{Context, Decision, Draft, Effect, Entity};
#[cfg(feature = "shop")]
pub use quorate_client::outbound;
pub use quorate_entity as entity;
#[cfg(feature = "http")]
pub use quorate_http as http;
pub use quorate_telemetry::Traceparent;
pub use quorate_testing as testing;
