//! The public interface of the runtime: [`Cluster`], its builder, and references to entities.
//!
//! `node` connects the parts of one node, and stops them in order.

mod audit;
pub mod backup;
mod builder;
mod clocks;
mod common_protocol;
mod disk;
mod down_members;
mod entity_ref;
mod events;
mod every_second;
mod extension;
mod faults;
mod handle;
mod health;
mod inspection;
mod leadership;
mod leaving;
mod lists;
mod node;
mod owner_requests;
mod peer_requests;
mod receipt;
mod replicas;
mod restart;
mod status;
#[cfg(test)]
mod tests;
mod types;

pub use crate::{
    clock::{Clock, ClockHand},
    owner::{
        gauges::ShardGauge,
        inspection::{DeadEffect, DeadLetterStatus, TaskState, TaskStatus},
        services::{ChangesOf, KeptReplyError, OwnedShard, OwnerService},
    },
    replica::{
        applied_entries::LogPlace,
        changed_entities::Changed,
        dead_letters::{EffectId, InvalidEffectId},
        registry::{TaskContext, TaskError},
        running_hash::{Mark, StateHash},
        tap::{Tap, Tapped},
        task_queue::TaskQueue,
    },
};
pub use audit::{Finding, ShardHash, Violation};
pub use builder::{Builder, Environment, StartError};
pub use entity_ref::EntityRef;
pub use events::{
    ClusterEvent, EVENTS_KEPT, EventId, Fault, FaultChange, Feed, InvalidEventId, LeaderChange, MemberChange,
    MemberSeen, News, STANDING_MAX, ShardSeen, Snapshot as ClusterSnapshot,
};
pub use extension::{Extension, NodeHandle};
pub use faults::{
    FAULT_DURATION_MAX, FAULTS_MAX, FaultDirection, FaultError, FaultKind, FaultPath, FaultStatus, FaultSwitch,
};
pub use handle::Cluster;
pub use inspection::{Page, ResolveError, Resolved};
pub use leaving::{Removal, RemoveError};
pub use lists::{Listed, Listing};
pub use quorate_entity::Place;
pub use receipt::{InvalidReceipt, ReceiptStatus, Verdict};
pub use types::*;
