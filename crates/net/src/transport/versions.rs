//! The protocol versions that a node speaks, and the steps for an operator whose nodes share none.

use super::PROTOCOLS;
use std::{
    ops::RangeInclusive,
    sync::{
        OnceLock,
        atomic::{AtomicU16, Ordering},
    },
};

/// The versions of one node.
pub(super) struct Versions {
    oldest: AtomicU16,
    newest: u16,
    /// The error of the first call to a node that is too old.
    pub older_peer: OnceLock<String>,
}

/// Another node has a version that this node does not speak. Both nodes may log the text.
#[derive(Debug, thiserror::Error)]
#[error(
    "a node with version {theirs} of the link protocol cannot work with one that has version {ours}: {} \
     (docs/operate/upgrading.md)",
    self.steps()
)]
pub(super) struct Mismatch {
    pub theirs: u16,
    pub ours: u16,
}

impl Versions {
    pub fn up_to(newest: u16) -> Self {
        assert!(PROTOCOLS.contains(&newest), "this build does not speak protocol {newest}");
        Self { oldest: AtomicU16::new(*PROTOCOLS.start()), newest, older_peer: OnceLock::new() }
    }

    pub fn range(&self) -> RangeInclusive<u16> {
        self.oldest.load(Ordering::Relaxed)..=self.newest
    }

    pub fn newest(&self) -> u16 {
        self.newest
    }

    pub fn refuse_below(&self, version: u16) {
        self.oldest.fetch_max(version, Ordering::Relaxed);
    }

    pub fn check(&self, theirs: u16) -> Result<(), Mismatch> {
        if self.range().contains(&theirs) { Ok(()) } else { Err(Mismatch { theirs, ours: self.newest }) }
    }

    /// The newest version that both nodes speak.
    pub fn shared_with(&self, other: &Self) -> Result<u16, Mismatch> {
        let version = self.newest.min(other.newest);
        self.check(version)?;
        other.check(version)?;
        Ok(version)
    }
}

impl Default for Versions {
    fn default() -> Self {
        Self::up_to(*PROTOCOLS.end())
    }
}

impl Mismatch {
    fn steps(&self) -> &'static str {
        if self.theirs <= 1 {
            "run `quorate backup` with the older build, and `quorate restore` into a new cluster of the newer one"
        } else if self.theirs.abs_diff(self.ours) == 1 {
            "the cluster has finished its upgrade, so upgrade the older node, too"
        } else {
            "upgrade the cluster release by release, or with a full stop: stop all nodes, and then start each with the \
             newer build"
        }
    }
}
