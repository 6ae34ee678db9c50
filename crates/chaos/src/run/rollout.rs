//! Deploys the next build between the faults of the plan: as a canary that goes back, and then on every node.
//!
//! Invariant: no fault of the nodes is active during a deploy, or while the canary runs. So every shard keeps a
//! majority, and a replica with the first build can own it, which keeps the canary's way back open.

use super::injector::{Injector, Planned};
use crate::{
    faults::process,
    rollout::{Deploy, Rollout, Step},
    verdict::Verdict,
};
use std::{path::PathBuf, time::Duration};

const INVARIANT: &str = "rollout-completes";
const EXPECTATION: &str = "the node drains with exit code 0, and becomes ready with the other build";

/// The reasons why a rollout ends before its last node.
enum Stop {
    /// A node has not stopped, or has not started with its build.
    DeployFailed(String),
    /// One of the user's commands has failed.
    CommandFailed,
}

struct Deployer<'a> {
    injector: &'a Injector,
    /// The number that each deploy has as a fault.
    number: u64,
}

/// Makes each deploy at its time from now. Returns `None` if the run has no rollout.
pub(super) async fn run(injector: &Injector, rollout: Option<&Rollout>, number: u64) -> Option<Verdict> {
    Some(judge(Box::pin(Deployer { injector, number }.deploy_all(rollout?)).await))
}

impl Deployer<'_> {
    async fn deploy_all(&self, rollout: &Rollout) -> Result<(), Stop> {
        let now = tokio::time::Instant::now();
        let first_binary = self.injector.testbed.cluster.node(1).binary();
        let deploy = |deploy: Deploy| {
            let binary = if deploy.step == Step::Rollback { &first_binary } else { &rollout.next_binary };
            self.deploy(deploy, binary.clone())
        };

        self.wait_until(now + rollout.canary.at).await?;
        let alone = self.injector.alone.write().await;
        deploy(rollout.canary).await?;
        tokio::time::sleep(rollout.trial).await;
        deploy(rollout.rollback).await?;
        drop(alone);

        for upgrade in &rollout.upgrades {
            self.wait_until(now + upgrade.at).await?;
            let _alone = self.injector.alone.write().await;
            deploy(*upgrade).await?;
        }
        // The last deploy may be late, and the next build can store its new forms only from now on.
        tokio::time::sleep(rollout.trial).await;
        Ok(())
    }

    async fn wait_until(&self, at: tokio::time::Instant) -> Result<(), Stop> {
        if self.injector.testbed.is_due(at).await { Ok(()) } else { Err(Stop::CommandFailed) }
    }

    async fn deploy(&self, deploy: Deploy, binary: PathBuf) -> Result<(), Stop> {
        let name = deploy.to_string();
        let planned =
            Planned { number: self.number, name, expectation: EXPECTATION, at: deploy.at, lasts: Duration::ZERO };
        let outcome = self.injector.stage(planned, |stage| Box::pin(process::deploy(stage, deploy.node, binary))).await;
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
