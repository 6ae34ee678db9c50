//! All replicas are equal: every node shows the same entities. Where nodes offer hashes of their states, the hashes
//! of one shard at one index are equal.

use super::observe::{Observed, Said};
use crate::verdict::Verdict;
use serde_json::Value;
use std::collections::BTreeMap;

pub const INVARIANT: &str = "replicas-identical";

#[must_use]
pub fn judge(seen: &Observed) -> Verdict {
    let mut verdict = Verdict::new(INVARIANT);
    for (path, entity) in &seen.entities {
        let differs = entity.replicas.iter().find(|(_, replica)| *replica != entity.owner);
        verdict.expect(
            differs.is_none(),
            || format!("{path} is {:?} at its owner, and differs at {differs:?}", entity.owner),
            Vec::new,
        );
    }
    let hashes: BTreeMap<&str, &Value> = seen
        .hashes
        .iter()
        .filter_map(|(node, said)| match said {
            Said::Value(value) => Some((node.as_str(), value)),
            _ => None,
        })
        .collect();
    if hashes.len() < 2 {
        verdict.skipped =
            Some("the nodes do not return hashes of their states: compared by the entities that they return".into());
        return verdict;
    }
    if !check_hashes(&mut verdict, &hashes) {
        verdict.skipped = Some("no two nodes returned a hash of the same shard at the same index".into());
    }
    verdict
}

/// Shard, the index where the hash began, and the index of the last entry in it.
type Place = (u64, u64, u64);

/// Returns true if there was something to compare.
fn check_hashes(verdict: &mut Verdict, hashes: &BTreeMap<&str, &Value>) -> bool {
    let mut told: BTreeMap<Place, Vec<(&str, &str)>> = BTreeMap::new();
    for (node, answer) in hashes {
        for (place, hash) in answer["data"].as_array().into_iter().flatten().flat_map(hashes_of) {
            told.entry(place).or_default().push((node, hash));
        }
    }
    let mut compared = false;
    for ((shard, _, index), by) in told.into_iter().filter(|(_, by)| by.len() > 1) {
        compared = true;
        let same = by.windows(2).all(|pair| pair[0].1 == pair[1].1);
        verdict.expect(same, || format!("the states of shard {shard} after entry {index} differ: {by:?}"), Vec::new);
    }
    compared
}

/// All hashes that a node reports for one replica: those of its marks, and the present one.
fn hashes_of(replica: &Value) -> Vec<(Place, &str)> {
    let Some((shard, since)) = replica["shard"].as_u64().zip(replica["since"].as_u64()) else { return Vec::new() };
    let marks = replica["marks"].as_array().into_iter().flatten().map(|mark| (&mark["index"], &mark["hash"]));
    // At rest, the present hash is an additional mark, unless it equals the last one.
    let last = replica["marks"].as_array().and_then(|marks| marks.last()).map(|mark| &mark["index"]);
    // Entry 0 leaves a mark. A replica that shows index 0 without one has applied nothing yet, so it has no hash.
    let is_further = replica["applied_index"] != 0 && last != Some(&replica["applied_index"]);
    let now = is_further.then_some((&replica["applied_index"], &replica["hash"]));
    let all = marks.chain(now);
    all.filter_map(|(index, hash)| Some(((shard, since, index.as_u64()?), hash.as_str()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::{
        observe::Reading,
        testing::{NODES, everywhere, observed},
    };
    use serde_json::json;

    fn with_hashes(hashes: [&str; 2]) -> Verdict {
        let mut seen = observed([("/v1/orders/ord_1", everywhere(json!({"status": "confirmed"})))]);
        let told = |hash: &str| {
            let marks = json!([{"index": 64, "hash": "01"}]);
            json!({"data": [{"shard": 0, "since": 0, "applied_index": 70, "hash": hash, "marks": marks}]})
        };
        seen.hashes =
            NODES.iter().zip(hashes).map(|(node, hash)| ((*node).to_owned(), Said::Value(told(hash)))).collect();
        judge(&seen)
    }

    #[test]
    fn replicas_that_show_the_same_are_good() {
        let verdict = with_hashes(["aa", "aa"]);
        assert!(verdict.holds() && verdict.checked == 3 && verdict.skipped.is_none(), "{verdict:?}");
    }

    #[test]
    fn states_that_differ_are_noticed() {
        assert_eq!(with_hashes(["aa", "ab"]).violations.len(), 1);
    }

    #[test]
    fn a_replica_that_has_applied_nothing_differs_from_none_but_a_wrong_first_entry_does() {
        let replica = |index: u64, hash: &str, marks: Value| {
            let replica = json!({"shard": 2, "since": 0, "applied_index": index, "hash": hash, "marks": marks});
            json!({"data": [replica]})
        };
        let ahead = replica(19, "cc", json!([{"index": 0, "hash": "b9"}]));
        let violations = |behind: Value| {
            let mut verdict = Verdict::new(INVARIANT);
            check_hashes(&mut verdict, &BTreeMap::from([("node-1", &behind), ("node-2", &ahead)]));
            verdict.violations.len()
        };
        assert_eq!(violations(replica(0, "0000000000000000", json!([]))), 0);
        assert_eq!(violations(replica(0, "b8", json!([{"index": 0, "hash": "b8"}]))), 1);
    }

    #[test]
    fn a_replica_that_shows_something_else_is_noticed() {
        let mut entity = everywhere(json!({"status": "confirmed"}));
        entity.replicas[1].1 = Reading::Found(json!({"status": "pending"}));
        let verdict = judge(&observed([("/v1/orders/ord_1", entity)]));
        assert!(verdict.violations[0].detail.contains(NODES[1]) && verdict.skipped.is_some(), "{verdict:?}");
    }
}
