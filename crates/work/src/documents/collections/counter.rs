//! Counts the result of a query from the keys of its index.
//!
//! A shard reads its keys in steps, and applies changes between them. It reads a document only if the key does not
//! decide, if the document has changed meanwhile, or if it has expired. So a document that matches throughout is counted
//! exactly once, however it moves in the index.

use super::{
    SIZES,
    field::Entry,
    finder::{Refused, oversized},
    index,
    query::Plan,
};
use crate::documents::{Document, State, collection_of};
use futures::FutureExt as _;
use quorate_runtime::cluster::{Changed, ChangesOf, Cluster, OwnedShard, OwnerService, Unavailable};
use serde::{Deserialize, Serialize};
use std::{collections::HashSet, ops::Range, sync::Arc, time::Duration};
use tokio::time::Instant;

/// Maximum time for the count of one shard.
const COUNT_TIME_MAX: Duration = Duration::from_secs(5);
/// Maximum number of documents that one shard counts by an index. It keeps a hash of each one meanwhile.
const COUNTED_MAX: usize = 1_500_000;
/// Maximum number of a shard's timers that are due and have not fired. A count reads all of them.
const DUE_MAX: usize = 20_000;
/// Number of keys that are read at once.
const STEP_ROWS: usize = 1024;
/// Number of documents after which other tasks get a turn.
const STEP_DOCUMENTS: usize = 64;

/// Counts the documents of one shard.
pub struct Counter(pub OwnedShard);

#[derive(Debug, Serialize, Deserialize)]
pub struct Count {
    pub collection: String,
    /// `None` counts the whole collection.
    pub plan: Option<Plan>,
}

/// One shard's count of a query, while it is in progress.
struct Counting<'a> {
    shard: &'a OwnedShard,
    collection: &'a str,
    plan: &'a Plan,
    /// The hashes of the ids of the matching documents.
    matching: HashSet<u128>,
    changes: ChangesOf,
    deadline: Instant,
}

/// Every shard must answer within `timeout`, beside the time that it counts.
pub async fn count(cluster: &Cluster, count: &Count, timeout: Duration) -> Result<u64, Refused> {
    let _step = cluster.begin_service_step("count", None).await?;
    cluster.ask_owners::<Counter>(count, timeout + COUNT_TIME_MAX).await?.into_iter().sum()
}

impl OwnerService for Counter {
    const NAME: &'static str = "quorate:query-count";
    type Request = Count;
    type Reply = Result<u64, Refused>;

    async fn answer(self: Arc<Self>, Count { collection, plan }: Count) -> Self::Reply {
        let shard = &self.0;
        shard.until_indexes_are_current().await?;
        let Some(plan) = &plan else { return Ok(size(shard, &collection)?) };
        let (changes, deadline) = (shard.follow::<Document>(), Instant::now() + COUNT_TIME_MAX);
        Counting { shard, collection: &collection, plan, matching: HashSet::new(), changes, deadline }.run().await
    }
}

impl Counting<'_> {
    async fn run(mut self) -> Result<u64, Refused> {
        let (plan, definition) = (self.plan, index::definition(&self.plan.fields));
        let index = (self.collection, definition.as_str());
        for prefix in plan.prefixes() {
            for range in &plan.ranges {
                let [start, end] = [&range.start, &range.end].map(|suffix| [&prefix[..], suffix].concat());
                self.add_range(index, start..end, plan.is_exact(range)).await?;
            }
        }
        let oversized = self.shard.read_index(index, oversized)?.found;
        self.examine(oversized.into_iter().map(|found| found.id.into()).collect()).await?;
        self.examine(due(self.shard)?).await?;
        // A change is reported a moment after it shows in the index.
        self.shard.until_indexes_are_current().await?;
        self.examine_changes().await?;
        Ok(self.matching.len() as u64)
    }

    async fn add_range(&mut self, index: (&str, &str), range: Range<Vec<u8>>, is_exact: bool) -> Result<(), Refused> {
        let mut rest = Some(range.start);
        while let Some(from) = rest {
            let positions = from.as_slice()..range.end.as_slice();
            let rows = self.shard.read_index::<Document, _>(index, |index| index.rows(positions, STEP_ROWS))?;
            let rows = rows.ok_or(Refused::Building)?;
            rest = rows.get(STEP_ROWS - 1).map(|last| [&last.position[..], &[0]].concat());
            match is_exact {
                true => self.matching.extend(rows.iter().map(|row| hash(&row.id))),
                false => self.examine(rows.into_iter().map(|row| row.id).collect()).await?,
            }
            self.examine_changes().await?;
            self.pause().await?;
        }
        Ok(())
    }

    async fn examine_changes(&mut self) -> Result<(), Unavailable> {
        match self.changes.next().now_or_never() {
            None => Ok(()),
            Some(Changed::Entities(ids)) => self.examine(ids).await,
            Some(Changed::TooMany) => Err(overloaded("the number of changes during a count")),
        }
    }

    /// Lets the present state of each document decide.
    async fn examine(&mut self, mut ids: Vec<Arc<str>>) -> Result<(), Unavailable> {
        ids.retain(|id| collection_of(id) == self.collection);
        for step in ids.chunks(STEP_DOCUMENTS) {
            for id in step {
                let state = self.shard.look::<Document, _>(id, State::clone)?;
                let state = state.filter(|state| state.exists_at(self.shard.now_ms()));
                match state.and_then(|state| self.plan.position(Entry { key: id, state: &state })) {
                    Some(_) => self.matching.insert(hash(id)),
                    None => self.matching.remove(&hash(id)),
                };
            }
            self.pause().await?;
        }
        Ok(())
    }

    /// Checks the limits, and lets other tasks run.
    async fn pause(&mut self) -> Result<(), Unavailable> {
        if Instant::now() >= self.deadline || self.matching.len() > COUNTED_MAX {
            return Err(overloaded("the time or the memory that a shard has for a count"));
        }
        tokio::task::yield_now().await;
        Ok(())
    }
}

/// The number of a collection's documents in this shard, without those that have expired.
fn size(shard: &OwnedShard, collection: &str) -> Result<u64, Unavailable> {
    // A name sorts before the longer names that begin with it.
    let first = shard.counts::<Document>((SIZES, collection), None, 1)?.pop();
    let mut size = first.filter(|(name, _)| name == collection).map_or(0, |(_, size)| size);
    for id in due(shard)?.iter().filter(|id| collection_of(id) == collection) {
        let now_ms = shard.now_ms();
        let has_expired = shard.look::<Document, _>(id, |state| !state.exists_at(now_ms))? == Some(true);
        size = size.saturating_sub(u64::from(has_expired));
    }
    Ok(size)
}

/// The documents that have expired, and are not deleted yet.
fn due(shard: &OwnedShard) -> Result<Vec<Arc<str>>, Unavailable> {
    shard.with_due_timers::<Document>(DUE_MAX)?.ok_or_else(|| overloaded("the number of overdue timers for a count"))
}

fn hash(id: &str) -> u128 {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&blake3::hash(id.as_bytes()).as_bytes()[..16]);
    u128::from_le_bytes(bytes)
}

fn overloaded(limit: &str) -> Unavailable {
    Unavailable::Overloaded { limit: limit.into() }
}
