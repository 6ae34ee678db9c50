//! Turns pointers and entities into the changes that consumers get. The app's code runs outside of the shard's lock.

use super::{
    changes::{ChangeKind, FeedChange, FeedEvent, FeedJson},
    messages::FeedError,
};
use crate::{
    replica::{
        ShardMachine,
        applied::feed::{Current, Deleted, Pointer},
        registry::publisher::{Panicked, Publisher},
    },
    request::Unavailable,
};
use quorate_entity::EntityKey;
use quorate_storage::Error;
use std::collections::HashMap;

/// The reason why a page does not get the next change.
pub enum Stop {
    Full,
    /// The page can go on when this entity is rebuilt.
    Rebuild(EntityKey),
    Unreadable(Error),
    Refused(FeedError),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Unreadable(error)
    }
}

impl From<FeedError> for Stop {
    fn from(error: FeedError) -> Self {
        Self::Refused(error)
    }
}

pub struct Show<'a> {
    pub machine: &'a ShardMachine,
    pub now_ms: u64,
    pub has_events: bool,
    pub has_state: bool,
    /// A busy entity has many changes in a page. Clear this after reading rows: a state must not be older than they
    /// are.
    pub views: HashMap<EntityKey, Option<View>>,
}

/// An entity that exists for consumers.
#[derive(Clone)]
pub struct View {
    version: u64,
    at_ms: u64,
    /// `None` if the app's code has failed.
    json: Option<FeedJson>,
}

impl Show<'_> {
    /// An entity of a snapshot; `None` if it does not exist for consumers.
    pub fn entity(
        &self,
        publisher: &Publisher,
        key: &EntityKey,
        current: Option<Current>,
    ) -> Result<Option<FeedChange>, Stop> {
        let Some(view) = self.view(publisher, key, current)? else { return Ok(None) };
        let mut change = bare(publisher, key, ChangeKind::Snapshot, view.version, view.at_ms);
        change.events_missing = self.has_events;
        if self.has_state {
            add_state(&mut change, view);
        }
        Ok(Some(change))
    }

    pub fn change(&mut self, publisher: &Publisher, pointer: &Pointer) -> Result<FeedChange, Stop> {
        let kind = match pointer.deleted {
            Deleted::Entity => ChangeKind::Erased,
            Deleted::EarlierEvents if !publisher.compacts_history => ChangeKind::Rewritten,
            Deleted::EarlierEvents | Deleted::Nothing => ChangeKind::Updated,
        };
        let key = &pointer.key;
        let mut change = bare(publisher, key, kind, pointer.version, pointer.at_ms);
        if self.has_events {
            self.add_events(&mut change, publisher, pointer)?;
        }
        if self.has_state && kind != ChangeKind::Erased {
            if !self.views.contains_key(key) {
                let view = self.view(publisher, key, None)?;
                self.views.insert(key.clone(), view);
            }
            if let Some(Some(view)) = self.views.get(key) {
                add_state(&mut change, view.clone());
            }
        }
        Ok(change)
    }

    fn add_events(&self, change: &mut FeedChange, publisher: &Publisher, pointer: &Pointer) -> Result<(), Stop> {
        let events = self.machine.look(|state| state.events_of(pointer))?;
        change.events_missing = (events.len() as u64) < pointer.events;
        for (sequence, event) in events {
            match publisher.event(&pointer.key, &event) {
                Ok(Ok(Some((event_type, data)))) => {
                    change.events.push(FeedEvent { sequence, event_type, data: data.into() });
                }
                Ok(Ok(None)) => {}
                Ok(Err(_)) => return Err(too_new(&pointer.key)),
                Err(Panicked) => change.events_missing = true,
            }
        }
        Ok(())
    }

    fn view(&self, publisher: &Publisher, key: &EntityKey, current: Option<Current>) -> Result<Option<View>, Stop> {
        let current = match current {
            Some(current) => current,
            None => self.machine.look(|state| state.current(key))?,
        };
        let (version, at_ms, state) = match current {
            Current::Found { version, at_ms, state } => (version, at_ms, state),
            Current::Absent => return Ok(None),
            Current::TooNew => return Err(too_new(key)),
            Current::NeedsRebuild => return Err(Stop::Rebuild(key.clone())),
        };
        Ok(match state.map(|state| publisher.view(key, &state, version, self.now_ms)) {
            Some(Ok(json)) => json.map(|json| View { version, at_ms, json: Some(json.into()) }),
            Some(Err(Panicked)) | None => Some(View { version, at_ms, json: None }),
        })
    }
}

fn bare(publisher: &Publisher, key: &EntityKey, kind: ChangeKind, version: u64, at_ms: u64) -> FeedChange {
    FeedChange {
        entity_type: key.entity_type.to_string(),
        id: publisher.id(key),
        kind,
        version,
        at_ms,
        events: Vec::new(),
        events_missing: false,
        state: None,
        state_version: None,
        state_missing: false,
    }
}

fn add_state(change: &mut FeedChange, view: View) {
    (change.state_missing, change.state_version) = (view.json.is_none(), Some(view.version));
    change.state = view.json;
}

/// The consumer waits for an upgrade of the owner, and loses nothing.
fn too_new(key: &EntityKey) -> Stop {
    Stop::Refused(Unavailable::owner_too_old(key, "it cannot read one of its events").into())
}
