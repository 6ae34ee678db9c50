//! Node links: bounded request/reply between the nodes of a cluster.
//!
//! The upper layer, `Links`, is the same for every wire. It gives each peer a bounded queue that is sent in batches of
//! at most 64 KiB, correlation ids, deadlines, explicit errors, a credit window and heartbeats. While a link is cut, it
//! sends the requests through a third node (`relay`).
//!
//! The lower layer is a wire, which carries batches of bytes to a peer: `ractor_cluster` over TCP in production, or a
//! channel in memory for many nodes in one process. This module knows nothing of Raft or entities.
//!
//! Raft messages and commands have separate queues. In a shared queue, heartbeats would be late exactly when a leader
//! is busy.

mod dialer;
mod frame;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod impaired;
mod link;
mod links;
pub mod memory;
mod options;
mod outbox;
mod ractor_wire;
mod refusal;
mod relay;
mod slot;
#[cfg(test)]
mod tests;
pub mod tls;
mod versions;
mod wire;

use crate::impairment::Impairments;
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_entity::{ClusterId, NodeId};
use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};

pub use options::{BATCH_BYTES_MAX, FRAME_BYTES_MAX, INTRODUCTION_BYTES_MAX, Identity, Options};
pub use ractor_wire::StartError;
pub use tls::Counterpart;

/// Starts node links over TCP on `listener`. Set the peers afterwards with [`Transport::set_peers`]; introductions are
/// answered from the start. `impairments` disturbs the links on purpose.
///
/// Run only one per process in production, because the registries of `ractor_cluster` belong to the process. Tests run
/// several, with different names. Call [`Transport::close`] at the end.
///
/// # Errors
/// Options that contradict each other, an invalid name or secret, or an actor that `ractor` cannot start.
pub async fn start(
    options: &Options,
    identity: Identity,
    listener: tokio::net::TcpListener,
    handler: Arc<dyn Handler>,
    impairments: Impairments,
) -> Result<Arc<dyn Transport>, StartError> {
    let (links, _) =
        ractor_wire::start(options, identity, listener, handler, impairments, versions::Versions::default()).await?;
    Ok(Arc::new(links))
}

/// The kind of a request. It decides what happens when a peer's credit window is used up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Class {
    /// Raft traffic. Past the window it is dropped at once, because Raft sends it again by itself.
    Raft,
    /// Commands, queries and similar requests. Past the window they are refused with [`Error::Overloaded`].
    Command,
}

/// A node to keep a link with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The peer's id in the cluster.
    pub node: NodeId,
    /// The peer's configured name.
    pub name: String,
    /// `host:port` of the cluster port.
    pub address: String,
}

/// The versions of the protocol between nodes that this build speaks: its own, and that of the last release.
/// See docs/internals/protocol.md for what each one has changed.
pub const PROTOCOLS: RangeInclusive<u16> = 6..=7;

/// The state of the link with a peer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LinkState {
    /// Requests reach the peer, over the link or through a relay.
    pub up: bool,
    /// Random number of the peer's process. A new number means that the peer restarted.
    pub boot_id: u64,
    /// The version of the protocol on the present or the last link; 0 if there was none yet.
    pub version: u16,
}

/// The current state of every link.
pub type LinkView = BTreeMap<NodeId, LinkState>;

/// A link that is down while both of its nodes run, and reach each other through a third one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CutLink {
    /// The smaller id comes first.
    pub between: [NodeId; 2],
    /// The node that relays their requests.
    pub via: NodeId,
}

/// Returns `true` if requests reach a peer, over its link or through a relay.
pub fn is_up(links: &LinkView, peer: NodeId) -> bool {
    links.get(&peer).is_some_and(|link| link.up)
}

