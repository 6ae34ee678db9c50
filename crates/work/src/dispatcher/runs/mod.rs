//! The service of workflows and actors at the owner of each shard: it leases and wakes runs like tasks, and answers the
//! reads that need their history.
//!
//! The owner renders its answers as JSON, so that the node of the client only passes them on. A run that waits is in no
//! structure in memory, except that the next few thousand due times are.

mod ask;
mod commit;
mod counts;
mod history;
mod lease;
mod timers;
mod watch;
mod workers;

pub use ask::ask_once;
pub use commit::{Committed, Refusal};
pub use history::JournalPage;
pub use lease::LeasedRun;
pub use watch::Ending;
pub use workers::list_workers;

use super::{
    LeaseRequest, Refused, announce::Announcer, commands::Commands, lease::Leases, notes::Notes, tracker::Tracker,
    wake::Waker, workers::Worker,
};
use crate::{
    json::JsonText,
    runs::{Run, commit::Commit, mailbox::Replied},
};
use history::History;
use quorate_runtime::cluster::{Cluster, NodeHandle, OwnedShard, OwnerService, Unavailable};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use watch::Watches;

/// A later announcement would save nothing, and the start of a run waits for it.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(10);

pub struct Runs {
    shard: OwnedShard,
    commands: Arc<Commands<Run>>,
    tracker: Arc<Tracker<Run>>,
    announcer: Announcer,
    waker: Arc<Waker<Run>>,
    leases: Leases<Run>,
    history: History,
    watches: Arc<Watches>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    Lease(LeaseRequest),
    /// Commits with the ids of their runs.
    Commit(Vec<(String, Commit)>),
    Journal {
        id: String,
        after: Option<String>,
        limit: usize,
    },
    AwaitEnd {
        id: String,
        wait_ms: u64,
    },
    AwaitReply {
        id: String,
        number: u64,
        wait_ms: u64,
    },
    Counts,
    /// Wake the runs that are due.
    Settle,
    /// Answers the lease requests that wait for this kind.
    EndWaits(String),
    /// The run with this id is being created.
    Announce(String),
    /// The workers of one kind, or of all. It needs `Feature::RunWorkers`.
    Workers {
        kind: Option<String>,
        limit: usize,
    },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Reply {
    Leased(Vec<LeasedRun>),
    Committed(Vec<Result<Committed, Refusal>>),
    Journal(JournalPage),
    Ended(Ending),
    Replied(Replied),
    /// The values of the list `KIND_STATUS`, with their numbers of rows.
    Counts(Vec<(String, u64)>),
    Settled(Option<u64>),
    WaitsEnded,
    Announced,
    /// Each with its kind.
    Workers(Vec<(String, Worker)>),
}

impl OwnerService for Runs {
    const NAME: &'static str = "quorate:runs";
    type Request = Request;
    type Reply = Result<Reply, Refused>;

    async fn answer(self: Arc<Self>, request: Request) -> Result<Reply, Refused> {
        Ok(match request {
            Request::Lease(request) => Reply::Leased(Box::pin(self.lease(&request)).await?),
            Request::Commit(commits) => Reply::Committed(Box::pin(self.commit(commits)).await?),
            Request::Journal { id, after, limit } => {
                Reply::Journal(self.history.journal(&id, after.as_deref(), limit).await?)
            }
            Request::AwaitEnd { id, wait_ms } => Reply::Ended(self.watches.await_end(&id, wait_ms).await?),
            Request::AwaitReply { id, number, wait_ms } => {
                Reply::Replied(self.watches.await_reply(&self.history, &id, number, wait_ms).await?)
            }
            Request::Counts => Reply::Counts(counts::read(&self.shard)?),
            Request::Settle => Reply::Settled(self.waker.settle().await?),
            Request::EndWaits(kind) => self.tracker.end_waits(&kind).map(|()| Reply::WaitsEnded)?,
            Request::Workers { kind, limit } => Reply::Workers(workers::read(&self.tracker, kind, limit)?),
            Request::Announce(id) => {
                self.announcer.announce(&id);
                Reply::Announced
            }
        })
    }
}

impl Runs {
    pub fn open(shard: OwnedShard, node: NodeHandle) -> Arc<Self> {
        let watches = Watches::start(&shard);
        shard.spawn(counts::measure(shard.clone(), shard.follow::<Run>()));
        let commands = Commands::new(&shard, &node);
        let (tracker, announcer) = Tracker::start(&shard);
        let waker = Waker::start(&commands, &tracker);
        let leases = Leases::new(&commands, &tracker, &waker, &Notes::start(node.clone(), &tracker));
        Arc::new(Self { shard, commands, tracker, announcer, waker, leases, history: History(node), watches })
    }
}

/// Sends a request to the owner of a kind.
pub async fn ask_owner(cluster: &Cluster, kind: &str, request: &Request, timeout: Duration) -> Result<Reply, Refused> {
    cluster.ask_owner::<Runs>(kind, request, timeout).await?
}

/// Like [`ask_owner`], for a request that waits there. `request` gets the milliseconds that are left of `wait_ms`.
pub async fn wait_at_owner(
    cluster: &Cluster,
    kind: &str,
    wait_ms: u64,
    request: impl Fn(u64) -> Request + Sync,
    timeout: Duration,
) -> Result<Reply, Refused> {
    cluster.wait_at_owner::<Runs>(kind, wait_ms, request, timeout).await?
}

/// Lets a waiting worker lease a run that is being created, if this node owns its kind. A request to another node would
/// cost as much as it saves.
pub async fn announce(cluster: &Cluster, kind: &str, id: &str) {
    if cluster.owns(kind).await {
        _ = ask_owner(cluster, kind, &Request::Announce(id.to_owned()), ANNOUNCE_TIMEOUT).await;
    }
}

/// The values of the list `KIND_STATUS` in all shards, with their numbers of rows.
pub async fn count_runs(cluster: &Cluster, timeout: Duration) -> Result<Vec<(String, u64)>, Refused> {
    let mut counts = Vec::new();
    for reply in cluster.ask_owners::<Runs>(&Request::Counts, timeout).await? {
        let Reply::Counts(of_shard) = reply? else { return Err(Unavailable::unexpected_reply().into()) };
        counts.extend(of_shard);
    }
    Ok(counts)
}

/// Wakes all workflows and actors that are due, for tests that move the clock. Returns the next time at which a wait, a
/// timer, a pause, a lease or a deadline ends, in milliseconds since the epoch. The end of a retention does not count.
///
/// # Errors
/// The owner of a shard did not finish within `timeout`.
pub async fn settle_runs(cluster: &Cluster, timeout: Duration) -> Result<Option<u64>, Unavailable> {
    let mut times_ms = Vec::new();
    for reply in cluster.ask_owners::<Runs>(&Request::Settle, timeout).await? {
        match reply {
            Ok(Reply::Settled(next_ms)) => times_ms.extend(next_ms),
            Err(Refused::Unavailable(unavailable)) => return Err(unavailable),
            _ => return Err(Unavailable::unexpected_reply()),
        }
    }
    Ok(times_ms.into_iter().min())
}

fn render(view: &impl Serialize) -> Result<JsonText, Unavailable> {
    let text = serde_json::to_string(view).map_err(|error| Unavailable::Invalid { detail: error.to_string() })?;
    Ok(JsonText::from_checked(text))
}
