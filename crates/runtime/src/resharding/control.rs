//! Begins, shows and cancels a resharding. The catalog's owner carries it out: see `coordinator`.

use super::{
    coordinator::look,
    resources::{Resources, resources_of, spare_bytes},
    shard::Progress,
};
use crate::{
    caller::{catalog_is_silent, founded},
    catalog::{Command, Layout, MOVES_MAX, Move, MoveStep as CatalogStep, View},
    config::{Config, memory_needed},
    request::{CommandReply, Unavailable},
    routing::{InCluster, Router, Routes},
};
use bytesize::ByteSize;
use futures::future::{BoxFuture, join_all};
use quorate_entity::{GroupId, ShardId};
use quorate_telemetry::__private::program;
use std::time::Duration;

/// A copy is not merged as far as its original, so it gets this many times the space.
const DISK_FACTOR: f64 = 1.5;
/// The journal compresses less than the state does, so the copy may take this many times its space there.
const JOURNAL_FACTOR: u64 = 3;
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of shards, and the resharding in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Growth {
    /// Number of shards that serve.
    pub shards: u16,
    /// The resharding that is under way.
    pub moving: Option<MoveStatus>,
    /// The reason why the last resharding was cancelled, until the next one begins.
    pub cancelled: Option<String>,
}

/// A resharding that has neither switched nor been cancelled.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MoveStatus {
    /// Number of shards to which it leads.
    pub shards: u16,
    /// The time at which it began, in milliseconds since the epoch.
    pub began_at_ms: u64,
    /// The step of the slowest shard.
    pub step: MoveStep,
    /// Number of attempts to switch that have begun.
    pub attempts: u32,
    /// Number of rows that the new shards have got. Later changes of a row are not counted.
    pub rows_copied: u64,
    /// The rough number of rows to copy, if it is known.
    pub rows_estimated: Option<u64>,
    /// Number of log entries whose changes the new shards may lack.
    pub backlog: u64,
    /// The reasons why shards wait, for people.
    pub problems: Vec<String>,
}

/// The steps of a resharding, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum MoveStep {
    /// The nodes create the new shards.
    Preparing,
    /// The old shards send all their rows.
    Copying,
    /// They send the rows that have changed since.
    CatchingUp,
    /// They are sealed, and send the rest. Requests wait.
    Switching,
}

/// The things that a resharding would need.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GrowthPlan {
    /// The present number of shards.
    pub from: u16,
    /// The wanted number.
    pub to: u16,
    /// Empty if the cluster has the wanted number, or is moving to it.
    pub members: Vec<MemberNeeds>,
}

/// The things that one member needs for a resharding, and those that it has.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberNeeds {
    /// The member's name.
    pub name: String,
    /// Number of replicas of new shards that it would get.
    pub replicas: usize,
    /// False if it is down. Its disk and its memory are not checked then.
    pub has_answered: bool,
    /// An estimate of the space for those replicas and for their logs, and the space that a copy leaves to the clients.
    pub disk_needed_bytes: u64,
    /// The space that it can use before it takes no more writes.
    pub disk_free_bytes: Option<u64>,
    /// The least `node.memory_max` for the old and the new shards together.
    pub memory_needed_bytes: u64,
    /// Its `node.memory_max`, if that is set.
    pub memory_max_bytes: Option<u64>,
}

/// The reason why a resharding was not begun or not cancelled.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum GrowError {
    /// The wanted number is no multiple of the present one, or is out of range.
    #[error("the cluster has {present} shards, and can grow only to a multiple of that up to 1024, not to {wanted}")]
    NoMultiple {
        /// The present number of shards.
        present: u16,
        /// The wanted number.
        wanted: u16,
    },
    /// Another resharding is under way.
    #[error("the cluster is growing to {shards} shards; wait for that, or end it with `{program} grow --cancel`", program = program::name())]
    OtherMove {
        /// The number of shards to which that resharding leads.
        shards: u16,
    },
    /// These members are not known to run a build that supports resharding.
    #[error("each member needs this version to reshard: upgrade, start or remove {}; nothing happened", .0.join(", "))]
    OldMembers(Vec<String>),
    /// Some members have too little disk space or memory.
    #[error("{0}; nothing happened")]
    NoRoom(String),
    /// The numbers for new groups are used up.
    #[error("the cluster has begun {MOVES_MAX} reshardings, which is the limit; restore a backup into a new cluster")]
    TooManyMoves,
    /// A replica of this shard is barred, or differs from another one.
    #[error("a replica of shard {0} may be wrong, so it must not be copied; `{program} status` names it", program = program::name())]
    WrongReplica(ShardId),
    /// There is nothing to cancel.
    #[error("no resharding is under way; one that has switched to its new shards cannot be taken back")]
    NoMove,
    /// The catalog or a shard did not answer. The call can be repeated.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// An operator's control of resharding.
