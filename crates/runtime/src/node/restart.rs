//! Starts a node on a used data directory (ONE-INCARNATION). A copy of the directory, or an older version of it,
//! lacks votes and entries that count, so it must not take part in Raft.
//!
//! ```text
//! ask every member ─▶ the catalog counts the start ───────────────────────────────▶ links, gossip ─▶ ready
//!   │      └ no leader to count it, but a majority of its voters has no objection ─▶ links, gossip ─▶ counted ─▶ ready
//!   ├ another process of the node runs: refused
//!   └ the directory is an older one: refused; with `node.replace` set aside, and filled again
//! ```
//!
//! Without links a replica neither sends nor receives anything: it can neither vote nor lead, unless it is the only
//! one.

use super::{Node, OpenEmpty, common_protocol, hello, peer_requests};
use crate::{
    catalog::{
        Identity, LastStart, LogEnd, Member, Start, View,
        bootstrap::{self, Opinions, Restart, Welcome},
        strangers,
    },
    config::Config,
    replica::applied::checkpointed_index,
    replication::log_end,
    routing::InCluster,
};
use quorate_entity::ClusterId;
use quorate_net::transport::Transport;
use quorate_storage as storage;
use quorate_storage::Storage;
use quorate_telemetry::Limited;
use rand::seq::SliceRandom;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::Instant;

const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
const ROUND_MIN: Duration = Duration::from_millis(25);
const ROUND_MAX: Duration = Duration::from_secs(1);
/// Limits the log messages about answers from nodes that are not members.
static NOT_BELIEVED: Limited = Limited::new();

/// The cluster's answer to a node that asks if it is still a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MembershipAnswer {
    Member,
    /// The node was refused, and ends.
    Refused,
    /// No node has an answer yet.
    Unknown,
}

/// The seeds and the addresses of the members, without this node's own.
fn others(config: &Config, members: impl IntoIterator<Item = String>) -> Vec<String> {
    let others: BTreeSet<String> = config.node.seeds.iter().cloned().chain(members).collect();
    others.into_iter().filter(|other| other != config.node.advertised()).collect()
}

/// A used data directory.
pub(super) struct UsedDirectory {
    pub identity: Identity,
    pub start: Start,
    /// The other nodes' answers about it.
    pub opinions: Opinions,
}

/// Asks the other nodes about a start on `storage`, before any part of it is opened. If it is an older copy and may
/// be replaced, returns an empty store instead.
pub(super) async fn begin(
    config: &Config,
    transport: &Arc<dyn Transport>,
    (storage, empty): (Arc<dyn Storage>, Option<OpenEmpty>),
    identity: Identity,
    boot_id: u64,
) -> Result<(Arc<dyn Storage>, Option<UsedDirectory>), String> {
    let last = LastStart::load(&*storage).map_err(|e| e.to_string())?;
    let start = last.next(boot_id);
    let hello = hello(config, identity.instance, Some(identity.view.cluster));
    let others = others(config, identity.view.members.iter().map(|member| member.address.clone()));
    let (seeds, opinions) = tokio::join!(
        tokio::time::timeout(CHECK_TIMEOUT, strangers::check_seeds(transport, &hello, &identity.view)),
        ask(&others, transport, &storage, &identity, (boot_id, start)),
    );
    let opinions = opinions?;
    if storage.format().is_some_and(|format| format < common_protocol::OLDEST)
        && let Some(why) = transport.older_peer()
    {
        return Err(format!("{why}; the older build can still open this node's data directory"));
    }
    if let Ok(Err(refused)) = seeds
        && !opinions.has_heard_a_member()
    {
        return Err(refused.to_string());
    }
    if let (Some(why), Some(empty)) = (&opinions.old_directory, empty)
        && config.node.replace
        && opinions.runs_at.is_none()
    {
        tracing::warn!(why, "this node joins again with an empty data directory");
        drop(storage);
        return Ok((empty()?, None));
    }
    // Store the claim first: the catalog may count this start, and this process may end before it knows.
    LastStart { claim: Some(start.claim), ..last }.save(&storage).await.map_err(|e| e.to_string())?;
    Ok((storage, Some(UsedDirectory { identity, start, opinions })))
}

