//! The inspector: it shows the entities of any registered type as JSON, and sends them commands. It is for operators'
//! routes, and no API.
//!
//! A caller must check `Feature::Inspector` before it lists ids, refusals or pending work, and before it sends a command.

use super::{
    Resolved,
    effects::{Changed, PAGE_MAX, SetStopped, TaskStatus},
    entities::{ListIds, PENDING_MAX, PendingTell, PendingTimer, ReadPending, ReadRefusals, Refusals, StoredPending},
};
use crate::{
    admission,
    caller::{
        self, AskError, AskOptions, EntityStatus, History, OWNERS_ASKED, Page,
        entity::{answer_of, check_idempotency},
    },
    catalog::Catalog,
    replica::{
        applied::ListedId,
        registry::json::{JsonForms, variant_name},
    },
    request::{
        CausalChain, Cause, CommandReply, CommandRequest, Consistency, Idempotency, Query, QueryReply, QueryRequest,
        StoredEvent, StoredState, Unavailable,
    },
    routing::{Request, Router},
};
use futures::{StreamExt, stream};
use quorate_entity::{Entity, EntityKey, GroupId, ShardId, Versioned, codec};
use serde_json::Value;
use std::{convert::Infallible, time::Duration};

/// The inspector of one entity type.
pub struct Inspector {
    pub(crate) router: Router,
    pub(crate) timeout: Duration,
    pub(crate) entity_type: &'static str,
    pub(crate) json: JsonForms,
}

/// An event of a history.
#[derive(Debug)]
pub struct JsonEvent {
    /// The entity's version after the event.
    pub sequence: u64,
    /// The time of the decision, in milliseconds since the epoch.
    pub at_ms: u64,
    /// An error if this build cannot read the event, or if JSON cannot express it.
    pub event: Result<Value, codec::Error>,
}

/// The work that waits for an entity, or that the entity waits for.
#[derive(Debug, Default)]
pub struct Pending {
    /// Its timers, earliest first.
    pub timers: Vec<PendingTimer<Value>>,
    /// The tells from it and to it.
    pub tells: Vec<PendingTell<Value>>,
    /// Its jobs that have not ended.
    pub jobs: Vec<TaskStatus>,
    /// True if one of the lists is cut.
    pub has_more: bool,
}

impl Inspector {
    /// False for the types on which the cluster itself depends.
    pub fn takes_commands(&self) -> bool {
        self.json.takes_commands()
    }

    /// The entity's status, and its state as JSON.
    pub async fn state(&self, id: &str, consistency: Consistency) -> Result<(EntityStatus, Value), Unavailable> {
        let Self { ref router, timeout, .. } = *self;
        let registered = router.registry().entity_type(self.entity_type).expect("its type is registered");
        let key = self.key(id)?;
        let request = QueryRequest { key: key.clone(), query: Query::State, consistency };
        let QueryReply::State(stored) = router.query(request, timeout).await? else {
            return Err(Unavailable::unexpected_reply());
        };
        let state = match stored.state.as_ref().filter(|state| state.version == registered.state_version()) {
            _ if stored.version == 0 => None,
            Some(state) => Some(state.clone()),
            None => {
                let history = History { router, key: &key, consistency, timeout };
                let mut state = history.guard("default", || registered.empty())?;
                history.fold(stored.version, &mut |event| registered.evolve(&mut state, event)).await?;
                registered.save(&state).ok()
            }
        };
        let state = state.map(|state| registered.state_json(&state)).transpose();
        let mut state = state.map_err(|error| Unavailable::caller_too_old(&key, error))?.unwrap_or_default();
        let group = router.group_of(&key)?;
        if group == GroupId::CATALOG {
            Catalog::hide_hashes(&mut state);
        }
        let (owner, StoredState { version, applied_index, stopped, .. }) = (router.owner(group), stored);
        let status = EntityStatus { key, shard: group.shard(), owner, version, applied_index, stopped };
        Ok((status, state))
    }

