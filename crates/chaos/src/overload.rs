//! The times of the fault `overload`. It runs beside the other faults, and does not change their schedule.

use crate::plan::Plan;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use serde::Deserialize;
use std::{fmt, time::Duration};

/// The name of the fault in a list of faults.
pub(crate) const NAME: &str = "overload";

/// Maximum number of overloads in one run. The documents of each stay on the nodes' disks.
const OVERLOADS_MAX: usize = 8;
/// A drawn schedule has one overload for each such part of the duration.
const PERIOD: Duration = Duration::from_secs(20);
/// Maximum duration of a drawn overload.
const LASTS_MAX: Duration = Duration::from_secs(6);

/// A flood of requests at one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Overload {
    /// The overload begins at this time, or when the previous one has ended.
    pub at: Duration,
    pub lasts: Duration,
    /// The node that receives the requests, from 1.
    pub node: u16,
}

/// A table `[[overload]]` in a plan file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WantedOverload {
    #[serde(with = "humantime_serde")]
    at: Duration,
    #[serde(with = "humantime_serde")]
    lasts: Duration,
    node: Option<u16>,
}

impl fmt::Display for Overload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{NAME} n{}", self.node)
    }
}

/// Spreads overloads over the plan's duration.
pub(crate) fn draw(plan: &Plan) -> Vec<Overload> {
    let mut dice = dice(plan);
    let count = (plan.duration.as_secs() / PERIOD.as_secs()).clamp(1, OVERLOADS_MAX as u64);
    let slot_ms = plan.duration.as_millis() as u64 / count;
    let mut overloads = Vec::new();
    for number in 0..count {
        let at = Duration::from_millis(number * slot_ms + dice.random_range(slot_ms / 6..slot_ms / 3));
        let lasts = Duration::from_millis(slot_ms / 2).min(LASTS_MAX);
        overloads.push(Overload { at, lasts, node: dice.random_range(1..=plan.nodes) });
    }
    overloads
}

/// Checks the tables of a plan file, and sorts them by time. The seed chooses the missing nodes.
pub(crate) fn written_out(wanted: &[WantedOverload], plan: &Plan) -> Result<Vec<Overload>, String> {
    if wanted.len() > OVERLOADS_MAX {
        return Err(format!("the plan has {} tables `[[overload]]`; write at most {OVERLOADS_MAX}", wanted.len()));
    }
    let mut dice = dice(plan);
    let mut overloads = Vec::new();
    for (number, &WantedOverload { at, lasts, node }) in (1..).zip(wanted) {
        let node = node.unwrap_or(dice.random_range(1..=plan.nodes));
        if !(1..=plan.nodes).contains(&node) {
            return Err(format!("overload {number}: `node` = {node}: the nodes are 1 to {}", plan.nodes));
        }
        if lasts.is_zero() {
            return Err(format!("overload {number}: `lasts` must be more than 0"));
        }
        let ends = at.saturating_add(lasts);
        if ends > plan.duration {
            return Err(format!(
                "overload {number}: it ends at {ends:?}, after the run, which takes {:?}",
                plan.duration
            ));
        }
        overloads.push(Overload { at, lasts, node });
    }
    overloads.sort_by_key(|overload| overload.at);
    Ok(overloads)
}

/// The draws are independent of those for the other faults.
fn dice(plan: &Plan) -> StdRng {
    StdRng::seed_from_u64(plan.seed ^ 0xF100D)
}
