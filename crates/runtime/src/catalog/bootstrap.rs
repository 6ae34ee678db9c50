//! Forms one cluster from a seed list.
//!
//! A new node asks its seeds. If one of them belongs to a cluster, the node joins that cluster. A cluster is founded
//! only when *every* seed answers, is new, and lists the same seeds; the first of them by name founds it. So two
//! clusters can never form from one list, in whatever order the nodes start.
//!
//! NO-ACCIDENTAL-CLUSTER: no cluster is founded with a node that knows of an existing one, from `node.replace` or from
//! the call of a member ([`Callers`]). Such a node asks its callers as it asks its seeds.

use super::{Callers, Founding, Identity, LogEnd, Member, Start, View, plan};
use bytes::Bytes;
use futures::future::join_all;
use quorate_entity::{__private::backoff, ClusterId, GroupId, InstanceId, NodeId, wire};
use quorate_net::transport::{Counterpart, Transport};
use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;

/// Time in which the members of an existing cluster can call a new node, before it founds a cluster.
pub const LISTEN_BEFORE_FOUNDING: Duration = Duration::from_secs(1);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of the first request at a restart. It is short, so that a node that is down does not delay the restart.
const RESTART_TIMEOUT: Duration = Duration::from_secs(1);
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);
const ROUND_MIN: Duration = Duration::from_millis(25);
const ROUND_MAX: Duration = Duration::from_millis(500);

/// The first message of a node to another one, before there is a link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Introduction {
    Hello(Hello),
    Join {
        member: Member,
        cluster: Option<ClusterId>,
        /// The node replaces the member that has its name.
        replace: bool,
        start: Start,
    },
    /// A node that starts on a used data directory asks for objections.
    Restart(Restart),
    /// A member of this cluster asks for the addresses of the others.
    Addresses(ClusterId),
}

/// A start on a used data directory, before the node takes part in anything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restart {
    pub node: NodeId,
    pub cluster: ClusterId,
    /// Random number of the process.
    pub boot_id: u64,
    pub start: Start,
    /// The logs in the directory.
    pub logs: Vec<LogEnd>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    pub name: String,
    pub instance: InstanceId,
    pub seeds: BTreeSet<String>,
    pub cluster: Option<ClusterId>,
    pub address: String,
    pub http: String,
    pub zone: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Welcome {
    Hello(Hello),
    Joined {
        node: NodeId,
        view: View,
    },
    /// Ask again later.
    NotYet(String),
    /// The node can never join. The reason is for the operator.
    Refused(String),
    /// The node was a member and is not any more.
    NotAMember(String),
    /// This member has no objection to the restart.
    Unopposed(NodeId),
    /// Another process of the node runs at this address.
    Runs(String),
    /// The data directory lacks later writes of its node.
    OldDirectory(String),
    /// The latest known address of each member.
    Addresses(Vec<String>),
}

/// The reason why a node can never become a member. The text is one line for the operator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Refused(pub String);

/// A new node that is joining a cluster.
pub struct Bootstrap {
    pub hello: Hello,
    pub shards: u16,
    pub replication_factor: u8,
    pub replace: bool,
    pub callers: Arc<Callers>,
    /// The earliest time at which this node founds a cluster.
    pub founds_from: Instant,
    pub transport: Arc<dyn Transport>,
}

/// The result of one round of requests to the seeds.
enum Round {
    Member(Box<Identity>),
    Refused(Refused),
    /// Not decided yet. The reason is logged.
    Waiting(String),
    /// This node founds the cluster, unless a member of an existing one calls first.
    Listening,
}

impl Bootstrap {
    /// Asks until this node belongs to a cluster, or until it is refused permanently.
    pub async fn settle(&self) -> Result<Identity, Refused> {
        let (mut wait, mut last) = (ROUND_MIN, String::new());
        loop {
            match self.round().await {
                Round::Member(identity) => return Ok(*identity),
                Round::Refused(refused) => return Err(refused),
                Round::Waiting(why) if why != last => {
                    tracing::info!(node = self.hello.name, "not a member yet: {why}");
                    (wait, last) = (ROUND_MIN, why);
                }
                Round::Waiting(_) => wait = backoff(wait, ROUND_MAX, 1),
                Round::Listening => wait = self.founds_from.saturating_duration_since(Instant::now()).min(ROUND_MAX),
            }
            tokio::time::sleep(wait).await;
        }
    }

    async fn round(&self) -> Round {
        let addresses = self.hello.seeds.iter().cloned().chain(self.callers.addresses()).collect();
        let answers = ask_all(&self.transport, &self.hello, addresses).await;
        let answered: Vec<(&str, &Hello)> =
            answers.iter().filter_map(|(seed, hello)| Some((seed.as_str(), hello.as_ref().ok()?))).collect();
        match self.seed_to_join(&answered) {
            Ok(Some(seed)) => return self.join(seed).await,
            Ok(None) => {}
            Err(why) => return Round::Waiting(why),
        }
        let silent: Vec<String> =
            answers.iter().filter_map(|(seed, h)| Some(format!("{seed} ({})", h.as_ref().err()?))).collect();
        let silent = (!silent.is_empty()).then(|| format!("no answer from {}", silent.join(", ")));
        let obstacles: Vec<String> =
            self.callers.objection_to_founding(self.replace).into_iter().chain(silent).collect();
        if !obstacles.is_empty() {
            return Round::Waiting(obstacles.join("; "));
        }
        if let Some((seed, other)) = answered.iter().find(|(_, h)| h.seeds != self.hello.seeds) {
            let theirs = other.seeds.iter().cloned().collect::<Vec<_>>().join(",");
            return Round::Waiting(format!("{} at {seed} lists other seeds: {theirs}", other.name));
        }
        self.found(&answered)
    }