/// The reason why a request to a peer got no reply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// There is no way to the peer. The request certainly was not handled.
    #[error("no link to node {0}")]
    NotConnected(NodeId),
    /// A limit was reached, here or at the peer. The request certainly was not handled.
    #[error("the link to node {0} is overloaded")]
    Overloaded(NodeId),
    /// The request may or may not have been handled.
    #[error("node {0} did not answer in time")]
    TimedOut(NodeId),
    /// The request may or may not have been handled.
    #[error("the link to node {0} broke")]
    Broken(NodeId),
    /// The peer answered with an error instead of a reply.
    #[error("node {node} refused: {detail}")]
    Refused {
        /// The peer that the request was for.
        node: NodeId,
        /// The reason for the refusal.
        detail: String,
    },
}

/// The reply to an introduction, and the names that the replying node may use; or an error.
pub type Introduced = Result<(Bytes, Counterpart), String>;

/// Answers the requests of peers. One per node.
pub trait Handler: Send + Sync + 'static {
    /// Answers a request that came over a link. `Err` reaches the caller as [`Error::Refused`].
    fn handle(&self, from: NodeId, class: Class, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>>;

    /// Answers an introduction: a single request by address, from a node that may not belong to this cluster (yet).
    /// Request and reply have at most 64 KiB. If the request claims a name, check it with [`Counterpart::check`].
    fn introduce(&self, caller: Counterpart, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>>;

    /// Reports that the links have stopped permanently, although nobody has closed them.
    fn links_failed(&self, why: &str) {
        tracing::error!(why, "the links have failed");
    }
}

/// The links of one node, shared through an `Arc`.
///
/// Implemented by `links::Links`, over any wire. See [`start`] and [`memory::Network`].
pub trait Transport: Send + Sync + 'static {
    /// Sends a request and waits for the reply, for at most `timeout`. Both have at most [`FRAME_BYTES_MAX`] bytes; a
    /// longer one returns [`Error::Refused`]. The request is sent when the future is first polled. Dropping the future
    /// discards the reply.
    fn request(
        &self,
        to: NodeId,
        class: Class,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, Error>>;

    /// Sends a request to the node at `address` (`host:port`) without a link. Used to bootstrap and join.
    fn introduce(&self, address: String, request: Bytes, timeout: Duration) -> BoxFuture<'static, Introduced>;

    /// Sets the cluster of this node, once. Links with nodes that name another cluster are refused. Call it before
    /// [`set_peers`](Self::set_peers).
    fn set_cluster(&self, _cluster: ClusterId) {}

    /// Sets the peers to keep links with, without this node itself. Replaces the former list.
    fn set_peers(&self, me: NodeId, peers: Vec<Peer>);

    /// The states of all links, and their changes.
    fn links(&self) -> tokio::sync::watch::Receiver<LinkView>;

    /// The newest version of the protocol that this node speaks.
    #[doc(hidden)]
    fn protocol(&self) -> u16 {
        *PROTOCOLS.end()
    }

    /// Closes the links with nodes that do not speak this version, and refuses new connections with them.
    #[doc(hidden)]
    fn refuse_protocols_below(&self, _version: u16) {}

    /// The steps for the operator, if this node has called one that is too old for it.
    #[doc(hidden)]
    fn older_peer(&self) -> Option<String> {
        None
    }

    /// The name of a peer, for the log.
    #[doc(hidden)]
    fn name_of(&self, peer: NodeId) -> String {
        peer.to_string()
    }

    /// Returns `true` if the link with a peer is up itself. A relay does not count.
    fn is_linked(&self, peer: NodeId) -> bool {
        is_up(&self.links().borrow(), peer)
    }

    /// Returns `true` if nothing listens at a peer's address, as after a crash of its process. A peer that does not
    /// answer, for example behind a partition, has not refused. Takes a fraction of a second at most.
    fn refuses_connections(&self, _peer: NodeId) -> BoxFuture<'static, bool> {
        Box::pin(std::future::ready(false))
    }

    /// The cut links of this node and of the peers that it is linked with.
    fn cut_links(&self) -> Vec<CutLink> {
        Vec::new()
    }

    /// Sends everything queued, waits for at most `timeout` until the peers acknowledge it, then closes the links.
    fn close(&self, timeout: Duration) -> BoxFuture<'static, ()>;
}
