//! Reads the rows that a parent sends: it scans all of them, and follows the keys that it has tracked.
//!
//! The two take turns, so a changed row is read while it is still cached. It is left to the scan if that has yet to
//! reach it. Its deletion is sent nevertheless, because a former owner may have scanned further than it has stored.
//!
//! The keys of a range are tracked only once the stored position has reached that range, and the scan waits for that.
//!
//! The scan reads a pin, without the lock of the applied state, because it may pass any number of deleted rows. A pin
//! serves for one turn in one range, so it is never older than a tracked key that was left to the scan.
//!
//! An entity's record follows the events that it counts, because a child folds those if it cannot use the record's state.

use super::{Outflow, Row};
use crate::replica::{
    applied::{
        AppliedState, Outgoing,
        dead_letters::{self, DeadLetter},
        without_state,
    },
    rows::{InMove, RowKind, decode, encode, keys, overlay::Overlay, wrong_row},
    transfer::backup::Pairs,
};
use bytes::Bytes;
use quorate_entity::EntityKey;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::LazyLock,
};

/// The kinds of the scan, in its order.
static SCANNED: LazyLock<Vec<RowKind>> = LazyLock::new(|| {
    let mut scanned = Vec::new();
    for kind in RowKind::ALL {
        if let InMove::Scanned(place) = kind.in_move() {
            scanned.push((place, *kind));
        }
    }
    scanned.sort_by_key(|(place, _)| *place);
    scanned.into_iter().map(|(_, kind)| kind).collect()
});
/// The first bytes of those kinds, but for the first one. The definitions of indexes and the records are always tracked.
static TRACKED: LazyLock<Vec<u8>> = LazyLock::new(|| SCANNED[1..].iter().map(|kind| kind.prefix()[0]).collect());
/// Maximum number of rows in one step. The shard applies nothing during a step of the tracked keys.
const STEP_ROWS: usize = 128;
/// The size of the rows that one step aims at, in bytes.
const STEP_BYTES: usize = 128 << 10;
/// A larger record goes without its state, so that it fits into a log entry.
const RECORD_BYTES_MAX: usize = 512 << 10;

/// A place in a parent's rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The next key of the scan. It is in none of [`SCANNED`] after the scan.
    scan: Vec<u8>,
    /// Number of rows that the scan has found.
    pub rows: u64,
    /// The key of the next row with tracked keys.
    pub(super) tracked: Vec<u8>,
}

/// The children that get a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Receiver {
    ShardOf(EntityKey),
    /// The child that has the parent's number.
    First,
    All,
}

pub struct Reader {
    /// All rows before it have been returned.
    position: Position,
    /// Exists while it is the scan's turn.
    pinned: Option<Overlay>,
    /// The tracked keys that have not been returned yet.
    page: Option<Page>,
    /// Number of rows for the next step of the scan. It follows their size.
    step_rows: usize,
}

/// The keys of some log entries.
#[derive(Default)]
struct Page {
    keys: BTreeSet<Vec<u8>>,
    /// The version of each entity after the last of these entries.
    records: BTreeMap<EntityKey, u64>,
    end: Vec<u8>,
    is_last: bool,
}

impl Default for Position {
    fn default() -> Self {
        Self { scan: SCANNED[0].prefix().to_vec(), rows: 0, tracked: RowKind::TrackedKeys.prefix().to_vec() }
    }
}

impl Position {
    /// True if the scan has ended.
    pub fn is_catching_up(&self) -> bool {
        range_of(&self.scan).is_none()
    }

    /// The first bytes of the keys in the ranges that the scan has reached.
    pub(super) fn tracked_kinds(&self) -> &'static [u8] {
        &TRACKED[..range_of(&self.scan).unwrap_or(TRACKED.len())]
    }

    /// The keys that the scan has yet to reach, with those of the records.
    pub(super) fn ranges_ahead(&self) -> Vec<Range<Vec<u8>>> {
        let mut ranges = Vec::new();
        for kind in &SCANNED[range_of(&self.scan).unwrap_or(SCANNED.len())..] {
            let start = if kind.has(&self.scan) { &self.scan } else { kind.prefix() };
            ranges.push(start.to_vec()..kind.end().to_vec());
            if *kind == RowKind::Event {
                ranges.push(record_key(start)..RowKind::Entity.end().to_vec());
            }
        }
        ranges
    }

    /// True if the scan has yet to reach this key.
    fn will_scan(&self, key: &[u8]) -> bool {
        range_of(&self.scan).zip(range_of(key)).is_some_and(|(at, range)| (at, self.scan.as_slice()) <= (range, key))
    }
}

