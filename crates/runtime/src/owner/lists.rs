//! Answers list queries for the entities of one shard.

use super::ShardHost;
use crate::{
    replica::lists::{ENTRIES_MAX, ListPart, ListQuery, ListReply, Room},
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
    /// `lists_version` is that of the caller's build, if the caller has sent it.
    pub async fn list(&self, asked: &ListQuery, consistency: Consistency, lists_version: Option<u16>) -> ListReply {
        if self.machine().is_restoring() {
            return ListReply::Unavailable(self.restoring());
        }
        if !self.may_answer(consistency).await {
            return ListReply::NotOwner { hint: self.not_owner() };
        }
        let Some(known) = self.machine().registry().entity_type(&asked.entity_type) else {
            let entity_type = asked.entity_type.clone();
            return ListReply::Unavailable(Unavailable::UnknownType { entity_type });
        };
        // LIST-IS-WHOLE: the rows of another version may lack the list, or have other entities in it.
        if let Some(theirs) = lists_version.filter(|theirs| *theirs != known.lists_version()) {
            let (all, own) = (format!("{}/*", known.name()), known.lists_version());
            let detail = format!("its lists have version {} and not {}", own.min(theirs), own.max(theirs));
            return ListReply::Unavailable(match own < theirs {
                true => Unavailable::owner_too_old(all, detail),
                false => Unavailable::caller_too_old(all, detail),
            });
        }
        self.walk_rebuilt(asked).await.map_or_else(ListReply::Unavailable, ListReply::Part)
    }

    /// Walks the list after the rebuilds that its rows wait for, and once more if its entries have waited for some.
    async fn walk_rebuilt(&self, asked: &ListQuery) -> Result<ListPart, Unavailable> {
        let outdated = self.machine().look(|state| state.rebuilds_before_lists(&asked.entity_type));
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

    /// Reads a few rows at a time until the answer is full.
    async fn walk(&self, asked: &ListQuery) -> Result<ListPart, Unavailable> {
        let unreadable = |error: Error| {
            tracing::error!(shard = %self.shard(), %error, "a list cannot be read");
            Unavailable::NoQuorum { shard: self.shard() }
        };
        let mut asked = ListQuery { limit: asked.limit.clamp(1, ENTRIES_MAX), ..asked.clone() };
        let (mut whole, mut bytes) = (ListPart::default(), 0);
        for _ in 0..ROWS_MAX / ROWS_PER_LOOK {
            let room = Room { rows: ROWS_PER_LOOK, bytes: BYTES_MAX.saturating_sub(bytes), is_empty: bytes == 0 };
            let part = self.machine().look_mut(|state| {
                let part = state.list(&asked, room).map_err(unreadable)?;
                state.unlisted.check(&asked.entity_type).map(|()| part)
            })?;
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
            quorate_net::yielding::yield_now().await;
        }
        Ok(whole)
    }
}
