//! Deploys the next build between the faults of the plan: as a canary that goes back, and then on every node.
//!
//! Invariant: no fault of the nodes is active during a deploy, or while the canary runs. So every shard keeps a
//! majority, and a replica with the first build can own it, which keeps the canary's way back open.

use super::{Planned, Run};
use crate::{
    faults::process,
    rollout::{Deploy, Rollout, Step},
    verdict::Verdict,
};
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

const INVARIANT: &str = "rollout-completes";
const EXPECTATION: &str = "the node drains with exit code 0, and becomes ready with the other build";

/// The reasons why a rollout ends before its last node.
enum Stop {
    /// A node has not stopped, or has not started with its build.
    DeployFailed(String),
    /// One of the user's commands has failed.
    CommandFailed,
}

impl Run {
    /// Makes each deploy at its time from now, and stores the verdict.
    pub(super) async fn roll_out(&self, started: Instant) {
        let Some(rollout) = &self.rollout else { return };
        let outcome = Box::pin(self.deploy_all(rollout, started)).await;
        *self.rollout_verdict.lock() = Some(judge(outcome));
    }

    async fn deploy_all(&self, rollout: &Rollout, started: Instant) -> Result<(), Stop> {
        let now = tokio::time::Instant::now();
        let first_binary = self.cluster.node(1).binary();
        let deploy = |deploy: Deploy| {
            let binary = if deploy.step == Step::Rollback { &first_binary } else { &rollout.next_binary };
            self.deploy(deploy, binary.clone(), started)
        };

        self.wait_until(now + rollout.canary.at).await?;
        let alone = self.alone.write().await;
        deploy(rollout.canary).await?;
        tokio::time::sleep(rollout.trial).await;
        deploy(rollout.rollback).await?;
        drop(alone);

        for upgrade in &rollout.upgrades {
            self.wait_until(now + upgrade.at).await?;
            let _alone = self.alone.write().await;
            deploy(*upgrade).await?;
        }
        // The last deploy may be late, and the next build can store its new forms only from now on.
        tokio::time::sleep(rollout.trial).await;
        Ok(())
    }

    async fn wait_until(&self, at: tokio::time::Instant) -> Result<(), Stop> {
        if self.is_due(at).await { Ok(()) } else { Err(Stop::CommandFailed) }
    }

    async fn deploy(&self, deploy: Deploy, binary: PathBuf, started: Instant) -> Result<(), Stop> {
        let faults = self.settings.plan.events.len() + self.combined.len() + self.overloads.len();
        // Deploys never overlap, so they share the first number that no fault has.
        let number = (faults + self.worker_kills.len()) as u64 + 1;
        let name = deploy.to_string();
        let planned = Planned { number, name, expectation: EXPECTATION, at: deploy.at, lasts: Duration::ZERO };
        let outcome = self.stage(planned, started, |stage| Box::pin(process::deploy(stage, deploy.node, binary))).await;
        outcome.map_err(|trouble| Stop::DeployFailed(format!("{deploy}: {}", trouble.reason())))
    }
}

fn judge(outcome: Result<(), Stop>) -> Verdict {
    let mut verdict = Verdict::new(INVARIANT);
    match outcome {
        Ok(()) => verdict.checked = 1,
        Err(Stop::DeployFailed(why)) => verdict.expect(false, || why, Vec::new),
        Err(Stop::CommandFailed) => verdict.skipped = Some("the run ended before every node had the next build".into()),
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_deploy_is_a_violation_and_unfinished_rollout_is_undecided() {
        assert!(judge(Ok(())).holds());
        assert!(judge(Err(Stop::CommandFailed)).is_undecided());
        let failed = judge(Err(Stop::DeployFailed("n1 ended".into())));
        assert_eq!(failed.violations[0].detail, "n1 ended");
        assert!(failed.meaning.is_some());
    }
}
