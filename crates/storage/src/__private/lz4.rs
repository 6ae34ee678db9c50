//! Quick compression for data that is soon deleted or rewritten: log entries, and the blocks of checkpoints.
//!
//! ```text
//! frame   magic "QLZ4" | plain bytes u16 | compressed bytes u16 | a block of LZ4
//! ```
//!
//! A frame has no checksum, because the record or the block around it has one.
//!
//! This uses the C library, because `lz4_flex` needs more instructions.

use crate::journal::record::u16_at;
use lz4::block::{compress_bound, compress_to_buffer, decompress_to_buffer};
use std::{cell::RefCell, ops::Range};

const MAGIC: &[u8; 4] = b"QLZ4";
const HEAD_BYTES: usize = 8;
/// Smaller data repeats too little. Larger data would delay the other work of its thread.
const PLAIN_BYTES: Range<usize> = 1 << 10..u16::MAX as usize;

thread_local! {
    static BUFFER: RefCell<Vec<u8>> = RefCell::default();
}

/// Passes the frame of `plain` to `take`. `None` if `plain` is too small or too large, or if the frame would save less
/// than an eighth.
pub fn compress<R>(plain: &[u8], take: impl FnOnce(&[u8]) -> R) -> Option<R> {
    if !PLAIN_BYTES.contains(&plain.len()) {
        return None;
    }
    BUFFER.with_borrow_mut(|buffer| write_frame(plain, buffer).map(take))
}

fn write_frame<'a>(plain: &[u8], buffer: &'a mut Vec<u8>) -> Option<&'a [u8]> {
    buffer.resize(buffer.len().max(HEAD_BYTES + compress_bound(plain.len()).ok()?), 0);
    let bytes = compress_to_buffer(plain, None, false, &mut buffer[HEAD_BYTES..]).ok()?;
    if HEAD_BYTES + bytes > plain.len() / 8 * 7 {
        return None;
    }
    let sizes = [plain.len() as u16, bytes as u16].map(u16::to_le_bytes);
    buffer[..MAGIC.len()].copy_from_slice(MAGIC);
    buffer[MAGIC.len()..HEAD_BYTES].copy_from_slice(sizes.as_flattened());
    Some(&buffer[..HEAD_BYTES + bytes])
}

/// Returns `true` if the bytes begin like a frame.
pub(crate) fn is_frame(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC)
}

/// The content of the frame at the start of `bytes`. `None` if there is no valid frame.
#[must_use]
pub fn decompress(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut plain = vec![0; split(bytes)?.0.into()];
    fill(&mut plain, bytes).then_some(plain)
}

/// Like [`decompress`], into a buffer. Returns `false` unless the content has exactly the buffer's size.
pub(crate) fn fill(plain: &mut [u8], bytes: &[u8]) -> bool {
    let Some((size, block)) = split(bytes).filter(|(size, _)| usize::from(*size) == plain.len()) else { return false };
    decompress_to_buffer(block, Some(size.into()), plain).ok() == Some(size.into())
}

/// The size of a frame's content, and its block.
fn split(bytes: &[u8]) -> Option<(u16, &[u8])> {
    let (sizes, rest) = bytes.strip_prefix(MAGIC)?.split_at_checked(HEAD_BYTES - MAGIC.len())?;
    Some((u16_at(sizes, 0), rest.get(..u16_at(sizes, 2).into())?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The literals "ab", a match of 8 bytes at the offset 2, and the literals "cdefg".
    const STORED: &[u8] = b"QLZ4\x0f\0\x0b\0\x24ab\x02\0\x50cdefg";

    #[test]
    fn stored_frame_is_read_and_a_torn_or_mislabelled_one_is_refused() {
        assert_eq!(decompress(STORED).unwrap(), b"abababababcdefg");
        assert!((0..STORED.len()).all(|end| decompress(&STORED[..end]).is_none()));
        for (at, byte) in [(0, b'q'), (4, 14), (4, 16), (6, 10), (6, 12), (11, 3)] {
            let mut forged = STORED.to_vec();
            forged[at] = byte;
            assert_eq!(decompress(&forged), None, "{byte} at byte {at}");
        }
    }

    #[test]
    fn only_repetitive_data_within_the_limits_is_compressed() {
        for (size, fits) in [(65_535, false), (65_534, true), (1024, true), (1023, false), (0, false)] {
            let plain: Vec<u8> = (0..=200).cycle().take(size).collect();
            assert_eq!(compress(&plain, decompress), fits.then(|| Some(plain.clone())), "{size} bytes");
        }
        let mut random = vec![0; 65_534];
        blake3::Hasher::new().finalize_xof().fill(&mut random);
        assert_eq!(compress(&random, <[u8]>::len), None);
    }
}
