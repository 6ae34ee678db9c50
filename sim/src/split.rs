//! Splits five replicas into two and three, and reads through the follower that has stayed with the old owner.
//!
//! That follower confirms each read that it forwards, but it and the owner are no majority. Random faults cut off only one
//! node at a time, so the split has a cluster of its own. It runs at the end of a world.

use crate::{
    FOUNDED_WITHIN,
    conditions::Condition,
    counters,
    settings::Settings,
    transport,
    world::{World, until},
};
use axum::{body::Body, http::Request};
use quorate::Config;
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

const DOCUMENT: &str = "/v1/documents/split/one";
/// The time in which the shard reaches its preferred owner.
const BALANCED_AFTER: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const ENDS_WITHIN: Duration = Duration::from_secs(120);

const TWO_OWNERS: &str = "split: a follower forwards a read to a deposed owner";

/// Returns the violations. One world in ten has a split.
pub async fn check(seed: u64) -> Vec<String> {
    counters::declare(TWO_OWNERS);
    if seed % 10 != 2 {
        return Vec::new();
    }
    let mut config = Config::for_node("", "");
    config.cluster.shards = 1;
    config.cluster.replication_factor = 5;
    let world = World::start(Settings::fixed(5, Duration::ZERO, config), seed);
    match timeout(ENDS_WITHIN, Box::pin(run(&world))).await {
        Ok(Ok(())) => Vec::new(),
        Ok(Err(problem)) => vec![format!("SPLIT: {problem}")],
        Err(_) => vec![format!("SPLIT: no end within {ENDS_WITHIN:?}")],
    }
}

async fn run(world: &Arc<World>) -> Result<(), String> {
    if !until(FOUNDED_WITHIN, || world.is_settled()).await {
        return Err("the cluster does not settle".to_owned());
    }
    sleep(BALANCED_AFTER).await;
    write(world, 0, "old").await;
    let owner = owner_known_to(world, 0).ok_or("the shard has no owner")?;
    let follower = (owner + 1) % 5;
    let majority = [2, 3, 4].map(|step| (owner + step) % 5);
    let mut cuts = Vec::new();
    for few in [owner, follower] {
        for many in majority {
            cuts.push(world.impose(Condition::Cut { from: few, to: many }));
            cuts.push(world.impose(Condition::Cut { from: many, to: few }));
        }
    }
    write(world, majority[0], "new").await;
    if owner_known_to(world, follower) == Some(owner) && owner_known_to(world, owner) == Some(owner) {
        counters::count(TWO_OWNERS);
    }
    let read = Request::get(DOCUMENT).body(Body::empty()).expect("the request is valid");
    let response = transport::send(world, follower, read).await.map_err(|error| error.to_string())?;
    if response.status != 503 {
        return Err(format!("a deposed owner serves a read: {} {}", response.status, response.text()));
    }
    Ok(())
}

fn owner_known_to(world: &World, machine: usize) -> Option<usize> {
    world.slot_of(world.node(machine)?.cluster.shards().first()?.owner?)
}

/// Repeats a write until it succeeds.
async fn write(world: &World, machine: usize, value: &str) {
    loop {
        let request = Request::put(DOCUMENT).header("content-type", "application/json");
        let request = request.body(format!(r#"{{"value":"{value}"}}"#).into()).expect("the request is valid");
        if transport::send(world, machine, request).await.is_ok_and(|response| response.is_success()) {
            return;
        }
        sleep(RETRY_PAUSE).await;
    }
}
