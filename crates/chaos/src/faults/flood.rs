//! Floods one node with writes of new documents, which belong to all shards.
//!
//! Requests arrive at a fixed rate, whether or not earlier ones have a response. Each served request adds further
//! arrivals, so the flood exceeds the capacity of a fast machine, too. No request is repeated.

use super::{Stage, Trouble};
use crate::check::flood::{Flood, Outcome};
use hyper::Method;
use quorate_client::node::{Client, Error, Response};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::task::{JoinError, JoinSet};

/// The rate of arrivals while the cluster serves nothing.
const ARRIVALS_PER_MS: usize = 2;
/// The number of further arrivals for each served request.
const ARRIVALS_PER_SERVED: usize = 3;
/// An arrival is dropped if this many requests are in progress.
const CONNECTIONS_MAX: usize = 4_000;
/// The flood ends early after this many requests.
const REQUESTS_MAX: usize = 500_000;
/// The flood ends early when the cluster may have stored this many documents.
const STORED_MAX: usize = 50_000;
const DOCUMENT_BYTES: usize = 2 << 10;
const TICK: Duration = Duration::from_millis(5);
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The number of a request, its connection, and its response.
type Ended = (usize, Client, Result<Response, Error>);

/// Sends the requests of one flood.
struct Sender {
    flood: Flood,
    document: String,
    idle: Vec<Client>,
    in_progress: JoinSet<Ended>,
    /// The first response that no fault explains.
    unexpected: Option<String>,
}

/// Floods the node, and passes the outcomes to `keep`. Returns when the node admits writes again.
pub async fn overload(stage: &Stage<'_>, node: u16, keep: impl FnOnce(Flood)) -> Result<(), Trouble> {
    let node = stage.cluster.node(node);
    let collection = format!("chaos-overload-{}", stage.number);
    let not_done = |error: Error| Trouble::NotDone(error.to_string());
    let mut sender = Sender::new(&node.url, collection.clone()).map_err(not_done)?;
    stage.begun();
    sender.run(stage.lasts).await;
    stage.healed();
    let (flood, unexpected) = sender.finish().await;
    keep(flood);
    if let Some(unexpected) = unexpected {
        return Err(Trouble::Unexpected(unexpected));
    }
    let client = Client::new(&node.url).map_err(not_done)?.with_timeout(ANSWER_MAX);
    let path = format!("/v1/documents/{collection}-after/1");
    // Another fault may keep the node from serving the write, so only a 429 counts.
    let is_admitted = || async {
        match client.put(&path, &json!({}), &[]).await {
            Ok(response) if response.status == 429 => Err(format!("{} still refuses: {}", node.name, response.text())),
            _ => Ok(()),
        }
    };
    stage.until(is_admitted).await.map_err(Trouble::NotHealed)
}

impl Sender {
    fn new(url: &str, collection: String) -> Result<Self, Error> {
        let mut idle = Vec::new();
        for _ in 0..connections() {
            idle.push(Client::new(url)?.with_timeout(ANSWER_MAX));
        }
        Ok(Self {
            flood: Flood::new(collection),
            document: json!({"text": "x".repeat(DOCUMENT_BYTES)}).to_string(),
            idle,
            in_progress: JoinSet::new(),
            unexpected: None,
        })
    }

    async fn run(&mut self, lasts: Duration) {
        let started = Instant::now();
        let mut arrived = 0;
        while started.elapsed() < lasts {
            tokio::time::sleep(TICK).await;
            while let Some(ended) = self.in_progress.try_join_next() {
                self.record(ended);
            }
            let served = self.flood.count(Outcome::Served);
            if self.flood.requests() >= REQUESTS_MAX || served + self.flood.count(Outcome::Unknown) >= STORED_MAX {
                self.flood.has_ended_early = true;
                return;
            }
            let due = started.elapsed().as_millis() as usize * ARRIVALS_PER_MS + served * ARRIVALS_PER_SERVED;
            for _ in arrived..due {
                let Some(client) = self.idle.pop() else { break };
                self.send(client);
            }
            arrived = due;
        }
    }

    /// Waits for the requests in progress, and closes the connections.
    async fn finish(mut self) -> (Flood, Option<String>) {
        while let Some(ended) = self.in_progress.join_next().await {
            self.record(ended);
        }
        (self.flood, self.unexpected)
    }

    fn send(&mut self, client: Client) {
        let number = self.flood.begin();
        let path = format!("/v1/documents/{}/{number}", self.flood.collection);
        let document = self.document.clone();
        self.in_progress.spawn(async move {
            let response = client.send(Method::PUT, &path, &[], Some(document)).await;
            (number, client, response)
        });
    }

    fn record(&mut self, ended: Result<Ended, JoinError>) {
        let result = ended.map_err(|error| error.to_string()).and_then(|(number, client, response)| {
            self.idle.push(client);
            self.flood.end(number, outcome(response)?);
            Ok(())
        });
        if let Err(unexpected) = result {
            self.unexpected.get_or_insert(unexpected);
        }
    }
}

/// An error describes a response that no fault explains.
fn outcome(response: Result<Response, Error>) -> Result<Outcome, String> {
    let response = match response {
        Ok(response) => response,
        Err(Error::Unreachable { .. }) => return Ok(Outcome::NotSent),
        Err(_) => return Ok(Outcome::Unknown),
    };
    match response.status {
        200 | 201 => Ok(Outcome::Served),
        429 if response.header("retry-after").is_none() => Err(format!("a 429 lacks Retry-After: {}", response.text())),
        429 | 503 | 507 => Ok(Outcome::Refused),
        408 | 500.. => Ok(Outcome::Unknown),
        status => Err(format!("a valid write gets {status}: {}", response.text())),
    }
}

/// Raises this process's limit on open files, and returns the number of connections that take at most half of it.
fn connections() -> usize {
    let maximum = getrlimit(Resource::Nofile).maximum;
    // If this fails, the flood uses fewer connections.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    (files / 2).min(CONNECTIONS_MAX as u64) as usize
}
