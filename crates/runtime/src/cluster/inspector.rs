//! The inspector: it shows the entities of any registered type as JSON, and sends them commands. It is for operators'
//! routes, and no API.
//!
//! A caller must check `Feature::Inspector` before every method but [`Inspector::events`].

pub use crate::{
    inspection::entities::{PendingTell, PendingTimer, Refusals},
    replica::applied::{ListedId, RejectedTell},
};

use super::{
    entity_ref::check_idempotency,
    handle::Cluster,
    inspection::{OWNERS_ASKED, Page},
    types::{self, AskError, AskOptions},
};
use crate::{
    admission,
    catalog::Catalog,
    inspection::{
        effects::{PAGE_MAX, TaskStatus},
        entities::{ListIds, PENDING_MAX, ReadPending, ReadRefusals, StoredPending},
    },
    replica::registry::json::{JsonForms, variant_name},
    request::{
        CausalChain, Cause, CommandReply, CommandRequest, Consistency, Query, QueryReply, QueryRequest, StoredEvent,
        Unavailable,
    },
    routing::Request,
};
use futures::{StreamExt, stream};
use quorate_entity::{Entity, EntityKey, GroupId, ShardId, Versioned, codec};
use serde_json::Value;

/// The inspector of one entity type.
pub struct Inspector<'a> {
    cluster: &'a Cluster,
    entity_type: &'static str,
    json: JsonForms,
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

impl<'a> Inspector<'a> {
    /// The inspector of a type that this node has registered.
    pub fn of(cluster: &'a Cluster, entity_type: &str) -> Result<Self, Unavailable> {
        match cluster.node().registry().entity_type(entity_type) {
            Some(known) => Ok(Self { cluster, entity_type: known.name(), json: known.json() }),
            None => Err(Unavailable::UnknownType { entity_type: entity_type.to_owned() }),
        }
    }

    /// The inspectors of all registered types, in the order of their names.
    pub fn all(cluster: &'a Cluster) -> Vec<Self> {
        let types = cluster.node().registry().entity_types();
        let mut all: Vec<_> =
            types.map(|known| Self { cluster, entity_type: known.name(), json: known.json() }).collect();
        all.sort_by_key(|inspector| inspector.entity_type);
        all
    }

    /// The name of the type.
    pub fn entity_type(&self) -> &'static str {
        self.entity_type
    }

    /// False for the types on which the cluster itself depends.
    pub fn takes_commands(&self) -> bool {
        self.json.takes_commands()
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
        let mut data = self.ask_all(ask, merge).await?;
        let has_more = cut(&mut data, limit);
        Ok(Page { data, has_more })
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
        let (router, timeout) = self.cluster.way().await?;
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
    ) -> Result<types::Answer<Value>, AskError<String>> {
        if !self.takes_commands() {
            let detail = format!("`{}` is an internal type, and takes no commands from operators", self.entity_type);
            return Err(Unavailable::Invalid { detail }.into());
        }
        check_idempotency(options.idempotency.as_ref())?;
        let key = self.key(id)?;
        let command =
            self.json.parse_command(json).map_err(|error| Unavailable::Invalid { detail: error.to_string() })?;
        let (router, timeout) = self.cluster.way().await?;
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
        match reply {
            CommandReply::Done { reply, version, replayed, receipt } => {
                Ok(types::Answer { reply: self.json.reply(&reply).unwrap_or_default(), version, replayed, receipt })
            }
            CommandReply::Rejected(bytes) => Err(AskError::Rejected(self.json.reason(&bytes))),
            CommandReply::RejectedBefore(bytes) => Err(AskError::RejectedBefore(self.json.reason(&bytes))),
            CommandReply::IdempotencyKeyReused => Err(AskError::IdempotencyKeyReused),
            CommandReply::VersionMismatch { actual } => Err(AskError::VersionMismatch { actual }),
            CommandReply::Unavailable(why) => Err(why.into()),
            CommandReply::Unknown => Err(Unavailable::OutcomeUnknown { shard }.into()),
            CommandReply::NotOwner { .. }
            | CommandReply::TryAgain
            | CommandReply::Duplicate
            | CommandReply::PartlyRead { .. } => Err(Unavailable::NoQuorum { shard }.into()),
        }
    }

    fn key(&self, id: &str) -> Result<EntityKey, Unavailable> {
        EntityKey::new(self.entity_type, id).map_err(|error| Unavailable::Invalid { detail: error.to_string() })
    }

    async fn history(&self, key: &EntityKey, after: u64, limit: usize) -> Result<Vec<StoredEvent>, Unavailable> {
        let (router, timeout) = self.cluster.way().await?;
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
        self.cluster.node().registry().entity_type(entity_type)?.json().command(&command?).ok()
    }

    /// Asks the owner of each group that can have entities of the type, and merges the answers.
    async fn ask_all<T: Default, R: Request + Clone>(
        &self,
        ask: R,
        merge: impl Fn(&mut T, R::Response),
    ) -> Result<T, Unavailable> {
        let (router, timeout) = self.cluster.way().await?;
        let (router, ask, merge) = (&router, &ask, &merge);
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