    /// The entities whose ids follow `after`: at most `limit`, and at most 100. Shorter ids come first.
    pub async fn ids(&self, after: Option<&str>, limit: usize) -> Result<Page<ListedId>, Unavailable> {
        let limit = limit.min(PAGE_MAX);
        let ask = ListIds {
            entity_type: self.entity_type.to_owned(),
            after: after.unwrap_or_default().to_owned(),
            limit: u32::try_from(limit + 1).unwrap_or(u32::MAX),
        };
        let merge = |data: &mut Vec<ListedId>, ids: Vec<ListedId>| {
            data.extend(ids);
            data.sort_by(|a, b| a.order().cmp(&b.order()));
            data.truncate(limit + 1);
        };
        Ok(Page::first(self.ask_all(ask, merge).await?, limit))
    }

    /// The events after number `after`, oldest first: at most `limit`, and at most 100. Large events make a page shorter.
    pub async fn events(&self, id: &str, after: u64, limit: usize) -> Result<Page<JsonEvent>, Unavailable> {
        let key = self.key(id)?;
        let stored = self.history(&key, after, limit.min(PAGE_MAX)).await?;
        let has_more = match stored.last() {
            Some(last) => !self.history(&key, last.sequence, 1).await?.is_empty(),
            None => false,
        };
        let show = |StoredEvent { sequence, at_ms, event }| JsonEvent { sequence, at_ms, event: self.show(&event) };
        Ok(Page { data: stored.into_iter().map(show).collect(), has_more })
    }

    /// The reasons why commands to an entity have had no effect. It needs only the entity's own shard.
    pub async fn refusals(&self, id: &str) -> Result<Refusals, Unavailable> {
        let key = self.key(id)?;
        let Self { ref router, timeout, .. } = *self;
        let group = router.group_of(&key)?;
        router.ask_owner(Box::new(|_| router.group_of(&key).unwrap_or(group)), ReadRefusals(key.clone()), timeout).await
    }

    /// The timers, tells and jobs of an entity. It asks all shards, because each may have tells to the entity.
    pub async fn pending(&self, id: &str) -> Result<Pending, Unavailable> {
        let merge = |pending: &mut Pending, stored: StoredPending| {
            for PendingTimer { name, at_ms, command } in stored.timers {
                pending.timers.push(PendingTimer { name, at_ms, command: self.command_to(self.entity_type, command) });
            }
            for PendingTell { from, to, command } in stored.tells {
                let command = self.command_to(&to.entity_type, command);
                pending.tells.push(PendingTell { from, to, command });
            }
            pending.jobs.extend(stored.jobs);
            pending.timers.sort_by_key(|timer| timer.at_ms);
            pending.has_more |= cut(&mut pending.timers, PENDING_MAX);
            pending.has_more |= cut(&mut pending.tells, PENDING_MAX);
            pending.has_more |= cut(&mut pending.jobs, PENDING_MAX);
        };
        self.ask_all(ReadPending(self.key(id)?), merge).await
    }

    /// Sends a command in its JSON form. A rejection is returned as its text. The reply is `null` if it cannot be shown.
    pub async fn send(
        &self,
        id: &str,
        json: &[u8],
        options: AskOptions,
    ) -> Result<caller::Answer<Value>, AskError<String>> {
        if !self.takes_commands() {
            let detail = format!("`{}` is an internal type, and takes no commands from operators", self.entity_type);
            return Err(Unavailable::Invalid { detail }.into());
        }
        check_idempotency(options.idempotency.as_ref())?;
        let key = self.key(id)?;
        let command =
            self.json.parse_command(json).map_err(|error| Unavailable::Invalid { detail: error.to_string() })?;
        let Self { ref router, timeout, .. } = *self;
        let shard = router.group_of(&key)?.shard();
        let request = CommandRequest {
            idempotency: options.idempotency,
            if_version: options.if_version,
            ..CommandRequest::new(key, command, Cause::Client, CausalChain::default())
        };
        admission::add_change();
        let reply = router.command(request, options.timeout.unwrap_or(timeout)).await;
        if !matches!(reply, CommandReply::Done { .. } | CommandReply::Unknown) {
            admission::remove_change();
        }
        let read_reply = |bytes: &[u8]| Ok(self.json.reply(bytes).unwrap_or_default());
        answer_of(reply, || shard, read_reply, |bytes| Ok(self.json.reason(bytes)))
    }

