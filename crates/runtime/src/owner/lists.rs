//! Answers list queries for the entities of one shard.

use super::ShardHost;
use crate::{
    replica::lists::{ENTRIES_MAX, ListPart, ListQuery, ListReply, Room},
    request::{Consistency, Unavailable},
};
use quorate_storage::Error;

/// Maximum size of the states in one answer, in bytes. The first entry may be larger.
const BYTES_MAX: usize = 256 << 10;
/// Maximum number of examined rows for one answer, matching or not.
const ROWS_MAX: usize = 2048;
/// Maximum number of rows examined at once. Nothing is applied meanwhile.
const ROWS_PER_LOOK: usize = 128;

impl ShardHost {
    pub async fn list(&self, asked: &ListQuery, consistency: Consistency) -> ListReply {
        if self.machine().is_restoring() {
            return ListReply::Unavailable(self.restoring());
        }
        if !self.may_answer(consistency).await {
            return ListReply::NotOwner { hint: self.not_owner() };
        }
        if self.machine().registry().entity_type(&asked.entity_type).is_none() {
            let entity_type = asked.entity_type.clone();
            return ListReply::Unavailable(Unavailable::UnknownType { entity_type });
        }
        self.walk(asked).await.map_or_else(
            |error| {
                tracing::error!(shard = %self.shard(), %error, "a list cannot be read");
                ListReply::Unavailable(Unavailable::NoQuorum { shard: self.shard() })
            },
            ListReply::Part,
        )
    }

    /// Reads a few rows at a time until the answer is full.
    async fn walk(&self, asked: &ListQuery) -> Result<ListPart, Error> {
        let mut asked = ListQuery { limit: asked.limit.clamp(1, ENTRIES_MAX), ..asked.clone() };
        let (mut whole, mut bytes) = (ListPart::default(), 0);
        for _ in 0..ROWS_MAX / ROWS_PER_LOOK {
            let room = Room { rows: ROWS_PER_LOOK, bytes: BYTES_MAX.saturating_sub(bytes), is_empty: bytes == 0 };
            let part = self.machine().look_mut(|state| state.list(&asked, room))?;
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
            tokio::task::yield_now().await;
        }
        Ok(whole)
    }
}
