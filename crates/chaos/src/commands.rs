//! The user's own commands, and the times of the fault `kill-worker`.

use crate::plan::Plan;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::time::Duration;

/// The name of the fault that kills the worker.
pub(crate) const KILL_WORKER: &str = "kill-worker";

/// A drawn schedule has one kill for each such part of the duration.
const PERIOD: Duration = Duration::from_secs(5);
/// Maximum number of kills in a drawn schedule.
const KILLS_MAX: u64 = 12;

/// The commands of a run. `sh` runs each of them, with the nodes' addresses in `QUORATE_URL`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Commands {
    /// Replaces the built-in load. It gets SIGTERM when the faults have ended.
    pub load: Option<String>,
    /// Runs until the check has ended.
    pub worker: Option<String>,
    /// Runs once, when the load has ended and the cluster is idle.
    pub check: Option<String>,
    /// They run in this order, beside the plan's faults.
    pub(crate) worker_kills: Vec<WorkerKill>,
}

/// The worker is killed at `at`, and started again after `lasts`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WorkerKill {
    pub at: Duration,
    pub lasts: Duration,
}

impl Commands {
    /// Each command that is given, with the name of its flag and of its key in a plan.
    pub(crate) fn given(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [("load", &self.load), ("worker", &self.worker), ("check", &self.check)];
        all.into_iter().filter_map(|(name, command)| Some((name, command.as_deref()?)))
    }

    /// Fills missing commands and kills from `other`.
    pub(crate) fn or(self, other: Self) -> Self {
        Self {
            load: self.load.or(other.load),
            worker: self.worker.or(other.worker),
            check: self.check.or(other.check),
            worker_kills: if self.worker_kills.is_empty() { other.worker_kills } else { self.worker_kills },
        }
    }

    /// Checks the commands and the kills, and sorts the kills by time.
    pub(crate) fn checked(mut self, plan: &Plan) -> Result<Self, String> {
        if let Some((name, _)) = self.given().find(|(_, command)| command.trim().is_empty()) {
            return Err(format!("`{name}` is empty; write a command for a shell"));
        }
        if self.worker.is_none() && !self.worker_kills.is_empty() {
            return Err(format!("the fault `{KILL_WORKER}` needs a worker; pass one with --worker COMMAND"));
        }
        for kill in &self.worker_kills {
            let ends = kill.at.saturating_add(kill.lasts);
            if ends > plan.duration {
                return Err(format!(
                    "{KILL_WORKER}: it ends at {ends:?}, after the run, which takes {:?}",
                    plan.duration
                ));
            }
        }
        self.worker_kills.sort_by_key(|kill| kill.at);
        Ok(self)
    }
}

/// Spreads kills over the plan's duration. The draws are independent of those for the other faults.
pub(crate) fn draw_kills(plan: &Plan) -> Vec<WorkerKill> {
    let mut dice = StdRng::seed_from_u64(plan.seed ^ 0xDEAD);
    let count = (plan.duration.as_secs() / PERIOD.as_secs()).clamp(1, KILLS_MAX);
    let slot_ms = plan.duration.as_millis() as u64 / count;
    let mut kills = Vec::new();
    for number in 0..count {
        let at = Duration::from_millis(number * slot_ms + dice.random_range(slot_ms * 2 / 5..slot_ms * 3 / 4));
        let lasts = Duration::from_millis(dice.random_range(200..=1000));
        kills.push(WorkerKill { at, lasts });
    }
    kills
}
