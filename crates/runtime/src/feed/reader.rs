//! Fills one page of the feed: first with the rest of the snapshot, then with changes.
//!
//! A snapshot is no single moment. It notes the end of the log, and then walks the entities while they change. Every
//! change that the walk may have missed is after the noted end.

use super::{
    Position,
    changes::FeedChange,
    messages::{FeedError, Page, Read},
    show::{Show, Stop},
};
use crate::{
    owner::Session,
    replica::{
        ShardMachine,
        applied::{AppliedState, feed::FeedRow},
        registry::{app_code::hand_off, publisher::Publisher},
    },
    request::Unavailable,
};
use quorate_storage::Error;
use std::{
    collections::{BTreeMap, HashMap},
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::time::Instant;

/// Maximum size of the changes in a page, in bytes. The rest of 1 MiB is for the cursor and the frame.
const BYTES_MAX: usize = (1 << 20) - (4 << 10);
/// A page ends after this time, even if it has no change of the wanted types.
const TIME_MAX: Duration = Duration::from_millis(500);
/// A page with fewer changes does not end in the middle of its rows because of the time.
const CHANGES_MIN: usize = 16;
/// Maximum number of rows read at once. Nothing is applied meanwhile.
const ROWS_PER_LOOK: usize = 64;

/// `settled_below` is the index of a log entry: the entities that were created before it have rows.
pub async fn read(session: &Session, settled_below: &AtomicU64, read: Read) -> Result<Page, FeedError> {
    let mut reader = Reader::new(session, settled_below, read)?;
    let has_more = loop {
        let filled = match reader.is_at_end() {
            true => Ok(()),
            // APP-CODE-NEVER-STALLS-RAFT: the views are the app's code.
            false => hand_off(|| reader.fill()),
        };
        match filled {
            Ok(()) => break false,
            Err(Stop::Full) => break true,
            Err(Stop::Rebuild(key)) => {
                if tokio::time::timeout_at(reader.deadline, session.machine.rebuilt(&key)).await.is_err() {
                    break true;
                }
            }
            Err(Stop::Refused(error)) => return Err(error),
            Err(Stop::Unreadable(error)) => {
                tracing::error!(shard = %session.shard, %error, "the feed cannot be read");
                return Err(Unavailable::NoQuorum { shard: session.shard }.into());
            }
        }
    };
    let since_ms = reader.position.snapshot.as_ref().map_or(reader.row_at_ms, |snapshot| snapshot.began_ms);
    let behind_ms = if has_more { reader.show.now_ms.saturating_sub(since_ms) } else { 0 };
    Ok(Page { changes: reader.changes, next: reader.position, has_more, behind_ms })
}

struct Reader<'a> {
    session: &'a Session,
    settled_below: &'a AtomicU64,
    show: Show<'a>,
    /// The types that the request names.
    asked: Vec<String>,
    /// The types that the page can have.
    publishers: BTreeMap<String, Publisher>,
    limit: usize,
    deadline: Instant,
    /// The place after the last change in the page, or after later ones of other types.
    position: Position,
    /// The time of the row that was read last.
    row_at_ms: u64,
    changes: Vec<FeedChange>,
    bytes: usize,
}

impl<'a> Reader<'a> {
    fn new(session: &'a Session, settled_below: &'a AtomicU64, read: Read) -> Result<Self, FeedError> {
        let Read { start, types: asked, limit, has_events, has_state } = read;
        let (machine, now_ms) = (&session.machine, session.clock.now_ms());
        let (position, types) = machine.look(|state| -> Result<(Position, Vec<String>), FeedError> {
            let position = Position::of(start, state, now_ms)?;
            position.check(state, &asked)?;
            let types = state.feed.record().types.keys().filter(|name| asked.is_empty() || asked.contains(name));
            Ok((position, types.cloned().collect()))
        })?;
        Ok(Self {
            session,
            settled_below,
            show: Show { machine, now_ms, has_events, has_state, views: HashMap::new() },
            asked,
            publishers: publishers(machine, types)?,
            limit,
            deadline: Instant::now() + TIME_MAX,
            position,
            row_at_ms: now_ms,
            changes: Vec::new(),
            bytes: 0,
        })
    }

    fn is_at_end(&self) -> bool {
        self.position.snapshot.is_none() && self.session.machine.look(|state| state.feed.end()) <= self.position.index
    }

