//! An app's own code in the cluster: hosted actors, services, watchers and consumers, and their failures.

mod consumers;
mod desk;
mod failures;
mod hosted;
mod requests;
mod restores;
mod services;
mod stops;
mod supervision;
mod threads;
mod watchers;
mod websockets;

use crate::support::harness::{PATIENCE, wait_until};
use axum::{body::Body, http::Request};
use parking_lot::Mutex;
use quorate::{Published, cluster::Network, prelude::*};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use tower::ServiceExt;

const NOW: Consistency = Consistency::Linearizable;
const HOUR: Duration = Duration::from_secs(3600);

/// A sum of numbers.
struct Pot;

#[derive(Serialize, Deserialize)]
enum Command {
    Add(u64),
    /// It panics for 0 people.
    Share(u64),
    Tell(String, Box<Command>),
    /// Sets the only timer, which adds 1,000 at this time.
    Later(u64),
    Cancel,
    Report,
    Delete,
}

impl Entity for Pot {
    const TYPE: &'static str = "pot";
    type State = u64;
    type Command = Command;
    type Event = u64;
    type Reply = u64;
    type Rejection = String;

    fn decide(sum: &u64, command: Command, _: &Context<'_>) -> Decision<Self> {
        let effect = match command {
            Command::Add(more) => return Decision::accept(vec![more], sum + more),
            Command::Share(people) => return Decision::reply(sum / people),
            Command::Tell(to, command) => Effect::tell::<Self>(to, &command),
            Command::Later(at_ms) => Effect::schedule::<Self>("add", at_ms, &Command::Add(1000)),
            Command::Cancel => Effect::cancel_schedule("add"),
            Command::Report => Effect::job("report", "", ()),
            Command::Delete => Effect::erase(),
        };
        Decision::accept(vec![0], *sum).with(effect)
    }

    fn evolve(sum: &mut u64, more: &u64) {
        *sum += more;
    }
}

impl Published for Pot {
    fn view(_: &str, sum: &u64, _: u64) -> Option<Value> {
        Some(json!(sum))
    }

    fn event(more: &u64) -> Option<(String, Value)> {
        Some(("added".into(), json!(more)))
    }
}

/// The things that an app's code has done, in their order.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    fn add(&self, line: impl Into<String>) {
        self.0.lock().push(line.into());
    }

    fn lines(&self) -> Vec<String> {
        self.0.lock().clone()
    }

    fn count(&self, line: &str) -> usize {
        self.0.lock().iter().filter(|known| *known == line).count()
    }

    async fn wait_for(&self, line: &str) {
        wait_until(line, PATIENCE, || async { self.count(line) > 0 }).await;
    }
}

/// Three nodes with one shard.
fn three_nodes(network: &Network) -> Builder {
    Cluster::in_memory_over(network.clone(), 3).configure(|config| config.cluster.shards = 1).entity::<Pot>()
}

/// Starts the nodes, and makes `node-1` the owner.
async fn start_at_first(builder: Builder) -> Cluster {
    let cluster = builder.start().await.expect("it starts");
    cluster.take_shards(HOUR).await.expect("it becomes the owner");
    cluster
}

async fn grow(cluster: &Cluster, shards: u16) {
    cluster.grow(shards).await.expect("the move begins");
    wait_until("the move has ended", PATIENCE, || async { cluster.shard_count() == Some(shards) }).await;
}

/// The body of `GET /admin/v1/actors`.
async fn listed(cluster: &Cluster, query: &str) -> Value {
    let request = Request::get(format!("/admin/v1/actors?{query}")).body(Body::empty()).expect("a request");
    let response = crate::http::router(cluster.clone()).oneshot(request).await.expect("a response");
    serde_json::from_slice(&axum::body::to_bytes(response.into_body(), 1 << 20).await.expect("a body")).expect("JSON")
}
