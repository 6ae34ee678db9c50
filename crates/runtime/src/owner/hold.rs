//! The part of a shard's owner in an operator's hold of the cluster.
//!
//! ```text
//! Begin ─▶ clients are refused, no timer or job begins ─▶ jobs in progress end ─▶ Complete ─▶ a held session
//! ```
//!
//! The session ends when the hold is complete, and its attempts end with it. A held session answers reads, and does not
//! start the outbox. So no effect uses up attempts or becomes a dead letter. It ends with the hold.

use super::{
    host::{OwnerLost, ShardHost},
    inspection::{Answer, PAGE_MAX, TaskStatus, job_status},
    session::Session,
};
use crate::{
    probe::{self, Point},
    replica::{
        applied::hold::{HoldStep, Stage},
        entry::Item,
    },
    request::{Cause, CommandReply, CommandRequest, Unavailable},
};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// Interval at which a hold checks the jobs in progress.
const JOBS_PAUSE: Duration = Duration::from_millis(10);

/// A request about the hold. Each may be repeated.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum HoldAsk {
    /// Changes nothing.
    Look,
    Begin,
    /// Completes a hold that has begun, when no job is in progress, or after `wait_ms`.
    Complete {
        wait_ms: u64,
    },
    End,
}

/// The hold of a shard after a request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HoldAnswer {
    pub stage: Stage,
    pub since_ms: u64,
    /// Number of jobs that were in progress when the hold became complete.
    pub interrupted_count: usize,
    /// The first [`PAGE_MAX`] of them.
    pub interrupted: Vec<TaskStatus>,
}

impl ShardHost {
    pub(super) async fn ask_hold(&self, ask: HoldAsk) -> Answer {
        if self.machine().is_restoring() {
            return Answer::Unavailable(self.restoring());
        }
        let session = match self.leading().await {
            Ok(session) => session,
            Err(hint) => return Answer::NotOwner { hint },
        };
        let step = match ask {
            HoldAsk::Look => None,
            HoldAsk::Begin => Some(HoldStep::Begin { at_ms: session.clock.now_ms() }),
            HoldAsk::Complete { wait_ms } => {
                let is_over = || session.machine.hold().stage() != Stage::Begun;
                let interrupted = session.wait_for_jobs(Duration::from_millis(wait_ms), is_over).await;
                Some(HoldStep::Complete { interrupted })
            }
            HoldAsk::End => Some(HoldStep::End { at_ms: session.clock.now_ms() }),
        };
        if step.is_some() {
            probe::pause(Point::Holds, self.group().me()).await;
        }
        if let Some(step) = step
            && !session.submitter.upkeep(&Item::Hold(step)).await
        {
            return Answer::Unknown;
        }
        let hold = session.machine.look(|state| state.hold.clone());
        if session.is_held != (hold.stage() == Stage::Complete) {
            // The next session answers. So the caller knows that this one has ended.
            return Answer::NotOwner { hint: Some(self.group().me()) };
        }
        let interrupted = hold.interrupted().iter().filter_map(|number| job_status(&session, *number));
        Answer::Hold(HoldAnswer {
            stage: hold.stage(),
            since_ms: hold.since_ms(),
            interrupted_count: hold.interrupted().len(),
            interrupted: interrupted.take(PAGE_MAX).collect(),
        })
    }
}

impl Session {
    /// Refuses a command that must wait for the end of a hold.
    pub(super) fn check_hold(&self, request: &CommandRequest) -> Result<(), CommandReply> {
        if !self.is_held && !self.machine.hold().is_set() || self.has_kept_answer(request) {
            return Ok(());
        }
        match (self.machine.hold().stage(), &request.cause) {
            (Stage::Complete, _) | (Stage::Begun, Cause::Client | Cause::Timer { .. }) => {
                Err(CommandReply::Unavailable(Unavailable::Held))
            }
            // TELLS-IN-ORDER: this session has not read the outbox, and is about to end.
            _ if self.is_held => Err(CommandReply::TryAgain),
            _ => Ok(()),
        }
    }

    /// Ends the session when the hold becomes complete, or when a complete hold ends.
    pub(super) async fn end_with_hold(self: Arc<Self>, lost: OwnerLost) {
        self.machine.hold().until(|stage| (stage == Stage::Complete) != self.is_held).await;
        lost.tell();
    }

    /// True if the command only repeats an answer.
    fn has_kept_answer(&self, request: &CommandRequest) -> bool {
        let kept = request.idempotency.as_ref().map(|given| self.machine.answer(&request.key, &given.key));
        matches!(kept, Some(Ok(Some(_))))
    }

    /// Waits until the results of all attempts are recorded. Returns the jobs that are still in progress after `wait`.
    pub(super) async fn wait_for_jobs(&self, wait: Duration, is_over: impl Fn() -> bool) -> Vec<u64> {
        let began = Instant::now();
        loop {
            let mut jobs = self.tasks.unrecorded();
            self.machine.look(|state| jobs.retain(|number| state.outbox.contains_key(number)));
            if jobs.is_empty() || self.stop.is_cancelled() || is_over() || began.elapsed() >= wait {
                return jobs;
            }
            tokio::time::sleep(JOBS_PAUSE).await;
        }
    }
}
