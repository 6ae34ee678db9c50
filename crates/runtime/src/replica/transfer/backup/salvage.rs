//! Reads the replica of a stopped node: its checkpoint, and all of the log behind it.
//!
//! A replica does not store which entries are committed. So every entry is applied: any of them may have been
//! acknowledged.

mod delivered;

use super::TypeVersions;
use crate::{
    replica::{
        ShardMachine,
        applied::{AppliedState, EventRow, Outgoing, Timer},
        integrity::standing::Stored,
        rows::{RowKind, decode, keys},
    },
    replication::{CommittedEntry, Machine as _, types},
};
use bytes::Bytes;
pub use delivered::delivered_tells;
use quorate_entity::{EntityKey, GroupId, NodeId, Versioned};
use quorate_storage::{Error, Storage};
use std::{collections::BTreeMap, io, ops::Range, sync::Arc};

/// Number of log entries that are read at once.
const ENTRIES_PER_READ: u64 = 64;
/// Number of rows that are read at once.
const ROWS_PER_READ: usize = 256;

/// A replica with all of its log applied, in memory.
pub struct Replayed {
    pub machine: ShardMachine,
    /// The entries of the log that the state contains.
    pub log: Range<u64>,
    /// Number of entries that were not in the checkpoint.
    pub replayed: u64,
}

/// Facts about the rows of a shard.
#[derive(Default)]
pub struct Survey {
    /// The time of the latest event, in milliseconds since the epoch.
    pub last_change_ms: Option<u64>,
    /// By source, the highest number of an effect that is known to have been sent.
    pub received: BTreeMap<GroupId, u64>,
}

impl Replayed {
    pub fn open(storage: &Arc<dyn Storage>, group: GroupId) -> Result<Self, Error> {
        // A backup has no states, so no entity type is needed, and no code of an app runs.
        let machine = ShardMachine::open(group, storage.clone(), Arc::default(), 0)?;
        let (checkpoint, log) = (machine.position(), storage.group(group).entries);
        let next = checkpoint.map_or(0, |checkpoint| checkpoint.index + 1);
        // A crash just after a snapshot was installed leaves a log that ends before it, or belongs to another term.
        let last = storage.entries(group, next.saturating_sub(1)..next)?;
        let is_replaced = last.first().zip(checkpoint).is_some_and(|(entry, checkpoint)| entry.term != checkpoint.term);
        if log.is_empty() || log.end < next || is_replaced {
            return Ok(Self { machine, log: 0..0, replayed: 0 });
        }
        if log.start > next {
            return Err(corrupt(group, &format!("it lacks the entries {next}..{}", log.start)));
        }
        for_each_entry(&**storage, group, next..log.end, |entry| machine.apply(vec![entry]).map(drop))?;
        if let Some(bar) = machine.standing(|standing| standing.stored.bar.clone()) {
            return Err(corrupt(group, &bar.reason));
        }
        Ok(Self { machine, replayed: log.end - next, log })
    }

    /// True if the node had barred this replica.
    pub fn was_barred(&self) -> Result<bool, Error> {
        let storage = self.machine.look(|state| state.overlay.storage().clone());
        Ok(Stored::load(&*storage, self.machine.group(), self.machine.generation())?.bar.is_some())
    }

    /// True if the node votes in the shard's group at the end of its log.
    pub fn is_voter(&self, node: NodeId) -> Result<bool, Error> {
        let progress = types::progress(&self.machine.applied());
        let (_, voters) = progress.map_err(|error| corrupt(self.machine.group(), &error.to_string()))?;
        Ok(voters.membership().voter_ids().any(|voter| voter == node.0))
    }
}

impl Survey {
    /// Reads a shard's rows, and adds the versions of its events and of its waiting commands to `types`.
    pub fn of(state: &mut AppliedState, types: &mut BTreeMap<String, TypeVersions>) -> Result<Self, Error> {
        let mut survey = Self::default();
        for_each_row(state, RowKind::Event, |key, value| {
            let EventRow { at_ms, events } = EventRow::decode(value)?;
            survey.last_change_ms = survey.last_change_ms.max(Some(at_ms));
            if let Some((entity, _)) = keys::split_entity(RowKind::Event, key) {
                let versions = versions_of(types, &entity);
                versions.event = events.iter().map(|event| event.version).fold(versions.event, u16::max);
            }
            Ok(())
        })?;
        let mut add_command = |to: &EntityKey, command: &Versioned| {
            let versions = versions_of(types, to);
            versions.command = versions.command.max(command.version);
        };
        for_each_row(state, RowKind::Timer, |_, value| {
            decode(value).map(|timer: Timer| add_command(&timer.entity, &timer.command))
        })?;
        for Outgoing { delivery, .. } in state.outbox.values() {
            if let Some((to, command)) = delivery.tell() {
                add_command(to, command);
            }
        }
        state.received.write(&mut state.overlay);
        for_each_row(state, RowKind::Received, |key, value| {
            if let Some((source, number)) = keys::parse_received(key) {
                let number = if number == 0 { decode::<u64>(value)?.saturating_sub(1) } else { number };
                let highest = survey.received.entry(source).or_default();
                *highest = number.max(*highest);
            }
            Ok(())
        })?;
        Ok(survey)
    }
}

fn versions_of<'a>(types: &'a mut BTreeMap<String, TypeVersions>, entity: &EntityKey) -> &'a mut TypeVersions {
    types.entry(entity.entity_type.to_string()).or_insert(TypeVersions { event: 0, command: 0 })
}

fn for_each_row(
    state: &AppliedState,
    kind: RowKind,
    mut visit: impl FnMut(&[u8], &Bytes) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut start = kind.prefix().to_vec();
    loop {
        let rows = state.overlay.scan(&start, kind.end(), ROWS_PER_READ)?;
        let Some((last, _)) = rows.last() else { return Ok(()) };
        start = [last.as_slice(), &[0]].concat();
        rows.iter().try_for_each(|(key, value)| visit(key, value))?;
    }
}

fn for_each_entry(
    storage: &dyn Storage,
    group: GroupId,
    range: Range<u64>,
    mut visit: impl FnMut(CommittedEntry) -> Result<(), Error>,
) -> Result<(), Error> {
    for start in range.clone().step_by(ENTRIES_PER_READ as usize) {
        for record in storage.entries(group, start..range.end.min(start + ENTRIES_PER_READ))? {
            let entry: io::Result<_> = types::from_record(record).and_then(types::committed);
            visit(entry.map_err(|error| corrupt(group, &error.to_string()))?)?;
        }
    }
    Ok(())
}

fn corrupt(group: GroupId, detail: &str) -> Error {
    Error::Corrupt { place: format!("the log of group {}", group.0), detail: detail.to_owned() }
}
