//! No two owners in one term: no two nodes acknowledged writes as owner, and no two nodes claimed to be owner.
//!
//! The receipt of an acknowledgement names shard, term, index and the hash of the entry. Suppose two owners
//! acknowledged writes in one term, or one did so after it was deposed. Then there would be different entries at one
//! index, or terms that decrease along the log. Many writes share one entry.
//!
//! After a resharding, the first number of a receipt is that of a new group. No old group may acknowledge a
//! write that was sent after a new group had acknowledged one.

use crate::{history::History, layouts, verdict::Verdict};
use std::collections::{BTreeMap, BTreeSet};

pub const INVARIANT: &str = "one-owner-per-term";

/// Shard and index, then term and hash, then the operation.
type Entries<'a> = BTreeMap<(u64, u64), (u64, &'a str, u64)>;

#[must_use]
pub fn judge(history: &History) -> Verdict {
    let mut verdict = Verdict::new(INVARIANT);
    check_receipts(&mut verdict, history);
    check_layouts(&mut verdict, history);
    let receipts = verdict.checked;
    check_claims(&mut verdict, history);
    match (receipts, verdict.checked) {
        (_, 0) => return Verdict::skipped(INVARIANT, "no node returned receipts or named the shards that it owns"),
        (0, _) => {
            verdict.skipped = Some("the nodes return no receipts: checked by the shards that they say they own".into())
        }
        _ => {}
    }
    verdict
}

/// Checks only the shards that the nodes say they own. The user's load has no recorded receipts.
#[must_use]
pub fn judge_claims(history: &History) -> Verdict {
    let mut verdict = Verdict::new(INVARIANT);
    check_claims(&mut verdict, history);
    verdict
}

fn check_receipts(verdict: &mut Verdict, history: &History) {
    let mut entries: Entries<'_> = BTreeMap::new();
    for operation in &history.operations {
        let Some((shard, term, index, hash)) = operation.receipt.as_deref().and_then(parse) else { continue };
        let (known_term, known_hash, first) = *entries.entry((shard, index)).or_insert((term, hash, operation.id));
        verdict.expect(
            (known_term, known_hash) == (term, hash),
            || {
                format!(
                    "shard {shard} has two entries {index}: {known_hash} of term {known_term}, {hash} of term {term}"
                )
            },
            || vec![first, operation.id],
        );
    }
    let entries: Vec<_> = entries.into_iter().collect();
    for pair in entries.windows(2) {
        let [((shard, index), (term, _, before)), ((next_shard, next_index), (next_term, _, after))] = pair else {
            continue;
        };
        if shard == next_shard && term > next_term {
            let detail = format!("shard {shard} went from term {term} at {index} back to {next_term} at {next_index}");
            verdict.violated(detail, vec![*before, *after]);
        }
    }
}

fn check_layouts(verdict: &mut Verdict, history: &History) {
    let writes = history.operations.iter().filter_map(|one| Some((layouts::of_receipt(one.receipt.as_deref()?)?, one)));
    // The time and the id of each layout's first acknowledgement.
    let mut firsts: BTreeMap<u16, (u64, u64)> = BTreeMap::new();
    for (layout, write) in writes.clone() {
        let first = firsts.entry(layout).or_insert((u64::MAX, 0));
        *first = (*first).min((write.returned_us, write.id));
    }
    for (layout, write) in writes {
        if let Some((later, (_, first))) = firsts.range(layout + 1..).find(|(_, (at_us, _))| *at_us < write.invoked_us)
        {
            let detail = format!("layout {layout} acknowledged a write that was sent after layout {later} had begun");
            verdict.violated(detail, vec![write.id, *first]);
        }
    }
}

fn parse(receipt: &str) -> Option<(u64, u64, u64, &str)> {
    let mut parts = receipt.splitn(4, '-');
    let mut number = || parts.next()?.parse().ok();
    let (shard, term, index) = (number()?, number()?, number()?);
    Some((shard, term, index, parts.next()?))
}

