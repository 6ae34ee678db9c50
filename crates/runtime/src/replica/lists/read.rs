//! Reads a part of a list, with the states of its entities.

use super::{ListEntry, ListPart, ListQuery, Room, Span, StoredList};
use crate::{
    replica::{
        applied::{EntityReader, EntityWriter},
        rows::overlay::Overlay,
    },
    request::{StoredState, Unavailable},
};
use quorate_entity::{EntityKey, Place, Versioned};
use quorate_storage::Error;

/// Reads the next rows of a list, with the states of their entities. The inner error says that a list would lack an entity.
pub fn read(
    entities: &mut EntityWriter<'_>,
    applied_index: u64,
    asked: &ListQuery,
    room: Room,
) -> Result<Result<ListPart, Unavailable>, Error> {
    let mut lists = Vec::new();
    for (list, of) in &asked.lists {
        match StoredList::open(entities.reader(), &asked.entity_type, (list, of))? {
            Ok(list) => lists.push(list),
            Err(unavailable) => return Ok(Err(unavailable)),
        }
    }
    intersect(entities, &lists, applied_index, asked, room).map(Ok)
}

/// Walks the first list, and looks its entities up in the others.
fn intersect(
    entities: &mut EntityWriter<'_>,
    lists: &[StoredList],
    applied_index: u64,
    asked: &ListQuery,
    room: Room,
) -> Result<ListPart, Error> {
    let Some((walked, others)) = lists.split_first() else { return Ok(ListPart::default()) };
    // Each row of a single list is an entry. One more row shows that the list goes on.
    let rows_max = if others.is_empty() { room.rows.min(asked.limit as usize + 1) } else { room.rows };
    let span = Span { orders: asked.orders, after: asked.after.as_ref() };
    let places = walked.places(entities, span, rows_max)?;
    let count = places.len();
    let (mut entries, mut bytes, mut looked_at) = (Vec::new(), 0, asked.after.clone());
    for (at, place) in places.into_iter().enumerate() {
        if is_in(entities.overlay, others, &place)? {
            let (version, state) = listed_state(entities.reader(), &asked.entity_type, &place.id)?;
            let state = StoredState { state, version, applied_index, stopped: false };
            bytes += state.bytes();
            if bytes > room.bytes && !(room.is_empty && entries.is_empty()) {
                return Ok(ListPart { entries, rest_after: looked_at });
            }
            entries.push(ListEntry { place: place.clone(), state });
        }
        looked_at = Some(place);
        if entries.len() >= asked.limit as usize && at + 1 < count {
            return Ok(ListPart { entries, rest_after: looked_at });
        }
    }
    let rest_after = looked_at.filter(|_| count == rows_max);
    Ok(ListPart { entries, rest_after })
}

fn is_in(rows: &Overlay, lists: &[StoredList], place: &Place) -> Result<bool, Error> {
    for list in lists {
        if !list.contains(rows, place)? {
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
        let state = registered.zip(entity.state.as_ref()).and_then(|(registered, state)| {
            Some(entity.marked_for_caller(&**registered, registered.save_listed(state).ok()?))
        });
        Ok((entity.version, state))
    })
}
