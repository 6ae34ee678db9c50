//! Checks that a short stall of a slow network stops no shard for good.
//!
//! The cluster is idle, so no append is on its way that could renew a leader's lease after the stall.

use crate::{conditions::Condition, counters, faults::pause, transport, world::World};
use axum::http::Request;
use futures::future::join_all;
use rand::{SeedableRng, rngs::StdRng};
use std::{ops::RangeInclusive, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// The groups rest after this time.
const IDLE_FOR: Duration = Duration::from_secs(4);
const STALL_MS: RangeInclusive<u64> = 400..=1_200;
const WRITTEN_WITHIN: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// This many documents are spread over the shards.
const DOCUMENTS: usize = 18;

const LONG_ROUND_TRIP: &str = "stall with a round trip that is longer than a heartbeat";

/// Returns the violations.
pub async fn check(world: &Arc<World>, seed: u64) -> Vec<String> {
    let round_trip = world.settings.round_trip;
    counters::declare(LONG_ROUND_TRIP);
    if round_trip > world.settings.config.replication.heartbeat {
        counters::count(LONG_ROUND_TRIP);
    }
    let _distance = world.impose(Condition::RoundTrip(round_trip));
    sleep(IDLE_FOR).await;
    let stall: Vec<_> = world.members().into_iter().map(|node| world.impose(Condition::Isolated(node))).collect();
    pause(&mut StdRng::seed_from_u64(seed ^ 0x57A1), STALL_MS).await;
    drop(stall);
    match timeout(WRITTEN_WITHIN, join_all((0..DOCUMENTS).map(|number| write(world, number)))).await {
        Ok(_) => Vec::new(),
        Err(_) => vec![format!("WRITES STOP: after a stall, with round trips of {round_trip:?}")],
    }
}

/// Repeats a write until it succeeds.
async fn write(world: &Arc<World>, number: usize) {
    let members = world.members();
    loop {
        let request = Request::put(format!("/v1/documents/stall/{number}")).header("content-type", "application/json");
        let request = request.body("{}".into()).expect("the request is valid");
        let response = transport::send(world, members[number % members.len()], request).await;
        if response.is_ok_and(|response| response.is_success()) {
            return;
        }
        sleep(RETRY_PAUSE).await;
    }
}
