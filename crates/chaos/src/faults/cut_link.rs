//! One cut link between two nodes that both reach all others.

use super::{Stage, Trouble, filler};
use crate::{
    cluster::Node,
    local::ASK_TIMEOUT,
    network::{Change, Condition},
};
use hyper::Method;
use quorate_client::node::{Error, Response};
use std::time::Duration;

/// The time after which no request may fail.
const RELAYS_AFTER: Duration = Duration::from_secs(5);
/// Entities that each end writes to: one for each shard, on average.
const ENTITIES: usize = 16;

/// Cuts the link in both directions for at least [`RELAYS_AFTER`], and then checks both ends.
pub async fn cut(stage: &Stage<'_>, node: u16, peer: u16) -> Result<(), Trouble> {
    let change = Change { pairs: vec![(node, peer), (peer, node)], condition: Condition::blocked() };
    stage.network.apply(stage.number, change).await.map_err(Trouble::NotDone)?;
    stage.begun();
    let (node, peer) = (stage.cluster.node(node), stage.cluster.node(peer));
    let check = async {
        tokio::time::sleep(RELAYS_AFTER).await;
        tokio::try_join!(answers_all(stage, node), answers_all(stage, peer))?;
        stage.until(|| names_the_link(node, peer)).await
    };
    let (checked, ()) = tokio::join!(check, stage.last());
    stage.network.restore(stage.number).await.map_err(Trouble::NotDone)?;
    stage.healed();
    checked.map_err(Trouble::Unexpected)
}

async fn answers_all(stage: &Stage<'_>, node: &Node) -> Result<(), String> {
    let client = node.client().with_timeout(ASK_TIMEOUT);
    for number in 0..ENTITIES {
        if stage.has_own_load {
            succeeded(node, "a write", filler::write(&client, number).await)?;
            continue;
        }
        let path = format!("/v1/documents/chaos-cut-link/{}-{number}", node.name);
        for (method, body) in [(Method::PUT, Some("{}".to_owned())), (Method::GET, None)] {
            succeeded(node, &format!("{method} {path}"), client.send(method, &path, &[], body).await)?;
        }
    }
    Ok(())
}

fn succeeded(node: &Node, request: &str, response: Result<Response, Error>) -> Result<(), String> {
    let why = match response {
        Ok(response) if response.is_success() => return Ok(()),
        Ok(response) => response.text().into_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!("{request} failed at {}: {why}", node.name))
}

async fn names_the_link(node: &Node, peer: &Node) -> Result<(), String> {
    let status = node.ask("/admin/v1/status").await.unwrap_or_default();
    let links = status["cut_links"].to_string();
    let is_named = [node, peer].iter().all(|end| links.contains(&format!("\"{}\"", end.name)));
    is_named.then_some(()).ok_or_else(|| format!("the status of {} does not name the link: {links}", node.name))
}
