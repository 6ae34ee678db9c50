//! Reads samples of a replica's stored entities, and finds those that this build would misread.
//!
//! The samples are the first entities of each type, timers and tells in the last checkpoint, and the last changes in the
//! log after it.
//! This module writes nothing, and the replica need not be open.

use super::standing::Stored;
use crate::{
    replica::{
        applied::{EventRow, Outgoing, Timer, checkpointed_index},
        entry::{self, Item},
        registry::{Registry, partial::marked_loss, reading::StateReading},
        rows::{RowKind, decode, keys, overlay::Overlay},
    },
    replication::log_store::stored_command,
};
use quorate_entity::{Effect, EntityKey, GroupId, Versioned};
use quorate_storage::{Error, Storage};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Number of entities of each type, and of log entries, that are read in each replica.
const SAMPLES_MAX: usize = 256;
/// The same number, if only the placement is checked.
const PLACEMENT_SAMPLES_MAX: usize = 32;
/// Number of events of each type that are read, in all replicas together.
const EVENTS_MAX: usize = 20_000;
/// The same limit, in bytes.
const EVENT_BYTES_MAX: usize = 32 << 20;
/// Number of rows that are read at once.
const STEP: usize = 16;

/// The part of an entity that is misread.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Part {
    Placement,
    Event,
    State,
    /// The command of a timer or a tell.
    Command,
}

/// Collects the first misread entity for each type and part.
pub struct Sampler<'a> {
    storage: &'a Arc<dyn Storage>,
    registry: &'a Registry,
    shards: u16,
    /// The types whose events and states are read, too.
    decoded: BTreeSet<&'static str>,
    /// For each of them, the number and the size of the events that were read.
    read: BTreeMap<&'static str, (usize, usize)>,
    /// The entity and the problem, as text.
    pub found: BTreeMap<(&'static str, Part), String>,
}

impl<'a> Sampler<'a> {
    pub fn new(
        storage: &'a Arc<dyn Storage>,
        registry: &'a Registry,
        shards: u16,
        decoded: BTreeSet<&'static str>,
    ) -> Self {
        Self { storage, registry, shards, decoded, read: BTreeMap::new(), found: BTreeMap::new() }
    }

    /// Reads the entities in a replica's checkpoint. The rows of a barred replica prove nothing.
    pub fn sample_checkpoint(&mut self, group: GroupId) -> Result<(), Error> {
        let rows = Overlay::open(self.storage.clone(), group)?;
        if Stored::load(&**self.storage, group, rows.generation())?.bar.is_some() {
            return Ok(());
        }
        self.registry.entity_types().try_for_each(|known| self.sample_type(&rows, known.name()))?;
        self.sample_commands(&rows)
    }

    fn sample_commands(&mut self, rows: &Overlay) -> Result<(), Error> {
        if self.decoded.is_empty() || !self.registry.has_app_types() {
            return Ok(());
        }
        let first = |kind: RowKind| rows.scan(kind.prefix(), kind.end(), SAMPLES_MAX);
        for (_, timer) in first(RowKind::Timer)? {
            let Timer { entity, command, .. } = decode(&timer)?;
            self.check_command(&entity, &command);
        }
        for (_, outgoing) in first(RowKind::Outbox)? {
            if let Some((to, command)) = decode::<Outgoing>(&outgoing)?.delivery.tell() {
                self.check_command(to, command);
            }
        }
        Ok(())
    }

    /// Reads the changes that are in no checkpoint yet.
    pub fn sample_log(&mut self, group: GroupId) -> Result<(), Error> {
        let (entries, checkpoint) = (self.storage.group(group).entries, checkpointed_index(self.storage, group)?);
        let count = if self.decoded.is_empty() { PLACEMENT_SAMPLES_MAX } else { SAMPLES_MAX };
        for index in (entries.start.max(checkpoint + 1)..entries.end).rev().take(count) {
            let command = stored_command(&**self.storage, group, index);
            let items = command.and_then(|command| entry::unpack(&command).ok()).map(|(_, items)| items);
            for change in items.iter().flatten().flat_map(Item::changes) {
                let Some(known) = self.registry.entity_type(&change.key.entity_type) else { continue };
                self.check_placement(known.name(), &change.key, group);
                if self.decoded.contains(known.name()) {
                    self.check_events(known.name(), &change.key, &change.events);
                }
                for effect in &change.effects {
                    match effect {
                        Effect::Schedule { command, .. } => self.check_command(&change.key, command),
                        Effect::Tell { entity_type, id, command } => {
                            self.check_command(&EntityKey::unchecked(entity_type, id.as_str()), command);
                        }
                        _ => {}
                    }
                }
            }
        }
        Ok(())
    }

