//! Several tells from one shard to another, in one request.

use super::{CausalChain, Cause, CommandRequest, short_list};
use quorate_entity::{EntityKey, GroupId, Versioned};
use quorate_telemetry::Traceparent;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TellBatch {
    /// The receivers' shard.
    pub target: GroupId,
    /// The senders' shard.
    pub source: GroupId,
    /// See [`Cause::Effect`].
    pub done_below: u64,
    pub lanes: Vec<BatchLane>,
}

/// The oldest unsettled tells of one sender to one receiver, oldest first.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct BatchLane {
    pub to: EntityKey,
    #[serde(with = "short_list")]
    pub tells: Tells,
}

/// Most lanes have only one tell.
pub type Tells = SmallVec<Tell, 1>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Tell {
    /// The number of the effect in the sender's shard.
    pub number: u64,
    pub command: Versioned,
    pub chain: CausalChain,
    pub traceparent: Option<Traceparent>,
}

impl Tell {
    pub fn into_request(self, to: EntityKey, source: GroupId, done_below: u64) -> CommandRequest {
        let cause = Cause::Effect { source, number: self.number, done_below };
        CommandRequest { traceparent: self.traceparent, ..CommandRequest::new(to, self.command, cause, self.chain) }
    }
}
