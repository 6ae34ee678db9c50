//! Builds the parts of a node, joins its cluster, and starts its background work.
//!
//! ```text
//! storage ─▶ links (introductions) ─▶ [bootstrap or rejoin] ─▶ groups ─▶ gossip ─▶ ready
//! ```

use super::{
    agreements::{builds, common_protocol, settings, tokens},
    directory::{Directory, deploy, disk, purge::Purger},
    events::Feed,
    faults::FaultSwitch,
    lifecycle::Lifecycle,
    membership::{
        down_members,
        follower::CatalogFollower,
        introductions::Introductions,
        readiness,
        restart::{self, OpenEmpty, Rejoiner, UsedDirectory},
        starts::ThisStart,
    },
    peer_requests::PeerRequestHandler,
    peers::{addresses::AddressBook, clocks, distance::Distance, processes, roster::Roster},
    replicas::{Replicas, auditor, failover, leadership, placements},
    running::Node,
    status::{Status, health, members},
};
use crate::{
    admission::Door,
    catalog::{
        Catalog, Identity, Rejection,
        bootstrap::{Bootstrap, LISTEN_BEFORE_FOUNDING, Opinions},
        load_instance,
    },
    clock::{Clock, ClusterClock},
    comparison,
    config::Config,
    replica::Registry,
    replication::{PeerClient, heartbeats},
    resharding,
    routing::{InCluster, KnownView, Router, Routes},
    services::Services,
    shard,
};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_entity::{ClusterId, Entity, NodeId};
use quorate_net::{
    membership::{self, Membership},
    transport::{Handler, Transport},
};
use quorate_storage::Storage;
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::sync::watch;

/// Opens the node links, with the handler for requests.
pub type OpenLinks = Box<dyn FnOnce(Arc<dyn Handler>) -> BoxFuture<'static, Result<Arc<dyn Transport>, String>> + Send>;
/// Opens gossip, once the node's id is known.
pub type OpenGossip = Box<dyn FnOnce(NodeId, ClusterId) -> Result<Membership, String> + Send>;

/// The parts below a node.
pub struct Engines {
    pub storage: Arc<dyn Storage>,
    /// Replaces the store by an empty one, if it is on disk.
    pub empty: Option<OpenEmpty>,
    pub links: OpenLinks,
    pub gossip: Option<OpenGossip>,
    pub clock: Clock,
    pub faults: Option<FaultSwitch>,
    /// Random number of this process.
    pub boot_id: u64,
}