/// Checks the shards that nodes claimed to own, term by term. A node combines shard and term from two reads, so a
/// single sample may be inconsistent. Only a claim that was sampled twice counts.
fn check_claims(verdict: &mut Verdict, history: &History) {
    let mut claims: BTreeMap<(u64, u64), BTreeMap<u64, u32>> = BTreeMap::new();
    for sample in &history.samples {
        let Some(node) = sample.id else { continue };
        for claim in &sample.owns {
            *claims.entry(*claim).or_default().entry(node).or_default() += 1;
        }
    }
    for ((shard, term), owners) in claims {
        let owners: BTreeSet<u64> = owners.into_iter().filter(|(_, times)| *times > 1).map(|(node, _)| node).collect();
        let detail = || format!("nodes {owners:?} all considered themselves the owner of shard {shard} in term {term}");
        verdict.expect(owners.len() <= 1, detail, Vec::new);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        check::testing::posted,
        history::{NodeSample, Operation},
    };
    use serde_json::json;

    fn acknowledged(id: u64, receipt: &str) -> Operation {
        let receipt = Some(receipt.to_owned());
        Operation { receipt, ..posted(id, "/v1/orders", &id.to_string(), json!({}), 201, json!({})) }
    }

    fn judged(receipts: &[&str], samples: &[(u64, &[(u64, u64)])]) -> Verdict {
        let operations = receipts.iter().zip(0..).map(|(receipt, id)| acknowledged(id, receipt)).collect();
        let sample = |(id, owns): &(u64, &[(u64, u64)])| NodeSample {
            node: format!("n{id}"),
            at_us: 0,
            resident_bytes: None,
            id: Some(*id),
            owns: owns.to_vec(),
        };
        judge(&History { operations, samples: samples.iter().map(sample).collect() })
    }

    #[test]
    fn a_log_that_goes_on_is_good() {
        let verdict = judged(&["0-1-5-aa", "0-1-5-aa", "0-2-9-bb", "1-1-5-cc"], &[]);
        assert!(verdict.holds() && verdict.checked == 4, "{verdict:?}");
    }

    #[test]
    fn new_layout_has_its_own_logs_and_ends_the_old_one() {
        assert!(judged(&["0-2-5-aa", "1024-1-5-bb", "3072-1-5-cc"], &[]).holds());
        let verdict = judged(&["0-2-5-aa", "1024-1-5-bb", "1-1-6-cc"], &[]);
        assert_eq!(verdict.violations[0].operations, [2, 1], "{verdict:?}");
    }

    #[test]
    fn two_entries_in_one_place_are_noticed() {
        for second in ["0-1-5-bb", "0-2-5-aa"] {
            let verdict = judged(&["0-1-5-aa", second], &[]);
            assert_eq!(verdict.violations[0].operations, [0, 1], "{verdict:?}");
        }
    }

    #[test]
    fn a_deposed_owner_that_goes_on_is_noticed() {
        let verdict = judged(&["0-2-5-aa", "0-1-6-bb"], &[]);
        assert_eq!(verdict.violations[0].operations, [0, 1], "{verdict:?}");
    }

    #[test]
    fn two_who_keep_saying_that_they_own_a_shard_in_one_term_are_noticed() {
        let once: &[(u64, &[(u64, u64)])] = &[(1, &[(0, 3)]), (1, &[(0, 3)]), (2, &[(0, 3), (1, 3)])];
        let verdict = judged(&["0-3-1-aa"], once);
        assert!(verdict.holds(), "{verdict:?}");
        let twice: Vec<_> = once.iter().copied().chain([once[2]]).collect();
        assert_eq!(judged(&["0-3-1-aa"], &twice).violations.len(), 1);
    }

    #[test]
    fn without_receipts_it_says_so() {
        assert!(judged(&[], &[]).skipped.is_some() && !judged(&[], &[]).holds());
        let by_claims = judged(&[], &[(1, &[(0, 3)])]);
        assert!(by_claims.holds() && by_claims.skipped.is_some());
    }
}
