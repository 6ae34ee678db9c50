//! The part of a shard's owner in an operator's hold of the cluster.
//!
//! ```text
//! Begin ─▶ clients are refused, no timer or job begins ─▶ jobs in progress end ─▶ Complete ─▶ a held session
//! ```
//!
//! The session ends when the hold is complete, and its attempts end with it. A held session answers reads, and does not
//! start the outbox. So no effect uses up attempts or becomes a dead letter. It ends with the hold.

use super::effects::{PAGE_MAX, TaskStatus, job_status};
use crate::{
    probe::{self, Point},
    replica::{
        applied::hold::{HoldStep, Stage},
        entry::Item,
    },
    routing::{Receiver, Refusal, Request, Tags},
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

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

impl Request for HoldAsk {
    type Response = HoldAnswer;
    const TAGS: Tags = Tags::new(&[9], &[13]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<HoldAnswer, Refusal> {
        at.check_not_restoring()?;
        let owner = at.leading().await?;
        let session = &owner.session;
        let step = match *self {
            HoldAsk::Look => None,
            HoldAsk::Begin => Some(HoldStep::Begin { at_ms: session.clock.now_ms() }),
            HoldAsk::Complete { wait_ms } => {
                let is_over = || session.machine.hold().stage() != Stage::Begun;
                let interrupted = owner.jobs.wait_for_attempts(Duration::from_millis(wait_ms), is_over).await;
                Some(HoldStep::Complete { interrupted })
            }
            HoldAsk::End => Some(HoldStep::End { at_ms: session.clock.now_ms() }),
        };
        if step.is_some() {
            probe::pause(Point::Holds, session.group.me()).await;
        }
        if let Some(step) = step
            && !session.submitter.upkeep(&Item::Hold(step)).await
        {
            return Err(Refusal::Unknown);
        }
        let hold = session.machine.look(|state| state.hold.clone());
        if session.is_held != (hold.stage() == Stage::Complete) {
            // The next session answers. So the caller knows that this one has ended.
            return Err(Refusal::NotOwner { hint: Some(session.group.me()) });
        }
        let interrupted = hold.interrupted().iter().filter_map(|number| job_status(&owner, *number));
        Ok(HoldAnswer {
            stage: hold.stage(),
            since_ms: hold.since_ms(),
            interrupted_count: hold.interrupted().len(),
            interrupted: interrupted.take(PAGE_MAX).collect(),
        })
    }
}