/// Asks all other nodes for objections to a start on this data directory.
async fn ask(
    others: &[String],
    transport: &Arc<dyn Transport>,
    storage: &Arc<dyn Storage>,
    identity: &Identity,
    (boot_id, start): (u64, Start),
) -> Result<Opinions, String> {
    let (node, cluster) = (identity.node, identity.view.cluster);
    let logs = log_ends(storage, &identity.view)?;
    let restart = Restart { node, cluster, boot_id, start, logs };
    Ok(bootstrap::ask_to_restart(transport, others, restart, &identity.view).await)
}

fn log_ends(storage: &Arc<dyn Storage>, view: &View) -> Result<Vec<LogEnd>, String> {
    let end = |group| {
        let end = log_end(&**storage, group).map_err(|e| e.to_string())?;
        // A snapshot may be on disk before the log contains its position.
        let applied = checkpointed_index(storage, group).map_err(|e| e.to_string())?;
        Ok(LogEnd { last: end.last.max(applied), ..end })
    };
    view.placements.iter().map(|placement| end(placement.group)).collect()
}

/// The reason why a data directory is refused, with its path.
pub(super) fn blame(config: &Config, why: &str) -> String {
    format!("`node.data_dir` = {}: {why}", config.node.data_dir.display())
}

impl Node {
    /// Opens the replicas. Returns true when this node may link to the others, and false if it never may.
    pub(super) async fn wait_to_take_part(
        self: &Arc<Self>,
        member: &InCluster,
        identity: &Identity,
        mut opinions: Opinions,
    ) -> Result<bool, String> {
        // After a crash of the node, its links on other nodes break within this time.
        let patience = self.config().transport.dead_after * 2;
        let (mut pause, mut runs_since, mut is_told) = (ROUND_MIN, None, false);
        // A round ends late if one node is silent. The other answers are old by then, so the round's start counts.
        let mut asked_at = Instant::now();
        loop {
            if let Some(address) = &opinions.runs_at {
                if asked_at > *runs_since.get_or_insert_with(Instant::now) + patience {
                    return Err(blame(self.config(), &runs_already(&identity.name, address)));
                }
            } else if let Some(why) = &opinions.old_directory {
                return Err(blame(self.config(), why));
            } else {
                runs_since = None;
                self.fit_replicas(member, &identity.view).await?;
                match self.count_start(std::mem::take(&mut opinions.answered)).await? {
                    MembershipAnswer::Member => return Ok(true),
                    MembershipAnswer::Refused => return Ok(false),
                    MembershipAnswer::Unknown if opinions.have_majority(member.node, &identity.view) => {
                        return Ok(true);
                    }
                    MembershipAnswer::Unknown if pause == ROUND_MAX && !std::mem::replace(&mut is_told, true) => {
                        tracing::info!("this node takes part as soon as a majority of the catalog's voters answers");
                    }
                    MembershipAnswer::Unknown => {}
                }
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(ROUND_MAX);
            let start = (self.boot_id(), self.this_start());
            asked_at = Instant::now();
            opinions = ask(&self.others(), &self.transport, &self.storage, identity, start).await?;
        }
    }

    /// Lets the catalog count this start, through this node or one of the others.
    async fn count_start(self: &Arc<Self>, others: Vec<String>) -> Result<MembershipAnswer, String> {
        while !self.is_counted() {
            let start = self.this_start();
            match self.rejoin(others.clone()).await {
                MembershipAnswer::Member => self.counted(start).await.map_err(|e| e.to_string())?,
                membership => return Ok(membership),
            }
        }
        Ok(MembershipAnswer::Member)
    }

    /// Records that the catalog has counted a start on this directory.
    async fn counted(&self, start: Start) -> Result<(), storage::Error> {
        let number = start.after + 1;
        if start.claim == self.boot_id() {
            LastStart { number, claim: None }.save(&self.storage).await?;
            tracing::info!(incarnation = number, "the cluster has counted this start");
            self.set_counted();
            return Ok(());
        }
        // The counted start was that of an earlier process, which ended before it knew. This process needs its own
        // number.
        LastStart { number, claim: Some(self.boot_id()) }.save(&self.storage).await?;
        self.set_start(Start { after: number, claim: self.boot_id() });
        Ok(())
    }

    /// Sends this node's present addresses to the cluster if the member list has others, and has the start counted if
    /// that is not done yet.
    pub(super) async fn announce(self: Arc<Self>, mine: Member) {
        let mut pause = ROUND_MIN;
        loop {
            let others = self.others();
            let membership = match self.is_counted() {
                false => self.count_start(others).await,
                true if self.view().member_named(&mine.name).is_some_and(|known| *known == mine) => return,
                true => Ok(self.rejoin(others).await),
            };
            match membership {
                Ok(MembershipAnswer::Unknown) => {}
                Ok(MembershipAnswer::Member | MembershipAnswer::Refused) => return,
                Err(why) => return self.fail(why),
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(ROUND_MAX);
        }
    }

    /// Asks the others if this node is still a member, and sends them its present addresses.
    pub(super) async fn check_membership(self: &Arc<Self>) -> MembershipAnswer {
        self.rejoin(self.others()).await
    }

    fn others(&self) -> Vec<String> {
        others(self.config(), self.member_addresses())
    }

    /// True if the node at `address` says that it belongs to `cluster`.
    async fn is_in_cluster(&self, address: &str, cluster: ClusterId) -> bool {
        let answer = bootstrap::greet(&self.transport, address, &self.hello()).await;
        answer.is_ok_and(|answer| answer.cluster == Some(cluster))
    }

    /// Asks `others` until one has an answer. A refusal by a known member ends the node.
    async fn rejoin(self: &Arc<Self>, mut others: Vec<String>) -> MembershipAnswer {
        let Some(member) = self.membership_of_cluster() else { return MembershipAnswer::Unknown };
        let (cluster, start) = (member.peers.cluster, self.this_start());
        let mine = self.hello().member(member.node);
        if !self.is_counted() {
            // This node may reach the catalog itself, or may be the only node.
            let own = peer_requests::join(self, mine.clone(), Some(cluster), false, start).await;
            let membership = self.take_answer(own, start).await;
            if membership != MembershipAnswer::Unknown {
                return membership;
            }
        }
        // A single node may know as little as this one, so ask them in random order.
        others.shuffle(&mut rand::rng());
        for other in others {
            let answer = bootstrap::rejoin(&self.transport, &other, mine.clone(), cluster, start).await;
            let welcome = match answer {
                // A stranger refuses, too, if it does not accept this node's certificate.
                Ok((Welcome::Refused(_), _)) if !self.is_in_cluster(&other, cluster).await => continue,
                Ok((welcome, by)) if bootstrap::is_of(&self.view(), &by) => welcome,
                // All members that this node knew may have been replaced while it was down.
                Ok((Welcome::Joined { node, view }, by)) if view.cluster == cluster && bootstrap::is_of(&view, &by) => {
                    Welcome::Joined { node, view }
                }
                Ok((Welcome::Refused(why) | Welcome::NotAMember(why) | Welcome::OldDirectory(why), by)) => {
                    if let Some(left_out) = NOT_BELIEVED.admit() {
                        tracing::warn!(left_out, "the unknown node {other} ({by}) reports: {why}");
                    }
                    continue;
                }
                Ok(_) | Err(_) => continue,
            };
            let membership = self.take_answer(welcome, start).await;
            if membership != MembershipAnswer::Unknown {
                return membership;
            }
        }
        MembershipAnswer::Unknown
    }

    async fn take_answer(&self, welcome: Welcome, asked_with: Start) -> MembershipAnswer {
        match welcome {
            // The question was late, and this process itself has been counted since.
            Welcome::OldDirectory(_) if asked_with != self.this_start() => return MembershipAnswer::Unknown,
            Welcome::Joined { view, .. } => {
                self.note_view(view);
                return MembershipAnswer::Member;
            }
            Welcome::Refused(why) => self.fail(why),
            Welcome::OldDirectory(why) => self.fail(blame(self.config(), &why)),
            Welcome::NotAMember(why) => self.handle_removal(why).await,
            Welcome::Hello(_)
            | Welcome::NotYet(_)
            | Welcome::Unopposed(_)
            | Welcome::Runs(_)
            | Welcome::Addresses(_) => {
                return MembershipAnswer::Unknown;
            }
        }
        MembershipAnswer::Refused
    }
}

fn runs_already(name: &str, address: &str) -> String {
    format!(
        "{name} runs already, at {address}, on the directory that this one is a copy of; stop that process first, or \
         start this one as a node of its own: another `node.name` and an empty directory"
    )
}
