//! The runtime: entities on a cluster of equal nodes.
//!
//! ```text
//! cluster: EntityRef ─▶ routing ─▶ owner: decide ─▶ replication ─▶ replica, on each of its nodes: evolve
//! ```
//!
//! | module | is |
//! |---|---|
//! | `request`, `clock`, `features`, `probe` | messages, time, the features that wait for an upgrade, and named points for the simulation |
//! | `admission` | the limits on clients' requests in progress, which follow their delay |
//! | `catalog` | the roster of nodes and the shard map |
//! | [`replication`] | one Raft group per shard and one for the catalog; the only module that sees openraft |
//! | [`replica`] | the work of every replica of a shard: applied state, snapshots, audit |
//! | [`config`] | the options of a node |
//! | `owner` | the path of a command at a shard's owner: entities, proposals, the outbox, timers, jobs |
//! | `routing` | finds the owner of an entity, and sends requests there |
//! | `caller` | takes the requests of apps and operators through admission, and decodes the replies |
//! | `inspection`, `hosted`, `resharding`, `services`, `backup`, `feed`, `comparison` | parts with their own state and requests |
//! | `shard` | puts a replica together from the owner and those parts |
//! | `node` | the daemon: start and stop, roster, replicas, leadership, clocks, disk, health, audit |
//! | [`cluster`] | what an app calls: builder, handle, entity references, lists, backup |
//! | `stored` | the rows that the conversion of a backup of format 1 writes |
//!
//! Imports go up this list, never down.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod admission;
mod backup;
mod caller;
mod catalog;
mod clock;
pub mod cluster;
mod comparison;
pub mod config;
mod features;
mod feed;
mod hosted;
mod inspection;
mod node;
mod owner;
#[cfg(not(simulation))]
mod probe;
#[cfg(simulation)]
pub mod probe;
pub mod replica;
pub mod replication;
mod request;
mod resharding;
mod routing;
mod services;
mod shard;
mod stored;

pub use cluster::{Builder, Cluster, EntityRef};
pub use config::Config;

/// For Quorate's own crates. It is no API, and may change in any release.
#[doc(hidden)]
pub mod __private {
    pub use crate::{
        admission::{add_change, as_one_request, begin_long_wait, may_have_changed, memory, remove_change},
        catalog::{
            BackupFailure, CertificateKind, Choice, KnownTokens, SettingDifference, SharedSettings, StoredToken,
            TokenChange, TokenEntry, TokenRefusal,
        },
        cluster::{
            lists::Searched,
            own_runtime::multi_threaded,
            upkeep::{BackupStatus, CertificateStatus, UpkeepStatus},
        },
        config::sections::warn_of_loopback,
        features::{Feature, NotUpgraded},
        inspection::actors::{ActorLine, ActorQuery, ActorState, ActorStatus},
        owner::failures::ActorKind,
        replica::{lists::IndexRow, registry::reading::StateReading},
        request::{Attempts, after_partial_effect},
        services::IndexReader,
    };
    pub use quorate_net::__private::supervision;
}
