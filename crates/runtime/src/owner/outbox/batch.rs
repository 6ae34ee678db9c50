//! A batch of tells from another shard. Its tells enter their mailboxes together, so they share log entries.

use super::pipeline::Pipeline;
use crate::request::CommandReply;
use quorate_entity::AskOutcome;
use std::sync::{Arc, OnceLock};
use tokio::sync::oneshot;

/// Maximum number of tells in a batch.
pub const TELLS_MAX: usize = 256;
/// Maximum size of the commands in a batch of more than one tell, in bytes.
pub const COMMAND_BYTES_MAX: usize = 256 << 10;

/// For each tell of a batch: empty while it is in progress.
pub type Fates = Arc<[OnceLock<Fate>]>;

/// The end of a tell in a batch.
#[derive(PartialEq)]
pub enum Fate {
    Unsettled,
    /// An ask has its outcome.
    Settled(Option<AskOutcome>),
}

/// A tell of a batch. It fails the pipeline of its lane if it is dropped before it is settled.
pub struct BatchedTell {
    pub number: u64,
    /// `None` for the only tell of a lane.
    pub pipeline: Option<Pipeline>,
    pub is_ask: bool,
    pub fates: Fates,
    pub index: usize,
    /// Dropped with the last tell of the batch.
    pub in_progress: Arc<oneshot::Sender<()>>,
}

impl BatchedTell {
    pub fn answer(self, reply: CommandReply) {
        if reply.settles_tell() {
            self.fates[self.index].get_or_init(|| Fate::Settled(self.is_ask.then(|| reply.into_outcome())));
        }
    }

    /// True if an earlier tell of its lane has failed, or if nobody waits for the answer.
    pub fn is_cancelled(&self) -> bool {
        self.pipeline.as_ref().is_some_and(|pipeline| pipeline.cancels(self.number)) || self.in_progress.is_closed()
    }
}

impl Drop for BatchedTell {
    fn drop(&mut self) {
        if let (Some(pipeline), None) = (&self.pipeline, self.fates[self.index].get()) {
            pipeline.fail(self.number);
        }
        self.fates[self.index].get_or_init(|| Fate::Unsettled);
    }
}