impl Receiver {
    pub fn of((key, value): &Row) -> Result<Self, Error> {
        let entity = match (RowKind::of(key), value) {
            (
                Some(
                    kind @ (RowKind::Entity | RowKind::Event | RowKind::Answer | RowKind::TimerName | RowKind::Stopped),
                ),
                _,
            ) => keys::split_entity(kind, key).map(|(of, _)| of),
            (Some(RowKind::AnswerExpiry), _) => keys::parse_answer_expiry(key)
                .and_then(|(_, answer)| keys::split_entity(RowKind::Answer, &answer).map(|(of, _)| of)),
            (Some(RowKind::Outbox), Some(value)) => Some(decode::<Outgoing>(value)?.from),
            (Some(RowKind::DeadLetter), Some(value)) => Some(decode::<DeadLetter>(value)?.outgoing.from),
            // The key of an effect that is gone does not tell its sender.
            (Some(RowKind::Outbox | RowKind::DeadLetter), None) => return Ok(Self::All),
            (Some(RowKind::IndexScope | RowKind::ErasedVersions | RowKind::Received | RowKind::Inheritance), _) => {
                return Ok(Self::All);
            }
            _ => None,
        };
        Ok(match entity.ok_or_else(|| unreadable(key))? {
            // A request that is repeated has the letter's old id.
            answers if &*answers.entity_type == dead_letters::KEY_TYPE => Self::First,
            entity => Self::ShardOf(entity),
        })
    }
}

impl Reader {
    pub fn from(position: Position) -> Self {
        Self { position, pinned: None, page: None, step_rows: 4 }
    }

    pub fn position(&self) -> &Position {
        &self.position
    }

    /// True if the scan cannot go on until its position is stored.
    pub fn waits(&self, state: &AppliedState) -> bool {
        let stored = state.moving.outflow.as_ref().and_then(Outflow::tracked_kinds).unwrap_or_default();
        stored.len() < self.position.tracked_kinds().len()
    }

    /// Begins a turn of the scan, unless that has ended or [waits](Reader::waits). Call it after the last tracked key.
    pub fn begin_scan(&mut self, state: &mut AppliedState) -> Result<(), Error> {
        if !self.position.is_catching_up() && !self.waits(state) {
            // This writes the records of the entities that have changed.
            state.settle()?;
            self.pinned = Some(state.overlay.pin());
        }
        Ok(())
    }

    pub fn is_scanning(&self) -> bool {
        self.pinned.is_some()
    }

    /// Ends the scan's turn, and frees the files of its pin.
    pub fn end_scan(&mut self) {
        self.pinned = None;
    }

    /// Adds the next rows of the scan, if it is its turn. The turn ends with a range.
    pub fn scan(&mut self, rows: &mut Vec<Row>) -> Result<(), Error> {
        let Some((pinned, range)) = self.pinned.as_ref().zip(range_of(&self.position.scan)) else { return Ok(()) };
        let (from, before) = (&self.position.scan, rows.len());
        let mut found = pinned.scan(from, SCANNED[range].end(), self.step_rows)?;
        let mut next = found.last().map(|(last, _)| keys::after(last));
        let mut records = Vec::new();
        if SCANNED[range] == RowKind::Event {
            // The history of the last entity may go on.
            let end = next.as_deref().map_or(RowKind::Entity.end().to_vec(), record_key);
            records = pinned.scan(&record_key(from), &end, self.step_rows + 1)?;
            // Any number of entities may have deleted all their events.
            if records.len() > self.step_rows
                && let Some((key, _)) = records.pop()
            {
                let history = keys::history(&keys::parse_entity(&key).ok_or_else(|| unreadable(&key))?, 0).into_vec();
                found.retain(|(event, _)| *event < history);
                next = Some(history);
            }
        }
        for (key, value) in found {
            rows.push(portable(pinned, key, Some(value))?);
        }
        for (key, record) in records {
            rows.push(record_row(key, Some(record))?);
        }
        let bytes: usize = rows[before..].iter().map(size).sum();
        self.step_rows = (self.step_rows * STEP_BYTES / bytes.max(1)).clamp(1, STEP_ROWS.min(self.step_rows * 4));
        self.position.rows += (rows.len() - before) as u64;
        if next.is_none() {
            self.end_scan();
        }
        let next_range = SCANNED.get(range + 1).map_or(keys::END, |kind| kind.prefix());
        self.position.scan = next.unwrap_or_else(|| next_range.to_vec());
        Ok(())
    }

