//! The faults that can be injected into a node.

use serde::Serialize;

/// The kind of a fault.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(tag = "fault", rename_all = "kebab-case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub enum FaultKind {
    /// Every sync takes longer by this time.
    SlowDisk {
        /// The extra time per sync, in milliseconds.
        delay_ms: u64,
    },
    /// Writes fail: the node ends.
    FullDisk,
    /// The disk seems to have no more than this much free space.
    NearlyFullDisk {
        /// The most free space that the node sees, in bytes.
        free_bytes: u64,
    },
    /// The next sync fails: the node ends.
    FailedFsync,
    /// The machine's system clock is wrong by this much.
    ClockJump {
        /// The offset in milliseconds. A negative one sets the clock back.
        offset_ms: i64,
    },
    /// Nothing gets through between this node and the given peers.
    Cut(FaultPath),
    /// Packets are lost. For links, this is a delay until they are sent again.
    Loss {
        /// The affected peers and direction.
        #[serde(flatten)]
        path: FaultPath,
        /// Probability that a packet is lost, from 0 to 1.
        probability: f64,
    },
    /// Everything is delayed by this time, plus a random part of up to half of it.
    Delay {
        /// The affected peers and direction.
        #[serde(flatten)]
        path: FaultPath,
        /// The minimum delay, in milliseconds.
        delay_ms: u64,
    },
    /// Gossip packets arrive out of order. Links keep their order.
    Reorder {
        /// The affected peers and direction.
        #[serde(flatten)]
        path: FaultPath,
        /// Probability that later packets overtake a packet, from 0 to 1.
        probability: f64,
    },
    /// Gossip packets from this node arrive twice.
    Duplicate {
        /// The affected peers and direction.
        #[serde(flatten)]
        path: FaultPath,
        /// Probability that a packet arrives twice, from 0 to 1.
        probability: f64,
    },
}

/// The part of the network that a fault affects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FaultPath {
    /// Names of other members. If absent, all others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peers: Option<Vec<String>>,
    /// The direction of the affected traffic.
    pub direction: FaultDirection,
}

/// The direction, as seen from the node with the fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub enum FaultDirection {
    /// From this node to the others, and back.
    Both,
    /// From this node to the others.
    Outgoing,
    /// From the others to this node.
    Incoming,
}

/// An active fault.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ActiveFault))]
pub struct FaultStatus {
    /// Identifies the fault on this node, until the node restarts.
    pub id: u64,
    /// The kind of the fault, with its parameters.
    #[serde(flatten)]
    pub kind: FaultKind,
    /// The time from the fault's beginning until it ends by itself, in milliseconds.
    pub duration_ms: u64,
}
