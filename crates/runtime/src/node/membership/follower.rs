//! Follows the catalog: who belongs to the cluster, and whether this node still does.

use super::restart::Rejoiner;
use crate::{
    catalog::{Command, Founding, Identity, KnownTokens, View},
    node::{
        events::Feed,
        lifecycle::Lifecycle,
        peers::{addresses::AddressBook, gossip::Gossip},
        replicas::{Replicas, limit_entity_caches},
    },
    request::Consistency,
    routing::{InCluster, Routes},
};
use quorate_entity::GroupId;
use quorate_storage::Storage;
use std::{sync::Arc, time::Duration};

const CATALOG_TICK: Duration = Duration::from_secs(1);
/// Every this many ticks, ask the catalog's owner instead of the local replica.
const OWNER_ASKED: u64 = 5;

/// Stores each new view of the catalog, and passes it to the parts that depend on it.
pub struct CatalogFollower {
    pub member: InCluster,
    pub storage: Arc<dyn Storage>,
    pub rejoiner: Arc<Rejoiner>,
    pub addresses: Arc<AddressBook>,
    pub gossip: Arc<Gossip>,
    pub tokens: Arc<KnownTokens>,
    pub replicas: Arc<Replicas>,
    pub feed: Arc<Feed>,
    pub lifecycle: Arc<Lifecycle>,
}

impl CatalogFollower {
    /// Founds the catalog if necessary, and follows its changes.
    pub async fn run(self, mut identity: Identity) {
        self.lifecycle.spawn(limit_entity_caches(self.member.clone()));
        let mut tick = tokio::time::interval(CATALOG_TICK);
        for turn in 0_u64.. {
            tick.tick().await;
            if identity.view.leaving.contains(&identity.node) {
                // The other nodes close their links to a node that has left, so this node must ask.
                self.rejoiner.check_membership().await;
            }
            // A local replica that is being filled, or was removed from the group, shows an old state.
            let consistency = if turn % OWNER_ASKED == 0 { Consistency::Linearizable } else { Consistency::Local };
            let read = self.member.read_catalog(consistency).await;
            let heard = self.rejoiner.view_from_peer.lock().take();
            match read.into_iter().chain(heard).max_by_key(|view| view.version) {
                Some(view) if view.version > identity.view.version => {
                    identity.view = view.clone();
                    if let Err(error) = identity.save(&self.storage).await {
                        tracing::error!(%error, "cannot store the catalog's new state");
                        continue;
                    }
                    self.adopt(&identity, view).await;
                }
                Some(_) => {}
                None => self.found_cluster(&identity.view).await,
            }
            if let Err(why) = self.replicas.fit(&self.member, &identity.view).await {
                self.lifecycle.fail(why);
            }
        }
    }

    async fn adopt(&self, identity: &Identity, view: View) {
        if !self.rejoiner.is_admitted_by(identity).await {
            return;
        }
        self.addresses.link_with(identity.node, &view.members);
        self.gossip.remember(&view.members);
        self.member.router.set_routes(Routes::from(&view));
        self.member.router.registry().settings.compare_with(&view);
        self.tokens.update(&view);
        self.member.view.set(view);
        self.feed.roster_changed();
    }

    /// Writes the founding agreement into the catalog. Only the catalog's owner does this.
    async fn found_cluster(&self, view: &View) {
        if !self.member.router.host(GroupId::CATALOG).is_some_and(|host| host.is_serving()) {
            return;
        }
        let founding = Founding {
            cluster: view.cluster,
            shards: view.shards,
            replication_factor: view.replication_factor,
            members: view.members.clone(),
            placements: view.founding.clone(),
        };
        if let Err(error) = self.member.ask_catalog(&Command::Found(founding)).await {
            tracing::warn!(error, "the cluster cannot be founded yet");
        }
    }
}
