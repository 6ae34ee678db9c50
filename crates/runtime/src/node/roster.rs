//! Follows the catalog: who belongs to the cluster, and whether this node still does.

use super::{Node, not_a_member, restart, types::Phase};
use crate::{
    catalog::{Command, Founding, Identity, Member, Rejection, View, strangers},
    request::{CommandReply, Consistency},
    routing::Routes,
};
use quorate_entity::GroupId;
use quorate_storage as storage;
use std::{sync::Arc, time::Duration};

const CATALOG_TICK: Duration = Duration::from_secs(1);
/// Every this many ticks, ask the catalog's owner instead of the local replica.
const OWNER_ASKED: u64 = 5;
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

impl Node {
    /// The latest known state of the catalog.
    pub fn view(&self) -> View {
        self.view.get()
    }

    pub fn known_members(&self) -> Vec<Member> {
        self.view.members()
    }

    /// Records a view of the catalog from another node.
    pub(super) fn note_view(&self, view: View) {
        let mut heard = self.view_from_peer.lock();
        if heard.as_ref().is_none_or(|known| known.version < view.version) {
            *heard = Some(view);
        }
    }

    /// Founds the catalog if necessary, and follows its changes.
    pub(super) async fn follow_catalog(self: Arc<Self>, mut identity: Identity) {
        self.spawn(self.clone().limit_entity_caches());
        let mut tick = tokio::time::interval(CATALOG_TICK);
        for turn in 0_u64.. {
            tick.tick().await;
            if identity.view.leaving.contains(&identity.node) {
                // The other nodes close their links to a node that has left, so this node must ask.
                self.check_membership().await;
            }
            // A local replica that is being filled, or was removed from the group, shows an old state.
            let consistency = if turn % OWNER_ASKED == 0 { Consistency::Linearizable } else { Consistency::Local };
            let read = self.read_catalog_from(consistency).await;
            let heard = self.view_from_peer.lock().take();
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
            if let Some(member) = self.member.get()
                && let Err(why) = self.fit_replicas(member, &identity.view).await
            {
                self.fail(why);
            }
        }
    }

    async fn adopt(&self, identity: &Identity, view: View) {
        if !view.is_member(identity.node) {
            let name = &identity.name;
            return match view.member_named(name) {
                Some(_) => self.fail(format!(
                    "{name} was replaced by another with its name: this data directory is of no use any more"
                )),
                None => self.handle_removal(not_a_member(name)).await,
            };
        }
        let (start, latest) = (self.this_start(), view.incarnation(identity.node));
        if latest.next(start).is_none() {
            let (name, known, counted) = (identity.name.clone(), start.after + 1, latest.number);
            let superseded = Rejection::OldDirectory { name, known, counted };
            self.link_with(identity.node, &[]);
            return self.fail(restart::blame(self.config(), &superseded.to_string()));
        }
        self.link_with(identity.node, &view.members);
        if let Some(gossip) = self.gossip.lock().as_ref() {
            gossip.remember(view.members.iter().map(|m| m.address.clone()));
        }
        if let Some(member) = self.member.get() {
            member.router.set_routes(Routes::from(&view));
        }
        self.registry.settings.compare_with(&view);
        self.tokens.update(&view);
        self.view.set(view);
        self.feed.roster_changed();
    }

    /// Writes the founding agreement into the catalog. Only the catalog's owner does this.
    async fn found_cluster(&self, view: &View) {
        let Some(host) = self.member.get().and_then(|m| m.router.host(GroupId::CATALOG)) else { return };
        if !host.is_serving() {
            return;
        }
        let founding = Founding {
            cluster: view.cluster,
            shards: view.shards,
            replication_factor: view.replication_factor,
            members: view.members.clone(),
            placements: view.founding.clone(),
        };
        if let Err(error) = self.ask_catalog(&Command::Found(founding)).await {
            tracing::warn!(error, "the cluster cannot be founded yet");
        }
    }

    /// Warns regularly of seeds that belong to another cluster, and checks if this node was replaced while it was down.
    /// Its own replica of the catalog would never show the latter.
    pub(super) async fn check_regularly(self: Arc<Self>) {
        let mut tick = tokio::time::interval(CHECK_INTERVAL);
        loop {
            tick.tick().await;
            // A node that takes part has found its cluster, whatever the seeds say.
            _ = strangers::check_seeds(&self.transport, &self.hello(), &self.view()).await;
            self.check_membership().await;
        }
    }

    pub async fn ask_catalog(&self, command: &Command) -> Result<CommandReply, String> {
        self.member.get().ok_or("not a member yet")?.ask_catalog(command).await
    }

    /// The catalog, read from its owner.
    pub async fn read_catalog(&self) -> Option<View> {
        self.read_catalog_from(Consistency::Linearizable).await
    }

    /// Makes the routes as new as the catalog, if its owner answers.
    pub async fn refresh_routes(&self) -> Option<View> {
        let view = self.read_catalog().await?;
        self.member.get()?.router.set_routes(Routes::from(&view));
        Some(view)
    }

    async fn read_catalog_from(&self, consistency: Consistency) -> Option<View> {
        self.member.get()?.read_catalog(consistency).await
    }

    /// Handles the removal of this node from the cluster. If it was a member until now, the removal was intended: it
    /// has left.
    pub(super) async fn handle_removal(&self, why: String) {
        let is_leaving = self.member.get().is_some_and(|me| self.view().leaving.contains(&me.node));
        if !is_leaving && *self.phase.borrow() != Phase::Ready {
            return self.fail(why);
        }
        // Reported once. A later start on this directory is refused.
        match self.forget_membership().await {
            Ok(()) => drop(self.left.send_replace(true)),
            Err(error) => self.fail(error.to_string()),
        }
    }

    async fn forget_membership(&self) -> Result<(), storage::Error> {
        let Some(mut identity) = Identity::load(&*self.storage)? else { return Ok(()) };
        identity.view.members.retain(|member| member.node != identity.node);
        identity.save(&self.storage).await
    }
}
