//! Answers a query: each shard reads its range of the index, and the node that was asked merges the parts.
//!
//! In a large collection, each document costs a block from the disk. So a first request finds the end of the page from
//! the keys alone, and the shards then read only the documents before it.

use super::{
    index::{self, Section},
    query::Plan,
};
use crate::{
    documents::{Document, State},
    json::JsonText,
};
use quorate_runtime::cluster::{Cluster, Consistency, IndexWalk, OwnedShard, OwnerService, Unavailable};
use serde::{Deserialize, Serialize};
use std::{
    ops::{ControlFlow, Range},
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;

/// A page ends when its documents have this size, in bytes.
const PAGE_BYTES_MAX: usize = 4 << 20;
/// A shard's part ends when its documents have this size, in bytes.
const PART_BYTES_MAX: usize = 256 << 10;
/// Number of rows that a shard reads at once after a step with rows that it had to skip.
const SKIP_STEP: usize = 128;
/// Maximum number of steps for one part.
const STEPS_MAX: usize = 16;
/// Maximum time for which a query skips expired documents, and further entries of documents with arrays.
const SKIP_TIME_MAX: Duration = Duration::from_secs(5);
/// Maximum number and size of the documents of one shard in the [`Section::Oversized`] of an index.
pub const OVERSIZED_MAX: usize = 1000;
pub const OVERSIZED_BYTES_MAX: usize = 4 << 20;

/// Reads the keys of one shard's indexes.
pub struct Positions(pub OwnedShard);

/// Reads the documents of one shard by their indexes.
pub struct Finder(pub OwnedShard);

/// A request for a page, or for one shard's part of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Search {
    pub collection: String,
    pub plan: Plan,
    /// The first position that may be in the answer.
    pub from: Vec<u8>,
    /// The position at which the shards stop, although the result may go on.
    pub until: Option<Vec<u8>>,
    pub limit: usize,
    pub consistency: Consistency,
}

/// A document in the result.
#[derive(Debug, Serialize, Deserialize)]
pub struct Found {
    pub position: Vec<u8>,
    /// The id of its entity.
    pub id: String,
    pub version: u64,
    pub state: State,
}

/// The beginning of a result.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Part {
    /// All matching documents before `rest`, sorted.
    pub found: Vec<Found>,
    /// The position from which more may follow; `None` at the end.
    pub rest: Option<Vec<u8>>,
}

/// The reason why a query has no answer.
#[derive(Debug, Serialize, Deserialize)]
pub enum Refused {
    Building,
    /// Too many documents have too many entries. This is the id of one of their entities.
    Oversized(String),
    Unavailable(Unavailable),
}

impl From<Unavailable> for Refused {
    fn from(unavailable: Unavailable) -> Self {
        Self::Unavailable(unavailable)
    }
}

/// A page of the result. Every shard must answer. A page with a rest is never empty.
pub async fn find(cluster: &Cluster, mut search: Search, timeout: Duration) -> Result<Part, Refused> {
    let (limit, deadline) = (search.limit, Instant::now() + SKIP_TIME_MAX);
    // One more document shows whether the result goes on.
    search.limit = limit + 1;
    if limit > 1 {
        let positions = cluster.ask_owners::<Positions>(&search, timeout).await?;
        let mut positions = positions.into_iter().collect::<Result<Vec<_>, _>>()?.concat();
        positions.sort_unstable();
        search.until = positions.into_iter().nth(search.limit);
    }
    let mut page = Part::default();
    loop {
        let parts = cluster.ask_owners::<Finder>(&search, timeout).await?;
        let Part { mut found, rest } = Part::merge(parts.into_iter().collect::<Result<_, _>>()?);
        // A document can move between two rounds.
        found.retain(|new| page.found.iter().all(|old| old.id != new.id));
        page.found.extend(found);
        page.rest = rest;
        let (is_full, is_late) = (page.cut(limit, PAGE_BYTES_MAX), Instant::now() >= deadline);
        match &page.rest {
            Some(_) if is_late && page.found.is_empty() => {
                let limit = "the time that a query has to skip expired documents".into();
                return Err(Unavailable::Overloaded { limit }.into());
            }
            Some(rest) if !is_full && !is_late => (search.from, search.until) = (rest.clone(), None),
            _ => return Ok(page),
        }
    }
}

impl Search {
    /// The positions that the shards read.
    fn positions(&self) -> Range<Vec<u8>> {
        let Range { start, end } = self.plan.positions();
        start.max(self.from.clone())..self.until.clone().unwrap_or(end)
    }
}

impl OwnerService for Positions {
    const NAME: &'static str = "quorate:index-positions";
    type Request = Search;
    type Reply = Result<Vec<Vec<u8>>, Unavailable>;

