//! Every acknowledged write with a receipt is in the log at the position that the receipt names. A majority of the
//! shard's replicas confirms it, and none contradicts it.
//!
//! Resharding deletes the old logs. So the nodes may forget a receipt if the cluster has a later layout.

use super::observe::{Observed, Said};
use crate::{history::History, layouts, verdict::Verdict};
use serde_json::Value;
use std::collections::BTreeMap;

pub const INVARIANT: &str = "receipts-confirmed";

#[must_use]
pub fn judge(history: &History, seen: &Observed) -> Verdict {
    let mut operations: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for operation in &history.operations {
        if let Some(receipt) = operation.receipt.as_deref() {
            operations.entry(receipt).or_default().push(operation.id);
        }
    }
    if operations.is_empty() {
        return Verdict::skipped(INVARIANT, "the nodes return no receipts");
    }
    let mut verdict = Verdict::new(INVARIANT);
    let (mut forgotten, latest_layout) = (0_u64, latest_layout(seen));
    for (receipt, by) in operations {
        let said = seen.receipts.get(receipt).map(Vec::as_slice).unwrap_or_default();
        if said.iter().all(|(_, said)| *said == Said::NotOffered) {
            return Verdict::skipped(INVARIANT, "the nodes return receipts, but cannot check them");
        }
        let has_later_layout = layouts::of_receipt(receipt).is_some_and(|layout| layout < latest_layout);
        match weigh(said, has_later_layout) {
            Weight::Proven | Weight::Moved => verdict.checked += 1,
            Weight::Forgotten => forgotten += 1,
            Weight::Not(why) => verdict.expect(false, || format!("{receipt}: {why}"), || by.clone()),
        }
    }
    if forgotten > 0 {
        verdict.skipped =
            Some(format!("{forgotten} receipts are older than those that the nodes keep (`shard.receipts_kept`)"));
    }
    verdict
}

/// True if a node says that a resharding has closed the receipt's shard.
pub(super) fn is_of_closed_shard(said: &Said) -> bool {
    matches!(said, Said::Value(value) if value["verdict"] == "forgotten") && !names_replicas(said)
}

fn names_replicas(said: &Said) -> bool {
    matches!(said, Said::Value(value) if value["replicas"].as_array().is_some_and(|all| !all.is_empty()))
}

/// The latest layout for which some node names replicas.
fn latest_layout(seen: &Observed) -> u16 {
    let placed = seen.receipts.iter().filter(|(_, said)| said.iter().any(|(_, said)| names_replicas(said)));
    placed.filter_map(|(receipt, _)| layouts::of_receipt(receipt)).max().unwrap_or(0)
}

enum Weight {
    Proven,
    /// The cluster was resharded, and has closed the shard. The other checks look for the write in the new shards.
    Moved,
    /// The entry is so old that too few replicas can still confirm it.
    Forgotten,
    Not(String),
}

fn weigh(said: &[(String, Said)], has_later_layout: bool) -> Weight {
    let values: Vec<(&str, &Value)> = said
        .iter()
        .filter_map(|(node, said)| match said {
            Said::Value(value) => Some((node.as_str(), value)),
            _ => None,
        })
        .collect();
    let count = |verdict: &str| values.iter().filter(|(_, value)| value["verdict"] == verdict).count();
    if let Some((node, value)) = values.iter().find(|(_, value)| value["verdict"] == "contradicted") {
        return Weight::Not(format!("{node} has another entry at that index: {value}"));
    }
    if let Some((node, _)) = said.iter().find(|(_, said)| is_of_closed_shard(said)) {
        return match has_later_layout {
            true => Weight::Moved,
            false => Weight::Not(format!("{node} has closed its shard, but the cluster has no later shards")),
        };
    }
    let replicas = values.iter().filter_map(|(_, value)| value["replicas"].as_array()).map(Vec::len).max().unwrap_or(0);
    let majority = replicas / 2 + 1;
    match (count("confirmed"), count("forgotten")) {
        (confirmed, _) if replicas > 0 && confirmed >= majority => Weight::Proven,
        (confirmed, forgotten) if forgotten > 0 && confirmed + forgotten >= majority => Weight::Forgotten,
        (confirmed, _) => Weight::Not(format!("{confirmed} of {replicas} replicas confirm it: {said:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        check::testing::{history, posted},
        history::Operation,
    };
    use serde_json::json;

    const RECEIPT: &str = "0-1-5-aa";

    fn judged(said: &[&str]) -> Verdict {
        judged_with(said, &[])
    }

    /// `later` are the answers about a receipt of the next layout.
    fn judged_with(said: &[&str], later: &[&str]) -> Verdict {
        let placed = posted(7, "/v1/orders", "k", json!({}), 201, json!({}));
        let history = history(vec![Operation { receipt: Some(RECEIPT.into()), ..placed }]);
        let answer = |(at, verdict): (usize, &&str)| {
            let said = match *verdict {
                "not-offered" => Said::NotOffered,
                "down" => Said::Failed("no answer".into()),
                "closed" => Said::Value(json!({"verdict": "forgotten", "replicas": []})),
                "unknown" => Said::Value(json!({"verdict": "not-a-replica", "replicas": []})),
                verdict => Said::Value(json!({"verdict": verdict, "replicas": [1, 2, 3]})),
            };
            (format!("n{at}"), said)
        };
        let mut seen = Observed::default();
        seen.receipts.insert(RECEIPT.into(), said.iter().enumerate().map(answer).collect());
        seen.receipts.insert("1024-1-1-00000000".into(), later.iter().enumerate().map(answer).collect());
        judge(&history, &seen)
    }

    #[test]
    fn receipt_of_a_closed_shard_is_good_only_if_the_cluster_has_grown() {
        let verdict = judged_with(&["closed"; 3], &["contradicted"; 3]);
        assert!(verdict.holds() && !verdict.is_undecided(), "{verdict:?}");
        assert_eq!(judged_with(&["closed"; 3], &["unknown"; 3]).violations.len(), 1);
    }

    #[test]
    fn later_layout_excuses_no_lost_or_contradicted_write() {
        for said in [["closed", "closed", "contradicted"], ["confirmed", "not-applied-yet", "down"], ["unknown"; 3]] {
            assert_eq!(judged_with(&said, &["confirmed"; 3]).violations.len(), 1, "{said:?}");
        }
    }

    #[test]
    fn a_majority_that_confirms_is_a_proof() {
        assert!(judged(&["confirmed", "confirmed", "confirmed"]).holds());
        assert!(judged(&["confirmed", "not-applied-yet", "confirmed"]).holds());
    }

    #[test]
    fn a_write_that_is_not_where_it_was_promised_is_noticed() {
        for said in [["confirmed", "confirmed", "contradicted"], ["confirmed", "not-applied-yet", "down"]] {
            assert_eq!(judged(&said).violations[0].operations, [7], "{said:?}");
        }
    }

    #[test]
    fn what_is_too_old_or_not_offered_is_said() {
        assert!(judged(&["forgotten", "forgotten", "confirmed"]).skipped.is_some());
        assert!(judged(&["not-offered", "not-offered", "not-offered"]).skipped.is_some());
        assert!(judge(&history(Vec::new()), &Observed::default()).skipped.is_some());
    }
}
