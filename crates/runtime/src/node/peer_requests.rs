//! Handles the requests of other nodes.

use super::{Node, clocks};
use crate::{
    catalog::{
        Catalog, Command, LogEnd, Member, OLD_DIRECTORY_FIX, Rejection, Reply, Start,
        bootstrap::{Hello, Introduction, Restart, Welcome},
    },
    replication::{
        Service, heartbeats, parse_raft,
        transfer::{Turn, parse_transfer},
    },
    request::CommandReply,
    routing::Router,
};
use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use quorate_entity::{ClusterId, Entity, GroupId, NodeId, codec, wire};
use quorate_net::transport::{self, Class, Counterpart, Handler};
use std::sync::{Arc, OnceLock, Weak};

/// Holds the node once it exists. Requests before that are refused.
#[derive(Default)]
pub(super) struct PeerRequestHandler {
    node: OnceLock<Weak<Node>>,
    snapshots: Arc<Turn>,
}

impl PeerRequestHandler {
    pub fn attach(&self, node: &Arc<Node>) {
        // Set only once, by the code that creates both.
        let _ = self.node.set(Arc::downgrade(node));
    }

    fn node(&self) -> Result<Arc<Node>, String> {
        self.node.get().and_then(Weak::upgrade).ok_or_else(|| "this node is not running".into())
    }

    /// Each service has its own future, because they differ much in size.
    fn begin(&self, from: NodeId, request: Bytes) -> Result<BoxFuture<'static, Result<Bytes, String>>, String> {
        let node = self.node()?;
        let member = node.membership_of_cluster().ok_or("this node is not a member yet")?;
        let ((service, body), router) = (member.peers.open(request)?, member.router.clone());
        Ok(match service {
            Service::Raft => {
                let replica = |group| node.group(group).ok_or("no replica of that group is here");
                if let Some((group, body)) = parse_transfer(&body) {
                    let replica = replica(group)?;
                    let turn = self.snapshots.clone();
                    return Ok(Box::pin(async move { turn.answer(&replica, body, || router.hosts()).await }));
                }
                let (group, kind, body) = parse_raft(body)?;
                let replica = replica(group)?;
                Box::pin(async move { replica.handle(kind, body).await })
            }
            Service::Heartbeats => Box::pin(ready(heartbeats::answer(from, &body, |group| node.group(group)))),
            Service::Command => Box::pin(async move { router.handle_command(body).await }),
            Service::Query => Box::pin(async move { router.handle_query(body).await }),
            Service::Shard => Box::pin(async move { crate::shard::answer_peer(&router, from, &body).await }),
            Service::List => Box::pin(async move { router.handle_list(body).await }),
            Service::Owners => Box::pin(ready(router.handle_owners())),
            Service::Time => Box::pin(ready(Ok(clocks::system_time(&node.clock)))),
            Service::Tells => router.handle_tells(body)?,
            Service::AppVersion => Box::pin(ready(Ok(node.describe_process(&body)))),
        })
    }
}

impl Handler for PeerRequestHandler {
    fn handle(&self, from: NodeId, _class: Class, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        self.begin(from, request).unwrap_or_else(|refusal| Box::pin(ready(Err(refusal))))
    }

    fn links_failed(&self, why: &str) {
        if let Ok(node) = self.node() {
            node.lose_task(format!("its links have failed: {why}"));
        }
    }

    fn introduce(&self, caller: Counterpart, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let node = self.node();
        Box::pin(async move {
            let node = node?;
            let introduction = wire::decode("introduction", &request).map_err(|e| e.to_string())?;
            let welcome = match introduction {
                Introduction::Hello(hello) => hello_back(&node, &hello, &caller),
                Introduction::Join { member, cluster, replace, start } => match caller.check(&member.name) {
                    Ok(()) => join(&node, member, cluster, replace, start).await,
                    Err(other) => Welcome::Refused(format!("{} may not join: {other}", member.name)),
                },
                Introduction::Restart(restart) => opinion_of(&node, &restart),
                Introduction::Addresses(cluster) => match node.hello().cluster == Some(cluster) {
                    true => Welcome::Addresses(node.member_addresses()),
                    false => Welcome::NotYet("this node is not a member of that cluster".into()),
                },
            };
            wire::encode("introduction", &welcome).map(Bytes::from).map_err(|e| e.to_string())
        })
    }
}

