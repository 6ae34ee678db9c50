//! Reads a part of a list, with the states of its entities.

use super::{ListEntry, ListPart, ListQuery, Room};
use crate::{
    replica::{
        applied::{EntityReader, EntityWriter},
        rows::{keys, overlay::Overlay},
    },
    request::StoredState,
};
use quorate_entity::{EntityKey, Place, Versioned};
use quorate_storage::Error;

/// Reads the next rows of a list, with the states of their entities.
pub fn read(
    entities: &mut EntityWriter<'_>,
    applied_index: u64,
    asked: &ListQuery,
    room: Room,
) -> Result<ListPart, Error> {
    let prefixes = asked.lists.iter().map(|(list, of)| keys::list(&asked.entity_type, list, of));
    let prefixes: Vec<_> = prefixes.collect();
    let Some((walked, others)) = prefixes.split_first() else { return Ok(ListPart::default()) };
    let (start, end) = range(walked, asked);
    let rows = entities.scan_rows(&start, &end, room.rows)?;
    let (mut entries, mut bytes, mut looked_at) = (Vec::new(), 0, asked.after.clone());
    for (at, (key, _)) in rows.iter().enumerate() {
        let Some((order, id)) = keys::parse_place(walked, key) else { continue };
        let place = Place { order, id: id.to_owned() };
        if is_in(entities.overlay, others, &place)? {
            let (version, state) = listed_state(entities.reader(), &asked.entity_type, id)?;
            let state = StoredState { state, version, applied_index, stopped: false };
            bytes += state.bytes();
            if bytes > room.bytes && !(room.is_empty && entries.is_empty()) {
                return Ok(ListPart { entries, rest_after: looked_at });
            }
            entries.push(ListEntry { place: place.clone(), state });
        }
        looked_at = Some(place);
        if entries.len() >= asked.limit as usize && at + 1 < rows.len() {
            return Ok(ListPart { entries, rest_after: looked_at });
        }
    }
    let rest_after = looked_at.filter(|_| rows.len() == room.rows);
    Ok(ListPart { entries, rest_after })
}

fn is_in(rows: &Overlay, lists: &[Vec<u8>], place: &Place) -> Result<bool, Error> {
    for list in lists {
        if rows.get(&keys::place(list, place.order, &place.id))?.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The listed part of an entity's state. Reads the cache but adds nothing to it, so that reading a long list does
/// not evict entities in use. An entity that needs a rebuild has no state.
fn listed_state(entities: EntityReader<'_>, entity_type: &str, id: &str) -> Result<(u64, Option<Versioned>), Error> {
    let damaged = |detail: String| Error::Corrupt { place: "a list".into(), detail };
    let key = EntityKey::new(entity_type, id).map_err(|e| damaged(e.to_string()))?;
    let registered = entities.registry.entity_type(entity_type);
    entities.with_entity_without_rebuild(&key, |entity| {
        match (registered, entity.state_for_callers(entities.registry)) {
            (Some(registered), Some(state)) => Ok((entity.version, registered.save_listed(state).ok())),
            _ => Ok((entity.version, None)),
        }
    })
}

/// The key range of a query: from the position to continue from, or from the lowest order, up to the highest order.
fn range(list: &[u8], asked: &ListQuery) -> (Vec<u8>, Vec<u8>) {
    let (lowest, highest) = asked.orders;
    let lowest = keys::place(list, lowest, "");
    let after = asked.after.as_ref().map(|after| [keys::place(list, after.order, &after.id), vec![0]].concat());
    // Ids are ASCII.
    let end = [keys::place(list, highest, ""), vec![0xff]].concat();
    (after.map_or(lowest.clone(), |after| after.max(lowest)), end)
}
