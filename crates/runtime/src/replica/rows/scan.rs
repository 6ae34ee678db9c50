//! Reads a long range of rows in steps of bounded size.

use crate::replication::RowSum;
use bytes::Bytes;
use quorate_storage::Error;

/// The store takes a number of rows, not a size. So the number follows the size of the last step.
const STEP_BYTES: usize = 256 << 10;
const STEP_ROWS_MAX: usize = 128;

pub type Pairs = Vec<(Vec<u8>, Bytes)>;

/// A place in a range of rows.
pub struct Scan {
    next: Vec<u8>,
    rows: usize,
}

impl Scan {
    pub fn from(start: &[u8]) -> Self {
        Self { next: start.to_vec(), rows: 4 }
    }

    /// The next rows; none at the end. `read` gets the first key and the number of rows.
    pub fn step(&mut self, read: impl FnOnce(&[u8], usize) -> Result<Pairs, Error>) -> Result<Pairs, Error> {
        let pairs = read(&self.next, self.rows)?;
        if let Some((last, _)) = pairs.last() {
            self.next = [last.as_slice(), &[0]].concat();
            let bytes: usize = pairs.iter().map(|(key, value)| key.len() + value.len()).sum();
            self.rows = (pairs.len() * STEP_BYTES / bytes.max(1)).clamp(1, STEP_ROWS_MAX.min(self.rows * 4));
        }
        Ok(pairs)
    }
}

/// Counts rows and hashes them, in the order in which they are added.
#[derive(Default)]
pub struct RowHasher {
    rows: u64,
    hasher: Box<blake3::Hasher>,
}

impl RowHasher {
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        self.rows += 1;
        for part in [key, value] {
            self.hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
        }
    }

    pub fn sum(&self) -> RowSum {
        RowSum { rows: self.rows, checksum: self.checksum() }
    }

    /// The first 64 bits of the hash.
    pub fn checksum(&self) -> u64 {
        let mut first = [0; 8];
        self.hasher.finalize_xof().fill(&mut first);
        u64::from_be_bytes(first)
    }
}
