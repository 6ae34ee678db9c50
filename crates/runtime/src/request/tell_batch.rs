//! Several tells from one shard to another, in one request.

use super::{CausalChain, Cause, CommandRequest};
use quorate_entity::{EntityKey, GroupId, Versioned};
use quorate_telemetry::Traceparent;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TellBatch {
    /// The receivers' shard.
    pub target: GroupId,
    /// The senders' shard.
    pub source: GroupId,
    /// See [`Cause::Effect`].
    pub done_below: u64,
    /// For each pair of sender and receiver: the receiver, and the oldest unsettled tells, oldest first.
    pub lanes: Vec<(EntityKey, Vec<Tell>)>,
}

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
