//! Answers a query: each shard reads its ranges of the index, and the node that was asked merges the parts.
//!
//! In a large collection, each document costs a block from the disk. So a first request finds the end of the page from
//! the keys alone, and the shards then read only the documents before it.
//!
//! A query with several values reads one range for each. A shard reads all ranges at one moment, so it does not miss a
//! document that moves from one value to another.

use super::{
    field::Entry,
    index::{self, Section},
    query::Plan,
};
use crate::{
    documents::{Document, State},
    json::JsonText,
};
use quorate_runtime::{
    __private::{IndexReader, IndexRow},
    cluster::{Cluster, Consistency, OwnedShard, OwnerService, Unavailable},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::Instant;

/// A page ends when its documents have this size, in bytes.
pub(super) const PAGE_BYTES_MAX: usize = 4 << 20;
/// A shard's part ends when its documents have this size, in bytes.
const PART_BYTES_MAX: usize = 256 << 10;
/// Number of rows that a shard reads at once after a step with rows that it had to skip.
const SKIP_STEP: usize = 128;
/// Maximum number of steps for one part.
const STEPS_MAX: usize = 16;
/// Maximum time for which a query skips rows: those of expired documents, further entries of documents with
/// arrays, and candidates that are outside a range of texts.
const SKIP_TIME_MAX: Duration = Duration::from_secs(5);
/// Maximum number and size of the documents of one shard in the [`Section::Oversized`] of an index.
pub const OVERSIZED_MAX: usize = 1000;
pub const OVERSIZED_BYTES_MAX: usize = 4 << 20;

type Reader<'a> = IndexReader<'a, Document>;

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

/// A page of the result in the order of the index. Every shard must answer. A page with a rest is never empty.
pub async fn find(cluster: &Cluster, mut search: Search, timeout: Duration) -> Result<Part, Refused> {
    let _step = cluster.begin_service_step("query", None).await?;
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
                let limit = "the time that a query has to skip documents that are not in its result".into();
                return Err(Unavailable::Overloaded { limit }.into());
            }
            Some(rest) if !is_full && !is_late => (search.from, search.until) = (rest.clone(), None),
            _ => return Ok(page),
        }
    }
}

impl Search {
    /// The first `limit` rows from the position `from` on, merged from all ranges. `None` unless the index is ready.
    fn rows(&self, index: &Reader<'_>, from: &[u8], limit: usize) -> Result<Option<Vec<IndexRow>>, Unavailable> {
        let (first_prefix, prefixes) = (self.plan.prefix(), self.plan.prefixes());
        let suffix = |position: &[u8]| position.get(first_prefix.len()..).unwrap_or_default().to_vec();
        let (from, mut until, mut merged) = (suffix(from), self.until.as_deref().map(suffix), BTreeSet::new());
        for (range, prefix) in self.plan.ranges.iter().flat_map(|range| prefixes.iter().map(move |at| (range, at))) {
            let end = until.as_ref().map_or(&range.end, |until| until.min(&range.end));
            let [start, end] = [(&from).max(&range.start), end].map(|suffix| [&prefix[..], suffix].concat());
            let Some(rows) = index.rows(start.as_slice()..end.as_slice(), limit)? else { return Ok(None) };
            for mut row in rows {
                row.position.splice(..prefix.len(), first_prefix.iter().copied());
                merged.insert(row);
            }
            while merged.len() > limit {
                merged.pop_last();
            }
            if merged.len() == limit {
                // Only rows before the last one can still be among the first.
                until = merged.last().map(|row| suffix(&row.position));
            }
        }
        Ok(Some(merged.into_iter().collect()))
    }

    fn read<R>(&self, shard: &OwnedShard, read: impl FnOnce(&Reader<'_>) -> R) -> R {
        shard.read_index((&self.collection, &index::definition(&self.plan.fields)), read)
    }
}

impl OwnerService for Positions {
    const NAME: &'static str = "quorate:query-positions";
    type Request = Search;
    type Reply = Result<Vec<Vec<u8>>, Unavailable>;

    async fn answer(self: Arc<Self>, search: Search) -> Self::Reply {
        self.read(&search)
    }
}

impl Positions {
    pub fn read(&self, search: &Search) -> Result<Vec<Vec<u8>>, Unavailable> {
        let rows = search.read(&self.0, |index| search.rows(index, &search.from, search.limit + 1))?;
        Ok(rows.into_iter().flatten().map(|row| row.position).collect())
    }
}

impl OwnerService for Finder {
    const NAME: &'static str = "quorate:query-documents";
    type Request = Search;
    type Reply = Result<Part, Refused>;

