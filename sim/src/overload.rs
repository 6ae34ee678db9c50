//! Sends one node far more writes than its cluster can commit, and checks the refusals.
//!
//! ```text
//! lease tasks ─▶ overload, with completions and an operator's requests ─▶ pause ─▶ a burst ─▶ list the documents
//! ```
//!
//! The overload comes at the end of a world, so it changes nothing that happens before. It has a cluster of its own,
//! whose capacity is known: one shard commits [`PACK_COUNT`] writes in each [`ROUND_TRIP`], or 400 in a second. A node
//! admits about 340 requests at a time, and refuses when further ones have waited for 200 ms. With 1,000 arrivals in a
//! second, that happens after about half of the overload.

use crate::{
    FOUNDED_WITHIN,
    conditions::Condition,
    counters,
    settings::Settings,
    transport::Routers,
    world::{World, name, until},
};
use futures::future::join_all;
use quorate::Config;
use quorate_chaos::{
    history::Request,
    load::transport::{Response, Transport},
};
use serde_json::{Value, json};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

const PACK_COUNT: usize = 16;
const ROUND_TRIP: Duration = Duration::from_millis(40);
const WRITES: u32 = 2_000;
const WRITE_INTERVAL: Duration = Duration::from_millis(1);
/// A worker completes this many tasks during the overload, one in each interval.
const TASKS: u32 = 10;
const TASK_INTERVAL: Duration = Duration::from_millis(200);
const CRASH_AT: Duration = Duration::from_millis(1_500);
const DOWN_FOR: Duration = Duration::from_secs(2);
/// This long after the last response, the node must admit a burst of writes.
const RECOVERED_WITHIN: Duration = Duration::from_secs(2);
const BURST: u32 = 50;
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const ENDS_WITHIN: Duration = Duration::from_secs(120);

const SERVED: &str = "overload: a write is served";
const REFUSED: &str = "overload: a write gets 429";
const CRASHED: &str = "overload: a node crashes";

/// Returns the violations. One world in ten has an overload.
pub async fn check(seed: u64) -> Vec<String> {
    for counter in [SERVED, REFUSED, CRASHED] {
        counters::declare(counter);
    }
    if seed % 10 != 1 {
        return Vec::new();
    }
    let world = World::start(settings(), seed);
    let _distance = world.impose(Condition::RoundTrip(ROUND_TRIP));
    // The first machine receives the requests. In every second overload, one of the others crashes.
    let crashing = (seed % 20 == 11).then_some(if seed % 40 == 11 { 1 } else { 2 });
    match timeout(ENDS_WITHIN, Box::pin(run(&world, crashing))).await {
        Ok(Ok(())) => Vec::new(),
        Ok(Err(problem)) => vec![format!("OVERLOAD: {problem}")],
        Err(_) => vec![format!("OVERLOAD: no end within {ENDS_WITHIN:?}")],
    }
}

fn settings() -> Settings {
    let mut config = Config::for_node("", "");
    config.cluster.shards = 1;
    config.cluster.replication_factor = 3;
    config.shard.entries_in_flight = 1;
    config.shard.pack_count = PACK_COUNT;
    Settings::fixed(3, ROUND_TRIP, config)
}

/// Returns the first violation.
async fn run(world: &Arc<World>, crashing: Option<usize>) -> Result<(), String> {
    settle(world).await?;
    let tasks = lease_tasks(world).await?;
    tracing::info!(?crashing, "an overload begins");
    let writes = join_all((0..WRITES).map(|number| write(world, number, WRITE_INTERVAL * number)));
    let completions = (1..=TASKS).zip(&tasks).map(|(number, task)| complete(world, task, TASK_INTERVAL * number));
    let (mut responses, completed, ()) = tokio::join!(writes, join_all(completions), crash(world, crashing));
    completed.into_iter().collect::<Result<(), String>>()?;
    settle(world).await?;
    sleep(RECOVERED_WITHIN).await;
    let burst = join_all((WRITES..WRITES + BURST).map(|number| write(world, number, Duration::ZERO))).await;
    if let Some(refused) = burst.iter().find(|response| response.status == 429) {
        return Err(format!("a write is refused after the overload: {}", refused.text()));
    }
    if !burst.iter().any(Response::is_success) {
        return Err("no write is served after the overload".to_owned());
    }
    responses.extend(burst);
    let stored = stored_ids(world).await?;
    for (number, response) in responses.iter().enumerate() {
        judge(number, response, stored.contains(&number.to_string()))?;
    }
    Ok(())
}

