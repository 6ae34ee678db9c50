//! Reads the lists of the formats 2 to 5, in which each sorted file is a tier with one piece.
//!
//! ```text
//! CRC32C u32 | (id u64 | offset of the root block u64 | its bytes u32)*     oldest first
//! ```
//!
//! A list with a compressed sorted file begins with [`WITH_PLAIN_BYTES`], and each of its entries ends with the size
//! that the sorted file would have without compression, as a `u64`.

use super::manifest::{ENTRY_BYTES, Entry, Place};
use crate::journal::record::u64_at;

/// No sorted file has this id.
const WITH_PLAIN_BYTES: [u8; 8] = [0xff; 8];

/// Decodes a list without its checksum. `None` if an entry is incomplete.
pub(super) fn decode_runs(body: &[u8]) -> Option<Vec<Entry>> {
    let entries = match body.strip_prefix(&WITH_PLAIN_BYTES) {
        Some(entries) => entries.chunks_exact(ENTRY_BYTES + 8),
        None => body.chunks_exact(ENTRY_BYTES),
    };
    let entry = |bytes: &[u8]| {
        let (root, rest) = Place::decode(&bytes[8..]);
        Entry { id: u64_at(bytes, 0), root, plain_bytes: if rest.is_empty() { root.end() } else { u64_at(rest, 0) } }
    };
    entries.remainder().is_empty().then(|| entries.map(entry).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: &[u8] = b"\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03\0\0\0";
    const SECOND: &[u8] = b"\x09\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\x03\0\0\0";

    fn entry(id: u64, offset: u64, plain_bytes: u64) -> Entry {
        Entry { id, root: Place { offset, bytes: 3 }, plain_bytes }
    }

    #[test]
    fn list_of_plain_runs_is_read() {
        let list = [FIRST, SECOND].concat();
        assert_eq!(decode_runs(&list), Some(vec![entry(1, 2, 5), entry(9, 4, 7)]));
        assert_eq!(decode_runs(&list[..list.len() - 1]), None);
        assert_eq!(decode_runs(b""), Some(Vec::new()));
    }

    #[test]
    fn list_with_a_compressed_run_is_read() {
        let list = [&[0xff; 8], FIRST, b"\x5a\0\0\0\0\0\0\0", SECOND, b"\x07\0\0\0\0\0\0\0"].concat();
        assert_eq!(decode_runs(&list), Some(vec![entry(1, 2, 90), entry(9, 4, 7)]));
        assert_eq!(decode_runs(&list[..list.len() - 1]), None);
    }
}
