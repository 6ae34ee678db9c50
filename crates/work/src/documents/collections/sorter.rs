//! Sorts a result by the whole values, although an index keeps only the beginning of a long one.
//!
//! The documents whose long values have the same beginning are a *group*. Groups are in the right order in the index, but
//! the documents of one group are not. So a page reads each group that it touches to its end, and keeps the first documents.
//!
//! Longer keys would only move the limit, and would require a rebuild of every index.

use super::{
    field::Entry,
    finder::{self, Found, PAGE_BYTES_MAX, Part, Refused, Search},
    place::Place,
};
use quorate_runtime::cluster::Cluster;
use std::time::Duration;

/// Maximum number and size of the documents of one group that a query sorts.
pub const GROUP_MAX: usize = 100_000;
pub const GROUP_BYTES_MAX: usize = 64 << 20;
/// Maximum number of documents that are read at once.
const STEP_MAX: usize = 1024;

/// The reason why a page cannot be sorted.
#[derive(Debug)]
pub enum Error {
    Refused(Refused),
    /// A group is too large. This is the id of one of its entities.
    LargeGroup(String),
}

/// The group of the document that was read last.
#[derive(Default)]
struct Group {
    /// The common beginning of its positions; `None` if that document has no long value.
    start: Option<Vec<u8>>,
    documents: usize,
    bytes: usize,
}

/// A page of the result from `search.from` on, without the documents whose whole position is below `first`.
///
/// The documents have their whole positions. The rest only says whether more may follow.
pub async fn find(cluster: &Cluster, mut search: Search, first: &[u8], timeout: Duration) -> Result<Part, Error> {
    let limit = search.limit;
    let mut page = Part::default();
    let mut group = Group::default();
    // The page begins in a group, which usually has the last document of the page before.
    search.limit += usize::from(!first.is_empty());
    loop {
        let Part { found, rest } = finder::find(cluster, search.clone(), timeout).await.map_err(Error::Refused)?;
        let mut sorted = Part::default();
        let mut has_skipped = false;
        for found in found {
            let Some(place) = search.plan.place(Entry { key: &found.id, state: &found.state }) else { continue };
            group.add(&place, &found)?;
            if *place.whole >= *first {
                sorted.found.push(Found { position: place.whole, ..found });
            } else {
                has_skipped = true;
            }
        }
        page = Part::merge(vec![page, sorted]);
        page.cut(limit, PAGE_BYTES_MAX);
        let Some(rest) = rest else { return Ok(page) };
        let is_full = page.rest.is_some() || page.found.len() == limit;
        let is_final = if group.contains(&rest) {
            is_full && page.found.last().is_some_and(|last| !group.contains(&last.position))
        } else {
            is_full || !has_skipped
        };
        if is_final {
            return Ok(Part { rest: Some(rest), ..page });
        }
        search.from = rest;
        search.limit = (search.limit * 4).min(STEP_MAX);
    }
}

impl Group {
    fn add(&mut self, place: &Place, found: &Found) -> Result<(), Error> {
        if !self.contains(&place.key) {
            *self = Self { start: place.group().map(<[u8]>::to_vec), ..Self::default() };
        }
        self.documents += 1;
        self.bytes += found.bytes();
        if self.documents > GROUP_MAX || self.bytes > GROUP_BYTES_MAX {
            return Err(Error::LargeGroup(found.id.clone()));
        }
        Ok(())
    }

    fn contains(&self, position: &[u8]) -> bool {
        self.start.as_ref().is_some_and(|start| position.starts_with(start))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{documents::State, json::JsonText};

    /// The number of documents of this size that a query sorts, if each group has `size` of them.
    fn accepted(bytes: usize, size: usize) -> usize {
        let state = State { json: Some(JsonText::from_checked("1".repeat(bytes))), ..State::default() };
        let found = Found { position: Vec::new(), id: "c:a".to_owned(), version: 1, state };
        let mut group = Group::default();
        let is_accepted = |number: &usize| {
            let start = (number / size).to_be_bytes();
            let place = Place { key: [&start[..], &[1]].concat(), whole: [&start[..], &[2]].concat() };
            group.add(&place, &found).is_ok()
        };
        (0..2 * GROUP_MAX).take_while(is_accepted).count()
    }

    #[test]
    fn each_group_has_a_limit_in_documents_and_in_bytes() {
        assert_eq!(accepted(1, GROUP_MAX + 1), GROUP_MAX);
        assert_eq!(accepted(GROUP_BYTES_MAX / 256, 257), 256);
        assert_eq!(accepted(GROUP_BYTES_MAX / 256, 256), 2 * GROUP_MAX);
    }
}
