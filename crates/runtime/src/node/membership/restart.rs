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
//!
//! A counter in the directory alone would fail, because an old copy that is restarted often enough reaches the current
//! number. A new id at each start would copy all of the node's shards each time. Raft alone notices a shorter log only
//! after the replica may have voted. A node that always waited for the catalog's leader could not start after the whole
//! cluster was stopped.

use super::{introductions, starts::ThisStart};
use crate::{
    catalog::{
        Identity, LastStart, LogEnd, Member, Rejection, Start, View,
        bootstrap::{self, Opinions, Restart, Welcome},
        strangers,
    },
    config::Config,
    node::{
        agreements::common_protocol,
        lifecycle::Lifecycle,
        peers::{
            addresses::AddressBook,
            roster::{Roster, hello},
        },
        replicas::Replicas,
        types::Phase,
    },
    replica::applied::checkpointed_index,
    replication::log_end,
    routing::InCluster,
};
use parking_lot::Mutex;
use quorate_entity::{__private::backoff, ClusterId};
use quorate_net::transport::Transport;
use quorate_storage as storage;
use quorate_storage::Storage;
use quorate_telemetry::Limited;
use rand::seq::SliceRandom;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::Instant;

const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const ROUND_MIN: Duration = Duration::from_millis(25);
const ROUND_MAX: Duration = Duration::from_secs(1);
/// Limits the log messages about answers from nodes that are not members.
static NOT_BELIEVED: Limited = Limited::new();

/// Sets the contents of the data directory aside, and opens an empty store in it.
pub type OpenEmpty = Box<dyn FnOnce() -> Result<Arc<dyn Storage>, String> + Send>;

/// Asks the cluster if this node is still a member, after a restart and regularly. It ends a node that is not.
pub struct Rejoiner {
    pub start: Arc<ThisStart>,
    /// The newest view from another node, until it is processed.
    pub view_from_peer: Mutex<Option<View>>,
    pub roster: Arc<Roster>,
    pub addresses: Arc<AddressBook>,
    pub storage: Arc<dyn Storage>,
    pub lifecycle: Arc<Lifecycle>,
}

/// The cluster's answer to a node that asks if it is still a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MembershipAnswer {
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
pub struct UsedDirectory {
    pub identity: Identity,
    pub start: Start,
    /// The other nodes' answers about it.
    pub opinions: Opinions,
}

