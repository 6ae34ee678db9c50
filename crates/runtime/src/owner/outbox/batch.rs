//! Receives a batch of tells from another shard. Its tells enter their mailboxes together, so they share log entries.

use super::pipeline::Pipeline;
use crate::{
    owner::{ShardHost, proposer::Sender},
    request::{BatchLane, CommandReply, TellBatch},
};
use smallvec::SmallVec;
use std::{
    ops::Range,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::sync::oneshot;

/// Maximum number of tells in a batch.
pub const TELLS_MAX: usize = 256;
/// Maximum size of the commands in a batch of more than one tell, in bytes.
pub const COMMAND_BYTES_MAX: usize = 256 << 10;
/// A lane that has ended waits for the other lanes of its batch for at least this long, and at most twice as long.
const SLOW_LANE_WAIT: Duration = Duration::from_millis(250);

/// For each tell of a batch: empty while it is in progress, then true if it is settled.
type Outcomes = Arc<[OnceLock<bool>]>;

/// A tell of a batch. It fails the pipeline of its lane if it is dropped before it is settled.
pub struct BatchedTell {
    number: u64,
    /// `None` for the only tell of a lane.
    pipeline: Option<Pipeline>,
    is_settled: bool,
    outcomes: Outcomes,
    index: usize,
    /// Dropped with the last tell of the batch.
    in_progress: Arc<oneshot::Sender<()>>,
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

impl ShardHost {
    /// Passes the tells of each lane to their receiver, up to the first one that it does not settle. Returns the number of
    /// settled ones for each lane, or nothing if this node does not own the shard.
    pub async fn tells(&self, TellBatch { source, done_below, lanes, .. }: TellBatch) -> Vec<usize> {
        let count: usize = lanes.iter().map(|lane| lane.tells.len()).sum();
        let Some(session) = self.session().filter(|_| count <= TELLS_MAX) else { return Vec::new() };
        let outcomes: Outcomes = (0..count).map(|_| OnceLock::new()).collect();
        let (in_progress, mut ended) = oneshot::channel();
        let (in_progress, mut ranges) =
            (Arc::new(in_progress), SmallVec::<Range<usize>, 4>::with_capacity(lanes.len()));
        for BatchLane { to, tells } in lanes {
            let first = ranges.last().map_or(0, |range| range.end);
            ranges.push(first..first + tells.len());
            // A sender that does not know the type cannot know its placement either.
            let mut is_open = session.machine.registry().entity_type(&to.entity_type).is_some()
                && session.others.group_of(&to) == Some(session.group_id);
            let pipeline = (tells.len() > 1).then(Pipeline::default);
            for (index, tell) in (first..).zip(tells) {
                let (pipeline, outcomes, in_progress) = (pipeline.clone(), outcomes.clone(), in_progress.clone());
                let sender =
                    BatchedTell { number: tell.number, pipeline, is_settled: false, outcomes, index, in_progress };
                if is_open {
                    let request = tell.into_request(to.clone(), source, done_below);
                    is_open = session.scheduler.deliver(&session, request, Sender::Batch(sender), None).is_ok();
                }
            }
        }
        drop((in_progress, session));
        let lanes = || ranges.iter().map(|range| &outcomes[range.clone()]);
        // TELLS-IN-ORDER: a slow receiver must not hold back the later tells of other pairs.
        let mut has_ended_lane = false;
        while tokio::time::timeout(SLOW_LANE_WAIT, &mut ended).await.is_err() && !has_ended_lane {
            has_ended_lane = lanes().any(|lane| lane.iter().all(|outcome| outcome.get().is_some()));
        }
        lanes().map(|lane| lane.iter().take_while(|outcome| outcome.get() == Some(&true)).count()).collect()
    }
}