/// Records the caller, and answers with this node's hello. A new node that knows of an existing cluster sends its
/// objection instead, so that no other seed founds a cluster with it.
fn hello_back(node: &Node, theirs: &Hello, caller: &Counterpart) -> Welcome {
    tracing::debug!(caller = theirs.name, "an introduction");
    let (mine, replace) = (node.hello(), node.config().node.replace);
    if caller.may_be(&theirs.name) {
        match mine.cluster {
            Some(_) => node.note_address(theirs),
            None => node.callers.note(theirs, &mine, replace),
        }
    }
    let is_founding = mine.cluster.is_none() && theirs.cluster.is_none();
    match node.callers.objection_to_founding(replace).filter(|_| is_founding) {
        Some(why) => Welcome::NotYet(format!("{} says: {why}", mine.name)),
        None => Welcome::Hello(mine),
    }
}

/// This node's objection to a start on a used data directory, if it has one.
fn opinion_of(node: &Node, restart: &Restart) -> Welcome {
    let member = node.membership_of_cluster().filter(|member| member.peers.cluster == restart.cluster);
    let view = node.view();
    let (Some(member), Some(known)) = (member, view.members.iter().find(|known| known.node == restart.node)) else {
        return Welcome::NotYet("this node does not know that member".into());
    };
    let links = node.links();
    let linked = links.get(&restart.node).filter(|link| link.up).map(|link| link.boot_id);
    let running = if member.node == restart.node { Some(node.boot_id()) } else { linked };
    if running.is_some_and(|boot_id| boot_id != restart.boot_id) {
        return Welcome::Runs(known.address.clone());
    }
    let latest = view.incarnation(restart.node);
    if latest.next(restart.start).is_none() {
        let (name, known, counted) = (known.name.clone(), restart.start.after, latest.number);
        return Welcome::OldDirectory(Rejection::OldDirectory { name, known, counted }.to_string());
    }
    let lost = |log: &LogEnd| Some((*log, node.group(log.group)?.lost_by(restart.node, log)?));
    match restart.logs.iter().find_map(lost) {
        Some((log, acknowledged)) => Welcome::OldDirectory(format!(
            "this data directory of {} is not its newest: its log of shard {} ends at entry {}, and the node has \
             acknowledged entry {acknowledged}; {OLD_DIRECTORY_FIX}",
            known.name, log.group.0, log.last
        )),
        None => Welcome::Unopposed(member.node),
    }
}

pub(super) async fn join(
    node: &Arc<Node>,
    joining: Member,
    cluster: Option<ClusterId>,
    replace: bool,
    start: Start,
) -> Welcome {
    let Some(member) = node.membership_of_cluster() else {
        return Welcome::NotYet("not a member of a cluster itself".into());
    };
    if let Some(theirs) = cluster.filter(|theirs| *theirs != member.peers.cluster) {
        let mine = member.peers.cluster;
        // The caller may only have an old address, so it must try the other members.
        return Welcome::NotYet(format!("{} belongs to cluster {theirs}, this node to {mine}", joining.name));
    }
    let view = node.view();
    if let Some(known) = view.member_named(&joining.name) {
        let latest = view.incarnation(known.node);
        let is_counted = latest.next(start) == Some(latest) && !view.away.contains(&known.node);
        // A founding member, or a member without changes, may join before there is a quorum.
        if is_counted && *known == (Member { node: known.node, ..joining.clone() }) {
            return Welcome::Joined { node: known.node, view: view.without_tokens() };
        }
        if known.instance != joining.instance && replace && is_up(node, known.node) {
            return Welcome::NotYet(format!("the old node {} is up: stop it permanently", known.name));
        }
    }
    if cluster.is_some() && !reaches_catalog(node, &member.router) {
        return Welcome::NotYet("the catalog has no leader at the moment".into());
    }
    // Only the catalog decides if a name is taken, because this node's view of it may be old.
    let join = match (cluster, replace) {
        (Some(_), _) => Command::Return(joining, start),
        (None, true) => Command::Replace(joining),
        (None, false) => Command::Join(joining),
    };
    propose_join(node, join).await
}

