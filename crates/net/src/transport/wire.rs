//! The interface between [`super::links::Links`] and a wire, and the greeting of a peer that dials.

use super::{Introduced, Peer};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_entity::{ClusterId, NodeId};
use std::time::Duration;

/// Identifies one connection between two nodes. Random, chosen by the side that dials.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct LinkId(pub u64);

/// The process of a peer on a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Process {
    pub boot_id: u64,
    /// The version of the protocol that both sides use.
    pub version: u16,
}

/// Opens connections. Incoming batches go to the `Links` that the wire was created for.
pub(super) trait Wire: Send + Sync + 'static {
    /// Opens a link. Completes when the link is up (`Links::link_up` was called) or has failed.
    fn dial(&self, me: NodeId, peer: Peer) -> BoxFuture<'static, Result<(), DialError>>;

    /// See [`super::Transport::introduce`].
    fn introduce(&self, address: String, request: Bytes, timeout: Duration) -> BoxFuture<'static, Introduced>;

    /// Looks up the address. Returns the timeout for the next introduction there, which is `least` or more.
    fn prepare_introduction(&self, _address: String, least: Duration) -> BoxFuture<'static, Duration> {
        Box::pin(std::future::ready(least))
    }

    /// Connects once, and hangs up. Returns `true` if the connection is refused.
    fn is_refused(&self, address: String) -> BoxFuture<'static, bool>;

    /// Closes every connection and stops listening.
    fn close(&self) -> BoxFuture<'static, ()>;

    /// Like `close`, without waiting. Called when the links are dropped.
    fn abandon(&self);
}

/// One side of an open connection.
pub(super) trait Line: Send + Sync + 'static {
    /// Sends one batch without blocking. Returns `false` if the connection is gone. The link's credit window bounds the
    /// data that waits in the wire.
    fn send(&self, batch: Vec<u8>) -> bool;

    /// Closes the connection at once. `Links::link_down` may follow.
    fn hang_up(&self);

    /// The time since a part of a large batch last arrived; `None` if the wire does not know. A slow link may need longer
    /// than `dead_after` for one batch.
    fn since_last_part(&self) -> Option<Duration> {
        None
    }
}

/// The greeting of the side that dials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Hello {
    pub link: LinkId,
    pub from: NodeId,
    pub from_name: String,
    pub boot_id: u64,
    /// The node that the caller wants. A node that was given another's address must refuse.
    pub to: NodeId,
    pub to_name: String,
    /// Names and ids repeat in a cluster that was set up like this one.
    pub cluster: Option<ClusterId>,
}

/// The reason why a link could not be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum DialError {
    /// The peer does not know this node yet, because its roster is outdated. Try again soon.
    #[error("{address} does not know this node yet: {detail}")]
    Unknown { address: String, detail: String },
    #[error("{0}")]
    Failed(String),
}
