//! Answers list queries for the entities of one shard.

use super::ShardHost;
use crate::{
    replica::lists::{ENTRIES_MAX, ListPart, ListQuery, ListReply, Room},
    replication::Confirmation,
    request::{Consistency, Unavailable},
};
use quorate_entity::EntityKey;
use quorate_storage::Error;

/// Maximum size of the states in one answer, in bytes. The first entry may be larger.
const BYTES_MAX: usize = 256 << 10;
/// Maximum number of examined rows for one answer, matching or not.
const ROWS_MAX: usize = 2048;
/// Maximum number of rows examined at once. Nothing is applied meanwhile.
const ROWS_PER_LOOK: usize = 128;

impl ShardHost {
    /// `lists_version` is the caller's `LIST_QUERY_VERSION`.
    pub async fn list(
        &self,
        asked: &ListQuery,
        consistency: Consistency,
        lists_version: u16,
        confirmation: Option<Confirmation>,
    ) -> ListReply {
        if self.machine().is_restoring() {
            return ListReply::Unavailable(self.restoring());
        }
        if !self.may_answer(consistency, confirmation).await {
            return ListReply::NotOwner { hint: self.not_owner() };
        }
        let Some(known) = self.machine().registry().entity_type(&asked.entity_type) else {
            let entity_type = asked.entity_type.clone();
            return ListReply::Unavailable(Unavailable::UnknownType { entity_type });
        };
        // LIST-IS-WHOLE: the rows of another version may lack the list, or have other entities in it.
        if lists_version != known.list_query_version() {
            let (all, own) = (format!("{}/*", known.name()), known.list_query_version());
            let detail =
                format!("its lists have version {} and not {}", own.min(lists_version), own.max(lists_version));
            return ListReply::Unavailable(match own < lists_version {
                true => Unavailable::owner_too_old(all, detail),
                false => Unavailable::caller_too_old(all, detail),
            });
        }
        let part = self.walk_rebuilt(asked).await;
        // A restore may have begun during the walk.
        if self.machine().is_restoring() {
            return ListReply::Unavailable(self.restoring());
        }
        part.map_or_else(ListReply::Unavailable, ListReply::Part)
    }

    /// Walks the list after the rebuilds that its rows wait for, and once more if its entries have waited for some.
    async fn walk_rebuilt(&self, asked: &ListQuery) -> Result<ListPart, Unavailable> {
        let outdated = self.machine().look(|state| state.entities.rebuilds_before_lists(&asked.entity_type));
        self.rebuilt(&outdated).await?;
        let part = self.walk(asked).await?;
        let without_state: Vec<EntityKey> = part
            .entries
            .iter()
            .filter(|entry| entry.state.state.is_none())
            .filter_map(|entry| EntityKey::new(asked.entity_type.as_str(), entry.place.id.as_str()).ok())
            .collect();
        if without_state.is_empty() {
            return Ok(part);
        }
        self.rebuilt(&without_state).await?;
        self.walk(asked).await
    }

    async fn walk(&self, asked: &ListQuery) -> Result<ListPart, Unavailable> {
        let unreadable = |error: Error| {
            tracing::error!(shard = %self.shard(), %error, "a list cannot be read");
            Unavailable::NoQuorum { shard: self.shard() }
        };
        let look = |asked: &ListQuery, room: Room| {
            self.machine().look_mut(|state| {
                let part = state.list(asked, room).map_err(unreadable)??;
                state.lists.unlisted.check(&asked.entity_type).map(|()| part)
            })
        };
        collect(asked, look).await
    }
}

/// Reads a few rows at a time until the answer is full.
///
/// A look reads the first list, and searches the others. The lists take turns at being the first. So the walk advances
/// at the pace of the sparsest list, and ends with the shortest one.
async fn collect(
    asked: &ListQuery,
    mut look: impl FnMut(&ListQuery, Room) -> Result<ListPart, Unavailable>,
) -> Result<ListPart, Unavailable> {
    let mut asked = ListQuery { limit: asked.limit.clamp(1, ENTRIES_MAX), ..asked.clone() };
    let (mut whole, mut bytes) = (ListPart::default(), 0);
    for _ in 0..ROWS_MAX / ROWS_PER_LOOK {
        let room = Room { rows: ROWS_PER_LOOK, bytes: BYTES_MAX.saturating_sub(bytes), is_empty: bytes == 0 };
        let part = look(&asked, room)?;
        bytes += part.entries.iter().map(|entry| entry.state.bytes()).sum::<usize>();
        let found = part.entries.len();
        whole.entries.extend(part.entries);
        let is_full = found == asked.limit as usize || part.rest_after == asked.after;
        asked.limit -= found as u32;
        whole.rest_after.clone_from(&part.rest_after);
        asked.after = part.rest_after;
        if is_full || asked.after.is_none() {
            break;
        }
        asked.lists.rotate_left(1);
        quorate_net::yielding::yield_now().await;
    }
    Ok(whole)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{replica::lists::ListEntry, request::StoredState};
    use quorate_entity::Place;

    const ENTITIES: u64 = 100_000;

    /// The list with the name N has the multiples of N.
    fn look(asked: &ListQuery, room: Room) -> ListPart {
        let steps: Vec<u64> = asked.lists.iter().map(|(list, _)| list.parse().expect("a number")).collect();
        let after = asked.after.as_ref().map_or(0, |after| after.order);
        let rows: Vec<u64> = (after / steps[0] + 1..=ENTITIES / steps[0]).take(room.rows).collect();
        let place = |row: &u64| Place { order: row * steps[0], id: String::new() };
        let state = StoredState { state: None, version: 1, applied_index: 0, stopped: false };
        let matching = rows.iter().map(place).filter(|place| steps.iter().all(|step| place.order % step == 0));
        let entries = matching.map(|place| ListEntry { place, state: state.clone() }).collect();
        ListPart { entries, rest_after: rows.get(room.rows - 1).map(place) }
    }

    /// The orders that are in all these lists, and the number of looks that have found them.
    async fn intersect(steps: &[u64]) -> (Vec<u64>, usize) {
        let lists = steps.iter().map(|step| (step.to_string(), String::new())).collect();
        let mut asked =
            ListQuery { entity_type: String::new(), lists, orders: (0, u64::MAX), after: None, limit: ENTRIES_MAX };
        let mut found = Vec::new();
        let mut looks = 0;
        loop {
            let counted = |asked: &ListQuery, room: Room| {
                looks += 1;
                Ok(look(asked, room))
            };
            let part = collect(&asked, counted).await.expect("readable");
            found.extend(part.entries.iter().map(|entry| entry.place.order));
            asked.after = part.rest_after;
            if asked.after.is_none() {
                return (found, looks);
            }
        }
    }

    #[tokio::test]
    async fn intersection_costs_as_much_as_its_shortest_list_in_any_position() {
        for steps in [[1, 2, 30_000], [1, 30_000, 2], [30_000, 1, 2]] {
            let (found, looks) = intersect(&steps).await;
            assert_eq!(found, [30_000, 60_000, 90_000]);
            assert!(looks <= 3, "{steps:?} takes {looks} looks");
        }
    }

    #[tokio::test]
    async fn intersection_of_long_lists_misses_and_repeats_nothing() {
        let (found, _) = intersect(&[7, 11, 13]).await;
        assert_eq!(found, (1001..=ENTITIES).step_by(1001).collect::<Vec<_>>());
    }
}
