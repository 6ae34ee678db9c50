//! The planned deploys of a run with two builds.
//!
//! ```text
//! canary on one node ─▶ the same node goes back ─▶ faults ─▶ first node ─▶ faults ─▶ … ─▶ last node
//! ```
//!
//! The seed chooses the nodes. The schedule of the faults does not depend on the deploys.

use crate::plan::Plan;
use rand::{SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use std::{fmt, path::PathBuf, time::Duration};

const TRIAL_MIN: Duration = Duration::from_secs(1);
const TRIAL_MAX: Duration = Duration::from_secs(5);

/// A second build, and the times at which the nodes get it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rollout {
    /// The program of the next build.
    pub next_binary: PathBuf,
    pub(crate) canary: Deploy,
    pub(crate) rollback: Deploy,
    /// One deploy for each node, in order.
    pub(crate) upgrades: Vec<Deploy>,
    /// The load runs for this time on the canary, and again after the last upgrade.
    pub(crate) trial: Duration,
}

/// A restart of one node with another build.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Deploy {
    /// The earliest time, counted like that of a fault.
    pub at: Duration,
    /// From 1.
    pub node: u16,
    pub step: Step,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Canary,
    Rollback,
    Upgrade,
}

impl Rollout {
    /// Plans the canary after a tenth of the run, and spreads the upgrades from 40 % to 80 % of it.
    pub(crate) fn draw(next_binary: PathBuf, plan: &Plan) -> Self {
        let mut nodes: Vec<u16> = (1..=plan.nodes).collect();
        nodes.shuffle(&mut StdRng::seed_from_u64(plan.seed));
        let tenth = plan.duration / 10;
        let trial = tenth.clamp(TRIAL_MIN, TRIAL_MAX);
        let canary = Deploy { at: tenth, node: nodes[0], step: Step::Canary };
        let rollback = Deploy { at: tenth + trial, step: Step::Rollback, ..canary };
        let interval = tenth * 4 / u32::from(plan.nodes - 1);
        let upgrade = |(index, node)| Deploy { at: tenth * 4 + interval * index, node, step: Step::Upgrade };
        let upgrades = (0_u32..).zip(nodes).map(upgrade).collect();
        Self { next_binary, canary, rollback, upgrades, trial }
    }

    /// All deploys, in order.
    pub(crate) fn deploys(&self) -> impl Iterator<Item = &Deploy> {
        [&self.canary, &self.rollback].into_iter().chain(&self.upgrades)
    }
}

impl fmt::Display for Deploy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.node;
        match self.step {
            Step::Canary => write!(f, "canary: next build on n{node}"),
            Step::Rollback => write!(f, "rollback: first build on n{node}"),
            Step::Upgrade => write!(f, "rollout: next build on n{node}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{plan::Wanted, scenario::WantedScenario};

    #[test]
    fn canary_goes_back_before_each_node_is_upgraded_once() {
        for (nodes, seconds) in [(3, 5), (4, 60), (9, 5), (9, 3600)] {
            let duration = Duration::from_secs(seconds);
            let wanted =
                Wanted { nodes: Some(nodes), duration: Some(duration), faults: Some(Vec::new()), ..Wanted::default() };
            let rollout = Rollout::draw("next".into(), &wanted.decide(seconds).expect("a plan"));
            assert_eq!(rollout.canary.node, rollout.rollback.node);
            assert!(rollout.deploys().is_sorted_by(|a, b| a.at < b.at), "{rollout:?}");
            assert!(rollout.deploys().all(|deploy| deploy.at + rollout.trial <= duration), "{rollout:?}");
            let mut upgraded: Vec<u16> = rollout.upgrades.iter().map(|deploy| deploy.node).collect();
            upgraded.sort_unstable();
            assert_eq!(upgraded, (1..=nodes).collect::<Vec<_>>());
        }
    }

    #[test]
    fn next_build_changes_no_fault_of_a_seed() {
        let wanted = WantedScenario::default().with_faults("all").expect("known faults");
        let one_build = wanted.clone().decide(7).expect("a scenario");
        let mut two_builds = wanted.with_next_binary(Some("next".into())).decide(7).expect("a scenario");
        assert_eq!(two_builds.render().matches("rollout: next build on n").count(), 3);
        assert!(two_builds.rollout.take().is_some());
        assert_eq!(two_builds, one_build);
    }

    #[test]
    fn flag_overrides_the_next_binary_of_a_plan() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), "next_binary = \"of-plan\"").expect("written");
        for (flag, expected) in [(None, "of-plan"), (Some("of-flag".into()), "of-flag")] {
            let plan = WantedScenario::read(file.path()).expect("a plan");
            let scenario = WantedScenario::default().with_next_binary(flag).or(plan).decide(1).expect("a scenario");
            assert_eq!(scenario.rollout.expect("a rollout").next_binary, PathBuf::from(expected));
        }
    }
}
