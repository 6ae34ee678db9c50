//! A light load of tasks, workflows and documents beside the shop's load. Each of them is an *item* here.
//!
//! ```text
//! each client: one item after the other ─▶ stop ─▶ finishes its item ─▶ reads all its items ─▶ check::work
//! ```
//!
//! Each client has its own queue, kind of workflow or collection. It repeats each request until it is decided.
//! The requests are not in the history, whose checks know only the shop.

pub mod client;
mod documents;
mod tasks;
mod workflows;

use crate::{
    check::work::{self, Item, Record},
    verdict::Verdict,
};
use client::{Client, LEASE};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Number of clients for each subject. A queue lives on one shard, so most faults would miss a single one.
const CLIENTS: usize = 3;
/// Maximum number of items of one client. It bounds the final reads.
const ITEMS_MAX: usize = 1_000;

/// The running clients. They end when it is dropped.
pub struct Clients {
    stop: CancellationToken,
    running: JoinSet<(Subject, Record)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Tasks,
    Workflows,
    Documents,
}

impl Clients {
    /// Starts the clients. After the stop, they have `recover_within` and the length of one lease to finish.
    ///
    /// # Errors
    /// A URL is invalid.
    pub fn start(urls: &[String], recover_within: Duration) -> Result<Self, String> {
        let stop = CancellationToken::new();
        let mut running = JoinSet::new();
        for (number, subject) in Subject::ALL.repeat(CLIENTS).into_iter().enumerate() {
            let client = Client::new(number, urls, stop.clone())?;
            running.spawn(subject.record(client, recover_within + LEASE));
        }
        Ok(Self { stop, running })
    }

    /// Stops the load, and returns the verdict on each subject. Call it when all faults have ended.
    pub async fn finish(self) -> Vec<Verdict> {
        self.stop.cancel();
        let records = self.running.join_all().await;
        let mut verdicts = Vec::new();
        for subject in Subject::ALL {
            let own = records.iter().filter(|(other, _)| *other == subject).map(|(_, record)| record);
            verdicts.push(work::judge(subject.invariant(), own));
        }
        verdicts
    }
}

impl Subject {
    const ALL: [Self; 3] = [Self::Tasks, Self::Workflows, Self::Documents];

    fn invariant(self) -> &'static str {
        match self {
            Self::Tasks => "tasks-completed-once",
            Self::Workflows => "workflows-completed-once",
            Self::Documents => "documents-written-once",
        }
    }

    /// Runs one client until it has finished, or until `within` has passed since the stop.
    async fn record(self, mut client: Client, within: Duration) -> (Self, Record) {
        let stop = client.stop.clone();
        let deadline = async {
            stop.cancelled().await;
            tokio::time::sleep(within).await;
        };
        let finished = tokio::select! {
            found = self.run(&mut client) => Some(found),
            () = deadline => None,
        };
        let found = match finished {
            Some(found) => found,
            None => Err(format!("not finished {within:?} after the load; last attempt: {}", client.last_attempt)),
        };
        (self, Record { client: client.name, expected: client.expected, found })
    }

    /// Finishes at least one item, so that even a short run has a verdict. Returns the final states of the items.
    async fn run(self, client: &mut Client) -> Result<Vec<Item>, String> {
        if self != Self::Documents {
            client.keep_ended_items().await?;
        }
        for number in 0..ITEMS_MAX {
            let item = format!("item-{number}");
            match self {
                Self::Tasks => tasks::run_one(client, &item).await?,
                Self::Workflows => workflows::run_one(client, &item).await?,
                Self::Documents => documents::run_one(client, &item).await?,
            }
            if client.stop.is_cancelled() {
                break;
            }
        }
        client.stop.cancelled().await;
        match self {
            Self::Tasks => tasks::read_all(client).await,
            Self::Workflows => workflows::read_all(client).await,
            Self::Documents => documents::read_all(client).await,
        }
    }
}
