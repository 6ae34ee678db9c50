//! Decides whether a shard is empty enough for a restore.
//!
//! An app stores three things in a new cluster before it gets a backup, and none of them is users' data:
//!
//! | entity | in a restore |
//! |---|---|
//! | the lease of a singleton | The first step deletes it. |
//! | the cursor of a consumer | The first step deletes it. |
//! | the settings of the feed | They stay, and the backup's are left out, as if the app had started after the restore. |

use super::types::copied_kinds;
use crate::replica::{
    applied::AppliedState,
    rows::{
        RowKind,
        keys::{self, CURSOR_TYPE, FEED_SETTINGS_TYPE, LEASE_TYPE},
    },
};
use quorate_entity::EntityKey;
use quorate_storage::Error;

/// The entity types that do not count as data. All replicas must decide alike, so the log item names the rule.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ignored {
    /// The rule of formats up to 5.
    Leases,
    LeasesAndFeed,
}

impl Ignored {
    fn types(self) -> &'static [&'static str] {
        match self {
            Self::Leases => &[LEASE_TYPE],
            Self::LeasesAndFeed => &[LEASE_TYPE, CURSOR_TYPE, FEED_SETTINGS_TYPE],
        }
    }
}

/// True for the record and the events of the feed's settings.
pub fn is_feed_setting(key: &[u8]) -> bool {
    has_entity_rows(RowKind::of(key)) && keys::parse_type(key) == Some(FEED_SETTINGS_TYPE)
}

fn has_entity_rows(kind: Option<RowKind>) -> bool {
    matches!(kind, Some(RowKind::Entity | RowKind::Event))
}

impl AppliedState {
    /// True if the shard contains no row that a backup would copy, and never assigned a number. The result is the same
    /// on every replica, whether or not rows are flushed. Leases and cursors use effect numbers, which do not count.
    pub(super) fn is_empty(&mut self, ignored: Ignored) -> Result<bool, Error> {
        self.settle()?;
        for kind in copied_kinds() {
            let ignored_types = if has_entity_rows(Some(kind)) { ignored.types() } else { &[] };
            if self.has_rows_besides(kind, ignored_types)? {
                return Ok(false);
            }
        }
        Ok(self.meta.next_timer == 0 && (self.meta.next_effect == 0 || !self.leases_and_cursors()?.is_empty()))
    }

    /// Call it after [`AppliedState::is_empty`].
    pub(super) fn erase_leases_and_cursors(&mut self) -> Result<(), Error> {
        for key in self.leases_and_cursors()? {
            self.entity(&key)?;
            self.erase(&key)?;
        }
        self.meta.next_effect = 0;
        Ok(())
    }

    /// True if the feed was set in this cluster, as far as this shard knows. Call it when the entities are settled.
    pub(super) fn has_feed_settings(&self) -> Result<bool, Error> {
        Ok(self.feed.record().is_on() || !self.keys_of_type(FEED_SETTINGS_TYPE)?.is_empty())
    }

    fn has_rows_besides(&self, kind: RowKind, entity_types: &[&str]) -> Result<bool, Error> {
        let mut skipped: Vec<_> = entity_types.iter().map(|name| keys::range_of(kind, name)).collect();
        skipped.sort_unstable();
        let mut start = kind.prefix();
        for (skipped_start, skipped_end) in &skipped {
            if !self.overlay.scan(start, skipped_start, 1)?.is_empty() {
                return Ok(true);
            }
            start = skipped_end;
        }
        Ok(!self.overlay.scan(start, kind.end(), 1)?.is_empty())
    }

    fn leases_and_cursors(&self) -> Result<Vec<EntityKey>, Error> {
        Ok([self.keys_of_type(LEASE_TYPE)?, self.keys_of_type(CURSOR_TYPE)?].concat())
    }

    fn keys_of_type(&self, entity_type: &str) -> Result<Vec<EntityKey>, Error> {
        let (start, end) = keys::entities_of(entity_type);
        let rows = self.overlay.scan(&start, &end, usize::MAX / 2)?;
        Ok(rows.iter().filter_map(|(key, _)| keys::parse_entity(key)).collect())
    }
}
