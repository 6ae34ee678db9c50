//! Runs a combined fault.
//!
//! ```text
//! cause the phase, with a slow disk ─▶ reset and kill while the node shows the phase ─▶ fast disk ─▶ recover
//! ```
//!
//! The phase is looked up immediately before each reset and each kill. Neither happens outside of it.

mod install;
mod members;
mod purge;

pub use install::SETTINGS as INSTALL_SETTINGS;

use super::{Stage, Trouble, disk};
use crate::{
    cluster::Node,
    combined::{Combination, Phase},
    local::{POLL, describe},
};
use std::{
    process::ExitStatus,
    time::{Duration, Instant},
};

/// Longest wait for the beginning of a phase, unless the time for a recovery is shorter.
const BEGINS_WITHIN: Duration = Duration::from_secs(20);
/// Shortest time between two resets. The links come back in between, so that repeated requests reach the node.
const RESET_EVERY: Duration = Duration::from_secs(2);

/// Shows if a node is in its phase.
enum Watch {
    Install(install::Watch),
    Purge(purge::Watch),
    Members,
}

/// The events during a phase.
#[derive(Default)]
struct Hits {
    phase_began: Option<Instant>,
    resets: u32,
    is_killed: bool,
    /// The node has ended by itself.
    exit: Option<ExitStatus>,
}

/// Returns when the cluster has recovered.
///
/// # Errors
/// [`Trouble::Missed`] if the cluster has recovered, but a part of the combination did not happen during the phase.
pub async fn carry_out(stage: &Stage<'_>, combination: &Combination) -> Result<(), Trouble> {
    let node = stage.take(combination.node).await;
    let outcome = disturb_and_recover(stage, &node, combination).await;
    if outcome.is_err() && node.pid().is_none() {
        // The checks must see the data that the node has kept. They also report it if the node does not start.
        let _ = stage.bring_back(&node).await;
    }
    outcome
}

async fn disturb_and_recover(stage: &Stage<'_>, node: &Node, combination: &Combination) -> Result<(), Trouble> {
    // An earlier change of members must not count as the phase.
    members::wait_settled(stage).await?;
    stage.begun();
    let delay = combination.delay;
    let (watch, slow_disk) = match combination.phase {
        Phase::Install => install::cause(stage, node, delay).await.map(|(watch, id)| (Watch::Install(watch), id))?,
        Phase::Purge => purge::cause(stage, node, delay).await.map(|(watch, id)| (Watch::Purge(watch), id))?,
        Phase::Leave => (Watch::Members, members::cause_leave(stage, node, delay).await?),
        Phase::Join => (Watch::Members, members::cause_join(stage, node, delay).await?),
    };
    let hits = hit(stage, node, combination, &watch).await;
    disk::switch_off(stage, node, slow_disk).await?;
    let hits = hits?;
    let judged = hits.judge(combination).map(|hits| _ = stage.hits.set(hits));
    recover(stage, node, combination.phase, &hits).await?;
    judged.map_err(Trouble::Missed)
}

/// Resets and kills the node during its phase. Ends with the node's process, or when the stage's time has passed since
/// the phase began.
async fn hit(stage: &Stage<'_>, node: &Node, combination: &Combination, watch: &Watch) -> Result<Hits, Trouble> {
    let (mut hits, mut next_reset) = (Hits::default(), Instant::now());
    let deadline = Instant::now() + BEGINS_WITHIN.min(stage.recover_within);
    while Instant::now() < hits.phase_began.map_or(deadline, |began| began + stage.lasts) {
        hits.exit = node.ended();
        if hits.exit.is_some() {
            break;
        }
        if watch.shows_phase(stage, node).await {
            let elapsed = hits.phase_began.get_or_insert_with(Instant::now).elapsed();
            if combination.reset && Instant::now() >= next_reset {
                stage.network.reset(node.number).map_err(Trouble::NotDone)?;
                (hits.resets, next_reset) = (hits.resets + 1, Instant::now() + RESET_EVERY);
            }
            if combination.kill_after.is_some_and(|after| elapsed >= after) {
                node.kill9();
                hits.is_killed = true;
                break;
            }
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(hits)
}

async fn recover(stage: &Stage<'_>, node: &Node, phase: Phase, hits: &Hits) -> Result<(), Trouble> {
    if let Some(status) = hits.exit.filter(|status| phase != Phase::Leave || !status.success()) {
        return Err(Trouble::Unexpected(format!(
            "{} {} by itself: {}",
            node.name,
            describe(status),
            node.last_words()
        )));
    }
    match phase {
        Phase::Install | Phase::Join => stage.bring_back(node).await?,
        Phase::Purge => purge::recover(stage, node).await?,
        Phase::Leave => members::recover_from_leave(stage, node).await?,
    }
    members::wait_settled(stage).await
}

impl Watch {
    async fn shows_phase(&self, stage: &Stage<'_>, node: &Node) -> bool {
        match self {
            Self::Install(watch) => watch.is_installing(node).await,
            Self::Purge(watch) => watch.is_purging(node),
            Self::Members => members::are_changing(stage, node).await,
        }
    }
}

impl Hits {
    /// Describes the hits. An error names the part of the combination that has missed the phase.
    fn judge(&self, combination: &Combination) -> Result<String, String> {
        if self.phase_began.is_none() {
            return Err("the node was not seen in the phase".into());
        }
        if combination.kill_after.is_some() && !self.is_killed {
            return Err("the phase ended before the kill".into());
        }
        Ok(format!("resets: {}, kills: {}", self.resets, u8::from(self.is_killed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn combination_hits_only_if_all_its_parts_happen_during_the_phase() {
        let (delay, kill_after) = (Duration::from_millis(400), Some(Duration::ZERO));
        let combination = Combination { phase: Phase::Install, node: 1, delay, reset: true, kill_after };
        assert_eq!(Hits::default().judge(&combination), Err("the node was not seen in the phase".into()));
        let resets = Hits { phase_began: Some(Instant::now()), resets: 2, ..Hits::default() };
        assert_eq!(resets.judge(&combination), Err("the phase ended before the kill".into()));
        assert_eq!(Hits { is_killed: true, ..resets }.judge(&combination), Ok("resets: 2, kills: 1".into()));
    }
}