    /// Returns `Ok` at the end of the feed.
    fn fill(&mut self) -> Result<(), Stop> {
        if self.position.snapshot.is_some() {
            self.settle()?;
            for (entity_type, publisher) in self.publishers.clone() {
                self.add_entities(&entity_type, &publisher)?;
            }
            self.position.snapshot = None;
        }
        loop {
            let index = self.position.index;
            let (rows, end) =
                self.look(|state| Ok((state.feed_rows(index, ROWS_PER_LOOK)?, state.next_feed_index())))?;
            self.show.views.clear();
            for row in &rows {
                self.add_row(row)?;
            }
            if rows.len() < ROWS_PER_LOOK {
                (self.position.index, self.position.offset) = (end, 0);
                return Ok(());
            }
            self.check_time()?;
        }
    }

    /// Gives a row to each entity that was created before the snapshot began, and is only in this replica's memory.
    fn settle(&self) -> Result<(), Error> {
        let settled_below = self.settled_below;
        if settled_below.load(Ordering::Acquire) < self.position.index {
            let index = self.session.machine.look_mut(|state| state.settle().map(|()| state.next_feed_index()))?;
            settled_below.fetch_max(index, Ordering::AcqRel);
        }
        Ok(())
    }

    /// Adds the entities of a type that the snapshot has not passed yet. It takes the types in the order of their
    /// names.
    fn add_entities(&mut self, entity_type: &str, publisher: &Publisher) -> Result<(), Stop> {
        loop {
            let after = self.position.snapshot.as_ref().and_then(|snapshot| snapshot.after.clone());
            if after.as_ref().is_some_and(|after| &*after.entity_type > entity_type) {
                return Ok(());
            }
            let after = after.filter(|after| &*after.entity_type == entity_type);
            let found = self.look(|state| state.entities_after(entity_type, after.as_ref(), ROWS_PER_LOOK))?;
            let is_last = found.len() < ROWS_PER_LOOK;
            for (key, current) in found {
                self.check_room()?;
                if let Some(change) = self.show.entity(publisher, &key, current)? {
                    self.add(change)?;
                }
                if let Some(snapshot) = &mut self.position.snapshot {
                    snapshot.after = Some(key);
                }
            }
            if is_last {
                return Ok(());
            }
            self.check_time()?;
        }
    }

    fn add_row(&mut self, row: &FeedRow) -> Result<(), Stop> {
        if row.index != self.position.index {
            (self.position.index, self.position.offset) = (row.index, 0);
        }
        self.row_at_ms = row.at_ms;
        for (offset, pointer) in row.changes()? {
            if offset < self.position.offset {
                continue;
            }
            if let Some(publisher) = self.publishers.get(&*pointer.key.entity_type).copied() {
                self.check_room()?;
                let change = self.show.change(&publisher, &pointer)?;
                self.add(change)?;
            }
            self.position.offset = offset + 1;
        }
        (self.position.index, self.position.offset) = (row.index + 1, 0);
        Ok(())
    }

    fn add(&mut self, mut change: FeedChange) -> Result<(), Stop> {
        change.cut_to(BYTES_MAX);
        self.bytes += change.bytes();
        if self.bytes > BYTES_MAX && !self.changes.is_empty() {
            return Err(Stop::Full);
        }
        self.changes.push(change);
        Ok(())
    }

    fn check_room(&self) -> Result<(), Stop> {
        match self.changes.len() {
            count if count >= self.limit => Err(Stop::Full),
            count if count < CHANGES_MIN => Ok(()),
            _ => self.check_time(),
        }
    }

    fn check_time(&self) -> Result<(), Stop> {
        if Instant::now() < self.deadline { Ok(()) } else { Err(Stop::Full) }
    }

    /// Checks the position under the lock of each read, because rows can be deleted between two reads.
    fn look<R>(&self, read: impl FnOnce(&AppliedState) -> Result<R, Error>) -> Result<R, Stop> {
        self.session.machine.look(|state| -> Result<R, Stop> {
            self.position.check(state, &self.asked)?;
            Ok(read(state)?)
        })
    }
}

fn publishers(machine: &ShardMachine, types: Vec<String>) -> Result<BTreeMap<String, Publisher>, Unavailable> {
    let with_publisher = |name: String| match machine.registry().publishers.get(name.as_str()) {
        Some(publisher) => Ok((name, *publisher)),
        None => Err(Unavailable::owner_too_old(name, "it does not publish this type")),
    };
    types.into_iter().map(with_publisher).collect()
}
