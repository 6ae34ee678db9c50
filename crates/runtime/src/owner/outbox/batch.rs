//! Receives a batch of tells from another shard. Its tells enter the mailbox together, so they share log entries.

use super::pipeline::Pipeline;
use crate::{
    owner::{ShardHost, proposer::Sender},
    request::{CommandReply, TellBatch},
};
use tokio::sync::oneshot;

/// Maximum number of tells in a batch.
pub const TELLS_MAX: usize = 256;
/// Maximum size of the commands in a batch of more than one tell, in bytes.
pub const COMMAND_BYTES_MAX: usize = 256 << 10;

/// A tell of a batch. It fails the pipeline if it is dropped before it is settled.
pub struct BatchedTell {
    number: u64,
    pipeline: Pipeline,
    settled: Option<oneshot::Sender<()>>,
}

impl BatchedTell {
    pub fn answer(mut self, reply: &CommandReply) {
        if reply.settles_tell()
            && let Some(settled) = self.settled.take()
        {
            // The caller may have given up waiting.
            let _ = settled.send(());
        }
    }

    /// True if an earlier tell has failed, or if nobody waits for the answer.
    pub fn is_cancelled(&self) -> bool {
        self.pipeline.cancels(self.number) || self.settled.as_ref().is_some_and(oneshot::Sender::is_closed)
    }
}

impl Drop for BatchedTell {
    fn drop(&mut self) {
        if self.settled.is_some() {
            self.pipeline.fail(self.number);
        }
    }
}

impl ShardHost {
    /// Passes the tells to their receiver, up to the first one that it does not settle. Returns the number of settled
    /// ones.
    pub async fn tells(&self, TellBatch { to, source, done_below, tells }: TellBatch) -> usize {
        let Some(session) = self.session() else { return 0 };
        if session.machine.registry().entity_type(&to.entity_type).is_none() {
            return 0;
        }
        let (pipeline, mut answers) = (Pipeline::default(), Vec::new());
        for tell in tells.into_iter().take(TELLS_MAX) {
            let (settled, answer) = oneshot::channel();
            let sender = BatchedTell { number: tell.number, pipeline: pipeline.clone(), settled: Some(settled) };
            let request = tell.into_request(to.clone(), source, done_below);
            if session.scheduler.deliver(&session, request, Sender::Batch(sender), None).is_err() {
                break;
            }
            answers.push(answer);
        }
        let mut settled = 0;
        for answer in answers {
            if answer.await.is_err() {
                break;
            }
            settled += 1;
        }
        settled
    }
}
