//! Every replica serves the final state as the owner of its shard. The other checks judge the first reading of that
//! state, so their verdicts hold for each node whose reading equals it.

use super::observe::{Observed, Reading};
use crate::{
    history::{Operation, Outcome},
    verdict::Verdict,
};
use std::collections::BTreeMap;

pub const INVARIANT: &str = "every-replica-serves";

/// A reading for each path.
pub type FinalState = BTreeMap<String, Reading>;

/// The result of one node in the final round.
#[derive(Debug, Clone, PartialEq)]
pub enum Turn {
    /// The node owned its shards during all these reads.
    Read(FinalState),
    /// The node has no route to take its shards.
    NotOffered,
    /// The node did not become or stay the owner, with the reason.
    Failed(String),
}

/// `turns` has the name of each node.
#[must_use]
pub fn judge(seen: &Observed, turns: &[(String, Turn)]) -> Verdict {
    let mut verdict = Verdict::new(INVARIANT);
    let (mut states, mut without_route) = (Vec::new(), Vec::new());
    for (node, turn) in turns {
        match turn {
            Turn::Read(state) => states.push((node.as_str(), state)),
            Turn::NotOffered => without_route.push(node.as_str()),
            Turn::Failed(why) => verdict.violated(format!("{node} cannot own its shards: {why}"), Vec::new()),
        }
    }
    if !without_route.is_empty() {
        verdict.skipped = Some(format!("no route `PUT /admin/v1/ownership` on {}", without_route.join(", ")));
    }
    for (path, first) in first_reading(seen).iter().filter(|_| !states.is_empty()) {
        let readings: Vec<_> = states.iter().map(|(node, state)| (*node, state.get(path))).collect();
        let are_same = readings.iter().all(|(_, reading)| *reading == Some(first));
        verdict.expect(are_same, || difference(path, first, &readings), Vec::new);
    }
    verdict
}

/// The entities, the adjustments and the registers, as the other checks have them.
fn first_reading(seen: &Observed) -> FinalState {
    let entities = seen.entities.iter().map(|(path, entity)| (path.clone(), entity.owner.clone()));
    let adjustments = seen.adjustments.iter().map(|(stock, all)| Reading::of_adjustments(stock, all.clone()));
    let registers = seen.last_reads.iter().map(|read| (read.request.path.clone(), reading_of(read)));
    entities.chain(adjustments).chain(registers).collect()
}

fn reading_of(read: &Operation) -> Reading {
    match &read.outcome {
        Outcome::Answered { status: 200, body, .. } => Reading::Found(body.value()),
        Outcome::Answered { status: 404, .. } => Reading::Missing,
        other => Reading::Failed(format!("{other:?}")),
    }
}

/// Names the nodes that differ from most nodes. The first reading may itself be from a wrong replica.
fn difference(path: &str, first: &Reading, readings: &[(&str, Option<&Reading>)]) -> String {
    let votes = |reading: &Option<&Reading>| readings.iter().filter(|(_, other)| other == reading).count();
    // Of equal numbers the last one wins, so the first reading decides a tie.
    let candidates = readings.iter().map(|(_, reading)| *reading).chain([Some(first)]);
    let usual = candidates.max_by_key(votes).flatten();
    let show = |reading: Option<&Reading>| match reading {
        Some(Reading::Found(value)) => value.to_string(),
        Some(Reading::Missing) => "missing".to_owned(),
        Some(Reading::Failed(why)) => format!("unreadable ({why})"),
        None => "not read".to_owned(),
    };
    let differing = readings.iter().filter(|(_, reading)| *reading != usual);
    let differing: Vec<_> =
        differing.map(|(node, reading)| format!("through {node} it is {}", show(*reading))).collect();
    match differing.is_empty() {
        true => format!("{path} was {}, and is {} through all nodes", show(Some(first)), show(usual)),
        false => format!("{path} differs: {}; through the others it is {}", differing.join("; "), show(usual)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{everywhere, observed};
    use serde_json::json;

    const PATH: &str = "/v1/orders/ord_1";

    fn read(version: u64) -> Turn {
        Turn::Read([(PATH.to_owned(), Reading::Found(json!(version)))].into())
    }

    fn judged(first: u64, turns: [Turn; 3]) -> Verdict {
        let turns: Vec<_> = (1..).zip(turns).map(|(number, turn)| (format!("n{number}"), turn)).collect();
        judge(&observed([(PATH, everywhere(json!(first)))]), &turns)
    }

    #[test]
    fn equal_reads_hold() {
        let verdict = judged(7, [read(7), read(7), read(7)]);
        assert!(verdict.holds() && !verdict.is_undecided(), "{verdict:?}");
    }

    #[test]
    fn differing_replica_is_named_also_if_it_gave_the_first_reading() {
        for first in [7, 3] {
            let verdict = judged(first, [read(7), read(3), read(7)]);
            let expected = format!("{PATH} differs: through n2 it is 3; through the others it is 7");
            assert_eq!(verdict.violations[0].detail, expected);
        }
    }

    #[test]
    fn state_that_changed_on_all_nodes_is_a_violation() {
        let verdict = judged(7, [read(3), read(3), read(3)]);
        assert_eq!(verdict.violations[0].detail, format!("{PATH} was 7, and is 3 through all nodes"));
    }

    #[test]
    fn node_that_cannot_own_its_shards_is_a_violation() {
        let verdict = judged(7, [read(7), read(7), Turn::Failed("no quorum".into())]);
        assert_eq!(verdict.violations[0].detail, "n3 cannot own its shards: no quorum");
    }

    #[test]
    fn node_without_the_route_leaves_the_verdict_undecided() {
        let verdict = judged(7, [read(7), Turn::NotOffered, read(7)]);
        assert!(verdict.is_undecided() && verdict.skipped.is_some_and(|why| why.ends_with("on n2")));
    }
}
