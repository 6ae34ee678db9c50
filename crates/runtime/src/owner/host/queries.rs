//! Answers queries for the state and the history of an entity.

use super::ShardHost;
use crate::{
    replica::transfer::moving::Access,
    replication::{Confirmation, Machine as _},
    request::{Consistency, HISTORY_EVENTS_MAX, Query, QueryReply, QueryRequest, Unavailable},
};
use quorate_entity::EntityKey;
use std::time::Duration;

/// The end of a wait for an entity.
#[derive(PartialEq)]
enum Waited {
    Erased,
    Otherwise,
}

impl ShardHost {
    /// True if this replica may answer local reads: it is neither barred, nor still empty and being filled.
    pub fn has_rows_to_show(&self) -> bool {
        self.machine().progress().borrow().1 > 0
            && !self.machine().is_barred()
            && self.machine().access() != Access::Filling
    }

    pub async fn query(&self, request: QueryRequest, confirmation: Option<Confirmation>) -> QueryReply {
        if self.machine().is_restoring() {
            return QueryReply::Unavailable(self.restoring());
        }
        let may_answer = match request.query {
            // The caller asks for a later version, not for the latest.
            Query::Changed { .. } | Query::NewEvents { .. } => {
                self.leadership().is_me && self.owner_with_quorum().is_some()
            }
            _ => self.may_answer(request.consistency, confirmation).await,
        };
        if !may_answer {
            return QueryReply::NotOwner { hint: self.not_owner() };
        }
        if let Query::Changed { after, timeout_ms } | Query::NewEvents { after, timeout_ms, .. } = request.query
            && self.until_changed(&request.key, after, timeout_ms).await == Waited::Erased
            && self.has_present_rows()
        {
            return QueryReply::Erased;
        }
        let answer = match request.query {
            Query::State | Query::Changed { .. } => self.state(&request.key).await,
            Query::History { after, limit } | Query::NewEvents { after, limit, .. } => {
                self.history(&request.key, after, limit)
            }
        };
        if self.machine().is_barred() {
            return QueryReply::NotOwner { hint: self.not_owner() };
        }
        // A restore may have begun during the read.
        if self.machine().is_restoring() {
            return QueryReply::Unavailable(self.restoring());
        }
        answer.unwrap_or_else(|error| {
            tracing::error!(shard = %self.shard(), %error, "a query failed");
            QueryReply::Unavailable(Unavailable::NoQuorum { shard: self.shard() })
        })
    }

    /// True if this replica may answer a query. `confirmation` is that of the node that has forwarded it.
    pub(super) async fn may_answer(&self, consistency: Consistency, confirmation: Option<Confirmation>) -> bool {
        match consistency {
            Consistency::Local => self.has_rows_to_show(),
            Consistency::Linearizable => self.leading_with(confirmation).await.is_ok(),
        }
    }

    async fn state(&self, key: &EntityKey) -> Result<QueryReply, quorate_storage::Error> {
        match self.rebuilt(std::slice::from_ref(key)).await {
            Ok(()) => self.machine().read(key).map(QueryReply::State),
            Err(waiting) => Ok(QueryReply::Unavailable(waiting)),
        }
    }

    fn history(&self, key: &EntityKey, after: u64, limit: u32) -> Result<QueryReply, quorate_storage::Error> {
        self.machine().history(key, after, HISTORY_EVENTS_MAX.min(limit as usize)).map(QueryReply::History)
    }

    /// Waits until the entity's version is above `after`, but no longer than `timeout_ms`. Ends early if the entity is
    /// deleted, or if this node loses the shard: the caller then asks the new owner.
    async fn until_changed(&self, key: &EntityKey, after: u64, timeout_ms: u64) -> Waited {
        let deadline = tokio::time::Instant::now() + Duration::from_millis(timeout_ms);
        let mut leadership = self.group().leadership();
        let mut seen = 0;
        loop {
            // Start to watch before checking the version, so that no change between the two is missed.
            let watch = self.machine().watch(key);
            // If the version cannot be read, the caller's own read reports the error.
            match self.machine().version(key) {
                Ok(version) if version < seen => return Waited::Erased,
                Ok(version) if version <= after => seen = version,
                _ => break,
            }
            tokio::select! {
                () = watch.changed() => {}
                _ = leadership.wait_for(|now| !now.is_me) => break,
                () = self.machine().until_access_differs(Access::Open) => break,
                () = tokio::time::sleep_until(deadline) => break,
            }
        }
        Waited::Otherwise
    }

    /// Waits until the states of these entities are there. Gives up shortly before the caller of a read does.
    pub(super) async fn rebuilt(&self, keys: &[EntityKey]) -> Result<(), Unavailable> {
        let pending: Vec<_> = keys.iter().filter(|key| self.machine().needs_rebuild(key)).collect();
        let deadline = tokio::time::Instant::now() + self.setup.options.command_timeout * 4 / 5;
        for key in pending {
            let waited = tokio::time::timeout_at(deadline, self.machine().rebuilt(key)).await;
            waited.map_err(|_| Unavailable::Overloaded { limit: format!("the wait for the rebuild of {key}") })?;
        }
        Ok(())
    }
}
