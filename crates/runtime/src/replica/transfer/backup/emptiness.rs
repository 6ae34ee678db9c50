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
    applied::{Meta, feed::AppliedFeed},
    rows::{
        RowKind,
        keys::{self, CURSOR_TYPE, FEED_SETTINGS_TYPE, LEASE_TYPE},
        overlay::Overlay,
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

/// True if the shard contains no row that a backup would copy, and never assigned a number. The result is the same
/// on every replica, whether or not rows are flushed. Leases and cursors use effect numbers, which do not count.
/// Call it when the state is settled.
pub fn is_empty(rows: &Overlay, meta: &Meta, ignored: Ignored) -> Result<bool, Error> {
    // A stop is no data, so an operator can stop an entity before it is restored.
    for kind in copied_kinds().filter(|kind| *kind != RowKind::Stopped) {
        let ignored_types = if has_entity_rows(Some(kind)) { ignored.types() } else { &[] };
        if has_rows_besides(rows, kind, ignored_types)? {
            return Ok(false);
        }
    }
    Ok(meta.next_timer == 0 && (meta.next_effect == 0 || !leases_and_cursors(rows)?.is_empty()))
}

/// True if the feed was set in this cluster, as far as this shard knows. Call it when the entities are settled.
pub(super) fn has_feed_settings(rows: &Overlay, feed: &AppliedFeed) -> Result<bool, Error> {
    Ok(feed.record().is_on() || !keys_of_type(rows, FEED_SETTINGS_TYPE)?.is_empty())
}

fn has_rows_besides(rows: &Overlay, kind: RowKind, entity_types: &[&str]) -> Result<bool, Error> {
    let mut skipped: Vec<_> = entity_types.iter().map(|name| keys::range_of(kind, name)).collect();
    skipped.sort_unstable();
    let mut start = kind.prefix();
    for (skipped_start, skipped_end) in &skipped {
        if !rows.scan(start, skipped_start, 1)?.is_empty() {
            return Ok(true);
        }
        start = skipped_end;
    }
    Ok(!rows.scan(start, kind.end(), 1)?.is_empty())
}

pub(super) fn leases_and_cursors(rows: &Overlay) -> Result<Vec<EntityKey>, Error> {
    Ok([keys_of_type(rows, LEASE_TYPE)?, keys_of_type(rows, CURSOR_TYPE)?].concat())
}

fn keys_of_type(rows: &Overlay, entity_type: &str) -> Result<Vec<EntityKey>, Error> {
    let (start, end) = keys::entities_of(entity_type);
    let rows = rows.scan(&start, &end, usize::MAX / 2)?;
    Ok(rows.iter().filter_map(|(key, _)| keys::parse_entity(key)).collect())
}
