//! Forms one cluster from a seed list.
//!
//! A new node asks its seeds. If one of them belongs to a cluster, the node joins that cluster. A cluster is founded
//! only when *every* seed answers, is new, and lists the same seeds; the first of them by name founds it. So two
//! clusters can never form from one list, in whatever order the nodes start.

use super::{Founding, Identity, LogEnd, Member, Start, View, plan};
use bytes::Bytes;
use futures::future::join_all;
use quorate_entity::{ClusterId, GroupId, InstanceId, NodeId, wire};
use quorate_net::transport::{Counterpart, Transport};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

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
    pub transport: Arc<dyn Transport>,
}

/// The result of one round of requests to the seeds.
enum Round {
    Member(Box<Identity>),
    Refused(Refused),
    /// Not decided yet. The reason is logged.
    Waiting(String),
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
                Round::Waiting(_) => wait = (wait * 2).min(ROUND_MAX),
            }
            tokio::time::sleep(wait).await;
        }
    }

    async fn round(&self) -> Round {
        let answers = ask_all(&self.transport, &self.hello).await;
        let clusters = answers.iter().filter_map(|(seed, hello)| Some((seed, hello.as_ref().ok()?.0.cluster?)));
        if let Some((seed, _)) = clusters.into_iter().next() {
            return self.join(seed).await;
        }
        let silent: Vec<String> =
            answers.iter().filter_map(|(seed, h)| Some(format!("{seed} ({})", h.as_ref().err()?))).collect();
        if !silent.is_empty() {
            return Round::Waiting(format!("no answer from {}", silent.join(", ")));
        }
        let founders: Vec<(&str, &Hello)> =
            answers.iter().filter_map(|(seed, hello)| Some((seed.as_str(), &hello.as_ref().ok()?.0))).collect();
        if let Some((seed, other)) = founders.iter().find(|(_, h)| h.seeds != self.hello.seeds) {
            let theirs = other.seeds.iter().cloned().collect::<Vec<_>>().join(",");
            return Round::Waiting(format!("{} at {seed} lists other seeds: {theirs}", other.name));
        }
        self.found(&founders)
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
            Ok((Welcome::Hello(_) | Welcome::Unopposed(_) | Welcome::Runs(_), _)) => {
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

/// Looks for a seed that belongs to another cluster. In that case this node's data directory does not belong here. A
/// node that already serves only believes `members`: another node that took over the address of a seed must not end
/// it.
pub async fn check_cluster(
    transport: &Arc<dyn Transport>,
    hello: &Hello,
    mine: ClusterId,
    members: Option<&View>,
) -> Result<(), Refused> {
    for (seed, answer) in ask_all(transport, hello).await {
        let Ok((answer, by)) = answer else { continue };
        if members.is_some_and(|view| !is_of(view, &by)) {
            continue;
        }
        if let Some(theirs) = answer.cluster.filter(|theirs| *theirs != mine) {
            return Err(Refused(format!(
                "the data directory of {} belongs to cluster {mine}, but the seed {seed} is a member of cluster \
                 {theirs}; start with the seeds of its own cluster, or with an empty `node.data_dir`",
                hello.name
            )));
        }
    }
    Ok(())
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

/// Asks every seed concurrently; this node answers for itself. The errors are for the log.
async fn ask_all(transport: &Arc<dyn Transport>, hello: &Hello) -> Vec<(String, Result<(Hello, Counterpart), String>)> {
    let ask = |seed: String| async move {
        if seed == hello.address {
            return (seed, Ok((hello.clone(), Counterpart::Anyone)));
        }
        let question = Introduction::Hello(hello.clone());
        let answer = match introduce(transport, &seed, &question, ASK_TIMEOUT).await {
            Ok((Welcome::Hello(answer), by)) => by.check(&answer.name).map(|()| (answer, by)),
            Ok(_) => Err("answers another question".into()),
            Err(error) => Err(error),
        };
        if let Err(error) = &answer {
            tracing::debug!(seed, error, "a seed does not answer");
        }
        (seed, answer)
    };
    join_all(hello.seeds.iter().cloned().map(ask)).await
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
mod tests {
    use super::*;
    use crate::catalog::Placement;
    use futures::future::BoxFuture;
    use quorate_net::transport::{Class, Error, Introduced, LinkView, Peer};
    use std::collections::BTreeMap;

    /// The simulated seeds by address: the answers to a hello and to a join, and the owner of the certificate.
    struct Seeds(BTreeMap<String, (Welcome, Welcome, Counterpart)>);

    impl Transport for Seeds {
        fn introduce(&self, address: String, request: Bytes, _: Duration) -> BoxFuture<'static, Introduced> {
            let found = self.0.get(&address).cloned();
            Box::pin(async move {
                let (hello, join, by) = found.ok_or("nobody listens there")?;
                let question = wire::decode("introduction", &request).map_err(|error| error.to_string())?;
                let answer = if matches!(question, Introduction::Hello(_)) { hello } else { join };
                let answer = wire::encode("introduction", &answer).map_err(|error| error.to_string())?;
                Ok((answer.into(), by))
            })
        }

        fn request(&self, to: NodeId, _: Class, _: Bytes, _: Duration) -> BoxFuture<'static, Result<Bytes, Error>> {
            Box::pin(async move { Err(Error::NotConnected(to)) })
        }

        fn set_peers(&self, _: NodeId, _: Vec<Peer>) {}

        fn links(&self) -> tokio::sync::watch::Receiver<LinkView> {
            tokio::sync::watch::channel(LinkView::new()).1
        }

        fn close(&self, _: Duration) -> BoxFuture<'static, ()> {
            Box::pin(async {})
        }
    }

    fn named(name: &str) -> Counterpart {
        Counterpart::Named([name.to_owned()].into())
    }

    fn hello(name: &str, cluster: Option<ClusterId>) -> Hello {
        Hello {
            name: name.into(),
            instance: InstanceId(1),
            seeds: ["a".into(), "b".into()].into(),
            cluster,
            address: name.into(),
            http: String::new(),
            zone: None,
        }
    }

    fn view(members: &[&str]) -> View {
        let members: Vec<Member> =
            (1..).zip(members).map(|(node, name)| hello(name, None).member(NodeId(node))).collect();
        View::founded(Founding {
            cluster: ClusterId(7),
            shards: 1,
            replication_factor: 1,
            members,
            placements: Vec::<Placement>::new(),
        })
    }

    /// The result of one round of a new node `b` with a seed `a` that has this certificate.
    async fn round(hello_back: Hello, joined: Welcome, by: Counterpart) -> Round {
        let seeds = Seeds([("a".to_owned(), (Welcome::Hello(hello_back), joined, by))].into());
        let transport: Arc<dyn Transport> = Arc::new(seeds);
        let hello = hello("b", None);
        Bootstrap { hello, shards: 1, replication_factor: 1, replace: false, transport }.round().await
    }

    #[tokio::test]
    async fn a_seed_is_who_its_certificate_says_or_it_is_as_if_it_were_silent() {
        let joined = Welcome::NotYet("busy".into());
        let Round::Waiting(why) = round(hello("a", None), joined.clone(), named("z")).await else { panic!("believed") };
        assert_eq!(why, "no answer from a (the certificate is for z, not for a)");
        for by in [named("a"), Counterpart::Anyone] {
            let Round::Waiting(why) = round(hello("a", None), joined.clone(), by).await else { panic!("founded") };
            assert_eq!(why, "a founds the cluster");
        }
    }

    #[tokio::test]
    async fn a_node_is_let_in_by_members_only() {
        let let_in = |members: &[&str]| Welcome::Joined { node: NodeId(3), view: view(members) };
        let there = || hello("a", Some(ClusterId(7)));
        let Round::Waiting(why) = round(there(), let_in(&["c"]), named("a")).await else { panic!("let in") };
        assert!(why.contains("not a member of the cluster"), "{why}");
        assert!(matches!(round(there(), let_in(&["a", "c"]), named("a")).await, Round::Member(_)));
        assert!(matches!(round(there(), let_in(&["c"]), Counterpart::Anyone).await, Round::Member(_)));
    }

    #[tokio::test]
    async fn a_serving_node_believes_of_another_cluster_what_members_say() {
        let other = Welcome::Hello(hello("a", Some(ClusterId(9))));
        for (by, members, is_believed) in [
            (named("a"), Some(view(&["a", "b"])), true),
            (named("a"), Some(view(&["b", "c"])), false),
            (named("a"), None, true),
            (named("z"), None, false),
            (Counterpart::Anyone, Some(view(&["b", "c"])), true),
        ] {
            let seeds = Seeds([("a".to_owned(), (other.clone(), other.clone(), by.clone()))].into());
            let transport: Arc<dyn Transport> = Arc::new(seeds);
            let checked = check_cluster(&transport, &hello("b", None), ClusterId(7), members.as_ref()).await;
            assert_eq!(checked.is_err(), is_believed, "{by}, {members:?}");
        }
    }
}