    /// A seed of the cluster to join, if any seed belongs to one. A stranger may have the address of a seed, so the
    /// cluster that lists the same seeds is preferred, and then the one of which most nodes have answered.
    fn seed_to_join<'a>(&self, answered: &[(&'a str, &Hello)]) -> Result<Option<&'a str>, String> {
        let rank = |cluster| {
            let members = || answered.iter().map(|(_, hello)| hello).filter(|hello| hello.cluster == Some(cluster));
            let names: BTreeSet<&String> = members().map(|hello| &hello.name).collect();
            (members().any(|hello| hello.seeds == self.hello.seeds), names.len())
        };
        // Reversed, so that the first seed of each cluster is kept.
        let seeds: BTreeMap<ClusterId, &str> =
            answered.iter().rev().filter_map(|(seed, hello)| Some((hello.cluster?, *seed))).collect();
        let mut clusters: Vec<(ClusterId, &str)> = seeds.into_iter().collect();
        clusters.sort_by_key(|(cluster, _)| Reverse(rank(*cluster)));
        match clusters[..] {
            [(one, seed), (other, other_seed), ..] if rank(one) == rank(other) => Err(format!(
                "{seed} belongs to cluster {one}, and {other_seed} to cluster {other}; list only nodes of one cluster \
                 in `node.seeds`"
            )),
            _ => Ok(clusters.first().map(|(_, seed)| *seed)),
        }
    }

    /// Founds the cluster if this node is the first by name.
    fn found(&self, founders: &[(&str, &Hello)]) -> Round {
        let names: BTreeSet<&str> = founders.iter().map(|(_, h)| h.name.as_str()).collect();
        if names.len() < founders.len() {
            return Round::Refused(Refused(format!(
                "two seeds have the same name or address; `node.name` must be unique: {}",
                founders.iter().map(|(seed, h)| format!("{} at {seed}", h.name)).collect::<Vec<_>>().join(", ")
            )));
        }
        let first = names.first().copied().unwrap_or_default();
        if first != self.hello.name {
            return Round::Waiting(match names.contains(self.hello.name.as_str()) {
                true => format!("{first} founds the cluster"),
                false => "this node is not among its seeds, and none of them belongs to a cluster".into(),
            });
        }
        if Instant::now() < self.founds_from {
            return Round::Listening;
        }
        let member = |(index, name): (usize, &&str)| {
            let hello = founders.iter().find(|(_, h)| h.name == **name).map(|(_, h)| *h)?;
            Some(hello.member(NodeId(index as u64 + 1)))
        };
        let members: Vec<Member> = names.iter().enumerate().filter_map(member).collect();
        let view = View::founded(Founding {
            cluster: ClusterId(rand::random()),
            shards: self.shards,
            replication_factor: self.replication_factor,
            placements: plan(&members, self.shards, usize::from(self.replication_factor)),
            members,
        });
        tracing::info!(cluster = %view.cluster, members = view.members.len(), "founding the cluster");
        Round::Member(Box::new(self.identity(NodeId(1), view)))
    }

    async fn join(&self, seed: &str) -> Round {
        let member = self.hello.member(NodeId(0));
        let join = Introduction::Join { member, cluster: None, replace: self.replace, start: Start::FIRST };
        match introduce(&self.transport, seed, &join, JOIN_TIMEOUT).await {
            Ok((Welcome::Joined { node, view }, by)) => match is_of(&view, &by) {
                true => Round::Member(Box::new(self.identity(node, view))),
                false => {
                    Round::Waiting(format!("{seed} ({by}) accepted this node, but is not a member of the cluster"))
                }
            },
            Ok((Welcome::Refused(why) | Welcome::NotAMember(why) | Welcome::OldDirectory(why), _)) => {
                Round::Refused(Refused(why))
            }
            Ok((Welcome::NotYet(why), _)) => Round::Waiting(format!("{seed}: {why}")),
            Ok((Welcome::Hello(_) | Welcome::Unopposed(_) | Welcome::Runs(_) | Welcome::Addresses(_), _)) => {
                Round::Waiting(format!("{seed} answers another question"))
            }
            Err(why) => Round::Waiting(why),
        }
    }

    fn identity(&self, node: NodeId, view: View) -> Identity {
        Identity { node, name: self.hello.name.clone(), instance: self.hello.instance, view }
    }
}

impl Hello {
    pub fn member(&self, node: NodeId) -> Member {
        Member {
            node,
            name: self.name.clone(),
            instance: self.instance,
            address: self.address.clone(),
            http: self.http.clone(),
            zone: self.zone.clone(),
        }
    }
}