    async fn answer(self: Arc<Self>, search: Search) -> Self::Reply {
        let (Range { start, end }, definition) = (search.positions(), index::definition(&search.plan.fields));
        let index = (search.collection.as_str(), definition.as_str());
        self.0.index_positions::<Document>(index, start.as_slice()..end.as_slice(), search.limit + 1)
    }
}

impl OwnerService for Finder {
    const NAME: &'static str = "quorate:finder";
    type Request = Search;
    type Reply = Result<Part, Refused>;

    async fn answer(self: Arc<Self>, search: Search) -> Self::Reply {
        if search.consistency == Consistency::Linearizable {
            self.0.until_indexes_are_current().await?;
        }
        let Range { start, end } = search.positions();
        let mut part = Part { found: Vec::new(), rest: Some(start) };
        for step in 0..STEPS_MAX {
            let Some(from) = part.rest.take() else { break };
            let rows = if step == 0 { search.limit } else { SKIP_STEP };
            let Part { mut found, rest } = self.read(&search, from.as_slice()..end.as_slice(), rows, PART_BYTES_MAX)?;
            found.retain(|found| self.position(&search.plan, found).is_some_and(|first| first == found.position));
            part.found.extend(found);
            part.rest = rest;
            if part.rest.is_none() || part.found.len() >= search.limit || part.bytes() >= PART_BYTES_MAX {
                break;
            }
            tokio::task::yield_now().await;
        }
        part.rest = part.rest.or_else(|| search.until.clone());
        let mut part = Part::merge(vec![part, self.oversized(&search)?]);
        part.cut(search.limit, PART_BYTES_MAX);
        Ok(part)
    }
}

impl Finder {
    /// The documents of up to `rows` rows, at one moment. It ends when they have `bytes_max` bytes.
    fn read(&self, search: &Search, positions: Range<&[u8]>, rows: usize, bytes_max: usize) -> Result<Part, Refused> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        let definition = index::definition(&search.plan.fields);
        let index = (search.collection.as_str(), definition.as_str());
        let walked = self.0.walk_index::<Document>(index, positions, rows, |position, id, version, state| {
            let next = Found { position: position.to_vec(), id: id.to_owned(), version, state: state.clone() };
            bytes += next.bytes();
            found.push(next);
            if bytes < bytes_max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        match walked {
            IndexWalk::NotReady => Err(Refused::Building),
            IndexWalk::End => Ok(Part { found, rest: None }),
            IndexWalk::Rest(rest) => Ok(Part { found, rest: Some(rest) }),
        }
    }

    /// The matching documents that have too many entries for rows of their own.
    fn oversized(&self, search: &Search) -> Result<Part, Refused> {
        let (start, end) = ([Section::Oversized as u8], [Section::Oversized as u8 + 1]);
        let all = self.read(search, start.as_slice()..end.as_slice(), OVERSIZED_MAX + 1, OVERSIZED_BYTES_MAX)?;
        if let (Some(first), Some(_)) = (all.found.first(), &all.rest) {
            return Err(Refused::Oversized(first.id.clone()));
        }
        let placed = |found: Found| Some(Found { position: self.position(&search.plan, &found)?, ..found });
        let found = all.found.into_iter().filter_map(placed).filter(|found| found.position >= search.from);
        Ok(Part { found: found.collect(), rest: None })
    }

    /// `None` if the document does not match, or has expired.
    fn position(&self, plan: &Plan, found: &Found) -> Option<Vec<u8>> {
        let json = found.state.json.as_ref().filter(|_| found.state.exists_at(self.0.now_ms()))?;
        plan.position(&found.id, json.as_str())
    }
}

impl Found {
    fn bytes(&self) -> usize {
        self.position.len() + self.state.json.as_ref().map_or(0, JsonText::len)
    }
}

impl Part {
    /// The result ends where the first part ends, because nothing is known of that one beyond it.
    fn merge(parts: Vec<Self>) -> Self {
        let rest = parts.iter().filter_map(|part| part.rest.clone()).min();
        let all = parts.into_iter().flat_map(|part| part.found);
        let mut found: Vec<Found> =
            all.filter(|found| rest.as_ref().is_none_or(|rest| found.position < *rest)).collect();
        found.sort_unstable_by(|one, other| one.position.cmp(&other.position));
        found.dedup_by(|one, other| one.id == other.id);
        Self { found, rest }
    }

    fn bytes(&self) -> usize {
        self.found.iter().map(Found::bytes).sum()
    }

    /// Leaves out the documents beyond the limits, but never the first one. Returns `true` if there were any.
    fn cut(&mut self, limit: usize, bytes_max: usize) -> bool {
        let mut bytes = 0;
        let fitting = self.found.iter().take(limit).take_while(|found| {
            bytes += found.bytes();
            bytes <= bytes_max
        });
        let kept = fitting.count().max(1);
        let Some(next) = self.found.get(kept) else { return false };
        self.rest = Some(next.position.clone());
        self.found.truncate(kept);
        true
    }
}
