//! The rows in which a parent tracks the keys that each log entry has changed.

use super::Outflow;
use crate::replica::{
    applied::EntityCache,
    rows::{encode, keys, overlay::Overlay},
};
use quorate_entity::EntityKey;
use quorate_storage::Error;

/// Maximum number of keys in one row. One log entry can delete any number of events.
const KEYS_PER_ROW: usize = 256;

/// Tracks an entity's record with its present version. Records are not written until the next checkpoint.
pub fn track_entity(rows: &mut Overlay, entities: &EntityCache, key: &EntityKey) {
    if rows.is_tracking() {
        let version = entities.get(key).map_or(0, |entity| entity.version);
        rows.track(&keys::join(&[&keys::entity(key), &version.to_be_bytes()]));
    }
}

/// Counts the record of an entity that has just changed, if it is new or erased.
pub fn count_record(rows: &mut Overlay, entities: &EntityCache, key: &EntityKey, is_new: bool) {
    if let Some(counter) = rows.row_counter_mut() {
        let exists = entities.get(key).is_some_and(|entity| entity.version > 0);
        counter.add(&keys::entity(key), i64::from(exists) - i64::from(!is_new));
    }
}

/// Tracks the changes behind the stored position, and counts the rows that are added ahead of it.
pub(super) fn track_for(rows: &mut Overlay, outflow: Option<&Outflow>) {
    rows.set_tracking(outflow.and_then(Outflow::tracked_kinds));
    if let Some((counter, outflow)) = rows.row_counter_mut().zip(outflow) {
        counter.set_ranges(outflow.position.ranges_ahead());
    }
}

/// Writes the keys that the present entry has changed.
pub fn write_tracked(rows: &mut Overlay, index: u64) -> Result<(), Error> {
    for (part, changed) in (0..).zip(rows.take_tracked().chunks(KEYS_PER_ROW)) {
        rows.replicated().put_new(keys::tracked(index, part), encode(&changed)?);
    }
    Ok(())
}
