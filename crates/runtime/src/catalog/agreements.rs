//! The cluster's value of each setting that must be equal on all nodes, and the members that have another one.
//!
//! A setting's *voters* are the members at the time of its first value, and those that have had the cluster's value since.
//! The value changes when most voters declare the same new one. So an operator can change it node by node, but no number of
//! added nodes can.

use quorate_entity::NodeId;
use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// The value of a setting: one fingerprint, or one for each item of a list.
pub type Fingerprints = BTreeSet<u64>;
/// The settings of one node, by their keys.
pub type Declaration = BTreeMap<String, Fingerprints>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agreements {
    /// The members that have sent a declaration.
    declared: BTreeSet<NodeId>,
    by_key: BTreeMap<String, Agreement>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Agreement {
    /// `None` until enough members have declared theirs.
    value: Option<Fingerprints>,
    voters: BTreeSet<NodeId>,
    /// The members that have `value`.
    agreeing: BTreeSet<NodeId>,
    /// The values of the other members. A member whose program lacks the setting is in neither field.
    others: BTreeMap<NodeId, Fingerprints>,
}

impl Agreements {
    /// The cluster's value of a setting.
    pub fn value(&self, key: &str) -> Option<&Fingerprints> {
        self.by_key.get(key)?.value.as_ref()
    }

    /// The cluster's value of each setting that has one.
    pub fn values(&self) -> impl Iterator<Item = (&str, &Fingerprints)> {
        self.by_key.iter().filter_map(|(key, agreement)| Some((key.as_str(), agreement.value.as_ref()?)))
    }

    /// True if this is the member's last declaration.
    pub fn has(&self, member: NodeId, declaration: &Declaration) -> bool {
        let known = self.by_key.iter().filter_map(|(key, agreement)| Some((key, agreement.value_of(member)?)));
        self.declared.contains(&member) && known.eq(declaration)
    }

    /// The keys of the settings in which a member differs from the cluster.
    pub fn differences(&self, member: NodeId) -> impl Iterator<Item = &str> {
        let differs = move |agreement: &Agreement| agreement.value.is_some() && agreement.others.contains_key(&member);
        self.by_key.iter().filter(move |(_, agreement)| differs(agreement)).map(|(key, _)| key.as_str())
    }

    pub(super) fn declare(&mut self, member: NodeId, declaration: &Declaration, members: &BTreeSet<NodeId>) {
        self.declared.insert(member);
        self.by_key.values_mut().for_each(|agreement| agreement.forget_value_of(member));
        for (key, value) in declaration {
            self.by_key.entry(key.clone()).or_default().add(member, value.clone());
        }
        self.decide(members);
    }

    /// `members` are those that stay.
    pub(super) fn remove(&mut self, member: NodeId, members: &BTreeSet<NodeId>) {
        self.declared.remove(&member);
        for agreement in self.by_key.values_mut() {
            agreement.forget_value_of(member);
            agreement.voters.remove(&member);
        }
        self.decide(members);
    }

    fn decide(&mut self, members: &BTreeSet<NodeId>) {
        let have_all_declared = members.is_subset(&self.declared);
        for agreement in self.by_key.values_mut() {
            if agreement.voters.is_empty() {
                agreement.choose_first_value(members, have_all_declared);
            } else {
                agreement.follow_voters();
            }
        }
    }
}

impl Agreement {
    fn value_of(&self, member: NodeId) -> Option<&Fingerprints> {
        if self.agreeing.contains(&member) { self.value.as_ref() } else { self.others.get(&member) }
    }

    fn forget_value_of(&mut self, member: NodeId) {
        self.agreeing.remove(&member);
        self.others.remove(&member);
    }

    fn add(&mut self, member: NodeId, value: Fingerprints) {
        if self.value.as_ref() == Some(&value) {
            self.agreeing.insert(member);
            self.voters.insert(member);
        } else {
            self.others.insert(member, value);
        }
    }

    fn choose_first_value(&mut self, members: &BTreeSet<NodeId>, have_all_declared: bool) {
        if let Some((value, count)) = self.most_common_other(members)
            && (have_all_declared || 2 * count > members.len())
        {
            self.voters.clone_from(members);
            self.change_to(value);
        }
    }

    fn follow_voters(&mut self) {
        let votes = self.voters.iter().filter(|voter| self.value_of(**voter).is_some()).count();
        if let Some((value, count)) = self.most_common_other(&self.voters)
            && 2 * count > votes
        {
            self.change_to(value);
        }
    }

    /// The value in `others` that most of these members have, and their number. The oldest member wins a tie.
    fn most_common_other(&self, members: &BTreeSet<NodeId>) -> Option<(Fingerprints, usize)> {
        let values = || members.iter().filter_map(|member| self.others.get(member));
        let counted = values().map(|value| (value, values().filter(|other| *other == value).count()));
        counted.min_by_key(|(_, count)| Reverse(*count)).map(|(value, count)| (value.clone(), count))
    }

    fn change_to(&mut self, value: Fingerprints) {
        let mut values = std::mem::take(&mut self.others);
        if let Some(former) = self.value.replace(value) {
            values.extend(std::mem::take(&mut self.agreeing).into_iter().map(|member| (member, former.clone())));
        }
        for (member, value) in values {
            self.add(member, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "gateway.kind";

    struct Members(BTreeSet<NodeId>, Agreements);

    impl Members {
        fn founded(count: u64) -> Self {
            Self((1..=count).map(NodeId).collect(), Agreements::default())
        }

        /// Starts nodes with a value. Returns the members that differ afterwards.
        fn start(&mut self, nodes: &[u64], value: u64) -> Vec<u64> {
            let declaration = Declaration::from([(KEY.to_owned(), [value].into())]);
            for node in nodes.iter().copied().map(NodeId) {
                self.0.insert(node);
                self.1.declare(node, &declaration, &self.0);
                assert!(self.1.has(node, &declaration));
            }
            self.0.iter().filter(|node| self.1.differences(**node).count() > 0).map(|node| node.0).collect()
        }
    }

    #[test]
    fn first_value_is_that_of_most_members_or_of_the_oldest() {
        let mut three = Members::founded(3);
        three.start(&[1], 7);
        three.start(&[2], 8);
        assert_eq!(three.1.value(KEY), None);
        assert_eq!(three.start(&[3], 8), [1]);
        let mut two = Members::founded(2);
        two.start(&[2], 8);
        assert_eq!(two.start(&[1], 7), [2]);
    }

    #[test]
    fn added_nodes_change_no_value_until_the_others_have_left() {
        let mut cluster = Members::founded(1);
        cluster.start(&[1], 7);
        assert_eq!(cluster.start(&[2, 3, 4], 8), [2, 3, 4]);
        assert_eq!(cluster.start(&[1], 7), [2, 3, 4]);
        cluster.0.remove(&NodeId(1));
        cluster.1.remove(NodeId(1), &cluster.0);
        assert_eq!(cluster.1.value(KEY), Some(&[8].into()));
    }

    #[test]
    fn value_changes_with_most_voters_and_can_be_changed_back() {
        let mut cluster = Members::founded(1);
        cluster.start(&[1, 2, 3], 7);
        assert_eq!(cluster.start(&[1], 8), [1]);
        assert_eq!(cluster.start(&[2], 8), [3]);
        assert_eq!(cluster.start(&[2], 7), [1]);
        assert!(cluster.start(&[1], 7).is_empty());
    }
}
