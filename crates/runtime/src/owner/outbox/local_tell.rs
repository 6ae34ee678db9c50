//! [`LocalTell`]: a tell within a shard, on its way to the receiver's decision.

use super::{Outbox, Pair, Permit, Pipeline};
use crate::request::{AskPlace, CommandReply, Tell};
use std::sync::Arc;

/// A tell in the pipeline of its lane. It is left to the outbox if it is dropped before it is settled.
pub struct LocalTell {
    outbox: Arc<Outbox>,
    pair: Pair,
    number: u64,
    /// The place of the reply, if the tell is an ask.
    pub ask: Option<AskPlace>,
    pipeline: Pipeline,
    is_settled: bool,
    permit: Option<Permit>,
}

impl LocalTell {
    pub fn new(outbox: Arc<Outbox>, pair: Pair, tell: &Tell, pipeline: Pipeline, permit: Permit) -> Self {
        Self { outbox, pair, number: tell.number, ask: tell.ask, pipeline, is_settled: false, permit: Some(permit) }
    }

    pub fn answer(mut self, reply: &CommandReply) {
        self.is_settled = reply.settles_tell();
    }

    /// True if an earlier tell of its pair has failed.
    pub fn is_cancelled(&self) -> bool {
        self.pipeline.cancels(self.number)
    }
}

impl Drop for LocalTell {
    fn drop(&mut self) {
        // The next delivery of the lane can use the permit.
        drop(self.permit.take());
        self.outbox.lanes.leave_pipeline(&self.pair, self.number, self.is_settled);
    }
}
