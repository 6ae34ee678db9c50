//! Chooses a random key among the rows of a kind, without reading all of them.
//!
//! Keys share long prefixes, so random bytes would nearly always lead to the same key. This takes the keys as a tree of
//! their bytes, and chooses one of the branches at each level.

use crate::replica::rows::{RowKind, overlay::Overlay};
use quorate_storage::Error;
use rand::{Rng, seq::IndexedRandom as _};

/// The choice goes no deeper after this number of reads.
const READS_MAX: usize = 512;

/// Returns the kind's prefix if it has no rows.
pub fn random_key(rows: &Overlay, kind: RowKind, rng: &mut impl Rng) -> Result<Vec<u8>, Error> {
    let first_in =
        |start: &[u8], end: &[u8]| Ok::<_, Error>(rows.scan_as_stored(start, end, 1)?.pop().map(|(key, _)| key));
    // It is always the first key of the chosen branch.
    let Some(mut chosen) = first_in(kind.prefix(), kind.end())? else { return Ok(kind.prefix().to_vec()) };
    let mut depth = kind.prefix().len();
    let mut reads = 0;
    while depth < chosen.len() && reads < READS_MAX {
        let end = [&chosen[..depth], &[u8::MAX]].concat();
        let mut branches = vec![chosen.clone()];
        let mut byte = chosen[depth];
        while byte < u8::MAX {
            reads += 1;
            let Some(next) = first_in(&[&chosen[..depth], &[byte + 1]].concat(), &end)? else { break };
            byte = next[depth];
            branches.push(next);
        }
        chosen = branches.choose(rng).cloned().unwrap_or(chosen);
        depth += 1;
    }
    Ok(chosen)
}