    /// Stops or resumes an entity. Never fails with [`AskError::Rejected`].
    pub async fn set_stopped(
        &self,
        id: &str,
        stopped: bool,
        idempotency: Option<Idempotency>,
    ) -> Result<Resolved, AskError<Infallible>> {
        check_idempotency(idempotency.as_ref())?;
        let Self { ref router, timeout, entity_type, .. } = *self;
        let key = self.key(id)?;
        let group = router.group_of(&key)?;
        // The catalog cannot be stopped: without it the cluster could not even be repaired.
        if group == GroupId::CATALOG {
            return Err(Unavailable::UnknownType { entity_type: entity_type.to_owned() }.into());
        }
        let ask = SetStopped { key: key.clone(), stopped, idempotency };
        match router.ask_owner(Box::new(|_| router.group_of(&key).unwrap_or(group)), ask, timeout).await? {
            Changed::Done { replayed } => Ok(Resolved { replayed }),
            Changed::IdempotencyKeyReused => Err(AskError::IdempotencyKeyReused),
            Changed::NoSuchLetter => Err(Unavailable::unexpected_reply().into()),
        }
    }

    fn key(&self, id: &str) -> Result<EntityKey, Unavailable> {
        EntityKey::new(self.entity_type, id).map_err(|error| Unavailable::Invalid { detail: error.to_string() })
    }

    async fn history(&self, key: &EntityKey, after: u64, limit: usize) -> Result<Vec<StoredEvent>, Unavailable> {
        let Self { ref router, timeout, .. } = *self;
        let query = Query::History { after, limit: u32::try_from(limit).unwrap_or(u32::MAX) };
        let request = QueryRequest { key: key.clone(), query, consistency: Consistency::Linearizable };
        match router.query(request, timeout).await? {
            QueryReply::History(events) => Ok(events),
            _ => Err(Unavailable::unexpected_reply()),
        }
    }

    fn show(&self, event: &Versioned) -> Result<Value, codec::Error> {
        let event = self.json.event(event)?;
        // The catalog's events have the hashes of tokens and of secret settings.
        Ok(if self.entity_type == Catalog::TYPE { variant_name(&event).into() } else { event })
    }

    fn command_to(&self, entity_type: &str, command: Option<Versioned>) -> Option<Value> {
        self.router.registry().entity_type(entity_type)?.json().command(&command?).ok()
    }

    /// Asks the owner of each group that can have entities of the type, and merges the answers.
    async fn ask_all<T: Default, R: Request + Clone>(
        &self,
        ask: R,
        merge: impl Fn(&mut T, R::Response),
    ) -> Result<T, Unavailable> {
        let Self { ref router, timeout, .. } = *self;
        let (ask, merge) = (&ask, &merge);
        let all = |shards| async move {
            let requests: Vec<_> = if self.entity_type == Catalog::TYPE {
                vec![router.ask_group(GroupId::CATALOG, ask.clone(), timeout)]
            } else {
                (0..shards).map(|shard| router.ask_shard(ShardId(shard), ask.clone(), timeout)).collect()
            };
            let mut answers = stream::iter(requests).buffered(OWNERS_ASKED);
            let mut merged = T::default();
            while let Some(answer) = answers.next().await {
                merge(&mut merged, answer?);
            }
            Ok(merged)
        };
        router.over_all_shards(all).await
    }
}

/// Shortens a list. Returns `true` if it was longer.
fn cut<T>(list: &mut Vec<T>, limit: usize) -> bool {
    let was_longer = list.len() > limit;
    list.truncate(limit);
    was_longer
}
