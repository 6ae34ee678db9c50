//! The term and the leader of a group, as a watch.

use super::{group::RaftOf, types::Types};
use openraft::{ServerState, async_runtime::watch::WatchReceiver};
use quorate_entity::NodeId;
use quorate_net::__private::supervision;
use tokio::sync::watch;

/// The leader of a group, as far as this node knows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The current Raft term of this replica.
    pub term: u64,
    /// `None` if this node knows no leader.
    pub leader: Option<NodeId>,
    /// This node is the leader. It may serve once it has applied an entry of `term`.
    pub is_me: bool,
}

/// Mirrors the part of openraft's metrics that the runtime acts on, so that watchers wake only
/// when it changes.
pub(super) fn follow(raft: &RaftOf, me: NodeId) -> watch::Receiver<Leadership> {
    let mut metrics = raft.server_metrics();
    let current = move |m: &openraft::metrics::RaftServerMetrics<Types>| Leadership {
        term: m.vote.leader_id.term,
        leader: m.current_leader.map(NodeId),
        is_me: m.state == ServerState::Leader && m.current_leader == Some(me.0),
    };
    let (tx, rx) = watch::channel(current(&metrics.borrow_watched()));
    // A panic closes the channel, which ends the node.
    supervision::spawn(async move {
        while metrics.changed().await.is_ok() {
            let now = current(&metrics.borrow_watched());
            tx.send_if_modified(|old| std::mem::replace(old, now) != now);
            if tx.is_closed() {
                return;
            }
        }
        tx.send_replace(Leadership::default());
    });
    rx
}
