//! The reshardings that a plan asks for.

use crate::layouts::SHARDS_MAX;
use serde::Deserialize;
use std::{fmt, time::Duration};

/// A resharding. It is `[[grow]]` in a plan file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Move {
    /// The resharding begins at this time, or when the previous one is complete.
    #[serde(with = "humantime_serde")]
    pub at: Duration,
    /// The number of shards after the resharding.
    pub shards: u16,
}

impl fmt::Display for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "reshard to {} shards", self.shards)
    }
}

/// Checks that a cluster with `shards` shards can make these reshardings in order. Returns its last number of shards.
pub(crate) fn last_shards(mut shards: u16, moves: &[Move]) -> Result<u16, String> {
    if !(1..=SHARDS_MAX).contains(&shards) {
        return Err(format!("`shards` = {shards}: between 1 and {SHARDS_MAX}"));
    }
    for (number, next) in (1..).zip(moves) {
        if next.shards <= shards || next.shards > SHARDS_MAX || next.shards.next_multiple_of(shards) != next.shards {
            let wanted = next.shards;
            return Err(format!(
                "resharding {number}: `shards` = {wanted}: a higher multiple of {shards}, up to {SHARDS_MAX}"
            ));
        }
        shards = next.shards;
    }
    Ok(shards)
}

/// Checks that the reshardings are listed by their times, and that each begins during the run.
pub(crate) fn check_times(moves: &[Move], duration: Duration) -> Result<(), String> {
    if !moves.is_sorted_by_key(|one| one.at) {
        return Err("list the tables `[[grow]]` in the order of their times".into());
    }
    match moves.iter().find(|one| one.at >= duration) {
        Some(late) => Err(format!("{late}: it begins at {:?}, after the run, which takes {duration:?}", late.at)),
        None => Ok(()),
    }
}
