//! The deliveries of an endpoint that have a job in an outbox.

use super::delivery::{Command, Delivery, Progress};
use futures::future::try_join_all;
use quorate_entity::Entity;
use quorate_http::problem::Problem;
use quorate_runtime::{
    Cluster,
    cluster::{Consistency, TaskStatus, Unavailable},
};
use std::collections::BTreeMap;

/// Jobs that are read at a time.
const PAGE: usize = 100;
/// Maximum number of pages that are searched for errors.
const ERROR_PAGES_MAX: usize = 20;

/// Ends the rounds of a disabled endpoint. A job in a long pause would otherwise send its events after the endpoint is
/// enabled again.
pub async fn drop_all(cluster: &Cluster, endpoint: &str) -> Result<(), Problem> {
    let jobs = jobs(cluster, endpoint, usize::MAX).await?;
    for page in jobs.chunks(PAGE) {
        try_join_all(page.iter().map(|job| stop(cluster, &job.entity.id))).await?;
    }
    Ok(())
}

/// The last error of each delivery that waits for a retry, by its id.
pub async fn errors(cluster: &Cluster, endpoint: &str) -> Result<BTreeMap<String, String>, Unavailable> {
    let jobs = jobs(cluster, endpoint, ERROR_PAGES_MAX).await?;
    Ok(jobs.into_iter().filter_map(|job| Some((job.entity.id.to_string(), job.last_error?))).collect())
}

async fn jobs(cluster: &Cluster, endpoint: &str, pages_max: usize) -> Result<Vec<TaskStatus>, Unavailable> {
    let is_ours = |job: &TaskStatus| {
        *job.entity.entity_type == *Delivery::TYPE && job.entity.id.split(':').next() == Some(endpoint)
    };
    let (mut jobs, mut after) = (Vec::new(), None);
    for _ in 0..pages_max {
        let page = cluster.tasks(after, PAGE).await?;
        after = page.data.last().map(|job| job.id);
        jobs.extend(page.data.into_iter().filter(is_ours));
        if !page.has_more {
            break;
        }
    }
    Ok(jobs)
}

/// The end of a round starts another one if events came meanwhile. That one is ended, too.
async fn stop(cluster: &Cluster, id: &str) -> Result<(), Problem> {
    let delivery = cluster.entity::<Delivery>(id);
    for _ in 0..2 {
        let state = delivery.state(Consistency::Linearizable).await?.state;
        let Some(round) = state.round.filter(|_| !state.halted) else { break };
        let stopped = Command::RoundEnded { tag: round.number.to_string(), result: Ok(Progress::Stopped) };
        delivery.ask(stopped).await.map_err(|error| Problem::of_ask(error, |never| match never {}))?;
    }
    Ok(())
}
