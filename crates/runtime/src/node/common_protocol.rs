//! The newest protocol version that every member speaks. It says which stored forms all of them can read.
//!
//! A link shows the version of a member. A node has no link to a member that was down when the node started, so it keeps
//! the last common version on disk and assumes that one for such a member. A new node has none on disk, and assumes the
//! version that the catalog shows.

use super::{
    Node,
    every_second::{every_second, next_check},
    status::MemberStatuses,
};
use crate::features::Feature;
use quorate_net::transport::PROTOCOLS;
use quorate_storage::{Storage, Write};
use std::sync::Arc;

/// The key in the state store, beside those of the node's identity.
const KEY: &[u8] = b"identity:common-protocol";

impl Node {
    pub fn common_protocol(&self) -> u16 {
        common_protocol(&self.member_statuses(), &*self.storage)
    }

    /// The format of the data that the cluster may have stored.
    pub fn format(&self) -> u16 {
        format_of(self.common_protocol()).max(self.storage.format().unwrap_or_default())
    }
}

fn common_protocol(members: &MemberStatuses, storage: &dyn Storage) -> u16 {
    lowest(&members.protocols(), || stored_protocol(storage).unwrap_or_else(|| shown_by_catalog(members)))
}

/// Members declare their settings only after all of them are upgraded.
fn shown_by_catalog(members: &MemberStatuses) -> u16 {
    if members.view.has_shared_settings() { Feature::SharedSettings.since() } else { *PROTOCOLS.start() }
}

fn stored_protocol(storage: &dyn Storage) -> Option<u16> {
    let stored = storage.get(KEY).ok().flatten().and_then(|bytes| <[u8; 2]>::try_from(&bytes[..]).ok());
    stored.map(u16::from_be_bytes)
}

/// The newest format of stored data that a build with this protocol reads.
pub fn format_of(protocol: u16) -> u16 {
    protocol.clamp(2, 5)
}

/// Stores the common version whenever it changes, and marks the data directory with its format.
pub(super) async fn remember(members: MemberStatuses, storage: Arc<dyn Storage>) {
    let (mut tick, mut links) = (every_second(), members.transport.links());
    let mut stored = stored_protocol(&*storage).unwrap_or(*PROTOCOLS.start());
    while next_check(&mut tick, &mut links).await {
        let common = common_protocol(&members, &*storage);
        if storage.format().is_some_and(|marked| marked < format_of(common)) {
            let storage = storage.clone();
            if let Ok(Err(error)) = tokio::task::spawn_blocking(move || storage.raise_format(format_of(common))).await {
                tracing::debug!(%error, "the data directory cannot be marked with its format");
            }
        }
        if common != stored {
            let value = common.to_be_bytes().to_vec().into();
            match storage.write(Write::State(vec![(KEY.to_vec(), Some(value))])).await {
                Ok(()) => stored = common,
                Err(error) => tracing::debug!(%error, "the common protocol version cannot be stored"),
            }
        }
    }
}

fn lowest(versions: &[Option<u16>], assumed: impl Fn() -> u16) -> u16 {
    versions.iter().map(|version| version.unwrap_or_else(&assumed)).min().unwrap_or_else(&assumed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_without_a_link_has_the_stored_version() {
        assert_eq!(lowest(&[Some(3), Some(2), Some(3)], || 3), 2);
        assert_eq!(lowest(&[Some(3), None], || 2), 2);
        assert_eq!(lowest(&[Some(3), None], || 3), 3);
        assert_eq!(lowest(&[Some(3), Some(3)], || 1), 3);
    }
}