    async fn answer(self: Arc<Self>, search: Search) -> Self::Reply {
        self.part(&search).await
    }
}

impl Finder {
    pub async fn part(&self, search: &Search) -> Result<Part, Refused> {
        if search.consistency == Consistency::Linearizable {
            self.0.until_indexes_are_current().await?;
        }
        let mut part = Part { found: Vec::new(), rest: Some(search.from.clone()) };
        for step in 0..STEPS_MAX {
            let Some(from) = part.rest.take() else { break };
            let limit = if step == 0 { search.limit } else { SKIP_STEP };
            let candidates = search
                .read(&self.0, |index| documents(index, search.rows(index, &from, limit)?, limit, PART_BYTES_MAX))?;
            let Part { found, rest } = self.matching(&search.plan, candidates, &from);
            part.found.extend(found);
            part.rest = rest;
            if part.rest.is_none() || part.found.len() >= search.limit || part.bytes() >= PART_BYTES_MAX {
                break;
            }
            tokio::task::yield_now().await;
        }
        part.rest = part.rest.or_else(|| search.until.clone());
        let oversized = self.matching(&search.plan, search.read(&self.0, oversized)?, &search.from);
        let mut part = Part::merge(vec![part, oversized]);
        part.cut(search.limit, PART_BYTES_MAX);
        Ok(part)
    }

    /// Keeps the documents whose place in the result is between `from` and the rest.
    fn matching(&self, plan: &Plan, Part { found, rest }: Part, from: &[u8]) -> Part {
        let placed = |found: Found| {
            found.state.exists_at(self.0.now_ms()).then_some(())?;
            let position = plan.position(Entry { key: &found.id, state: &found.state })?;
            Some(Found { position, ..found })
        };
        let is_inside =
            |found: &Found| *found.position >= *from && rest.as_ref().is_none_or(|rest| found.position < *rest);
        Part { found: found.into_iter().filter_map(placed).filter(is_inside).collect(), rest }
    }
}

/// All documents that have too many entries for rows of their own.
pub(super) fn oversized(index: &Reader<'_>) -> Result<Part, Refused> {
    let (start, end) = ([Section::Oversized as u8], [Section::Oversized as u8 + 1]);
    let rows = index.rows(start.as_slice()..end.as_slice(), OVERSIZED_MAX + 1)?;
    let all = documents(index, rows, OVERSIZED_MAX + 1, OVERSIZED_BYTES_MAX)?;
    match (all.found.first(), &all.rest) {
        (Some(first), Some(_)) => Err(Refused::Oversized(first.id.clone())),
        _ => Ok(all),
    }
}

/// The documents of rows that were read with this `limit`, each once. It ends when they have `bytes_max` bytes.
fn documents(index: &Reader<'_>, rows: Option<Vec<IndexRow>>, limit: usize, bytes_max: usize) -> Result<Part, Refused> {
    let (mut found, mut seen, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
    for (number, row) in (1..).zip(rows.ok_or(Refused::Building)?) {
        if seen.insert(row.id.clone()) {
            let (version, state) = index.entity(&row)?;
            let next = Found { position: row.position.clone(), id: row.id.to_string(), version, state };
            bytes += next.bytes();
            found.push(next);
        }
        if number == limit || bytes >= bytes_max {
            return Ok(Part { found, rest: Some([row.position, vec![0]].concat()) });
        }
    }
    Ok(Part { found, rest: None })
}

impl Found {
    pub(super) fn bytes(&self) -> usize {
        self.position.len() + self.state.json.as_ref().map_or(0, JsonText::len)
    }
}

impl Part {
    /// The result ends where the first part ends, because nothing is known of that one beyond it.
    pub(super) fn merge(parts: Vec<Self>) -> Self {
        let rest = parts.iter().filter_map(|part| part.rest.clone()).min();
        let all = parts.into_iter().flat_map(|part| part.found);
        let mut found: Vec<Found> =
            all.filter(|found| rest.as_ref().is_none_or(|rest| found.position < *rest)).collect();
        found.sort_unstable_by(|one, other| one.position.cmp(&other.position));
        // A document can move between two steps.
        let mut seen = BTreeSet::new();
        found.retain(|found| seen.insert(found.id.clone()));
        Self { found, rest }
    }

    fn bytes(&self) -> usize {
        self.found.iter().map(Found::bytes).sum()
    }

    /// Leaves out the documents beyond the limits, but never the first one. Returns `true` if there were any.
    pub(super) fn cut(&mut self, limit: usize, bytes_max: usize) -> bool {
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
