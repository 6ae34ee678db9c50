//! Estimates how much of a partition's files is garbage: deletions, overwritten and deleted values, and parts that are
//! cut off.
//!
//! The sizes of tiers cannot tell new rows from overwritten ones, and a small deletion may hide a large value. So the
//! estimate looks up the pairs at evenly spread places of the files.

use super::{block::Block, filter, gaps::Gaps, tier::Tier};
use crate::Error;
use std::{collections::HashMap, sync::Arc};

/// At a share of a fifth, the standard error is 3.5 % of the partition.
const SAMPLES: u64 = 128;
/// An estimate notes at most this many deleted keys as possible gaps.
const GAPS_MAX: usize = 4;

#[derive(Debug, Default)]
pub(super) struct Garbage {
    /// The share of the files that a merge of all tiers would free, from 0 to 1.
    pub share: f64,
    /// For the id of a tier, the bytes of its files that are cut off, or hidden by newer tiers.
    pub hidden_bytes: HashMap<u64, u64>,
}

impl Garbage {
    pub fn estimate(tiers: &[Arc<Tier>], gaps: &Gaps) -> Result<Self, Error> {
        let stride = tiers.iter().map(|tier| tier.file_bytes).sum::<u64>().div_ceil(SAMPLES).max(1);
        let seed = tiers.last().map_or(0, |tier| tier.id);
        let noise = |sample: u64| filter::hash(&(seed * SAMPLES + sample).to_le_bytes());
        let runs = tiers.iter().enumerate().flat_map(|(at, tier)| tier.runs().map(move |run| (at, run)));
        let mut garbage = Self::default();
        let mut deleted = Vec::new();
        let mut sample = 0;
        let mut start = 0;
        for (at, run) in runs {
            let offset_of = |sample| sample * stride + noise(sample) % stride;
            while offset_of(sample) < start + run.entry.bytes() {
                let block = run.block_at(offset_of(sample) - start)?;
                let key = block.key(pair_at(&block, noise(sample) >> 32));
                let newest = newest_pair(&tiers[at..], key)?;
                let is_hidden = newest.is_none_or(|(id, _)| id != run.entry.id);
                let is_deleted = newest.is_some_and(|(_, is_deletion)| is_deletion);
                if is_hidden {
                    *garbage.hidden_bytes.entry(tiers[at].id).or_default() += stride;
                }
                if is_hidden || is_deleted {
                    garbage.share += 1.0 / SAMPLES as f64;
                }
                if is_deleted {
                    deleted.push(key.to_vec());
                }
                sample += 1;
            }
            start += run.entry.bytes();
        }
        deleted.iter().step_by(deleted.len().div_ceil(GAPS_MAX).max(1)).for_each(|key| gaps.note(key, key));
        Ok(garbage)
    }
}

/// The position of a random pair in a block. A larger pair is more likely.
fn pair_at(block: &Block, noise: u64) -> usize {
    let byte = noise as usize % block.size();
    (1..block.len()).take_while(|at| block.ranges(*at).0.start <= byte).count()
}

/// The sorted file with the newest pair of a key, and whether that pair is a deletion.
fn newest_pair(tiers: &[Arc<Tier>], key: &[u8]) -> Result<Option<(u64, bool)>, Error> {
    let hash = filter::hash(key);
    for piece in tiers.iter().rev().filter_map(|tier| tier.piece_for(key)) {
        if let Some(value) = piece.run.find(key, hash)? {
            return Ok(Some((piece.run.entry.id, value.is_none())));
        }
    }
    Ok(None)
}