pub struct Resharding(pub InCluster);

impl Resharding {
    /// `wrong_shard` finds a shard with a replica that must not be copied.
    pub async fn plan(
        &self,
        shards: u16,
        wrong_shard: impl Future<Output = Option<ShardId>>,
    ) -> Result<GrowthPlan, GrowError> {
        let InCluster { router, config, .. } = &self.0;
        let view = self.catalog().await?;
        let mut plan = GrowthPlan { from: view.shards, to: shards, members: Vec::new() };
        let Some(to) = next_layout(&view, shards)? else { return Ok(plan) };
        if router.serving_hosts().iter().any(|host| host.machine().is_restoring()) {
            return Err(Unavailable::Restoring { shard: ShardId(0) }.into());
        }
        let (wrong_shard, members) = tokio::join!(wrong_shard, needs(router, &view, to, config));
        if let Some(shard) = wrong_shard {
            return Err(GrowError::WrongReplica(shard));
        }
        plan.members = members;
        let shortages: Vec<String> = plan.members.iter().flat_map(MemberNeeds::shortages).collect();
        if shortages.is_empty() { Ok(plan) } else { Err(GrowError::NoRoom(shortages.join("; "))) }
    }

    pub async fn begin(&self, plan: &GrowthPlan) -> Result<(), GrowError> {
        if plan.members.is_empty() {
            return Ok(());
        }
        let view = self.change_catalog(Command::Grow { shards: plan.to }).await?;
        // The catalog has refused it if another caller was first.
        match next_layout(&view, plan.to)? {
            Some(_) if view.later.layouts.cancelled.is_none() => Err(catalog_is_silent().into()),
            _ => Ok(()),
        }
    }

    pub async fn cancel(&self) -> Result<(), GrowError> {
        let mut view = self.catalog().await?;
        let Some(next) = view.later.layouts.next else {
            return view.later.0.layouts.cancelled.map(drop).ok_or(GrowError::NoMove);
        };
        let step = CatalogStep::Cancel { reason: "an operator has cancelled it".into() };
        view = self.change_catalog(Command::StepMove { layout: next.to.number, step }).await?;
        if view.later.layouts.serving == next.from.number { Ok(()) } else { Err(GrowError::NoMove) }
    }

    pub fn status(&self) -> BoxFuture<'_, Result<Growth, Unavailable>> {
        Box::pin(async move {
            let view = self.catalog().await?;
            let moving = match view.later.layouts.next {
                Some(next) => Some(status(next, &look(&self.0.router, next.from).await)),
                None => None,
            };
            Ok(Growth { shards: view.shards, moving, cancelled: view.later.0.layouts.cancelled })
        })
    }

    /// Reads the catalog at its owner. This node's routes are at least as new afterwards.
    async fn catalog(&self) -> Result<View, Unavailable> {
        let view = founded(&self.0).await?;
        self.0.router.set_routes(Routes::from(&view));
        Ok(view)
    }

    /// Returns the catalog after it has decided on a command.
    async fn change_catalog(&self, command: Command) -> Result<View, Unavailable> {
        let unknown = Unavailable::OutcomeUnknown { shard: GroupId::CATALOG.shard() };
        match self.0.ask_catalog(&command).await {
            // The error of the read would say that nothing has happened.
            Ok(CommandReply::Done { .. }) => self.catalog().await.map_err(|_| unknown),
            Ok(CommandReply::Rejected(_)) => self.catalog().await,
            Ok(CommandReply::Unavailable(why)) => Err(why),
            _ => Err(unknown),
        }
    }
}

