//! Decides from the evidence of a shard's replicas which of them are wrong.

use super::requests::Evidence;
use crate::replica::integrity::standing::Aspect;
use quorate_entity::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// An entry, and for derived rows the build. Replicas that are right have the same value at the same point.
type Point = (u64, u64);

/// The evidence of the replicas that have answered, this one included.
pub struct Witnesses<'a> {
    pub voters: &'a [NodeId],
    pub evidence: &'a BTreeMap<NodeId, Evidence>,
}

/// The relation of one replica to another, in one aspect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    /// They have no point in common.
    Unknown,
    Same,
    /// They differ from this entry on. `wrong` is the one of them against which a majority agrees.
    Differ {
        index: u64,
        wrong: Option<NodeId>,
    },
}

impl Witnesses<'_> {
    pub fn relation(&self, one: NodeId, other: NodeId, aspect: Aspect) -> Relation {
        let values = |node| self.evidence.get(&node).map(|evidence| values(evidence, aspect)).unwrap_or_default();
        let (ones, others) = (values(one), values(other));
        let common = ones.iter().filter_map(|(point, value)| Some((*point, *value, *others.get(point)?)));
        let (same, different): (Vec<_>, Vec<_>) = common.partition(|(_, ones, others)| ones == others);
        let Some(((index, _), ..)) = different.first() else {
            return if same.is_empty() { Relation::Unknown } else { Relation::Same };
        };
        let all: BTreeMap<_, _> = self.trusted_voters().map(|voter| (voter, values(voter))).collect();
        let has_majority = |point: &Point, value: &u64| {
            self.is_majority(all.iter().filter(|(_, values)| values.get(point) == Some(value)).map(|(voter, _)| *voter))
        };
        let wrong = different.iter().find_map(|(point, ones, others)| {
            has_majority(point, others).then_some(one).or(has_majority(point, ones).then_some(other))
        });
        Relation::Differ { index: *index, wrong }
    }

    /// True if a majority has the rows of this replica's last scan, and no result that is missing could outvote its states.
    pub fn agree_with(&self, node: NodeId) -> bool {
        let others = || self.voters.iter().copied().filter(|voter| *voter != node);
        let has_same_rows = |voter| self.relation(node, voter, Aspect::Rows) == Relation::Same;
        let has_other_states = |voter| matches!(self.relation(node, voter, Aspect::Derived), Relation::Differ { .. });
        // The states of an app whose `evolve` is not deterministic never have a majority.
        if others().all(has_same_rows) {
            return true;
        }
        let agreeing = 1 + others().filter(|voter| has_same_rows(*voter) && !has_other_states(*voter)).count();
        2 * agreeing > self.voters.len() && self.evidence.values().all(|theirs| !theirs.is_scanning)
    }

    /// The voters that have answered, and are not barred.
    fn trusted_voters(&self) -> impl Iterator<Item = NodeId> {
        self.voters.iter().copied().filter(|voter| self.evidence.get(voter).is_some_and(|theirs| !theirs.is_barred))
    }

    /// A majority of the voters must also have more independent witnesses than the rest. Otherwise a wrong owner that has
    /// filled another replica would outvote the only right one.
    fn is_majority(&self, agreeing: impl Iterator<Item = NodeId>) -> bool {
        let agreeing: Vec<NodeId> = agreeing.collect();
        let rest: Vec<NodeId> = self.voters.iter().copied().filter(|voter| !agreeing.contains(voter)).collect();
        agreeing.len() > rest.len() && self.independent(&agreeing) > self.independent(&rest)
    }

    /// The number of these replicas, if a copy counts as one with its original and with the other copies of that.
    fn independent(&self, nodes: &[NodeId]) -> usize {
        let origin = |node: &NodeId| self.evidence.get(node).filter(|_| nodes.contains(node))?.origin;
        // Two replicas may have filled each other in turn, so the line of originals is cut, and its lowest id names it.
        let line =
            |node: &NodeId| std::iter::successors(Some(*node), origin).take(2 * nodes.len() + 1).collect::<Vec<_>>();
        let root = |line: Vec<NodeId>| line[(line.len() - 1).min(nodes.len())..].iter().min().copied();
        nodes.iter().map(line).map(root).collect::<BTreeSet<_>>().len()
    }
}

