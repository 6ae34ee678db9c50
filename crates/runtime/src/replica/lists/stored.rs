//! [`StoredList`]: finds the positions of a list in the stored rows, whatever its [`ListSource`] is.
//!
//! LIST-IS-WHOLE: all parts of a union are read from one state, and an entity has the same position in each part. So an
//! entity that moves between the parts is neither lost nor repeated.

use crate::replica::{
    applied::EntityWriter,
    registry::Registry,
    rows::{keys, overlay::Overlay, scan::Pairs, wrong_row_at},
};
use quorate_entity::{__private::ListSource, Place};
use quorate_storage::Error;

/// One list of one entity type.
pub struct StoredList<'a> {
    pub entity_type: &'a str,
    /// The key prefix of each part. Only a union has several.
    prefixes: Vec<Vec<u8>>,
}

/// A range of positions.
#[derive(Clone, Copy)]
pub struct Span<'a> {
    /// The lowest and the highest order.
    pub orders: (u64, u64),
    /// The span has only later positions.
    pub after: Option<&'a Place>,
}

impl<'a> StoredList<'a> {
    pub fn new(registry: &Registry, entity_type: &'a str, list: &str, of: &str) -> Self {
        let source = registry.entity_type(entity_type).map_or(ListSource::Rows, |known| known.list_source(list, of));
        let prefixes = match source {
            ListSource::Rows => vec![keys::list(entity_type, list, of)],
            ListSource::Union { list, values } => values.iter().map(|of| keys::list(entity_type, list, of)).collect(),
        };
        Self { entity_type, prefixes }
    }

    /// The first `limit` positions in a span.
    pub(super) fn places(
        &self,
        entities: &mut EntityWriter<'_>,
        mut span: Span<'_>,
        limit: usize,
    ) -> Result<Vec<Place>, Error> {
        let mut places = Vec::new();
        for prefix in &self.prefixes {
            let (start, end) = span.keys(prefix);
            add_first(&mut places, parse(prefix, &entities.scan_rows(&start, &end, limit)?)?, limit);
            // The other parts need not be read beyond a full result.
            if places.len() == limit
                && let Some(last) = places.last()
            {
                span.orders.1 = last.order;
            }
        }
        Ok(places)
    }

    pub(super) fn contains(&self, rows: &Overlay, place: &Place) -> Result<bool, Error> {
        for prefix in &self.prefixes {
            if rows.get(&keys::place(prefix, place.order, &place.id))?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The key range of a span in each part, for a caller that scans without the lock of the state.
    pub(in crate::replica) fn ranges(&self, span: Span<'_>) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.prefixes.iter().map(|prefix| span.keys(prefix)).collect()
    }

    /// The first `limit` positions among the rows of [`Self::ranges`].
    pub(in crate::replica) fn merge(&self, parts: &[Pairs], limit: usize) -> Result<Vec<Place>, Error> {
        let mut places = Vec::new();
        for (prefix, rows) in self.prefixes.iter().zip(parts) {
            add_first(&mut places, parse(prefix, rows)?, limit);
        }
        Ok(places)
    }
}

impl Span<'_> {
    /// Its key range in the list with this prefix.
    fn keys(self, prefix: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let (lowest, highest) = self.orders;
        let mut start = keys::place(prefix, lowest, "");
        if let Some(after) = self.after {
            start = start.max(keys::after(&keys::place(prefix, after.order, &after.id)));
        }
        // Ids are ASCII.
        (start, [keys::place(prefix, highest, ""), vec![0xff]].concat())
    }
}

fn parse(prefix: &[u8], rows: &Pairs) -> Result<Vec<Place>, Error> {
    let place = |key: &[u8]| {
        let (order, id) = keys::parse_place(prefix, key).ok_or_else(|| wrong_row_at(key, "it names no entity"))?;
        Ok(Place { order, id: id.to_owned() })
    };
    rows.iter().map(|(key, _)| place(key)).collect()
}

/// Adds positions, and keeps the first `limit` of all.
fn add_first(places: &mut Vec<Place>, added: Vec<Place>, limit: usize) {
    places.extend(added);
    places.sort();
    places.dedup();
    places.truncate(limit);
}

#[cfg(test)]
mod tests;
