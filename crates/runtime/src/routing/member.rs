//! [`InCluster`]: a member's access to its cluster. It is cheap to clone, and does not keep the node alive.

use super::router::Router;
use crate::{
    catalog::{CATALOG_ID, Catalog, Command, Member, View},
    config::Config,
    replication::PeerClient,
    request::{CausalChain, Cause, CommandReply, CommandRequest, Consistency, Query, QueryReply, QueryRequest},
};
use parking_lot::RwLock;
use quorate_entity::{Entity, EntityKey, NodeId, codec, encode_command};
use quorate_net::transport::LinkView;
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

/// Longest wait of one request for a change of the catalog.
const CHANGE_WAIT_MS: u64 = 1_000;

/// A node's access to the cluster that it belongs to: links, routes and the catalog.
#[derive(Clone)]
pub struct InCluster {
    pub node: NodeId,
    pub peers: PeerClient,
    pub router: Router,
    pub view: KnownView,
    pub config: Arc<Config>,
}

/// The latest state of the catalog that this node knows.
#[derive(Clone, Default)]
pub struct KnownView(Arc<RwLock<Option<View>>>);

impl InCluster {
    /// Time limit for requests to the catalog.
    pub fn command_timeout(&self) -> Duration {
        self.config.shard.command_timeout
    }

    pub fn links(&self) -> LinkView {
        self.watch_links().borrow().clone()
    }

    pub fn watch_links(&self) -> watch::Receiver<LinkView> {
        self.peers.transport.links()
    }

    pub async fn ask_catalog(&self, command: &Command) -> Result<CommandReply, String> {
        let key = catalog_key().ok_or("no catalog key")?;
        let command = encode_command::<Catalog>(command).map_err(|e| e.to_string())?;
        let request = CommandRequest::new(key, command, Cause::Client, CausalChain::default());
        Ok(self.router.command(request, self.command_timeout()).await)
    }

    pub async fn read_catalog(&self, consistency: Consistency) -> Option<View> {
        self.query_catalog(Query::State, consistency).await
    }

    /// Waits at the catalog's owner until the version is above `after`, but not for long.
    pub async fn changed_catalog(&self, after: u64) -> Option<View> {
        self.query_catalog(Query::Changed { after, timeout_ms: CHANGE_WAIT_MS }, Consistency::Linearizable).await
    }

    async fn query_catalog(&self, query: Query, consistency: Consistency) -> Option<View> {
        let request = QueryRequest { key: catalog_key()?, query, consistency };
        match self.router.query(request, self.command_timeout()).await {
            Ok(QueryReply::State(stored)) => decode_view(&stored.state?.bytes, stored.version),
            _ => None,
        }
    }
}

impl KnownView {
    /// The view. It is empty until the node has joined.
    pub fn get(&self) -> View {
        self.0.read().clone().unwrap_or_else(View::empty)
    }

    pub fn member_ids<C: FromIterator<NodeId>>(&self) -> C {
        self.0.read().iter().flat_map(|view| &view.members).map(|member| member.node).collect()
    }

    /// The common protocol version that the catalog stores; 0 if it has none.
    pub fn protocol(&self) -> u16 {
        self.0.read().as_ref().and_then(|view| view.later.protocol).unwrap_or(0)
    }

    pub fn members(&self) -> Vec<Member> {
        self.0.read().as_ref().map(|view| view.members.clone()).unwrap_or_default()
    }

    pub fn set(&self, view: View) {
        *self.0.write() = Some(view);
    }
}

/// Decodes the catalog's state as a `View`, for a joining node.
fn decode_view(bytes: &[u8], version: u64) -> Option<View> {
    let state = codec::decode_as::<Catalog, <Catalog as Entity>::State>("state", bytes).ok()?;
    View::of(&state, version)
}

fn catalog_key() -> Option<EntityKey> {
    EntityKey::new(Catalog::TYPE, CATALOG_ID).ok()
}