    /// Adds the rows of the next tracked keys. Returns `true` after the last one.
    pub fn follow(&mut self, state: &AppliedState, rows: &mut Vec<Row>) -> Result<bool, Error> {
        self.end_scan();
        let mut page = match self.page.take() {
            Some(page) => page,
            None => Page::of(
                state.overlay.scan(&self.position.tracked, RowKind::TrackedKeys.end(), STEP_ROWS)?,
                &self.position,
            )?,
        };
        let mut bytes = 0;
        for _ in 0..STEP_ROWS {
            let row = if let Some(key) = page.keys.pop_first() {
                match state.overlay.get(&key)? {
                    Some(_) if self.position.will_scan(&key) => continue,
                    value => portable(&state.overlay, key, value)?,
                }
            } else if let Some((entity, tracked)) = page.records.pop_first() {
                // If the entity is erased later, it is tracked again.
                if tracked > 0 && self.position.will_scan(&keys::history(&entity, u64::MAX)) {
                    continue;
                }
                match state.entity_reader().record(&entity)? {
                    (version, record) if version == tracked => record_row(keys::entity(&entity).into_vec(), record)?,
                    // It has changed again, so it follows its later events.
                    _ => continue,
                }
            } else {
                self.position.tracked = page.end;
                return Ok(page.is_last);
            };
            bytes += size(&row);
            rows.push(row);
            if bytes >= STEP_BYTES {
                break;
            }
        }
        self.page = Some(page);
        Ok(false)
    }
}

impl Page {
    fn of(tracked: Pairs, from: &Position) -> Result<Self, Error> {
        let end = tracked.last().map_or(from.tracked.clone(), |(last, _)| keys::after(last));
        let mut page = Self { end, is_last: tracked.len() < STEP_ROWS, ..Self::default() };
        for (_, changed) in tracked {
            for key in decode::<Vec<Bytes>>(&changed)? {
                match keys::split_entity(RowKind::Entity, &key) {
                    Some((entity, version)) => {
                        let version = version.try_into().map_err(|_| unreadable(&key))?;
                        page.records.insert(entity, u64::from_be_bytes(version));
                    }
                    None => _ = page.keys.insert(key.to_vec()),
                }
            }
        }
        Ok(page)
    }
}

/// A row in the form that a child takes.
fn portable(rows: &Overlay, key: Vec<u8>, value: Option<Bytes>) -> Result<Row, Error> {
    let value = match (RowKind::of(&key), value) {
        // Its value is a position in this shard's log.
        (Some(RowKind::AnswerExpiry), Some(_)) => Some(Bytes::new()),
        (Some(RowKind::TimerName), Some(name)) => {
            let (at_ms, number) = decode(&name)?;
            let timer = rows.get(&keys::timer(at_ms, number))?;
            Some(encode(&(name, timer))?.into())
        }
        (_, value) => value,
    };
    Ok((key.into(), value))
}

/// The size of a row, in bytes.
pub fn size((key, value): &Row) -> usize {
    key.len() + value.as_ref().map_or(0, Bytes::len)
}

/// The place of a key's range in [`SCANNED`].
fn range_of(key: &[u8]) -> Option<usize> {
    SCANNED.iter().position(|kind| kind.has(key))
}

fn record_row(key: Vec<u8>, record: Option<Bytes>) -> Result<Row, Error> {
    let record = match record {
        Some(record) if record.len() > RECORD_BYTES_MAX => Some(without_state(&record)?.0),
        record => record,
    };
    Ok((key.into(), record))
}

/// The key of the record that belongs to a place among the events.
fn record_key(place: &[u8]) -> Vec<u8> {
    keys::split_entity(RowKind::Event, place)
        .map_or(RowKind::Entity.prefix().to_vec(), |(entity, _)| keys::entity(&entity).into_vec())
}

fn unreadable(key: &[u8]) -> Error {
    wrong_row(format!("the key {} names no entity", key.escape_ascii()))
}