async fn settle(world: &World) -> Result<(), String> {
    let is_settled = until(FOUNDED_WITHIN, || world.is_settled()).await;
    if is_settled { Ok(()) } else { Err("the cluster does not settle".to_owned()) }
}

async fn lease_tasks(world: &Arc<World>) -> Result<Vec<Value>, String> {
    for number in 0..TASKS {
        let task = json!({"queue": "busy", "payload": number});
        send_until_served(world, &Request::post("/v1/tasks", format!("enqueue-{number}"), &task)).await?;
    }
    let lease = Request::post("/v1/queues/busy/lease", "lease", &json!({"max": TASKS, "lease": "60s"}));
    let leased = send_until_served(world, &lease).await?;
    match leased["tasks"].as_array() {
        Some(tasks) if !tasks.is_empty() => Ok(tasks.clone()),
        _ => Err(format!("a worker gets no task: {leased}")),
    }
}

/// Writes a new document, and does not repeat the request.
async fn write(world: &Arc<World>, number: u32, after: Duration) -> Response {
    sleep(after).await;
    send(world, &Request::put(format!("/v1/documents/busy/{number}"), &json!({"number": number}))).await
}

/// Sends the requests that admission must not refuse: one of an operator, and one of a worker.
async fn complete(world: &Arc<World>, task: &Value, after: Duration) -> Result<(), String> {
    sleep(after).await;
    send_until_served(world, &Request::get("/admin/v1/members")).await?;
    let id = task["id"].as_str().unwrap_or_default();
    let body = json!({"lease_token": task["lease_token"]});
    send_until_served(world, &Request::post(format!("/v1/tasks/{id}/complete"), format!("complete-{after:?}"), &body))
        .await?;
    Ok(())
}

async fn crash(world: &Arc<World>, machine: Option<usize>) {
    let Some(machine) = machine else { return };
    sleep(CRASH_AT).await;
    counters::count(CRASHED);
    let _down = world.impose(Condition::Down(machine));
    sleep(DOWN_FOR).await;
}

async fn stored_ids(world: &Arc<World>) -> Result<BTreeSet<String>, String> {
    let mut ids = BTreeSet::new();
    let mut next = String::new();
    loop {
        let page = send_until_served(world, &Request::get(format!("/v1/documents/busy?limit=100{next}"))).await?;
        for entry in page["data"].as_array().into_iter().flatten() {
            let id = entry["id"].as_str().unwrap_or_default();
            next = format!("&starting_after={id}");
            ids.insert(id.to_owned());
        }
        if page["has_more"] != true {
            return Ok(ids);
        }
    }
}

/// Compares the response to a write with its effect.
fn judge(number: usize, response: &Response, is_stored: bool) -> Result<(), String> {
    let status = response.status;
    let problem = match status {
        200 | 201 if !is_stored => "its document is lost",
        429 | 503 if is_stored => "its document exists",
        429 if response.header("retry-after").is_none() => "the response lacks Retry-After",
        200 | 201 => {
            counters::count(SERVED);
            return Ok(());
        }
        429 => {
            counters::count(REFUSED);
            return Ok(());
        }
        503 | 504 => return Ok(()),
        _ => "no overload explains that",
    };
    Err(format!("write {number} gets {status}, and {problem}: {}", response.text()))
}

/// Repeats a request after a 503 or a 504, and returns the body of its response. Any other error is a violation.
async fn send_until_served(world: &Arc<World>, request: &Request) -> Result<Value, String> {
    loop {
        let response = send(world, request).await;
        match response.status {
            200..=299 => return Ok(response.json()),
            503 | 504 => sleep(RETRY_PAUSE).await,
            status => return Err(format!("{} gets {status}: {}", request.path, response.text())),
        }
    }
}

async fn send(world: &Arc<World>, request: &Request) -> Response {
    let connection = Routers(world.clone()).connect(&name(0)).expect("the machine exists");
    connection.send(request).await.expect("the first node stays up")
}
