//! The shared settings as a backup records them, and those that a restored cluster does not have.
//!
//! A backup leaves the cluster, and some settings are secrets. So it has only 16 bits of each value's hash. They show
//! that a value has changed, but they confirm no guess: one of 65,536 wrong values has the same bits.
//!
//! A suspended job handler is stored like a setting that waits for an operator, under its [`suspension_key`].
//!
//! A restore does not refuse another kind of gateway, because drills restore into the sandbox. It stores the difference
//! in the catalog before a shard opens, and payments wait. A node's copy of the catalog may be older, so its first
//! payment in a restored shard waits for one read of the catalog's owner. A backup of a waiting cluster keeps the
//! original's fingerprint, so a second restore does not hide the difference.

use super::{
    Later, StoreMark,
    agreements::{Agreements, Fingerprints},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Backups store short fingerprints, so this never changes.
const CONTEXT: &str = "quorate setting in a backup 1";
/// The catalog stores keys with this prefix, which no setting has.
const SUSPENDED: &str = "suspended/";

/// The fingerprint of a setting in a backup. `None` if the setting is unset, or an empty list.
pub type ShortFingerprint = Option<u16>;
/// The settings in a backup, by their keys.
pub type ShortFingerprints = BTreeMap<String, ShortFingerprint>;

/// A change of the settings in which a restored cluster differs from its backup.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum RestoredChange {
    /// A backup with these pinned settings is being restored. They replace those of an earlier one.
    Expect(ShortFingerprints),
    /// An operator accepts the cluster's value of this setting.
    Accept(String),
}

impl RestoredChange {
    /// An operator ends the suspension of a job handler.
    pub fn resume(handler: &str) -> Self {
        Self::Accept(suspension_key(handler))
    }
}

/// The key under which the catalog has the suspension of a job handler.
pub fn suspension_key(handler: &str) -> String {
    format!("{SUSPENDED}{handler}")
}

pub fn shorten(value: &Fingerprints) -> ShortFingerprint {
    if value.is_empty() {
        return None;
    }
    let bytes: Vec<u8> = value.iter().flat_map(|item| item.to_le_bytes()).collect();
    let hash = blake3::derive_key(CONTEXT, &bytes);
    Some(u16::from_le_bytes([hash[0], hash[1]]))
}

impl Later {
    /// The settings for a backup. An unaccepted one keeps the value of the restored backup, so that a second restore does
    /// not hide the difference.
    pub fn settings_for_backup(&self) -> ShortFingerprints {
        let mut all = shorten_all(&self.settings);
        all.extend(self.unaccepted.clone());
        all.retain(|key, _| !key.starts_with(SUSPENDED));
        all
    }

    pub(super) fn change_restored(&mut self, change: &RestoredChange) {
        match change {
            RestoredChange::Expect(pinned) => {
                self.unaccepted.clone_from(pinned);
                self.forget_equal_settings();
                self.forget_backups();
            }
            RestoredChange::Accept(key) if key == StoreMark::SETTING => self.forget_store(),
            RestoredChange::Accept(key) => {
                self.unaccepted.remove(key);
            }
        }
    }

    /// A difference ends when the cluster gets the backup's value. Any later change is an operator's own decision.
    pub(super) fn forget_equal_settings(&mut self) {
        self.unaccepted.retain(|key, in_backup| self.settings.value(key).map(shorten) != Some(*in_backup));
    }
}

fn shorten_all(agreements: &Agreements) -> ShortFingerprints {
    agreements.values().map(|(key, value)| (key.to_owned(), shorten(value))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::SharedSettings;
    use quorate_entity::NodeId;
    use std::sync::Arc;

    const KEY: &str = "gateway.kind";

    fn value(text: &str) -> Fingerprints {
        [SharedSettings::fingerprint(text.as_bytes())].into()
    }

    fn settings(text: &str) -> ShortFingerprints {
        [(KEY.to_owned(), shorten(&value(text)))].into()
    }

    fn start_with(catalog: &mut Later, text: &str) {
        let declaration = [(KEY.to_owned(), value(text))].into();
        Arc::make_mut(&mut catalog.settings).declare(NodeId(1), &declaration, &[NodeId(1)].into());
        catalog.forget_equal_settings();
    }

    #[test]
    fn short_fingerprints_never_change_and_differ_for_all_kinds_of_gateway() {
        let kinds = ["sandbox", "http", "stripe", "own"].map(|kind| shorten(&value(kind)));
        assert_eq!(kinds, [33845, 34030, 42027, 10768].map(Some));
        assert_eq!(shorten(&Fingerprints::new()), None);
    }

    #[test]
    fn short_fingerprint_confirms_no_guess_of_a_secret() {
        let secret = shorten(&value("sk_live_1"));
        assert!((0..1_000_000).any(|guess| shorten(&value(&format!("wrong_{guess}"))) == secret));
    }

    #[test]
    fn difference_ends_for_good_when_the_cluster_gets_the_value_of_the_backup() {
        let mut catalog = Later::default();
        start_with(&mut catalog, "sandbox");
        catalog.change_restored(&RestoredChange::Expect(settings("stripe")));
        for (kind, is_unaccepted) in [("sandbox", true), ("http", true), ("stripe", false), ("http", false)] {
            start_with(&mut catalog, kind);
            assert_eq!(catalog.unaccepted.contains_key(KEY), is_unaccepted, "{kind}");
        }
    }

    #[test]
    fn backup_has_the_restored_value_until_an_operator_accepts_the_new_one() {
        let mut catalog = Later::default();
        start_with(&mut catalog, "sandbox");
        catalog.change_restored(&RestoredChange::Expect(settings("stripe")));
        assert_eq!(catalog.settings_for_backup(), settings("stripe"));
        catalog.change_restored(&RestoredChange::Accept(KEY.into()));
        assert_eq!(catalog.settings_for_backup(), settings("sandbox"));
    }

    #[test]
    fn later_restore_replaces_the_differences_of_an_unfinished_one() {
        let mut catalog = Later::default();
        start_with(&mut catalog, "sandbox");
        for later in [settings("sandbox"), ShortFingerprints::new()] {
            catalog.change_restored(&RestoredChange::Expect(settings("stripe")));
            catalog.change_restored(&RestoredChange::Expect(later));
            assert!(catalog.unaccepted.is_empty());
        }
    }
}
