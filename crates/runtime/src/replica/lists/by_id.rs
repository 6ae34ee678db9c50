//! Finds the entities of a list whose source is [`ListSource::Ids`], and computes their positions.

use super::of;
use crate::{
    replica::{
        applied::EntityReader,
        registry::Registry,
        rows::{keys, wrong_row_at},
    },
    request::Unavailable,
};
use quorate_entity::{
    __private::{IdRange, ListSource},
    EntityKey, Place, Row,
};
use quorate_storage::Error;

/// Maximum number of entities in a range. A query reads all their states, and the shard applies nothing meanwhile.
pub(super) const ENTITIES_MAX: usize = 256;

/// True if a replica does not store this row, because it finds the entity by its id.
pub(super) fn is_found_by_id(registry: &Registry, key: &EntityKey, row: &Row) -> bool {
    let source = registry.entity_type(&key.entity_type).map(|known| known.list_source(row.list, &row.of));
    matches!(source, Some(ListSource::Ids(ids)) if ids.contains(&key.id))
}

/// The positions that the entities with these ids have in a list, in any order.
///
/// LIST-IS-WHOLE: the inner error says that there are too many entities, or that the rows of one are unknown.
pub(super) fn places(
    entities: EntityReader<'_>,
    entity_type: &str,
    (list, value): (&str, &str),
    ids: &IdRange,
) -> Result<Result<Vec<Place>, Unavailable>, Error> {
    let mut places = Vec::new();
    // A record is stored only at the next checkpoint, but events are stored at once.
    let (mut start, end) = keys::histories_of(entity_type, ids);
    for _ in 0..=ENTITIES_MAX {
        let Some((event, _)) = entities.overlay.scan_as_stored(&start, &end, 1)?.pop() else { return Ok(Ok(places)) };
        let (key, _) = keys::parse_history(&event).ok_or_else(|| wrong_row_at(&event, "it names no entity"))?;
        let rows = match rows_of(entities, &key)? {
            Ok(rows) => rows,
            Err(unavailable) => return Ok(Err(unavailable)),
        };
        let in_list = rows.iter().filter(|row| row.list == list && row.of == value);
        places.extend(in_list.map(|row| Place { order: row.order, id: key.id.to_string() }));
        start = keys::after(&keys::history(&key, u64::MAX));
    }
    let detail = format!(
        "the list `{list}` cannot be searched for `{value}`: more than {ENTITIES_MAX} ids in one shard begin with `{}`",
        ids.prefix
    );
    Ok(Err(Unavailable::Invalid { detail }))
}

fn rows_of(entities: EntityReader<'_>, key: &EntityKey) -> Result<Result<Vec<Row>, Unavailable>, Error> {
    entities.with_entity(key, |entity| {
        let readable = entities.registry.entity_type(&key.entity_type).zip(entity.state.as_ref());
        let rows = readable.and_then(|(known, state)| of(known, key, entity.version, state));
        Ok(rows.ok_or_else(|| Unavailable::closed(key, entity.has_unknown_event)))
    })
}