    fn sample_type(&mut self, rows: &Overlay, name: &'static str) -> Result<(), Error> {
        let (is_decoded, (mut start, end)) = (self.decoded.contains(name), keys::entities_of(name));
        for _ in 0..if is_decoded { SAMPLES_MAX } else { PLACEMENT_SAMPLES_MAX } / STEP {
            let records = rows.scan(&start, &end, STEP)?;
            let Some((last, _)) = records.last() else { break };
            start = [last.as_slice(), &[0]].concat();
            for (row, record) in &records {
                let Some(key) = keys::parse_entity(row) else { continue };
                self.check_placement(name, &key, rows.group());
                if is_decoded {
                    self.check_entity(rows, name, &key, record)?;
                }
            }
        }
        Ok(())
    }

    fn check_entity(
        &mut self,
        rows: &Overlay,
        name: &'static str,
        key: &EntityKey,
        record: &[u8],
    ) -> Result<(), Error> {
        let (_version, _forgotten, _at_ms, state): (u64, u64, u64, Option<Versioned>) = decode(record)?;
        let own_version = self.registry.entity_type(name).map(|known| known.state_version());
        // Its events are folded again when it is needed.
        let state = state.filter(|state| marked_loss(state).is_none());
        // A newer build has written it. The entity is refused as too new until this node is upgraded.
        if state.as_ref().map(|state| state.version) > own_version {
            return Ok(());
        }
        let (events, is_whole) = self.history(rows, name, key)?;
        self.check_events(name, key, &events);
        let reading = state.filter(|_| is_whole).map(|state| self.registry.read_state(name, &state, &events));
        // A node rebuilds a state that it cannot decode.
        let misread = reading.filter(|reading| *reading != StateReading::Undecodable);
        if let Some(problem) = misread.and_then(StateReading::problem) {
            self.note(name, Part::State, key, problem);
        }
        Ok(())
    }

    /// The first events of an entity, and whether those are all. One entity uses at most half of what may be read.
    fn history(
        &mut self,
        rows: &Overlay,
        name: &'static str,
        key: &EntityKey,
    ) -> Result<(Vec<Versioned>, bool), Error> {
        let (count, bytes) = self.read.entry(name).or_default();
        let (count_max, bytes_max) = (EVENTS_MAX.midpoint(*count), EVENT_BYTES_MAX.midpoint(*bytes));
        let (mut events, mut start) = (Vec::new(), keys::history(key, 0));
        while *count < count_max && *bytes < bytes_max {
            let records = rows.scan(&start, &keys::history(key, u64::MAX), STEP)?;
            for (row, record) in &records {
                for event in EventRow::decode(record)?.owned_events() {
                    *count += 1;
                    *bytes += event.bytes.len();
                    events.push(event);
                }
                start = keys::join(&[row, &[0]]);
            }
            if records.len() < STEP {
                return Ok((events, true));
            }
        }
        Ok((events, false))
    }

    fn check_events(&mut self, name: &'static str, key: &EntityKey, events: &[Versioned]) {
        if let Some(problem) = events.iter().find_map(|event| self.registry.misread_event(name, event)) {
            self.note(name, Part::Event, key, &problem);
        }
    }

    fn check_command(&mut self, receiver: &EntityKey, command: &Versioned) {
        let Some(known) = self.registry.entity_type(&receiver.entity_type) else { return };
        let is_checked = self.decoded.contains(known.name()) && !known.is_built_in();
        if is_checked
            && command.version <= known.versions().command
            && let Err(error) = known.check_command(command)
        {
            let problem = format!(
                "the command of a stored timer or tell cannot be read ({error}); undo the change, or raise \
                 `COMMAND_VERSION` and read version {} in `upcast_command`",
                command.version
            );
            self.note(known.name(), Part::Command, receiver, &problem);
        }
    }

    /// A `placement` that panics misplaces nothing: the requests for that id fail.
    fn check_placement(&mut self, name: &'static str, key: &EntityKey, group: GroupId) {
        if let Some(shard) = self.registry.shard_of(key, self.shards).ok().filter(|shard| *shard != group.shard()) {
            let problem = format!(
                "it is stored in shard {}, but `Entity::placement` selects shard {shard}; undo the change of `placement`",
                group.shard()
            );
            self.note(name, Part::Placement, key, &problem);
        }
    }

    fn note(&mut self, name: &'static str, part: Part, key: &EntityKey, problem: &str) {
        self.found.entry((name, part)).or_insert_with(|| format!("entity {key}: {problem}"));
    }
}
