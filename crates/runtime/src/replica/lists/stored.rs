//! [`StoredList`]: finds the positions of a list in the stored rows, whatever its [`ListSource`] is.
//!
//! LIST-IS-WHOLE: all parts of a union are read from one state, and an entity has the same position in each part. So an
//! entity that moves between the parts is neither lost nor repeated.
//!
//! A union saves a row for each entity. The price is one scan for each of its parts.

use super::by_id;
use crate::{
    replica::{
        applied::{EntityReader, EntityWriter},
        rows::{keys, overlay::Overlay, scan::Pairs, wrong_row_at},
    },
    request::Unavailable,
};
use quorate_entity::{__private::ListSource, Place};
use quorate_storage::Error;

/// One list of one entity type.
pub struct StoredList {
    /// The key prefix of each part. Only a union has several.
    prefixes: Vec<Vec<u8>>,
    /// The positions that have no stored row, as they were when the list was opened.
    computed: Vec<Place>,
}

/// A range of positions.
#[derive(Clone, Copy)]
pub struct Span<'a> {
    /// The lowest and the highest order.
    pub orders: (u64, u64),
    /// The span has only later positions.
    pub after: Option<&'a Place>,
}

impl StoredList {
    /// The inner error says that the list would lack an entity.
    pub fn open(
        entities: EntityReader<'_>,
        entity_type: &str,
        (list, of): (&str, &str),
    ) -> Result<Result<Self, Unavailable>, Error> {
        let known = entities.registry.entity_type(entity_type);
        let source = known.map_or(ListSource::Rows, |known| known.list_source(list, of));
        let prefixes = match &source {
            ListSource::Rows | ListSource::Ids(_) => vec![keys::list(entity_type, list, of)],
            ListSource::Union { list, values } => values.iter().map(|of| keys::list(entity_type, list, of)).collect(),
        };
        let computed = match &source {
            ListSource::Ids(ids) => by_id::places(entities, entity_type, (list, of), ids)?,
            ListSource::Rows | ListSource::Union { .. } => Ok(Vec::new()),
        };
        Ok(computed.map(|computed| Self { prefixes, computed }))
    }

    /// The first `limit` positions in a span.
    pub(super) fn places(
        &self,
        entities: &mut EntityWriter<'_>,
        mut span: Span<'_>,
        limit: usize,
    ) -> Result<Vec<Place>, Error> {
        let mut places = self.computed_in(span);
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
        Ok(self.computed.contains(place))
    }

    /// The key range of a span in each part, for a caller that scans without the lock of the state.
    pub(in crate::replica) fn ranges(&self, span: Span<'_>) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.prefixes.iter().map(|prefix| span.keys(prefix)).collect()
    }

    /// The first `limit` positions in a span, given the rows of its [`Self::ranges`].
    pub(in crate::replica) fn merge(&self, parts: &[Pairs], span: Span<'_>, limit: usize) -> Result<Vec<Place>, Error> {
        let mut places = self.computed_in(span);
        for (prefix, rows) in self.prefixes.iter().zip(parts) {
            add_first(&mut places, parse(prefix, rows)?, limit);
        }
        Ok(places)
    }

    fn computed_in(&self, span: Span<'_>) -> Vec<Place> {
        self.computed.iter().filter(|place| span.contains(place)).cloned().collect()
    }
}

impl Span<'_> {
    fn contains(self, place: &Place) -> bool {
        let (lowest, highest) = self.orders;
        (lowest..=highest).contains(&place.order) && self.after.is_none_or(|after| place > after)
    }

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
