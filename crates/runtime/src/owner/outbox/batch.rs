//! A batch of tells from another shard. Its tells enter their mailboxes together, so they share log entries.

use super::pipeline::Pipeline;
use crate::request::CommandReply;
use std::sync::{Arc, OnceLock};
use tokio::sync::oneshot;

/// Maximum number of tells in a batch.
pub const TELLS_MAX: usize = 256;
/// Maximum size of the commands in a batch of more than one tell, in bytes.
pub const COMMAND_BYTES_MAX: usize = 256 << 10;

/// For each tell of a batch: empty while it is in progress, then true if it is settled.
pub type Outcomes = Arc<[OnceLock<bool>]>;

/// A tell of a batch. It fails the pipeline of its lane if it is dropped before it is settled.
pub struct BatchedTell {
    pub number: u64,
    /// `None` for the only tell of a lane.
    pub pipeline: Option<Pipeline>,
    pub is_settled: bool,
    pub outcomes: Outcomes,
    pub index: usize,
    /// Dropped with the last tell of the batch.
    pub in_progress: Arc<oneshot::Sender<()>>,
}

impl BatchedTell {
    pub fn answer(mut self, reply: &CommandReply) {
        self.is_settled = reply.settles_tell();
    }

    /// True if an earlier tell of its lane has failed, or if nobody waits for the answer.
    pub fn is_cancelled(&self) -> bool {
        self.pipeline.as_ref().is_some_and(|pipeline| pipeline.cancels(self.number)) || self.in_progress.is_closed()
    }
}

impl Drop for BatchedTell {
    fn drop(&mut self) {
        if let (Some(pipeline), false) = (&self.pipeline, self.is_settled) {
            pipeline.fail(self.number);
        }
        self.outcomes[self.index].get_or_init(|| self.is_settled);
    }
}
