//! The newest protocol version that every member speaks. The stored format that all of them read has the same number.
//!
//! A link shows the version of a member. A node has no link to a member that was down when the node started, so the
//! catalog stores the common version. That version never falls, and nodes with an older one are refused.

use crate::{
    catalog::Command,
    node::{
        every_second::{every_second, next_check},
        peers::roster::Roster,
    },
    routing::InCluster,
};
use quorate_entity::NodeId;
use quorate_net::transport::{LinkView, PROTOCOLS};
use quorate_storage::Storage;
use smallvec::SmallVec;
use std::sync::Arc;

/// Every member speaks this version, so a node writes its forms from the start.
pub const OLDEST: u16 = *PROTOCOLS.start();

const _: () = assert!(*PROTOCOLS.end() == quorate_storage::FORMAT);

/// A list of this many members needs no allocation.
const USUAL_MEMBERS_MAX: usize = 16;

/// The common version. Requests need it, so it copies neither the catalog nor the links.
pub fn current(roster: &Roster) -> u16 {
    let members: SmallVec<NodeId, USUAL_MEMBERS_MAX> = roster.view.member_ids();
    let versions: SmallVec<Option<u16>, USUAL_MEMBERS_MAX> = {
        let links = roster.transport.links();
        let links = links.borrow();
        members.into_iter().map(|member| of_member(roster, member, &links)).collect()
    };
    common(&versions, roster.view.protocol())
}

/// The version of one member. `None` if no link has shown it.
pub fn of_member(roster: &Roster, member: NodeId, links: &LinkView) -> Option<u16> {
    if roster.member_id() == Some(member) {
        return Some(roster.transport.protocol());
    }
    links.get(&member).map(|link| link.version).filter(|version| *version > 0)
}

/// Stores the common version in the data directory and in the catalog. Ends when both have the newest one.
pub async fn store(member: InCluster, roster: Arc<Roster>, storage: Arc<dyn Storage>) {
    let mut tick = every_second();
    let mut links = member.watch_links();
    while next_check(&mut tick, &mut links).await {
        // The members are read first, so that the version covers each of them.
        let members = roster.view.member_ids();
        let protocol = current(&roster);
        let stored = roster.view.protocol();
        roster.transport.refuse_protocols_below(stored);
        if let Err(error) = raise_format(&storage, protocol).await {
            tracing::debug!("{error}");
        } else if stored >= roster.transport.protocol() {
            return;
        }
        if protocol > stored {
            // The view shows whether this has succeeded.
            _ = member.ask_catalog(&Command::RaiseProtocol { protocol, members }).await;
        }
    }
}

/// Marks the data directory with a format, so that older builds refuse it.
pub async fn raise_format(storage: &Arc<dyn Storage>, format: u16) -> Result<(), String> {
    if storage.format().is_none_or(|marked| marked >= format) {
        return Ok(());
    }
    let storage = storage.clone();
    let raised = tokio::task::spawn_blocking(move || storage.raise_format(format)).await.map_err(|e| e.to_string())?;
    raised.map_err(|error| format!("the data directory cannot be marked with format {format}: {error}"))
}

/// `versions` has `None` for a member that no link has shown. `stored` is the catalog's version.
fn common(versions: &[Option<u16>], stored: u16) -> u16 {
    let lowest = versions.iter().map(|version| version.unwrap_or(OLDEST)).min();
    lowest.unwrap_or(OLDEST).max(stored)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_without_a_link_has_the_stored_version() {
        let new = OLDEST + 1;
        assert_eq!(common(&[Some(new), Some(OLDEST), Some(new)], 0), OLDEST);
        assert_eq!(common(&[Some(new), None], 0), OLDEST);
        assert_eq!(common(&[Some(new), None], OLDEST - 1), OLDEST);
        assert_eq!(common(&[Some(new), None], new), new);
        assert_eq!(common(&[Some(new), Some(new)], 0), new);
    }
}