/// True if the speaker is a member of the cluster, as far as its certificate tells.
pub fn is_of(view: &View, speaker: &Counterpart) -> bool {
    *speaker == Counterpart::Anyone || view.members.iter().any(|member| speaker.may_be(&member.name))
}

/// The answers of the other nodes to a restart.
#[derive(Debug, Default)]
pub struct Opinions {
    /// Members without an objection.
    pub unopposed: Vec<NodeId>,
    /// The addresses of all nodes that answered, whatever their answer.
    pub answered: Vec<String>,
    /// The address at which another process of the node runs.
    pub runs_at: Option<String>,
    /// The reason why the data directory must not be used any more.
    pub old_directory: Option<String>,
}

impl Opinions {
    /// True if a member of this node's cluster has answered.
    pub fn has_heard_a_member(&self) -> bool {
        !self.unopposed.is_empty() || self.runs_at.is_some() || self.old_directory.is_some()
    }

    /// True if the members without an objection, together with this node, are a majority of the catalog's voters.
    pub fn have_majority(&self, me: NodeId, view: &View) -> bool {
        let Some(catalog) = view.placement(GroupId::CATALOG) else { return false };
        let agrees = |voter: &&NodeId| **voter == me || self.unopposed.contains(voter);
        catalog.replicas.iter().filter(agrees).count() > catalog.replicas.len() / 2
    }
}

/// Asks all of `others` concurrently for objections to a restart. Only the answers of members in `view` count.
pub async fn ask_to_restart(
    transport: &Arc<dyn Transport>,
    others: &[String],
    restart: Restart,
    view: &View,
) -> Opinions {
    let question = Introduction::Restart(restart);
    let ask = |other: &String| {
        let (other, question) = (other.clone(), &question);
        async move { (introduce(transport, &other, question, RESTART_TIMEOUT).await, other) }
    };
    let mut opinions = Opinions::default();
    for (answer, other) in join_all(others.iter().map(ask)).await {
        let Ok((welcome, by)) = answer else { continue };
        opinions.answered.push(other);
        match welcome {
            _ if !is_of(view, &by) => {}
            Welcome::Unopposed(member) => opinions.unopposed.push(member),
            Welcome::Runs(address) => opinions.runs_at = Some(address),
            Welcome::OldDirectory(why) => opinions.old_directory = Some(why),
            _ => {}
        }
    }
    opinions
}

/// Sends this node's present addresses to a member of the cluster. Asks if the node is still a member, and has its
/// start counted. Also returns the names that the answering node may claim.
pub async fn rejoin(
    transport: &Arc<dyn Transport>,
    seed: &str,
    member: Member,
    cluster: ClusterId,
    start: Start,
) -> Result<(Welcome, Counterpart), String> {
    let join = Introduction::Join { member, cluster: Some(cluster), replace: false, start };
    introduce(transport, seed, &join, JOIN_TIMEOUT).await
}

/// Exchanges hellos with the node at `address`. The error is for the log.
pub async fn greet(transport: &Arc<dyn Transport>, address: &str, hello: &Hello) -> Result<Hello, String> {
    match introduce(transport, address, &Introduction::Hello(hello.clone()), ASK_TIMEOUT).await? {
        (Welcome::Hello(answer), by) => by.check(&answer.name).map(|()| answer),
        (Welcome::NotYet(why), _) => Err(why),
        _ => Err("answers another question".into()),
    }
}

/// The addresses of the members, as the node at `address` knows them. Empty if it does not tell.
pub async fn ask_for_addresses(transport: &Arc<dyn Transport>, address: &str, cluster: ClusterId) -> Vec<String> {
    match introduce(transport, address, &Introduction::Addresses(cluster), ASK_TIMEOUT).await {
        Ok((Welcome::Addresses(addresses), _)) => addresses,
        _ => Vec::new(),
    }
}

/// Greets all `seeds` concurrently; this node answers for itself.
pub(super) async fn ask_all(
    transport: &Arc<dyn Transport>,
    hello: &Hello,
    seeds: BTreeSet<String>,
) -> Vec<(String, Result<Hello, String>)> {
    let ask = |seed: String| async move {
        if seed == hello.address {
            return (seed, Ok(hello.clone()));
        }
        let answer = greet(transport, &seed, hello).await;
        if let Err(error) = &answer {
            tracing::debug!(seed, error, "a seed does not answer");
        }
        (seed, answer)
    };
    join_all(seeds.into_iter().map(ask)).await
}

async fn introduce(
    transport: &Arc<dyn Transport>,
    seed: &str,
    question: &Introduction,
    timeout: Duration,
) -> Result<(Welcome, Counterpart), String> {
    let question = wire::encode("introduction", question).map_err(|e| e.to_string())?;
    let (answer, by) = transport.introduce(seed.to_owned(), Bytes::from(question), timeout).await?;
    wire::decode("introduction", &answer).map(|welcome| (welcome, by)).map_err(|e| e.to_string())
}

#[cfg(test)]
mod tests;