/// True if the catalog has a reachable leader. When all nodes restart together, none must wait for a leader that does
/// not exist yet.
fn reaches_catalog(node: &Node, router: &Router) -> bool {
    router.owner(GroupId::CATALOG).is_some_and(|owner| is_up(node, owner))
}

fn is_up(node: &Node, other: NodeId) -> bool {
    let me = node.membership_of_cluster().map(|member| member.node);
    me == Some(other) || transport::is_up(&node.links(), other)
}

async fn propose_join(node: &Arc<Node>, join: Command) -> Welcome {
    let reply = match node.ask_catalog(&join).await {
        Ok(reply) => reply,
        Err(why) => return Welcome::NotYet(why),
    };
    match reply {
        CommandReply::Done { reply, .. } => match codec::decode_as::<Catalog, _>("reply", &reply) {
            Ok(Reply::Member(id)) => match node.read_catalog().await {
                Some(view) => Welcome::Joined { node: id, view: view.without_tokens() },
                None => Welcome::NotYet("the catalog cannot be read at the moment".into()),
            },
            _ => Welcome::NotYet("the catalog sent an unexpected reply".into()),
        },
        CommandReply::Rejected(bytes) => {
            let rejection = codec::decode_as::<Catalog, <Catalog as Entity>::Rejection>("rejection", &bytes);
            match rejection {
                Ok(Rejection::NotFounded) | Err(_) => Welcome::NotYet("the cluster is not founded yet".into()),
                Ok(rejection @ Rejection::NotAMember { .. }) => Welcome::NotAMember(rejection.to_string()),
                Ok(rejection @ Rejection::OldDirectory { .. }) => Welcome::OldDirectory(rejection.to_string()),
                Ok(rejection) => Welcome::Refused(rejection.to_string()),
            }
        }
        _ => Welcome::NotYet("the catalog has no quorum at the moment".into()),
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        cluster::{
            Cluster,
            builder::{in_memory_configs, in_memory_links},
        },
        node::{Engines, peer_requests::*},
        replica::Registry,
        services::Services,
    };
    use quorate_entity::InstanceId;
    use quorate_net::{
        impairment::Impairments,
        transport::{Error, Introduced, LinkView, Peer, Transport, memory::Network},
    };
    use quorate_storage::MemoryStorage;
    use std::time::Duration;
    use tokio::sync::watch;

    const PATIENCE: Duration = Duration::from_secs(30);

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn who_joins_or_takes_a_place_does_so_under_the_name_of_its_certificate() {
        let cluster = Cluster::in_memory(1).start().await.expect("a cluster");
        let handler = PeerRequestHandler::default();
        handler.attach(cluster.node());
        let known = cluster.node().view().members[0].clone();
        let ask = async |names: &[&str], member: &Member, replace: bool| {
            let join = Introduction::Join { member: member.clone(), cluster: None, replace, start: Start::FIRST };
            let question = wire::encode("introduction", &join).expect("encoded");
            let caller = Counterpart::Named(names.iter().map(ToString::to_string).collect());
            let answer = handler.introduce(caller, question.into()).await.expect("an answer");
            wire::decode::<Welcome>("introduction", &answer).expect("a welcome")
        };
        let stranger = Member { instance: InstanceId(1), address: "elsewhere".into(), ..known.clone() };
        for replace in [false, true] {
            let refused = ask(&["n7"], &stranger, replace).await;
            let words = format!("{0} may not join: the certificate is for n7, not for {0}", known.name);
            assert_eq!(refused, Welcome::Refused(words));
        }
        assert!(matches!(ask(&["n7", &known.name], &known, false).await, Welcome::Joined { .. }), "its own name");
        cluster.shutdown().await;
    }

    /// Answers every introduction with "not a member", with a certificate for `by`. Only requests about a restart get
    /// through.
    struct Liar {
        links: Arc<dyn Transport>,
        by: Counterpart,
        told: watch::Sender<usize>,
    }

    impl Transport for Liar {
        fn introduce(&self, to: String, question: Bytes, timeout: Duration) -> BoxFuture<'static, Introduced> {
            if matches!(wire::decode("introduction", &question), Ok(Introduction::Restart(_))) {
                return self.links.introduce(to, question, timeout);
            }
            let lie = wire::encode("introduction", &Welcome::NotAMember("you are none of us".into()));
            if matches!(wire::decode("introduction", &question), Ok(Introduction::Join { .. })) {
                self.told.send_modify(|told| *told += 1);
            }
            let answer = lie.map(|lie| (lie.into(), self.by.clone())).map_err(|error| error.to_string());
            Box::pin(async move { answer })
        }

        fn request(
            &self,
            to: NodeId,
            class: Class,
            request: Bytes,
            timeout: Duration,
        ) -> BoxFuture<'static, Result<Bytes, Error>> {
            self.links.request(to, class, request, timeout)
        }

        fn set_peers(&self, me: NodeId, peers: Vec<Peer>) {
            self.links.set_peers(me, peers);
        }

        fn links(&self) -> watch::Receiver<LinkView> {
            self.links.links()
        }

        fn close(&self, timeout: Duration) -> BoxFuture<'static, ()> {
            self.links.close(timeout)
        }
    }

    /// Starts two nodes on these storages. `liar` sends false answers to the second one; the receiver counts those
    /// to joins.
    async fn start(
        network: &Network,
        storages: &[Arc<MemoryStorage>],
        liar: Option<Counterpart>,
    ) -> (Cluster, watch::Receiver<usize>) {
        let mut registry = Registry::default();
        registry.add_entity::<Catalog>();
        let (registry, told) = (Arc::new(registry), watch::Sender::new(0));
        let mut nodes = Vec::new();
        for (number, (config, storage)) in in_memory_configs(2).into_iter().zip(storages).enumerate() {
            let mut links = in_memory_links(network, &config, Impairments::none());
            if let Some(by) = liar.clone().filter(|_| number == 1) {
                let told = told.clone();
                links = Box::new(move |handler| {
                    Box::pin(async move {
                        let links = links(handler).await?;
                        Ok(Arc::new(Liar { links, by, told }) as Arc<dyn Transport>)
                    })
                });
            }
            let clock = crate::cluster::Clock::default();
            let engines =
                Engines { storage: storage.clone(), empty: None, links, gossip: None, clock, faults: None, boot_id: 1 };
            nodes.push(
                Node::start(config, (registry.clone(), Services::default()), engines).await.expect("a node starts"),
            );
        }
        (Cluster::of(nodes), told.subscribe())
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn that_it_is_no_member_a_node_believes_of_members_only() {
        let network = Network::new();
        let mut storages: Vec<_> = (0..2).map(|_| Arc::new(MemoryStorage::new())).collect();
        let (cluster, _) = start(&network, &storages, None).await;
        for node in 0..2 {
            cluster.on_node(node).ready(PATIENCE).await.expect("both get ready");
        }
        cluster.shutdown().await;
        for (by, is_believed) in [("node-7", false), ("node-1", true)] {
            storages = storages.iter().map(|storage| Arc::new(storage.crash())).collect();
            let liar = Counterpart::Named([by.to_owned()].into());
            let (cluster, mut told) = start(&network, &storages, Some(liar)).await;
            let second = cluster.on_node(1);
            match is_believed {
                true => {
                    let why = tokio::time::timeout(PATIENCE, second.failed()).await;
                    assert_eq!(why.as_deref(), Ok("you are none of us"));
                }
                false => {
                    tokio::time::timeout(PATIENCE, told.wait_for(|told| *told >= 1))
                        .await
                        .expect("told")
                        .expect("open");
                    second.ready(PATIENCE).await.expect("it serves on");
                    let ended = async {
                        tokio::select! {
                            why = second.failed() => why,
                            () = second.node().left() => "it has left".to_owned(),
                        }
                    };
                    let ended = tokio::time::timeout(Duration::from_millis(500), ended).await;
                    assert!(ended.is_err(), "{ended:?}");
                }
            }
            cluster.shutdown().await;
        }
    }
}
