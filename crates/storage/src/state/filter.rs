//! A Bloom filter (B. H. Bloom, 1970) with the double hashing of Kirsch and Mitzenmacher. For most keys that a block does
//! not hold, it saves reading the block.
//!
//! Filters are stored, so the hash function is a part of the format: SipHash-1-3 with a key of zeros.

use siphasher::sip::SipHasher13;

/// About one absent key in 700 passes, and costs the decompression of a block. Readers take any size.
const BITS_PER_KEY: usize = 14;
const PROBES: u64 = 7;

pub(super) fn hash(key: &[u8]) -> u64 {
    SipHasher13::new().hash(key)
}

/// Appends the filter for keys with these hashes.
pub(super) fn append(hashes: &[u64], to: &mut Vec<u8>) {
    let start = to.len();
    // A filter of few bits would let many keys pass.
    to.resize(start + (hashes.len() * BITS_PER_KEY).div_ceil(8).max(8), 0);
    let filter = &mut to[start..];
    for hash in hashes {
        for (byte, mask) in probes(*hash, filter.len()) {
            filter[byte] |= mask;
        }
    }
}

/// Returns `false` if no key with this hash is in the filter, and `true` if there may be one. Without a filter, any key
/// may be there.
pub(super) fn may_hold(filter: &[u8], hash: u64) -> bool {
    filter.is_empty() || probes(hash, filter.len()).all(|(byte, mask)| filter[byte] & mask != 0)
}

fn probes(hash: u64, bytes: usize) -> impl Iterator<Item = (usize, u8)> {
    let (step, bits) = ((hash >> 32) | 1, bytes as u64 * 8);
    // Each bit is `sum % bits`. It follows from the one before, because a division takes longer than all the rest.
    let (mut sum, mut bit, short_step) = (hash, hash % bits, step % bits);
    (0..PROBES).map(move |_| {
        let probe = ((bit / 8) as usize, 1 << (bit % 8));
        sum = sum.wrapping_add(step);
        bit = if sum < step { sum % bits } else { (bit + short_step).min((bit + short_step).wrapping_sub(bits)) };
        probe
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_inserted_key_passes_and_few_others_do() {
        let hashes = |range: std::ops::Range<u32>| range.map(|n| hash(format!("key {n}").as_bytes()));
        for keys in [1, 10, 200, 10_000] {
            let mut filter = Vec::new();
            append(&hashes(0..keys).collect::<Vec<_>>(), &mut filter);
            assert!(hashes(0..keys).all(|hash| may_hold(&filter, hash)));
            let passed = hashes(10_000..20_000).filter(|hash| may_hold(&filter, *hash)).count();
            assert!(passed < 100, "{passed} of 10000 pass a filter of {keys} by mistake");
        }
    }

    #[test]
    fn the_probes_are_those_that_stored_filters_were_made_with() {
        let near_overflow = (0..8).map(|steps| u64::MAX - (steps << 32));
        for hash in (0..200_u8).map(|key| hash(&[key])).chain(near_overflow) {
            for bytes in [1, 8, 71, 4096] {
                let bits = (0..PROBES).map(|probe| hash.wrapping_add(probe * ((hash >> 32) | 1)) % (bytes * 8));
                assert!(probes(hash, bytes as usize).eq(bits.map(|bit| ((bit / 8) as usize, 1 << (bit % 8)))));
            }
        }
    }

    #[test]
    fn the_hash_is_the_one_that_stored_filters_were_made_with() {
        assert_eq!(hash(b""), 0xd1fb_a762_150c_532c);
    }
}
