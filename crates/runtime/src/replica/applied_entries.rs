//! An index of the log entries that a shard has applied most recently. Receipts are checked against it.
//!
//! The log is truncated after checkpoints, so this index is part of the applied state. It consists of pages of
//! `PAGE_ENTRIES` entries, which are collected in memory and written with the next checkpoint. After a crash, the
//! replica applies the missing entries again, and so records them again.
//!
//! An entry takes about seven bytes on disk. Recording one is a push onto a vector.
//!
//! A receipt is no signature. A hash tree would serve clients that distrust the cluster, which is not a goal.

use super::rows::{encode, keys, overlay::Overlay};
use crate::replica::rows::RowKind;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Entries per page. Each page is one row.
const PAGE_ENTRIES: u64 = 64;
/// Maximum number of pages that one checkpoint drops. After the limit was lowered, it takes effect in steps.
const DROP_STEP: u64 = 4096;

/// Position and hash of an entry in its shard's log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPlace {
    /// The Raft term of the entry.
    pub term: u64,
    /// The entry's index in the log.
    pub index: u64,
    /// CRC32C of the command; 0 for an entry without one.
    pub entry_hash: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Page {
    /// Index of the first entry. Not a multiple of the page size if recording began within the page.
    first: u64,
    /// Term and hash of each entry.
    entries: Vec<(u64, u32)>,
}

impl Page {
    fn next(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    fn place(&self, index: u64) -> Option<LogPlace> {
        let at = usize::try_from(index.checked_sub(self.first)?).ok()?;
        self.entries.get(at).map(|(term, entry_hash)| LogPlace { term: *term, index, entry_hash: *entry_hash })
    }
}

#[derive(Default)]
pub struct AppliedEntryIndex {
    /// The pages that are not written yet, and the one that is being filled.
    pages: BTreeMap<u64, Page>,
    /// The oldest stored page.
    oldest: Option<u64>,
}

impl AppliedEntryIndex {
    /// Opens the index of the last checkpoint, whose last entry is `applied_index`.
    pub fn open(overlay: &Overlay, applied_index: Option<u64>) -> Result<Self, Error> {
        let oldest = overlay
            .scan(RowKind::AppliedEntries.prefix(), RowKind::AppliedEntries.end(), 1)?
            .first()
            .and_then(|(key, _)| keys::parse_number(key));
        let mut pages = BTreeMap::new();
        if let Some(number) = applied_index.map(page_of)
            && let Some(page) = read(overlay, number)?
        {
            pages.insert(number, page);
        }
        Ok(Self { pages, oldest })
    }

    pub fn record(&mut self, place: LogPlace) {
        let page = self.pages.entry(page_of(place.index)).or_insert_with(|| Page::at(place.index));
        if page.next() != place.index {
            // After a gap, forget the entries before it: they would be found at wrong places.
            *page = Page::at(place.index);
        }
        page.entries.push((place.term, place.entry_hash));
    }

    /// The entry at `index`, if the index still contains it.
    pub fn find(&self, overlay: &Overlay, index: u64) -> Result<Option<LogPlace>, Error> {
        let number = page_of(index);
        let page = match self.pages.get(&number) {
            Some(page) => return Ok(page.place(index)),
            None => read(overlay, number)?,
        };
        Ok(page.and_then(|page| page.place(index)))
    }