/// Asks the other nodes about a start on `storage`, before any part of it is opened. If it is an older copy and may
/// be replaced, returns an empty store instead.
pub async fn begin(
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
fn blame(config: &Config, why: &str) -> String {
    format!("`node.data_dir` = {}: {why}", config.node.data_dir.display())
}

impl Rejoiner {
    /// Opens the replicas. Returns true when this node may link to the others, and false if it never may.
    pub async fn wait_to_take_part(
        &self,
        member: &InCluster,
        replicas: &Arc<Replicas>,
        identity: &Identity,
        mut opinions: Opinions,
    ) -> Result<bool, String> {
        // After a crash of the node, its links on other nodes break within this time.
        let links_break_within = self.roster.config.transport.dead_after * 2;
        let (mut pause, mut runs_since, mut is_told) = (ROUND_MIN, None, false);
        // A round ends late if one node is silent. The other answers are old by then, so the round's start counts.
        let mut asked_at = Instant::now();
        loop {
            if let Some(address) = &opinions.runs_at {
                if asked_at > *runs_since.get_or_insert_with(Instant::now) + links_break_within {
                    return Err(blame(&self.roster.config, &runs_already(&identity.name, address)));
                }
            } else if let Some(why) = &opinions.old_directory {
                return Err(blame(&self.roster.config, why));
            } else {
                runs_since = None;
                replicas.fit(member, &identity.view).await?;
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
            pause = backoff(pause, ROUND_MAX, 1);
            let start = (self.start.boot_id, self.start.get());
            asked_at = Instant::now();
            opinions = ask(&self.others(), &self.roster.transport, &self.storage, identity, start).await?;
        }
    }

    /// Lets the catalog count this start, through this node or one of the others.
    async fn count_start(&self, others: Vec<String>) -> Result<MembershipAnswer, String> {
        while !self.start.is_counted() {
            let start = self.start.get();
            match self.rejoin(others.clone()).await {
                MembershipAnswer::Member => {
                    self.start.note_counted(start, &self.storage).await.map_err(|e| e.to_string())?
                }
                membership => return Ok(membership),
            }
        }
        Ok(MembershipAnswer::Member)
    }

    /// Sends this node's present addresses to the cluster if the member list has others, and has the start counted if
    /// that is not done yet.
    pub async fn announce(self: Arc<Self>, mine: Member) {
        let mut pause = ROUND_MIN;
        loop {
            let others = self.others();
            let membership = match self.start.is_counted() {
                false => self.count_start(others).await,
                true if self.roster.view.get().member_named(&mine.name).is_some_and(|known| *known == mine) => return,
                true => Ok(self.rejoin(others).await),
            };
            match membership {
                Ok(MembershipAnswer::Unknown) => {}
                Ok(MembershipAnswer::Member | MembershipAnswer::Refused) => return,
                Err(why) => return self.lifecycle.fail(why),
            }
            tokio::time::sleep(pause).await;
            pause = backoff(pause, ROUND_MAX, 1);
        }
    }

    /// Warns regularly of seeds that belong to another cluster, and checks if this node was replaced while it was down.
    /// Its own replica of the catalog would never show the latter.
    pub async fn check_regularly(self: Arc<Self>) {
        let mut tick = tokio::time::interval(CHECK_INTERVAL);
        loop {
            tick.tick().await;
            // A node that takes part has found its cluster, whatever the seeds say.
            _ = strangers::check_seeds(&self.roster.transport, &self.roster.hello(), &self.roster.view.get()).await;
            self.check_membership().await;
        }
    }

    /// False if the view in `identity` excludes this process. The node then ends.
    pub async fn is_admitted_by(&self, identity: &Identity) -> bool {
        let Identity { node, name, view, .. } = identity;
        if !view.is_member(*node) {
            match view.member_named(name) {
                Some(_) => self.lifecycle.fail(format!(
                    "{name} was replaced by another with its name: this data directory is of no use any more"
                )),
                None => self.handle_removal(Rejection::NotAMember { name: name.clone() }.to_string()).await,
            }
            return false;
        }
        let (start, latest) = (self.start.get(), view.incarnation(*node));
        if latest.next(start).is_none() {
            let superseded =
                Rejection::OldDirectory { name: name.clone(), known: start.after + 1, counted: latest.number };
            self.addresses.link_with(*node, &[]);
            self.lifecycle.fail(blame(&self.roster.config, &superseded.to_string()));
            return false;
        }
        true
    }

    /// Asks the others if this node is still a member, and sends them its present addresses.
    pub async fn check_membership(&self) {
        self.rejoin(self.others()).await;
    }

    fn others(&self) -> Vec<String> {
        others(&self.roster.config, self.addresses.member_addresses())
    }

    /// True if the node at `address` says that it belongs to `cluster`.
    async fn is_in_cluster(&self, address: &str, cluster: ClusterId) -> bool {
        let answer = bootstrap::greet(&self.roster.transport, address, &self.roster.hello()).await;
        answer.is_ok_and(|answer| answer.cluster == Some(cluster))
    }

    /// Asks `others` until one has an answer. A refusal by a known member ends the node.
    async fn rejoin(&self, mut others: Vec<String>) -> MembershipAnswer {
        let Some(member) = self.roster.member.get() else { return MembershipAnswer::Unknown };
        let (cluster, start) = (member.peers.cluster, self.start.get());
        let mine = self.roster.hello().member(member.node);
        if !self.start.is_counted() {
            // This node may reach the catalog itself, or may be the only node.
            let own = introductions::join(&self.roster, mine.clone(), Some(cluster), false, start).await;
            let membership = self.take_answer(own, start).await;
            if membership != MembershipAnswer::Unknown {
                return membership;
            }
        }
        // A single node may know as little as this one, so ask them in random order.
        others.shuffle(&mut rand::rng());
        for other in others {
            let answer = bootstrap::rejoin(&self.roster.transport, &other, mine.clone(), cluster, start).await;
            let welcome = match answer {
                // A stranger refuses, too, if it does not accept this node's certificate.
                Ok((Welcome::Refused(_), _)) if !self.is_in_cluster(&other, cluster).await => continue,
                Ok((welcome, by)) if bootstrap::is_of(&self.roster.view.get(), &by) => welcome,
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
            Welcome::OldDirectory(_) if asked_with != self.start.get() => return MembershipAnswer::Unknown,
            Welcome::Joined { view, .. } => {
                self.note_view(view);
                return MembershipAnswer::Member;
            }
            Welcome::Refused(why) => self.lifecycle.fail(why),
            Welcome::OldDirectory(why) => self.lifecycle.fail(blame(&self.roster.config, &why)),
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

    /// Records a view of the catalog from another node.
    fn note_view(&self, view: View) {
        let mut heard = self.view_from_peer.lock();
        if heard.as_ref().is_none_or(|known| known.version < view.version) {
            *heard = Some(view);
        }
    }

    /// Handles the removal of this node from the cluster. If it was a member until now, the removal was intended: it
    /// has left.
    async fn handle_removal(&self, why: String) {
        let is_leaving = self.roster.member_id().is_some_and(|me| self.roster.view.get().leaving.contains(&me));
        if !is_leaving && self.lifecycle.phase() != Phase::Ready {
            return self.lifecycle.fail(why);
        }
        // Reported once. A later start on this directory is refused.
        match self.forget_membership().await {
            Ok(()) => self.lifecycle.note_left(),
            Err(error) => self.lifecycle.fail(error.to_string()),
        }
    }

    async fn forget_membership(&self) -> Result<(), storage::Error> {
        let Some(mut identity) = Identity::load(&*self.storage)? else { return Ok(()) };
        identity.view.members.retain(|member| member.node != identity.node);
        identity.save(&self.storage).await
    }
}

fn runs_already(name: &str, address: &str) -> String {
    format!(
        "{name} runs already, at {address}, on the directory that this one is a copy of; stop that process first, or \
         start this one as a node of its own: another `node.name` and an empty directory"
    )
}
