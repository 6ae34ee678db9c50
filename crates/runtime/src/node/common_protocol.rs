//! The newest protocol version that every member speaks. The stored format that all of them read has the same number.
//!
//! A link shows the version of a member. A node has no link to a member that was down when the node started, so the
//! catalog stores the common version. That version never falls, and nodes with an older one are refused.

use super::{
    Node,
    every_second::{every_second, next_check},
};
use crate::{catalog::Command, routing::InCluster};
use quorate_net::transport::PROTOCOLS;
use quorate_storage::Storage;
use std::sync::Arc;

/// Every member speaks this version, so a node writes its forms from the start.
pub(super) const OLDEST: u16 = *PROTOCOLS.start();

const _: () = assert!(*PROTOCOLS.end() == quorate_storage::FORMAT);

impl Node {
    pub fn common_protocol(&self) -> u16 {
        common(&self.member_statuses().protocols(), self.view.protocol())
    }

    /// The format of the data that the cluster may have stored.
    pub fn format(&self) -> u16 {
        self.common_protocol().max(self.storage.format().unwrap_or_default())
    }

    /// Stores the common version in the data directory and in the catalog. Ends when both have the newest one.
    pub(super) async fn store_common_protocol(self: Arc<Self>, member: InCluster) {
        let mut tick = every_second();
        let mut links = member.watch_links();
        while next_check(&mut tick, &mut links).await {
            // The members are read first, so that the version covers each of them.
            let members = self.view.member_ids();
            let protocol = self.common_protocol();
            let stored = self.view.protocol();
            self.transport.refuse_protocols_below(stored);
            if let Err(error) = raise_format(&self.storage, protocol).await {
                tracing::debug!("{error}");
            } else if stored >= self.transport.protocol() {
                return;
            }
            if protocol > stored {
                // The view shows whether this has succeeded.
                _ = member.ask_catalog(&Command::RaiseProtocol { protocol, members }).await;
            }
        }
    }
}

/// Marks the data directory with a format, so that older builds refuse it.
pub(super) async fn raise_format(storage: &Arc<dyn Storage>, format: u16) -> Result<(), String> {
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
