//! Makes a node purge its files, and shows when it does.

use crate::{
    cluster::Node,
    faults::{Stage, Trouble, disk::slow_down},
};
use std::time::Duration;

/// With these arguments, a purge is due every second.
const OFTEN: [&str; 2] = ["--set", "storage.purge_after=2s"];
/// The lines that a node logs about a purge.
const BEGINS: &str = "purging deleted data from the data directory";
const IS_DONE: &str = "purged deleted data from the data directory";
const HAS_FAILED: &str = "deleted data may stay longer than";

pub struct Watch {
    /// The length of the node's log file before its present process.
    log_offset: u64,
}

/// Restarts the node so that it purges often. Returns the number of the slow disk.
pub async fn cause(stage: &Stage<'_>, node: &Node, delay: Duration) -> Result<(Watch, u64), Trouble> {
    node.kill9();
    let log_offset = node.log_length();
    stage.bring_back_with(node, &OFTEN).await?;
    Ok((Watch { log_offset }, slow_down(node, delay).await?))
}

/// Waits until the node has completed a purge, and then restarts it with its usual settings.
pub async fn recover(stage: &Stage<'_>, node: &Node) -> Result<(), Trouble> {
    let log_offset = node.log_length();
    stage.bring_back_with(node, &OFTEN).await?;
    let has_purged = || async {
        let is_done = node.log_from(log_offset).contains(IS_DONE);
        is_done.then_some(()).ok_or_else(|| format!("{} completes no purge: {}", node.name, node.last_words()))
    };
    stage.until(has_purged).await.map_err(Trouble::NotHealed)?;
    node.kill9();
    stage.bring_back(node).await
}

impl Watch {
    pub fn is_purging(&self, node: &Node) -> bool {
        ends_in_a_purge(&node.log_from(self.log_offset))
    }
}

fn ends_in_a_purge(log: &str) -> bool {
    log.rsplit_once(BEGINS).is_some_and(|(_, later)| !later.contains(IS_DONE) && !later.contains(HAS_FAILED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn purge_lasts_until_it_is_done_or_has_failed() {
        let is_purging = |lines: &[&str]| ends_in_a_purge(&lines.join("\n"));
        assert!(is_purging(&[BEGINS, IS_DONE, BEGINS, "another line"]));
        assert!(!is_purging(&[]) && !is_purging(&[BEGINS, IS_DONE]) && !is_purging(&[BEGINS, HAS_FAILED]));
    }
}
