//! Several tells from one shard to another, in one request.

use super::{AskPlace, CausalChain, Cause, CommandRequest, short_list};
use quorate_entity::{AskOutcome, EntityKey, GroupId, Versioned};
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
    /// The place of the reply, if the tell is an ask. A peer learns only which tells are asks: see [`TellBatch::asks`].
    #[serde(skip)]
    pub ask: Option<AskPlace>,
}

/// The response to a batch.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Settled {
    /// For each lane, the number of leading tells that are known to be settled. Empty after a failure.
    pub counts: Vec<usize>,
    /// The outcomes of the asks among those tells, in their order.
    pub outcomes: Vec<AskOutcome>,
}

impl TellBatch {
    /// The positions of the asks among all tells.
    pub fn asks(&self) -> Vec<usize> {
        let tells = self.lanes.iter().flat_map(|lane| &lane.tells).enumerate();
        tells.filter_map(|(at, tell)| tell.ask.map(|_| at)).collect()
    }

    /// Makes asks of the tells at the positions that [`TellBatch::asks`] has returned.
    pub fn mark_asks(&mut self, asks: &[usize]) {
        for (at, tell) in self.lanes.iter_mut().flat_map(|lane| &mut lane.tells).enumerate() {
            tell.ask = asks.binary_search(&at).ok().map(|_| AskPlace::default());
        }
    }
}

impl Tell {
    pub fn into_request(self, to: EntityKey, source: GroupId, done_below: u64) -> CommandRequest {
        let cause = match self.ask {
            None => Cause::Effect { source, number: self.number, done_below },
            Some(_) => Cause::Ask { source, number: self.number, done_below, outcome: AskOutcome::Lost },
        };
        CommandRequest { traceparent: self.traceparent, ..CommandRequest::new(to, self.command, cause, self.chain) }
    }
}
