//! Faults that a node causes in itself, through `POST /admin/v1/faults`.

use super::{Stage, Trouble, filler};
use crate::{
    cluster::Node,
    local::{ASK_TIMEOUT, POLL, describe},
};
use quorate_client::node::Response;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Time for a node to end after a fatal fault. It ends at its next write, and it writes several times a second.
const ENDS_WITHIN: Duration = Duration::from_secs(15);
/// Free space on a nearly full disk.
const FREE_BYTES: u64 = 1 << 20;
/// The longest fault that a node accepts.
const FAULT_DURATION_MAX: Duration = Duration::from_secs(600);

pub async fn slow(stage: &Stage<'_>, node: u16, delay_ms: u64) -> Result<(), Trouble> {
    while_it_lasts(stage, node, json!({"fault": "slow-disk", "delay_ms": delay_ms})).await
}

/// Makes a disk slow until [`switch_off`] gets the returned number.
pub(super) async fn slow_down(node: &Node, delay: Duration) -> Result<u64, Trouble> {
    switch_on_for(node, json!({"fault": "slow-disk", "delay_ms": delay.as_millis() as u64}), FAULT_DURATION_MAX).await
}

pub async fn clock(stage: &Stage<'_>, node: u16, offset_ms: i64) -> Result<(), Trouble> {
    while_it_lasts(stage, node, json!({"fault": "clock-jump", "offset_ms": offset_ms})).await
}

/// The node must become read-only, and accept writes again when there is space.
pub async fn nearly_full(stage: &Stage<'_>, node: u16) -> Result<(), Trouble> {
    let node = stage.cluster.node(node);
    let turn = node.busy.lock().await;
    let id = switch_on(stage, node, json!({"fault": "nearly-full-disk", "free_bytes": FREE_BYTES})).await?;
    stage.begun();
    let noticed = wait_read_only(node, true, ENDS_WITHIN).await.map_err(Trouble::Unexpected);
    drop(turn);
    stage.last().await;
    switch_off(stage, node, id).await?;
    noticed?;
    wait_read_only(node, false, stage.recover_within).await.map_err(Trouble::NotHealed)
}

async fn wait_read_only(node: &Node, expected: bool, within: Duration) -> Result<(), String> {
    let (started, shown) = (Instant::now(), format!("quorate_disk_read_only {}", u8::from(expected)));
    while !node.get("/metrics").await.is_ok_and(|answer| answer.text().lines().any(|line| line == shown)) {
        if started.elapsed() > within {
            return Err(format!("{} does not show `{shown}` after {within:?}", node.name));
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// Keeps the fault active for its duration. The node must keep running.
async fn while_it_lasts(stage: &Stage<'_>, node: u16, fault: Value) -> Result<(), Trouble> {
    let node = stage.cluster.node(node);
    // Another fault may have stopped the node, and take longer than planned.
    let turn = node.busy.lock().await;
    let id = switch_on(stage, node, fault).await?;
    drop(turn);
    stage.begun();
    stage.last().await;
    switch_off(stage, node, id).await
}

/// Ends the fault, and waits until the node is ready.
pub(super) async fn switch_off(stage: &Stage<'_>, node: &Node, id: u64) -> Result<(), Trouble> {
    let path = format!("/admin/v1/faults/{id}");
    let client = node.client().with_timeout(ASK_TIMEOUT);
    // The fault also ends by itself, and with the process. It only matters that it is gone.
    let ended = client.send(hyper::Method::DELETE, &path, &[], None).await;
    stage.healed();
    match ended.map(|answer| answer.status) {
        Ok(200 | 204 | 404) | Err(_) => stage.wait_ready(node).await,
        Ok(status) => Err(Trouble::Unexpected(format!("{} answers {status} to the end of its fault", node.name))),
    }
}

/// The node cannot continue. It must report the reason and end.
pub async fn fatal(stage: &Stage<'_>, node: u16, fault: &str) -> Result<(), Trouble> {
    let node = stage.take(node).await;
    switch_on(stage, &node, json!({"fault": fault})).await?;
    stage.begun();
    let ended = filler::during(stage, &node, node.ended_within(ENDS_WITHIN)).await;
    let status = ended.map_err(|still| Trouble::Unexpected(format!("{still}, although its disk has failed")))?;
    if status.code() != Some(1) {
        let how = describe(status);
        return Err(Trouble::Unexpected(format!("{} {how}, not with 1: {}", node.name, node.last_words())));
    }
    stage.last().await;
    stage.healed();
    stage.bring_back(&node).await
}

/// Starts the fault and returns its number.
async fn switch_on(stage: &Stage<'_>, node: &Node, fault: Value) -> Result<u64, Trouble> {
    // The fault ends by itself, in case nothing is left to end it.
    switch_on_for(node, fault, stage.lasts + ENDS_WITHIN).await
}

async fn switch_on_for(node: &Node, mut fault: Value, bound: Duration) -> Result<u64, Trouble> {
    fault["duration_ms"] = json!(u64::try_from(bound.as_millis()).unwrap_or(u64::MAX));
    let not_done = |why: String| Trouble::NotDone(format!("{} refuses the fault: {why}", node.name));
    let client = node.client().with_timeout(ASK_TIMEOUT);
    let answer = client.post("/admin/v1/faults", &fault, &[]).await.map_err(|error| not_done(error.to_string()))?;
    let id =
        Some(&answer).filter(|answer| answer.is_success()).and_then(|answer: &Response| answer.json()["id"].as_u64());
    id.ok_or_else(|| not_done(answer.text().into_owned()))
}
