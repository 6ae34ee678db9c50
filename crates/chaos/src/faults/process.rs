//! Faults caused by signals to a node's process.

use super::{Stage, Trouble};
use crate::cluster::Node;
use rustix::process::Signal;
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

/// Time for a node to drain. It is longer than the node's own limit.
const DRAIN_MAX: Duration = Duration::from_secs(75);

pub async fn kill(stage: &Stage<'_>, node: u16) -> Result<(), Trouble> {
    let node = stage.take(node).await;
    node.kill9();
    stage.begun();
    stage.last().await;
    stage.healed();
    stage.bring_back(&node).await
}

pub async fn kill_owner(stage: &Stage<'_>, shard: u16) -> Result<(), Trouble> {
    let owner = stage.cluster.owner_of(shard).await;
    let owner = owner.ok_or_else(|| Trouble::NotDone(format!("no node knows the owner of shard {shard}")))?;
    kill(stage, owner).await
}

pub async fn kill_all(stage: &Stage<'_>) -> Result<(), Trouble> {
    let mut nodes = Vec::new();
    for node in stage.cluster.nodes() {
        nodes.push(stage.take(node.number).await);
    }
    nodes.iter().for_each(|node| node.kill9());
    stage.begun();
    stage.last().await;
    stage.healed();
    stage.bring_back_all(&nodes).await
}

pub async fn pause(stage: &Stage<'_>, node: u16) -> Result<(), Trouble> {
    let node = stage.take(node).await;
    node.pause();
    stage.begun();
    stage.last().await;
    node.resume();
    stage.healed();
    node.ready_within(stage.recover_within).await.map_err(Trouble::NotHealed)
}

/// Like [`pause`], but the node's monotonic clock stands still, too: the node cannot notice the pause.
pub async fn suspend(stage: &Stage<'_>, node: u16) -> Result<(), Trouble> {
    let node = stage.take(node).await;
    let clock = node.clock.as_ref().map_err(|why| Trouble::NotDone(why.clone()))?;
    node.pause();
    let stopped = Instant::now();
    stage.begun();
    stage.last().await;
    let hidden = clock.add_stopped(stopped.elapsed());
    node.resume();
    stage.healed();
    hidden.map_err(|error| Trouble::NotDone(format!("the clock of {} was not stopped: {error}", node.name)))?;
    node.ready_within(stage.recover_within).await.map_err(Trouble::NotHealed)
}

/// Restarts one node after the other. The duration of the fault is divided between them.
pub async fn rolling_restart(stage: &Stage<'_>) -> Result<(), Trouble> {
    stage.begun();
    let nodes = stage.cluster.nodes();
    for node in nodes {
        let node = stage.take(node.number).await;
        drain(&node).await?;
        stage.bring_back(&node).await?;
    }
    stage.healed();
    Ok(())
}

/// Restarts a node with another build. If that fails, the node gets its previous build back, so that the run can check
/// the cluster.
pub async fn deploy(stage: &Stage<'_>, node: u16, binary: PathBuf) -> Result<(), Trouble> {
    let node = stage.take(node).await;
    stage.begun();
    drain(&node).await?;
    let previous = node.replace_binary(binary);
    let outcome = stage.bring_back(&node).await;
    if outcome.is_err() {
        node.kill9();
        node.replace_binary(previous);
        // The first error is the one to report. The check `heals` notices a node that stays down.
        let _ = stage.bring_back(&node).await;
    }
    stage.healed();
    outcome
}

pub async fn restart_loop(stage: &Stage<'_>, node: u16, times: u16) -> Result<(), Trouble> {
    let node = stage.take(node).await;
    let pause = stage.lasts / u32::from(times.max(1));
    for round in 0..times.max(1) {
        node.kill9();
        if round == 0 {
            stage.begun();
        }
        tokio::time::sleep(pause / 2).await;
        stage.bring_back(&node).await?;
    }
    stage.healed();
    Ok(())
}

/// Stops a node with SIGTERM. It must end with exit code 0.
async fn drain(node: &Node) -> Result<(), Trouble> {
    node.signal(Signal::TERM);
    let status = node.ended_within(DRAIN_MAX).await.map_err(Trouble::NotHealed)?;
    if !status.success() {
        let how = crate::local::describe(status);
        return Err(Trouble::Unexpected(format!("{} {how} after SIGTERM: {}", node.name, node.last_words())));
    }
    Ok(())
}