impl Node {
    pub(crate) fn start(
        config: Config,
        (registry, services): (Arc<Registry>, Services),
        engines: Engines,
    ) -> BoxFuture<'static, Result<Arc<Self>, String>> {
        Box::pin(async move {
            let config = &Arc::new(config);
            let Engines { storage, empty, links, gossip, clock, faults, boot_id } = engines;
            let is_of_old_release = storage.format().is_some_and(|format| format < common_protocol::OLDEST);
            let identity = Identity::load(&*storage).map_err(|e| e.to_string())?;
            check_name(config, identity.as_ref())?;
            let mut note = None;
            if let Some(Identity { node, view, .. }) = &identity {
                note =
                    Some(deploy::Stored { storage: &storage, registry: &registry, node: *node, view }.check_restart()?);
            }
            let handler = Arc::new(PeerRequestHandler::default());
            let transport = links(handler.clone()).await?;
            let (storage, used) = match identity {
                Some(identity) => match restart::begin(config, &transport, (storage, empty), identity, boot_id).await {
                    Ok(begun) => begun,
                    Err(why) => {
                        transport.close(Duration::ZERO).await;
                        return Err(why);
                    }
                },
                None => (storage, None),
            };
            let directory = Directory::new(storage);
            let storage = &directory.storage.clone();
            common_protocol::raise_format(storage, common_protocol::OLDEST).await?;
            let instance = load_instance(storage).await.map_err(|e| e.to_string())?;
            match note {
                Some(note) if used.is_some() => note.save(storage).await,
                _ => deploy::note_first(storage, &registry).await,
            }
            settings::share(&registry.settings, config);
            if is_of_old_release && let Some(used) = &used {
                registry.settings.resume_old_release(&used.identity.view);
            }

            let clock = ClusterClock::new(clock);
            let feed = Arc::new(Feed::new(boot_id));
            let lifecycle = Arc::new(Lifecycle::new(config.node.name.clone(), feed.clone(), services.threads()));
            let app = (registry.clone(), services.clone());
            let replicas = Arc::new(Replicas::new(
                config.clone(),
                app,
                storage.clone(),
                clock.clone(),
                feed.clone(),
                lifecycle.clone(),
            ));
            let roster = Arc::new(Roster {
                config: config.clone(),
                instance,
                stored_cluster: used.as_ref().map(|used| used.identity.view.cluster),
                member: OnceLock::new(),
                view: KnownView::default(),
                transport,
                gossip: Arc::default(),
            });
            let addresses = Arc::new(AddressBook::new(roster.clone()));
            let rejoiner = Arc::new(Rejoiner {
                start: Arc::new(ThisStart::new(boot_id, used.as_ref().map(|used| used.start))),
                view_from_peer: Mutex::default(),
                roster: roster.clone(),
                addresses: addresses.clone(),
                storage: storage.clone(),
                lifecycle: lifecycle.clone(),
            });
            let node = Arc::new(Self {
                status: Status::new(roster.clone(), lifecycle.clone(), storage.clone()),
                introductions: Introductions {
                    callers: Arc::default(),
                    boot_id,
                    roster: roster.clone(),
                    addresses,
                    replicas: replicas.clone(),
                },
                config: config.clone(),
                registry,
                services,
                attachment: OnceLock::new(),
                locals: Mutex::default(),
                clock,
                door: Door::default(),
                tokens: Arc::default(),
                feed,
                faults,
                lifecycle,
                directory,
                roster,
                replicas,
            });
            node.stop_when_abandoned();
            handler.attach(&node);
            if let Some(faults) = &node.faults {
                faults.attach(config.node.name.clone(), node.roster.view.clone(), node.feed.clone());
            }
            node.lifecycle.spawn(disk::watch(storage.clone(), node.roster.clone()));
            node.lifecycle.spawn(node.clone().join_and_serve(rejoiner, used, gossip));
            Ok(node)
        })
    }

    /// Joins the cluster, then serves.
    async fn join_and_serve(
        self: Arc<Self>,
        rejoiner: Arc<Rejoiner>,
        used: Option<UsedDirectory>,
        gossip: Option<OpenGossip>,
    ) {
        let outcome = match used {
            Some(UsedDirectory { identity, opinions, .. }) => {
                self.take_part(&rejoiner, identity, Some(opinions), gossip).await
            }
            None => match self.bootstrap(gossip.is_some()).await {
                Ok(identity) => self.take_part(&rejoiner, identity, None, gossip).await,
                Err(why) => Err(why),
            },
        };
        if let Err(why) = outcome {
            self.lifecycle.fail(why);
        }
    }

    /// Joins or founds a cluster. Without a network, no member of another process can call.
    async fn bootstrap(&self, has_network: bool) -> Result<Identity, String> {
        let listen = if has_network { LISTEN_BEFORE_FOUNDING } else { Duration::ZERO };
        let bootstrap = Bootstrap {
            hello: self.roster.hello(),
            shards: self.config.cluster.shards,
            replication_factor: self.config.cluster.replication_factor,
            replace: self.config.node.replace,
            callers: self.introductions.callers.clone(),
            founds_from: tokio::time::Instant::now() + listen,
            transport: self.roster.transport.clone(),
        };
        let identity = bootstrap.settle().await.map_err(|refused| refused.to_string())?;
        identity.save(&self.directory.storage).await.map_err(|e| e.to_string())?;
        Ok(identity)
    }

    /// Takes part in the cluster of `identity`. `opinions` are the other nodes' answers about a used data directory.
    async fn take_part(
        &self,
        rejoiner: &Arc<Rejoiner>,
        identity: Identity,
        opinions: Option<Opinions>,
        gossip: Option<OpenGossip>,
    ) -> Result<(), String> {
        let member = self.enter_cluster(&identity)?;
        let (me, cluster) = (member.node, member.peers.cluster);
        self.lifecycle.begin_recovering();
        self.lifecycle.spawn(rejoiner.addresses.clone().find_members(cluster));
        match opinions {
            Some(opinions) => {
                if !rejoiner.wait_to_take_part(&member, &self.replicas, &identity, opinions).await? {
                    return Ok(());
                }
            }
            None => self.replicas.fit(&member, &identity.view).await?,
        }
        // Link after the replicas are open, so that linked nodes find them.
        rejoiner.addresses.link_with(me, &identity.view.members);
        if let Some(open) = gossip {
            let gossip = open(me, cluster)?;
            self.lifecycle.spawn(fail_with_gossip(self.lifecycle.clone(), gossip.view()));
            self.lifecycle.spawn(self.roster.gossip.clone().find_blocked(member.clone(), gossip.view()));
            self.roster.gossip.set(gossip);
        }
        self.start_loops(&member, rejoiner, identity);
        tracing::info!(node = self.config.node.name, number = %me, %cluster, "member of the cluster");
        Ok(())
    }

    /// Creates the router, and gives the view in `identity` to the parts that depend on it.
    fn enter_cluster(&self, identity: &Identity) -> Result<InCluster, String> {
        let (me, view, roster) = (identity.node, &identity.view, &self.roster);
        if !view.is_member(me) {
            return Err(Rejection::NotAMember { name: identity.name.clone() }.to_string());
        }
        roster.transport.set_cluster(view.cluster);
        roster.transport.refuse_protocols_below(view.later.protocol.unwrap_or(0));
        let peers = PeerClient { transport: roster.transport.clone(), cluster: view.cluster };
        let router = Router::new(me, peers.clone(), self.registry.clone(), Catalog::TYPE);
        router.set_routes(Routes::from(view));
        roster.view.set(view.clone());
        self.tokens.update(view);
        if roster.stored_cluster.is_some() {
            self.tokens.set_complete();
        }
        self.registry.settings.compare_with(view);
        let member = InCluster { node: me, peers, router, view: roster.view.clone(), config: self.config.clone() };
        shard::prepare_node(&member, &self.services, &self.directory.storage);
        if roster.member.set(member.clone()).is_err() {
            return Err("this node entered a cluster twice".into());
        }
        Ok(member)
    }

    /// Starts the background work of a member.
    fn start_loops(&self, member: &InCluster, rejoiner: &Arc<Rejoiner>, identity: Identity) {
        let Self { config, clock, feed, roster, status, directory: Directory { storage, .. }, .. } = self;
        let tasks = self.lifecycle.spawner();
        let router = member.router.clone();
        let groups = move || router.hosts().iter().map(|host| host.group().clone()).collect();
        tasks.spawn(heartbeats::send(member.peers.clone(), config.replication.clone(), groups));
        tasks.spawn(members::follow(feed.clone(), status.members.clone()));
        let distance = Distance::new(self.door.clone(), storage.space().clone());
        tasks.spawn(clocks::synchronize(member.clone(), clock.clone(), status.members.clocks.clone(), distance));
        tasks.spawn(health::watch(member.clone(), status.health.clone()));
        tasks.spawn(common_protocol::store(member.clone(), roster.clone(), storage.clone()));
        tasks.spawn(processes::learn(member.clone()));
        tasks.spawn(builds::declare(member.clone()));
        tasks.spawn(tokens::follow(member.clone(), self.tokens.clone()));
        tasks.spawn(failover::react_to_broken_links(member.clone(), member.watch_links(), tasks.clone()));
        let compares = !config.shard.audit_interval.is_zero();
        tasks.spawn(leadership::balance(member.clone(), status.members.clocks.clone(), compares));
        tasks.spawn(leadership::learn_owners(member.clone()));
        tasks.spawn(placements::follow(member.clone()));
        tasks.spawn(resharding::coordinator::follow(member.clone()));
        tasks.spawn(resharding::coordinator::coordinate(member.clone()));
        tasks.spawn(resharding::resources::watch_space(member.clone()));
        tasks.spawn(comparison::rounds::run_for_moves(member.clone()));
        tasks.spawn(settings::follow(member.clone(), self.tokens.clone()));
        tasks.spawn(down_members::watch(member.clone(), status.members.clone(), config.cluster.replace_after));
        let follower = CatalogFollower {
            member: member.clone(),
            storage: storage.clone(),
            rejoiner: rejoiner.clone(),
            addresses: rejoiner.addresses.clone(),
            gossip: roster.gossip.clone(),
            tokens: self.tokens.clone(),
            replicas: self.replicas.clone(),
            feed: feed.clone(),
            lifecycle: self.lifecycle.clone(),
        };
        tasks.spawn(follower.run(identity));
        tasks.spawn(rejoiner.clone().check_regularly());
        tasks.spawn(rejoiner.clone().announce(roster.hello().member(member.node)));
        tasks.spawn(auditor::run(member.clone(), feed.clone(), config.shard.audit_interval));
        tasks.spawn(comparison::rounds::run(member.clone()));
        // A store without a format has no files to purge.
        if storage.format().is_some() {
            let purger = Purger {
                member: member.clone(),
                storage: storage.clone(),
                clock: clock.clone(),
                options: config.storage.clone(),
                fitting: self.replicas.fitting.clone(),
            };
            tasks.spawn(purger.run(clock.now_ms()));
        }
        tasks.spawn(readiness::become_ready(
            member.clone(),
            rejoiner.start.clone(),
            roster.clone(),
            storage.clone(),
            self.tokens.clone(),
            self.lifecycle.clone(),
        ));
    }
}

/// Ends the node when its gossip has ended.
async fn fail_with_gossip(lifecycle: Arc<Lifecycle>, mut view: watch::Receiver<membership::View>) {
    while view.changed().await.is_ok() {}
    lifecycle.lose_task("its gossip has ended".into());
}

fn check_name(config: &Config, identity: Option<&Identity>) -> Result<(), String> {
    match identity {
        Some(identity) if identity.name != config.node.name => Err(format!(
            "the data directory {} belongs to node {}; start it with `node.name` = \"{}\", or give this node a \
             directory of its own",
            config.node.data_dir.display(),
            identity.name,
            identity.name
        )),
        _ => Ok(()),
    }
}
