//! Folds an entity's history on the caller's node, if that cannot use the owner's state.

use crate::{
    request::{Consistency, Query, QueryReply, QueryRequest, Unavailable},
    routing::Router,
};
use quorate_entity::{EntityKey, Versioned, codec};
use quorate_net::__private::supervision;
use std::time::Duration;

/// Number of events that are requested at once.
const PAGE: u32 = 500;

/// The events of one entity.
pub struct History<'a> {
    pub router: &'a Router,
    pub key: &'a EntityKey,
    pub consistency: Consistency,
    /// Time limit for one page.
    pub timeout: Duration,
}

impl History<'_> {
    /// Passes the events up to `version` to `evolve`.
    pub async fn fold(
        &self,
        version: u64,
        evolve: &mut (dyn FnMut(&Versioned) -> Result<(), codec::Error> + Send),
    ) -> Result<(), Unavailable> {
        let mut after = 0;
        while after < version {
            let query = Query::History { after, limit: PAGE };
            let request = QueryRequest { key: self.key.clone(), query, consistency: self.consistency };
            let QueryReply::History(events) = self.router.query(request, self.timeout).await? else {
                return Err(Unavailable::unexpected_reply());
            };
            after = events.last().ok_or_else(Unavailable::unexpected_reply)?.sequence;
            let mut wanted = events.iter().take_while(|stored| stored.sequence <= version);
            let folded = self.guard("evolve", || wanted.try_for_each(|stored| evolve(&stored.event)))?;
            folded.map_err(|error| Unavailable::caller_too_old(self.key, error))?;
        }
        Ok(())
    }

    /// Calls the function `kind` of the entity's type.
    pub fn guard<R>(&self, kind: &'static str, code: impl FnOnce() -> R) -> Result<R, Unavailable> {
        let failed = |_| Unavailable::EntityFailed { key: self.key.to_string() };
        supervision::guard(kind, &self.key.entity_type, code).map_err(failed)
    }
}
