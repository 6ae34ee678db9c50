//! Quorate: an actor-based clustered runtime.
//!
//! ```
//! use quorate::prelude::*;
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Clone, Default, Serialize, Deserialize)]
//! struct Counter(u64);
//!
//! #[derive(Clone, Serialize, Deserialize)]
//! struct Added(u64);
//!
//! #[quorate::entity(name = "counter")]
//! impl Counter {
//!     fn add(counter: &mut Draft<Self>, amount: u64) -> Result<u64, String> {
//!         let sum = counter.state.0.checked_add(amount).ok_or("the counter is full")?;
//!         counter.emit(Added(amount));
//!         Ok(sum)
//!     }
//!
//!     fn evolve(&mut self, event: &Added) {
//!         self.0 += event.0;
//!     }
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     // For a real node: `Cluster::builder(Config::from_file_and_env("node.toml")?)`.
//!     let cluster = Cluster::in_memory(3).entity::<Counter>().start().await?;
//!     let visits = cluster.entity::<Counter>("visits");
//!     assert_eq!(visits.add(1).once("request-17").await?, 1);
//!     assert_eq!(visits.add(1).once("request-17").await?, 1, "it counts once");
//!     cluster.shutdown().await;
//!     Ok(())
//! }
//! ```
//!
//! A cluster of equal nodes runs *entities*. An entity is a supervised virtual actor with a mailbox, which runs on
//! ractor workers, on one node at a time. Its events are replicated to a quorum of peers and stored on local disks.
//!
//! An entity is two pure functions: `decide` turns a command into events, and `evolve` applies an event to the state.
//! The attribute [`macro@entity`] writes `decide` from one function for each command. docs/rust/library.md is the guide,
//! and examples/booking is a whole app.
//!
//! This package is the public API, the whole configuration, and the command `quorate`. The parts are in crates/:
//!
//! | crate | is |
//! |---|---|
//! | [`entity`](mod@entity) | the programming model: `decide`, `evolve`, effects, encodings, ids |
//! | `quorate_macros` | the attribute [`macro@entity`] |
//! | [`quorate_storage`] | the journal and the state store of one node |
//! | [`quorate_net`] | links between nodes, and gossip |
//! | [`quorate_runtime`] | replication, the catalog, shards, the cluster handle |
//! | [`testing`] | tests of entities without a cluster, in virtual time |
//! | `quorate_http` | the HTTP interface of a node |
//! | `quorate_work` | tasks, schedules and documents for programs in any language, an app on all of this |
//! | `quorate_shop` | orders, payments and stock, an app on all of this |
//! | `quorate_erasure` | requests that remove a person from the entities of both apps |
//! | `quorate_grpc` | gRPC for tasks, documents and orders |
//! | `quorate_backup` | stores of backups, and their schedule |
//! | `quorate_chaos` | fault injection: a cluster of real processes under load, and the checks of its guarantees |
//!
//! | feature | adds |
//! |---|---|
//! | `http` | `Cluster::serve`, `Cluster::http_router` |
//! | `work` | [`work`], with its routes |
//! | `shop` | [`shop`], with its routes |
//! | `grpc` | gRPC for tasks, documents and orders, on the port of the HTTP interface |
//! | `program` | `Program`, which gives an app the whole command line; scheduled backups |
//! | `cli` | the command `quorate` |

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::disallowed_methods))]

pub mod calls;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod cli;
#[cfg(all(feature = "program", not(feature = "cli")))]
mod cli;
pub mod cluster;
pub mod config;
pub mod entity;
#[cfg(feature = "http")]
mod erasure;
#[cfg(feature = "http")]
pub mod http;
#[cfg(feature = "shop")]
pub mod outbound;
pub mod prelude;
#[cfg(feature = "shop")]
pub mod shop;
mod short_form;
#[cfg(feature = "http")]
mod signals;
mod stored;
#[cfg(feature = "work")]
pub mod work;

