//! A piece: the pairs of a sorted file within a range of keys.
//!
//! A cut narrows that range, and changes no file. So a merge can end at any key, and a range of keys can be deleted
//! without room on the disk.

use super::{
    manifest::Extent,
    run::{Cursor, Run, Source},
};
use crate::Error;
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct Piece {
    pub run: Arc<Run>,
    pub extent: Extent,
}

impl Piece {
    /// Returns `true` if all its keys are known to be below this one.
    pub fn ends_before(&self, key: &[u8]) -> bool {
        self.extent.end.as_deref().is_some_and(|end| end <= key)
    }

    /// Its size without compression.
    pub fn plain_bytes(&self) -> u64 {
        let entry = self.run.entry;
        (u128::from(entry.plain_bytes) * u128::from(self.extent.bytes) / u128::from(entry.bytes().max(1))) as u64
    }

    /// The part from the key `from` up to `end`, or up to the last key. `None` if that part has no pair.
    pub fn part(self: &Arc<Self>, from: &[u8], end: Option<&[u8]>) -> Result<Option<Arc<Self>>, Error> {
        let own = &self.extent;
        let from = from.max(&own.from);
        let end = end.into_iter().chain(own.end.as_deref()).min();
        if from == own.from && end == own.end.as_deref() {
            return Ok(Some(self.clone()));
        }
        let is_inside = |key: &&[u8]| end.is_none_or(|end| *key < end);
        if !is_inside(&from) {
            return Ok(None);
        }
        let seek = |key| Cursor::seek(self.run.clone(), key, Source::Cache);
        let first = seek(from)?;
        let (Some(first_key), Some(first_block)) = (first.key().filter(is_inside), first.place()) else {
            return Ok(None);
        };
        let after = end.map(seek).transpose()?;
        let last_block = after.as_ref().and_then(Cursor::place);
        // The list must name only keys that its files have. The given end may be a key that a purge has removed.
        let end = after.as_ref().and_then(Cursor::key).into_iter().chain(own.end.as_deref()).min();
        let extent = Extent {
            from: first_key.to_vec(),
            end: end.map(<[u8]>::to_vec),
            bytes: last_block.map_or(self.run.entry.bytes(), |block| block.end()) - first_block.offset,
            is_cut: true,
            is_clean: false,
            is_lasting: own.is_lasting,
        };
        Ok(Some(Arc::new(Self { run: self.run.clone(), extent })))
    }
}
