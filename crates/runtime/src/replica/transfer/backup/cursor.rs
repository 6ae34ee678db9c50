//! Reads a range of pinned rows one by one, in the order in which they are stored.

use crate::replica::rows::{RowKind, overlay::Overlay, scan::Scan};
use bytes::Bytes;
use quorate_storage::Error;
use std::collections::VecDeque;

/// Maximum number of rows that are read at once. [`Scan`] reads fewer once it has seen that they are large.
pub const ROWS_PER_READ_MAX: usize = 32;

pub type Pair = (Vec<u8>, Bytes);

/// A position in a range of rows.
pub struct Cursor {
    scan: Scan,
    end: Vec<u8>,
    /// Rows that are read, and not returned yet.
    ahead: VecDeque<Pair>,
}

impl Cursor {
    pub fn new(start: &[u8], end: &[u8]) -> Self {
        Self { scan: Scan::from(start), end: end.to_vec(), ahead: VecDeque::new() }
    }

    pub fn of(kind: RowKind) -> Self {
        Self::new(kind.prefix(), kind.end())
    }

    pub fn next(&mut self, state: &Overlay) -> Result<Option<Pair>, Error> {
        self.read_ahead(state)?;
        Ok(self.ahead.pop_front())
    }

    /// The next row, if its key is before `end`.
    pub fn next_before(&mut self, state: &Overlay, end: &[u8]) -> Result<Option<Pair>, Error> {
        self.read_ahead(state)?;
        let is_before = self.ahead.front().is_some_and(|(key, _)| key.as_slice() < end);
        Ok(if is_before { self.ahead.pop_front() } else { None })
    }

    /// Skips the rows before `start`, which must be after all returned keys.
    pub fn skip_to(&mut self, start: &[u8]) {
        self.ahead.retain(|(key, _)| key.as_slice() >= start);
        if self.ahead.is_empty() {
            self.scan = Scan::from(start);
        }
    }

    fn read_ahead(&mut self, state: &Overlay) -> Result<(), Error> {
        if self.ahead.is_empty() {
            let rows = self.scan.step(|start, rows| state.scan(start, &self.end, rows.min(ROWS_PER_READ_MAX)))?;
            self.ahead = rows.into();
        }
        Ok(())
    }
}