impl MemberNeeds {
    fn shortages(&self) -> Vec<String> {
        let (name, disk, memory) = (&self.name, ByteSize(self.disk_needed_bytes), self.memory_needed_bytes);
        let free = self.disk_free_bytes.filter(|free| self.replicas > 0 && *free <= disk.as_u64()).map(ByteSize);
        let limit = self.memory_max_bytes.filter(|limit| *limit < memory);
        let disk = free.map(|free| format!("{name} needs {disk} of disk space for the copy, and has {free} free"));
        let memory = limit.map(|limit| {
            format!(
                "{name} needs a `node.memory_max` of {}MiB during the resharding, and has {}MiB",
                memory >> 20,
                limit >> 20
            )
        });
        disk.into_iter().chain(memory).collect()
    }
}

/// The layout of a resharding to `shards` shards; `None` if no further resharding is needed for that.
fn next_layout(view: &View, shards: u16) -> Result<Option<Layout>, GrowError> {
    match view.later.layouts.next.map(|next| next.to.shards) {
        Some(wanted) if wanted == shards => Ok(None),
        Some(shards) => Err(GrowError::OtherMove { shards }),
        None if view.shards == shards => Ok(None),
        None if !view.layout().can_grow_to(shards) => {
            Err(GrowError::NoMultiple { present: view.shards, wanted: shards })
        }
        None => Ok(Some(Layout { number: view.later.layouts.unused_number().ok_or(GrowError::TooManyMoves)?, shards })),
    }
}

async fn needs(router: &Router, view: &View, to: Layout, config: &Config) -> Vec<MemberNeeds> {
    let mut members = view.members.clone();
    let resources = join_all(members.iter().map(|member| resources_of(router, member.node, ASK_TIMEOUT))).await;
    let answered = || members.iter().zip(&resources).filter_map(|(member, has)| Some((member.node, (*has)?)));
    let old_replicas = |node| view.layout().groups().filter(|group| view.may_hold(node, *group)).count();
    let stored: u64 = answered().map(|(_, has)| has.state_bytes).sum();
    let old_bytes = stored as f64 / answered().map(|(node, _)| old_replicas(node)).sum::<usize>().max(1) as f64;
    let new_bytes = old_bytes * f64::from(view.shards) / f64::from(to.shards) * DISK_FACTOR;
    members.retain(|member| !view.leaving.contains(&member.node) && !view.away.contains(&member.node));
    let placements = to.plan(&members, view.replication_factor);
    let needs = view.members.iter().zip(resources).map(|(member, has): (_, Option<Resources>)| {
        let replicas = placements.iter().filter(|placement| placement.is_on(member.node)).count();
        MemberNeeds {
            name: member.name.clone(),
            replicas,
            has_answered: has.is_some(),
            disk_needed_bytes: if replicas > 0 { disk_needed((new_bytes * replicas as f64) as u64, config) } else { 0 },
            disk_free_bytes: has.and_then(|has| has.free_bytes),
            memory_needed_bytes: memory_needed(view.shards + to.shards),
            memory_max_bytes: has.and_then(|has| has.memory_max_bytes),
        }
    });
    needs.collect()
}

fn disk_needed(state_bytes: u64, config: &Config) -> u64 {
    let journal_bytes = config.storage.journal_kept.as_u64().min(state_bytes * JOURNAL_FACTOR);
    // The journal grows by whole segments.
    state_bytes + journal_bytes + config.storage.segment_bytes.as_u64() + spare_bytes(config)
}

fn status(next: Move, parents: &[Result<Progress, Unavailable>]) -> MoveStatus {
    let answers = || parents.iter().flatten();
    let rows_copied = answers().map(|parent| parent.rows).sum();
    let step = match answers().filter(|parent| parent.is_catching_up).count() {
        _ if next.is_sealing => MoveStep::Switching,
        all if all == parents.len() => MoveStep::CatchingUp,
        0 if rows_copied == 0 => MoveStep::Preparing,
        _ => MoveStep::Copying,
    };
    let problems = parents.iter().enumerate().filter_map(|(shard, parent)| match parent {
        Ok(progress) => progress.problem.as_ref().map(|problem| format!("shard {shard} waits: {problem}")),
        Err(why) => Some(why.to_string()),
    });
    MoveStatus {
        shards: next.to.shards,
        began_at_ms: next.began_at_ms,
        step,
        attempts: next.attempts,
        rows_copied,
        rows_estimated: parents.iter().map(|parent| parent.as_ref().ok()?.rows_estimated).sum(),
        backlog: answers().map(|parent| parent.backlog).sum(),
        problems: problems.collect(),
    }
}