#[cfg(feature = "program")]
pub use cli::program::Program;
pub use cluster::{
    App, AskError, AskOptions, Builder, Cluster, Consistency, EntityRef, Idempotency, TaskContext, TaskError,
    Unavailable, app,
};
pub use config::Config;
pub use entity::{Context, Decision, Draft, Effect, Entity, Published};
/// Makes an [`Entity`] of an `impl` block, whose functions with a [`Draft`] become commands with [typed calls](calls).
/// docs/rust/short-form.md is the guide.
///
/// ```
/// use quorate::prelude::*;
///
/// #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// struct Lamp(bool);
///
/// #[quorate::entity(name = "lamp", http = "/v1/lamps", get(state), post(toggle))]
/// impl Lamp {
///     fn toggle(lamp: &mut Draft<Self>) -> bool {
///         lamp.emit(!lamp.state.0);
///         lamp.state.0
///     }
///
///     fn evolve(&mut self, is_on: &bool) {
///         self.0 = *is_on;
///     }
/// }
///
/// let builder = Cluster::in_memory(1).app(Lamp::with_routes());
/// ```
///
/// An alias of `Result` does not compile, because its errors would count as replies:
///
/// ```compile_fail,E0080
/// # struct Lamp;
/// type Outcome = Result<bool, String>;
///
/// #[quorate::entity(name = "lamp")]
/// impl Lamp {
///     fn toggle(_: &mut quorate::Draft<Self>) -> Outcome { Err("it is broken".into()) }
/// #   fn evolve(_: &mut bool, _: &bool) {}
/// }
/// ```
///
/// Neither does a codec that stores commands by their position:
///
/// ```compile_fail,E0080
/// # use quorate::entity::Codec;
/// # struct Lamp;
/// #[quorate::entity(name = "lamp")]
/// impl Lamp {
///     const CODEC: Codec = Codec::Bincode;
/// #   fn toggle(_: &mut quorate::Draft<Self>) {}
/// #   fn evolve(_: &mut bool, _: &bool) {}
/// }
/// ```
///
/// The compiler warns of routes that no node gets:
///
/// ```compile_fail
/// #![deny(dead_code)]
/// # struct Lamp;
/// #[quorate::entity(name = "lamp", http = "/v1/lamps", post(toggle))]
/// impl Lamp {
/// #   fn toggle(_: &mut quorate::Draft<Self>) {}
/// #   fn evolve(_: &mut bool, _: &bool) {}
/// }
///
/// let _builder = quorate::Cluster::in_memory(1).entity::<Lamp>(); // `with_routes` is never used
/// ```
///
pub use quorate_macros::entity;
pub use quorate_telemetry::{Traceparent, facade as metrics};
pub use quorate_testing as testing;

/// For the output of `#[quorate::entity]`. It is no API, and may change in any release.
#[doc(hidden)]
pub mod __private {
    pub use crate::short_form::{
        probe::{NoResult, Probe},
        unpack::Unpack,
    };
    pub use serde;

    /// The routes of an entity.
    #[cfg(feature = "http")]
    pub mod http {
        pub use crate::short_form::http::{
            description::{NoSchema, Operation, Parameter},
            routes::Routes,
        };
        pub use quorate_http::extract::parse;
    }
}

/// Runs the Rust block of the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

/// Compiles the Rust blocks of the guide.
#[cfg(doctest)]
#[doc = include_str!("../docs/rust/library.md")]
struct Guide;

/// Compiles the Rust blocks of the page about programs.
#[cfg(doctest)]
#[doc = include_str!("../docs/rust/program.md")]
struct ProgramGuide;

/// Runs the Rust blocks of the page about the short form.
#[cfg(doctest)]
#[doc = include_str!("../docs/rust/short-form.md")]
struct ShortFormGuide;

/// Compiles the Rust blocks of the page about entities.
#[cfg(doctest)]
#[doc = include_str!("../docs/rust/entities.md")]
struct EntitiesGuide;

/// Runs the Rust blocks of the page about actors.
#[cfg(doctest)]
#[doc = include_str!("../docs/rust/actors.md")]
struct ActorsGuide;

/// Compiles the Rust blocks of the page about effects.
#[cfg(doctest)]
#[doc = include_str!("../docs/rust/effects.md")]
struct EffectsGuide;

/// Compiles the Rust blocks of the page about versions.
#[cfg(doctest)]
#[doc = include_str!("../docs/rust/versions.md")]
struct VersionsGuide;

/// Compiles the Rust blocks of the page about HTTP routes.
#[cfg(doctest)]
#[doc = include_str!("../docs/rust/embedding-http.md")]
struct HttpGuide;

/// Compiles the Rust blocks of the page about tests.
#[cfg(doctest)]
#[doc = include_str!("../docs/rust/testing-entities.md")]
struct TestingEntities;

/// Compiles the Rust block of the page about the feed.
#[cfg(doctest)]
#[doc = include_str!("../docs/reference/feed.md")]
struct FeedGuide;
