//! Addresses that change: nodes get new ones, or a node of another cluster gets that of a member.

use super::{Stage, Trouble};
use crate::cluster::{Node, list};

/// A part of the warning about a seed that belongs to another cluster.
const WARNING: &str = "another cluster";

/// Kills the nodes, and starts them at their other addresses with the right seeds.
pub async fn change(stage: &Stage<'_>, numbers: &[u16]) -> Result<(), Trouble> {
    let mut nodes = Vec::new();
    for number in numbers {
        nodes.push(stage.take(*number).await);
    }
    nodes.iter().for_each(|node| node.kill9());
    stage.begun();
    stage.cluster.move_nodes(numbers);
    stage.last().await;
    stage.healed();
    stage.bring_back_all(&nodes).await?;
    for node in &nodes {
        stage.until(|| has_its_address(stage, node)).await.map_err(Trouble::NotHealed)?;
    }
    Ok(())
}

async fn has_its_address(stage: &Stage<'_>, node: &Node) -> Result<(), String> {
    let address = stage.cluster.advertised(node).to_string();
    let members = node.ask("/admin/v1/members").await.unwrap_or_default();
    let is_listed = list(&members).iter().any(|one| one["name"] == node.name && one["address"] == address);
    is_listed.then_some(()).ok_or_else(|| format!("{} is not listed with its new address {address}", node.name))
}

/// Kills a node. The only node of another cluster, with the same name and secret, takes its address until every other
/// node has warned of it.
pub async fn stranger_at_seed(stage: &Stage<'_>, number: u16) -> Result<(), Trouble> {
    let node = stage.take(number).await;
    let not_done = |why: String| Trouble::NotDone(format!("the other cluster: {why}"));
    // It is founded elsewhere: a new node that members call does not found a cluster.
    let stranger = stage.cluster.stranger(&node, stage.number).map_err(|error| not_done(error.to_string()))?;
    stranger.start(&[]).map_err(|error| not_done(error.to_string()))?;
    stranger.ready_within(stage.recover_within).await.map_err(not_done)?;
    stranger.kill9();

    let others = stage.cluster.nodes().iter().filter(|other| other.number != number);
    let others: Vec<(&Node, usize)> = others.map(|other| (other, warnings(other))).collect();
    node.kill9();
    stage.begun();
    stranger.stand_alone_at(node.current_place().listen);
    let met = meet(stage, &stranger, &others).await;
    stranger.kill9();
    stage.healed();
    stage.bring_back(&node).await?;
    met
}

/// `others` are the running nodes, each with the number of its earlier warnings.
async fn meet(stage: &Stage<'_>, stranger: &Node, others: &[(&Node, usize)]) -> Result<(), Trouble> {
    let disturbed = |why: Trouble| match why {
        Trouble::NotHealed(why) => Trouble::Unexpected(format!("in the other cluster, {why}")),
        other => other,
    };
    stage.bring_back(stranger).await.map_err(disturbed)?;
    stage.last().await;
    for (other, before) in others {
        let has_warned = || async {
            (warnings(other) > *before)
                .then_some(())
                .ok_or_else(|| format!("{} does not warn of the stranger", other.name))
        };
        stage.until(has_warned).await.map_err(Trouble::Unexpected)?;
        other.ready_within(stage.recover_within).await.map_err(Trouble::Unexpected)?;
    }
    let members = stranger.ask("/admin/v1/members").await.unwrap_or_default();
    match list(&members).len() {
        1 => Ok(()),
        count => Err(Trouble::Unexpected(format!("the other cluster lists {count} members, not 1"))),
    }
}

fn warnings(node: &Node) -> usize {
    node.log_text().matches(WARNING).count()
}
