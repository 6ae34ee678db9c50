//! The numbers of rows of counted lists.
//!
//! A count is stored among the rows of its entity type. So it is written, sent, dropped and rebuilt together with them.

use super::ListWriter;
use crate::{
    replica::rows::{keys, scan::Pairs},
    request::Unavailable,
};
use quorate_entity::Row;
use std::sync::Arc;

/// The sum of the latest changes of one count. All documents of a batch change the same one.
pub struct CountChange {
    entity_type: Arc<str>,
    list: &'static str,
    key: keys::Key,
    change: i64,
}

/// Values of a counted list with their numbers of rows, sorted by their bytes: those that begin with `prefix` and come
/// after `after`. A value without rows is left out. `scan` reads a range of list rows.
pub fn read_counts<E>(
    (entity_type, list): (&str, &str),
    prefix: &str,
    after: Option<&str>,
    scan: impl FnOnce(&[u8], &[u8]) -> Result<Pairs, E>,
) -> Result<Vec<(String, u64)>, E> {
    let (all, first) = (keys::count(entity_type, list, ""), keys::count(entity_type, list, prefix).into_vec());
    // No UTF-8 text contains 0xff.
    let end = [first.as_slice(), &[0xff]].concat();
    let after = after.map(|after| keys::after(&keys::count(entity_type, list, after)));
    let found = scan(&first.max(after.unwrap_or_default()), &end)?;
    let of = |key: &[u8]| String::from_utf8_lossy(&key[all.len()..]).into_owned();
    Ok(found.iter().map(|(key, count)| (of(key), parse(count))).collect())
}

impl ListWriter<'_> {
    /// Notes that a row was added (`change` is 1) or removed (-1).
    pub(super) fn count_row(&mut self, entity_type: &Arc<str>, row: &Row, change: i64) {
        if !row.is_counted() {
            return;
        }
        let key = keys::count(entity_type, row.list, &row.of);
        match &mut self.lists.unwritten.count {
            Some(count) if count.key == key => count.change += change,
            _ => {
                self.write_count();
                self.lists.unwritten.count =
                    Some(CountChange { entity_type: entity_type.clone(), list: row.list, key, change });
            }
        }
    }

    /// Call this before the overlay is read or written as a whole.
    pub fn write_count(&mut self) {
        let Some(CountChange { entity_type, list, key, change }) = self.lists.unwritten.count.take() else { return };
        match self.overlay.read(&key, parse).map(|count| count.unwrap_or(0).saturating_add_signed(change)) {
            Ok(0) => self.overlay.local().delete(key),
            Ok(count) => self.overlay.local().put(key, count.to_be_bytes()),
            Err(error) => {
                tracing::error!(%error, %entity_type, list, "cannot read the count of a list");
                self.rows_are_lost(&entity_type);
                let shard = self.overlay.group().shard();
                self.lists.unlisted.spoil(&entity_type, Unavailable::NoQuorum { shard });
            }
        }
    }
}

fn parse(count: &[u8]) -> u64 {
    count.try_into().map_or(0, u64::from_be_bytes)
}
