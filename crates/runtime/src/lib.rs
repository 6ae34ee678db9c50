//! The runtime: entities on a cluster of equal nodes.
//!
//! ```text
//! cluster: EntityRef ─▶ routing ─▶ owner: decide ─▶ replication ─▶ replica, on each of its nodes: evolve
//! ```
//!
//! docs/internals/architecture.md has the layers of its modules.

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
            BackupFailure, CertificateKind, Choice, KnownTokens, SettingDifference, SharedSettings, StoreMark,
            StoredToken, TokenChange, TokenEntry, TokenRefusal,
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
