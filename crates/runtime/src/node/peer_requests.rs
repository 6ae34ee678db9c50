//! Handles the requests of other nodes.

use super::{
    peers::{clocks, processes},
    running::Node,
};
use crate::{
    replication::{
        Service, heartbeats, parse_raft,
        transfer::{Turn, parse_transfer},
    },
    shard,
};
use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use quorate_entity::{NodeId, wire};
use quorate_net::transport::{Class, Counterpart, Handler};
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
        let member = node.roster.member.get().ok_or("this node is not a member yet")?;
        let ((service, body), router) = (member.peers.open(request)?, member.router.clone());
        Ok(match service {
            Service::Raft => {
                let replica = |group| node.replicas.group(group).ok_or("no replica of that group is here");
                if let Some((group, body)) = parse_transfer(&body) {
                    let replica = replica(group)?;
                    let turn = self.snapshots.clone();
                    return Ok(Box::pin(async move { turn.answer(&replica, body, || router.hosts()).await }));
                }
                let (group, kind, body) = parse_raft(body)?;
                let replica = replica(group)?;
                Box::pin(async move { replica.handle(kind, body).await })
            }
            Service::Heartbeats => Box::pin(ready(heartbeats::answer(from, &body, |group| node.replicas.group(group)))),
            Service::Command => Box::pin(async move { router.handle_command(body).await }),
            Service::Query => Box::pin(async move { router.handle_query(body).await }),
            Service::Shard => Box::pin(async move { shard::answer_peer(&router, from, &body).await }),
            Service::List => Box::pin(async move { router.handle_list(body).await }),
            Service::Owners => Box::pin(ready(router.handle_owners())),
            Service::Time => Box::pin(ready(Ok(clocks::system_time(&node.clock)))),
            Service::Tells => router.handle_tells(body)?,
            Service::AppVersion => Box::pin(ready(Ok(processes::describe(member, &body)))),
        })
    }
}

impl Handler for PeerRequestHandler {
    fn handle(&self, from: NodeId, _class: Class, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        self.begin(from, request).unwrap_or_else(|refusal| Box::pin(ready(Err(refusal))))
    }

    fn links_failed(&self, why: &str) {
        if let Ok(node) = self.node() {
            node.lifecycle.lose_task(format!("its links have failed: {why}"));
        }
    }

    fn introduce(&self, caller: Counterpart, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let node = self.node();
        Box::pin(async move {
            let node = node?;
            let introduction = wire::decode("introduction", &request).map_err(|e| e.to_string())?;
            let welcome = node.introductions.answer(introduction, &caller).await;
            wire::encode("introduction", &welcome).map(Bytes::from).map_err(|e| e.to_string())
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        catalog::{
            Catalog, Member, Start,
            bootstrap::{Introduction, Welcome},
        },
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

    const TIMEOUT: Duration = Duration::from_secs(30);

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn who_joins_or_takes_a_place_does_so_under_the_name_of_its_certificate() {
        let cluster = Cluster::in_memory(1).start().await.expect("a cluster");
        let handler = PeerRequestHandler::default();
        handler.attach(cluster.node());
        let known = cluster.node().roster.view.get().members[0].clone();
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
            cluster.on_node(node).ready(TIMEOUT).await.expect("both get ready");
        }
        cluster.shutdown().await;
        for (by, is_believed) in [("node-7", false), ("node-1", true)] {
            storages = storages.iter().map(|storage| Arc::new(storage.crash())).collect();
            let liar = Counterpart::Named([by.to_owned()].into());
            let (cluster, mut told) = start(&network, &storages, Some(liar)).await;
            let second = cluster.on_node(1);
            match is_believed {
                true => {
                    let why = tokio::time::timeout(TIMEOUT, second.failed()).await;
                    assert_eq!(why.as_deref(), Ok("you are none of us"));
                }
                false => {
                    tokio::time::timeout(TIMEOUT, told.wait_for(|told| *told >= 1)).await.expect("told").expect("open");
                    second.ready(TIMEOUT).await.expect("it serves on");
                    let ended = async {
                        tokio::select! {
                            why = second.failed() => why,
                            () = second.node().lifecycle.left() => "it has left".to_owned(),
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