    /// Writes new pages into the overlay, and drops the pages before the last `kept` entries.
    pub fn checkpoint(&mut self, overlay: &mut Overlay, kept: u64) -> Result<(), Error> {
        let Some((&last, page)) = self.pages.last_key_value() else { return Ok(()) };
        let behind = page_of(page.next().saturating_sub(kept));
        for (number, page) in &self.pages {
            overlay.local().put(keys::applied_entries(*number), encode(page)?);
        }
        let first = self.pages.keys().next().copied().unwrap_or(last);
        let oldest = self.oldest.map_or(first, |oldest| oldest.min(first));
        let dropped_to = behind.min(oldest.saturating_add(DROP_STEP)).max(oldest);
        (oldest..dropped_to).for_each(|number| overlay.local().delete(keys::applied_entries(number)));
        self.oldest = Some(dropped_to);
        self.pages.retain(|number, _| *number == last);
        Ok(())
    }
}

impl Page {
    fn at(first: u64) -> Self {
        Self { first, entries: Vec::new() }
    }
}

fn page_of(index: u64) -> u64 {
    index / PAGE_ENTRIES
}

fn read(overlay: &Overlay, number: u64) -> Result<Option<Page>, Error> {
    overlay.value(&keys::applied_entries(number))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::GroupId;
    use quorate_storage::{MemoryStorage, Storage, Write};
    use std::sync::Arc;

    fn place(index: u64) -> LogPlace {
        LogPlace { term: 1 + index / 100, index, entry_hash: index as u32 ^ 0xdead_beef }
    }

    fn record(applied: &mut AppliedEntryIndex, indexes: std::ops::Range<u64>) {
        indexes.for_each(|index| applied.record(place(index)));
    }

    async fn checkpoint(storage: &Arc<dyn Storage>, overlay: &mut Overlay, applied: &mut AppliedEntryIndex, kept: u64) {
        applied.checkpoint(overlay, kept).expect("pages can be encoded");
        storage.write(Write::from(overlay.begin_checkpoint())).await.expect("memory takes it");
        overlay.flushed();
    }

    fn open() -> (Arc<dyn Storage>, Overlay) {
        let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
        let overlay = Overlay::open(storage.clone(), GroupId(1)).expect("opens");
        (storage, overlay)
    }

    #[tokio::test]
    async fn every_entry_is_found_before_and_after_a_checkpoint_and_a_restart() {
        let (storage, mut overlay) = open();
        let mut applied = AppliedEntryIndex::open(&overlay, None).expect("empty");
        record(&mut applied, 0..150);
        checkpoint(&storage, &mut overlay, &mut applied, 1000).await;
        record(&mut applied, 150..200);
        let found = |applied: &AppliedEntryIndex, overlay: &Overlay| {
            (0..300).take_while(|index| applied.find(overlay, *index).expect("readable") == Some(place(*index))).count()
        };
        assert_eq!(found(&applied, &overlay), 200);
        // After a crash, the entries after the checkpoint are applied again, beginning in the middle of a page.
        let mut overlay = Overlay::open(storage.clone(), GroupId(1)).expect("opens");
        let mut applied = AppliedEntryIndex::open(&overlay, Some(149)).expect("readable");
        assert_eq!(found(&applied, &overlay), 150);
        record(&mut applied, 150..260);
        checkpoint(&storage, &mut overlay, &mut applied, 1000).await;
        assert_eq!(found(&applied, &overlay), 260);
    }

    #[tokio::test]
    async fn what_is_older_than_the_limit_is_dropped_page_by_page() {
        let (storage, mut overlay) = open();
        let mut applied = AppliedEntryIndex::open(&overlay, None).expect("empty");
        for round in 0..10 {
            record(&mut applied, round * 100..(round + 1) * 100);
            checkpoint(&storage, &mut overlay, &mut applied, 200).await;
        }
        let rows = overlay.scan(b"g", b"h", usize::MAX / 2).expect("readable").len();
        assert!((4..=5).contains(&rows), "200 entries are on four pages or five, not {rows}");
        assert_eq!(applied.find(&overlay, 767).expect("readable"), None);
        assert_eq!(applied.find(&overlay, 800).expect("readable"), Some(place(800)));
        let reopened = AppliedEntryIndex::open(&overlay, Some(999)).expect("readable");
        assert_eq!(reopened.oldest, applied.oldest);
    }

    #[test]
    fn an_index_that_begins_late_knows_nothing_of_before() {
        let (_, overlay) = open();
        let mut applied = AppliedEntryIndex::default();
        record(&mut applied, 70..75);
        assert_eq!(applied.find(&overlay, 69).expect("readable"), None);
        assert_eq!(applied.find(&overlay, 72).expect("readable"), Some(place(72)));
        // After a gap, the earlier entries of the page are forgotten.
        record(&mut applied, 80..82);
        assert_eq!(applied.find(&overlay, 72).expect("readable"), None);
        assert_eq!(applied.find(&overlay, 81).expect("readable"), Some(place(81)));
    }

    #[test]
    fn an_entry_costs_a_few_bytes() {
        let page = Page { first: 1_000_000, entries: (0..64).map(|i| (300, u32::MAX - i)).collect() };
        let bytes = encode(&page).expect("encodes").len() as u64 + keys::applied_entries(1).len() as u64 + 6;
        assert!(bytes <= 9 * PAGE_ENTRIES, "{bytes} bytes for a page");
    }
}