/// Each aspect includes the one before it. Otherwise every replica could be outvoted, each in another aspect.
fn values(evidence: &Evidence, aspect: Aspect) -> BTreeMap<Point, u64> {
    let digest = evidence.digest.iter();
    match aspect {
        Aspect::Hash => evidence.hash.points().into_iter().map(|(index, hash)| ((index, 0), hash)).collect(),
        Aspect::Rows => digest.map(|digest| ((digest.index, 0), digest.rows.checksum)).collect(),
        Aspect::Derived => digest
            .filter_map(|digest| {
                digest.derived.map(|of| ((digest.index, of.build), of.checksum ^ digest.rows.checksum))
            })
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::{
        Mark, StateHash,
        integrity::digest::{Derived, Digest},
    };
    use crate::replication::RowSum;

    const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    /// A replica with these hashes after the entries 1, 2 and so on.
    fn replica(hashes: &[u64]) -> Evidence {
        let mut marks: Vec<Mark> = (1..).zip(hashes).map(|(index, hash)| Mark { index, hash: *hash }).collect();
        let hash = StateHash { now: marks.pop().unwrap(), marks };
        Evidence { generation: 0, hash, digest: None, is_scanning: false, is_barred: false, origin: None }
    }

    fn copy_of(origin: NodeId, hashes: &[u64]) -> Evidence {
        Evidence { origin: Some(origin), ..replica(hashes) }
    }

    /// The relation of the first replica to the second.
    fn relation(replicas: impl IntoIterator<Item = Evidence>) -> Relation {
        let evidence = NODES.into_iter().zip(replicas).collect();
        Witnesses { voters: &NODES, evidence: &evidence }.relation(NODES[0], NODES[1], Aspect::Hash)
    }

    fn differ(index: u64, wrong: Option<usize>) -> Relation {
        Relation::Differ { index, wrong: wrong.map(|at| NODES[at]) }
    }

    #[test]
    fn replica_is_wrong_if_a_majority_agrees_against_it() {
        assert_eq!(relation([replica(&[7, 9]), replica(&[7, 8]), replica(&[7, 8, 5])]), differ(2, Some(0)));
        assert_eq!(relation([replica(&[7, 8]), replica(&[7, 9]), replica(&[7, 8])]), differ(2, Some(1)));
        assert_eq!(relation([replica(&[7, 8]), replica(&[7]), replica(&[6])]), Relation::Same);
    }

    #[test]
    fn nobody_is_wrong_without_a_majority_at_the_entry_of_the_difference() {
        let (one, other) = (|| replica(&[7, 8]), || replica(&[7, 9]));
        assert_eq!(relation([one(), other(), replica(&[7, 5])]), differ(2, None));
        assert_eq!(relation([one(), other(), replica(&[7])]), differ(2, None), "the third is behind");
        assert_eq!(relation([one(), other()]), differ(2, None), "the third does not answer");
        assert_eq!(relation([one(), other(), Evidence { is_barred: true, ..other() }]), differ(2, None));
    }

    #[test]
    fn different_states_are_not_agreed_before_the_third_replica_has_scanned() {
        let scanned = |checksum| {
            let derived = Some(Derived { build: 1, checksum });
            let digest = Digest { index: 1, rows: RowSum { rows: 1, checksum: 1 }, derived, at_ms: 0 };
            Evidence { digest: Some(digest), ..replica(&[7]) }
        };
        let is_agreed = |replicas: [Evidence; 3]| {
            let evidence = NODES.into_iter().zip(replicas).collect();
            Witnesses { voters: &NODES, evidence: &evidence }.agree_with(NODES[0])
        };
        assert!(!is_agreed([scanned(1), scanned(2), replica(&[7])]));
        assert!(is_agreed([scanned(1), scanned(1), replica(&[7])]));
        assert!(is_agreed([scanned(1), scanned(2), scanned(3)]), "`evolve` is not deterministic");
    }

    #[test]
    fn copy_and_its_original_do_not_outvote_the_third_replica() {
        assert_eq!(relation([replica(&[7]), replica(&[8]), copy_of(NODES[1], &[8])]), differ(1, None));
        // The original has changed since it was copied.
        assert_eq!(relation([replica(&[7]), replica(&[8]), copy_of(NODES[1], &[7])]), differ(1, Some(1)));
        // A copy has changed, and was copied in turn.
        assert_eq!(relation([replica(&[7]), copy_of(NODES[0], &[8]), copy_of(NODES[1], &[8])]), differ(1, None));
        // Two replicas have filled each other.
        assert_eq!(relation([replica(&[7]), copy_of(NODES[2], &[8]), copy_of(NODES[1], &[8])]), differ(1, None));
        // Both come from a node that has left.
        assert_eq!(relation([replica(&[7]), copy_of(NodeId(9), &[8]), copy_of(NodeId(9), &[8])]), differ(1, None));
    }
}
