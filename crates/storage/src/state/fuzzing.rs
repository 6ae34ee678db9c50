//! Forged blocks of sorted files for the fuzz target `journal`: any content with a valid checksum, plain or compressed.

use super::block::{Block, COMPRESSED, seal};
use quorate_fuzzing::Input;

/// Opens a forged block. It is refused, or all its pairs can be read and lie within it.
pub(crate) fn forged_block(input: &mut Input<'_>) {
    let (form, count, wrong_length) = (input.below(3), input.number() as u32, input.number() as u32);
    let content = input.clone().rest();
    let length = (content.len() as u32).wrapping_add(wrong_length).to_le_bytes().to_vec();
    let (count, body) = match form {
        0 => (count, content.to_vec()),
        1 => (count | COMPRESSED, [length, zstd::bulk::compress(content, 1).expect("in memory")].concat()),
        _ => (count | COMPRESSED, content.to_vec()),
    };
    let stored = seal(1, 0, [vec![0; 4], count.to_le_bytes().to_vec(), body].concat());
    let Some(block) = Block::open(1, 0, stored.into(), Vec::new()) else { return };
    for at in 0..block.len() {
        let (key, value) = (block.key(at), block.value(at).unwrap_or_default());
        assert!(key.len() + value.len() < block.size());
        assert!(block.lower_bound(key) <= block.len());
        assert!(form != 1 || value.is_empty() || content.windows(value.len()).any(|part| part == value));
    }
}

/// Initial inputs: a block of one pair in each form.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let pair = b"\x01\0\x02\0\0\0kvv".as_slice();
    let frame = zstd::bulk::compress(pair, 1).expect("in memory");
    let parts: [[&[u8]; 2]; 4] = [
        [&[0, 1, 0, 12, 0, 0, 0], pair],
        [&[1, 1, 0], pair],
        [&[2, 1, 0, 9, 0, 0, 0], &frame],
        [b"\x02\x01\0\x09\0\0\0QLZ4\x09\0\x0a\0\x90", pair],
    ];
    parts.iter().map(|parts| parts.concat()).collect()
}
