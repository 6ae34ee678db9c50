//! Holds the cluster: it refuses writes, and runs no timers, jobs or tells.
//!
//! ```text
//! every shard has an owner? ─▶ begin in all shards ─▶ jobs in progress end ─▶ complete in all shards
//! ```
//!
//! Each shard keeps its hold in its own log, so the call depends on no single node.

use super::{
    effects::{PAGE_MAX, TaskStatus},
    hold::{HoldAnswer, HoldAsk},
};
use crate::{
    caller::known_shards,
    clock::millis,
    replica::applied::hold::Stage,
    request::Unavailable,
    routing::{InCluster, Router},
};
use futures::future::join_all;
use quorate_entity::{GroupId, ShardId};
use quorate_telemetry::__private::program;
use std::time::Duration;

/// Time limit for one step in one shard, without the wait for jobs.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for a request about the status of a hold.
const LOOK_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum wait for the jobs in progress.
pub const HOLD_WAIT_MAX: Duration = Duration::from_secs(600);

/// A hold, as one node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct HoldStatus {
    /// The time at which it began, in milliseconds since the epoch.
    pub since_ms: u64,
    /// False while jobs in progress may end, and if only some shards are held.
    pub is_complete: bool,
}

/// The result of [`Cluster::hold`](crate::Cluster::hold).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Held {
    /// The time at which the hold began, in milliseconds since the epoch.
    pub since_ms: u64,
    /// Number of jobs that did not end in time. They run again after the hold, with the same idempotency keys.
    pub interrupted_count: usize,
    /// The first 100 of them.
    pub interrupted: Vec<TaskStatus>,
}

/// The reason why a hold did not begin or end in all shards.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HoldError {
    /// These members are not known to run a build that supports holds. Nothing happened.
    #[error("a hold needs this version on every member: upgrade, start or remove {}; nothing happened", .0.join(", "))]
    OldMembers(Vec<String>),
    /// A shard did not answer. Nothing happened.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// Some shards may be held, and others not. Hold the cluster again, or end the hold.
    #[error("{0}; the cluster may be held in part: repeat `{program} hold`, or `{program} hold --off`", program = program::name())]
    InPart(Unavailable),
    /// Another caller has ended the hold before it was complete.
    #[error("somebody has ended the hold before it was complete")]
    Ended,
}

/// Begins, shows and ends the hold of all shards.
pub struct Holds<'a> {
    router: &'a Router,
    timeout: Duration,
}

impl<'a> Holds<'a> {
    pub fn new(member: &'a InCluster) -> Self {
        Self { router: &member.router, timeout: member.command_timeout() }
    }

    /// Holds all shards. Jobs in progress get `wait` to end.
    pub async fn begin(&self, wait: Duration) -> Result<Held, HoldError> {
        known_shards(self.router)?;
        ask_all(self.router, HoldAsk::Look, self.timeout).await?;
        ask_all(self.router, HoldAsk::Begin, STEP_TIMEOUT).await.map_err(HoldError::InPart)?;
        let wait = wait.min(HOLD_WAIT_MAX);
        let (complete, timeout) = (HoldAsk::Complete { wait_ms: millis(wait) }, wait + STEP_TIMEOUT);
        let shards = ask_all(self.router, complete, timeout).await.map_err(HoldError::InPart)?;
        if shards.iter().any(|shard| shard.stage != Stage::Complete) {
            return Err(HoldError::Ended);
        }
        let held = Held {
            since_ms: shards.iter().map(|shard| shard.since_ms).min().unwrap_or_default(),
            interrupted_count: shards.iter().map(|shard| shard.interrupted_count).sum(),
            interrupted: shards.into_iter().flat_map(|shard| shard.interrupted).take(PAGE_MAX).collect(),
        };
        tracing::warn!(interrupted_jobs = held.interrupted_count, "an operator has held the cluster");
        Ok(held)
    }

    pub async fn end(&self) -> Result<(), HoldError> {
        known_shards(self.router)?;
        ask_all(self.router, HoldAsk::End, STEP_TIMEOUT).await.map_err(HoldError::InPart)?;
        tracing::info!("an operator has ended the hold");
        Ok(())
    }

    pub fn local(&self) -> Option<HoldStatus> {
        let hosts = self.router.serving_hosts().into_iter().filter(|host| host.group().id() != GroupId::CATALOG);
        let holds = hosts.map(|host| host.machine().look(|state| (state.hold.stage(), state.hold.since_ms())));
        status_of(&holds.collect::<Vec<_>>())
    }

    pub async fn status(&self) -> Option<HoldStatus> {
        let local = self.local();
        let is_owner =
            self.router.serving_hosts().iter().any(|host| host.group().id() != GroupId::CATALOG && host.is_serving());
        let has_no_shards = || self.router.layout().groups().all(|group| self.router.placement(group).is_none());
        // An owner learns of a hold at once, so the usual case needs no request.
        if local.is_none() && is_owner || has_no_shards() {
            return local;
        }
        let known = match local {
            Some(local) => local,
            None => status_at_owners(&[self.router.ask_shard(ShardId(0), HoldAsk::Look, LOOK_TIMEOUT).await.ok()?])?,
        };
        ask_all(self.router, HoldAsk::Look, LOOK_TIMEOUT).await.map_or(Some(known), |shards| status_at_owners(&shards))
    }

    /// The id of a complete hold: the time at which its last shard began it. Nothing has changed between two calls that
    /// return the same id. `None` if a shard is not held, or its owner does not answer.
    pub async fn id(&self) -> Option<u64> {
        self.status().await?;
        let shards = ask_all(self.router, HoldAsk::Look, self.timeout).await.ok()?;
        let is_complete = shards.iter().all(|shard| shard.stage == Stage::Complete);
        shards.iter().map(|shard| shard.since_ms).max().filter(|_| is_complete)
    }
}

fn status_at_owners(shards: &[HoldAnswer]) -> Option<HoldStatus> {
    status_of(&shards.iter().map(|shard| (shard.stage, shard.since_ms)).collect::<Vec<_>>())
}

fn status_of(shards: &[(Stage, u64)]) -> Option<HoldStatus> {
    let since_ms = shards.iter().filter(|(stage, _)| *stage != Stage::Off).map(|(_, since_ms)| *since_ms).min()?;
    Some(HoldStatus { since_ms, is_complete: shards.iter().all(|(stage, _)| *stage == Stage::Complete) })
}

/// Asks the owners of all shards, also if one of them fails.
async fn ask_all(router: &Router, ask: HoldAsk, timeout: Duration) -> Result<Vec<HoldAnswer>, Unavailable> {
    let all = |shards| join_all((0..shards).map(|shard| router.ask_shard(ShardId(shard), ask, timeout)));
    router.over_all_shards(all).await.into_iter().collect()
}
