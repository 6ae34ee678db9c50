//! The builds of an app that the members run, in the order of their first appearance, and the forms that they have stored.
//!
//! The order tells a field that a later build has added from one that it has removed. The forms decide which nodes
//! should own the shards: see [`Standing`].
//!
//! Only version constants keep a build from owning shards, because two executables of one app, such as those for two
//! processors, may run side by side for ever.

use quorate_entity::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Number of builds that are remembered although no member runs them. Every node reads the catalog each second.
const UNUSED_MAX: usize = 4;

/// The entity types of an app in one executable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    pub id: u64,
    pub app_version: Option<String>,
    /// For each type, the versions of its events, commands, states and lists.
    pub types: BTreeMap<String, [u16; 4]>,
    /// True once an owner with this build has stored an event, a timer or a tell.
    pub has_stored: bool,
}

/// The highest versions in which the events of a type, and the timers and tells to it, were stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forms {
    pub event: Option<u16>,
    pub command: Option<u16>,
}

/// The build of a node, and the forms that its process has stored.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeclaredBuild {
    pub build: Build,
    pub stored: BTreeMap<String, Forms>,
}

/// The claim of a build to own shards. Of the replicas that are up, one with the highest standing owns a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// It cannot read a form that is stored.
    Behind,
    /// It has higher versions than a member that reads everything. Its decisions could close the way back.
    Ahead,
    Fit,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Builds {
    /// The earliest one is first.
    known: Vec<Build>,
    members: BTreeMap<NodeId, u64>,
    stored: BTreeMap<String, Forms>,
}

impl Build {
    /// True if one of the first `count` versions of a type is higher than in the other build.
    fn exceeds(&self, other: &Self, count: usize) -> bool {
        let shared = self.types.iter().filter_map(|(name, own)| Some((own, other.types.get(name)?)));
        shared.flat_map(|(own, other)| own.iter().zip(other).take(count)).any(|(own, other)| own > other)
    }
}

impl Builds {
    pub fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    pub fn is_changed_by(&self, node: NodeId, declared: &DeclaredBuild) -> bool {
        let mut after = self.clone();
        after.declare(node, declared);
        after != *self
    }

    pub fn declare(&mut self, node: NodeId, DeclaredBuild { build, stored }: &DeclaredBuild) {
        self.members.insert(node, build.id);
        match self.known.iter_mut().find(|known| known.id == build.id) {
            Some(known) => known.has_stored |= build.has_stored,
            None => self.known.push(build.clone()),
        }
        for (name, forms) in stored {
            let highest = self.stored.entry(name.clone()).or_default();
            *highest = Forms { event: highest.event.max(forms.event), command: highest.command.max(forms.command) };
        }
        let unused: Vec<u64> = self.known.iter().map(|known| known.id).filter(|id| !self.is_running(*id)).collect();
        let forgotten = &unused[..unused.len().saturating_sub(UNUSED_MAX)];
        self.known.retain(|known| !forgotten.contains(&known.id));
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        self.members.remove(&node);
    }

    /// The build that a member has run last.
    pub fn of(&self, node: NodeId) -> Option<&Build> {
        self.known.iter().find(|known| self.members.get(&node) == Some(&known.id))
    }

    /// The builds of the members, the earliest one first.
    pub fn running(&self) -> impl Iterator<Item = &Build> {
        self.known.iter().filter(|known| self.is_running(known.id))
    }

    /// The builds that have appeared after this one. `None` if it is unknown.
    pub fn after(&self, id: u64) -> Option<&[Build]> {
        self.known.iter().position(|known| known.id == id).map(|at| &self.known[at + 1..])
    }

    /// True if a member runs a later build.
    pub fn runs_successor(&self, id: u64) -> bool {
        self.after(id).unwrap_or_default().iter().any(|later| self.is_running(later.id))
    }

    /// False if no later build can have stored anything. A field that this build ignores was then removed on purpose.
    pub fn may_have_successor(&self, id: u64) -> bool {
        let may_own = |build: &Build| self.is_running(build.id) && self.standing_of(build) != Standing::Ahead;
        self.after(id).is_none_or(|later| later.iter().any(|later| later.has_stored || may_own(later)))
    }

    /// True if the build has the versions for everything that is stored.
    pub fn reads_all(&self, build: &Build) -> bool {
        let mut shared = self.stored.iter().filter_map(|(name, stored)| Some((stored, build.types.get(name)?)));
        shared.all(|(stored, [event, command, ..])| stored.event <= Some(*event) && stored.command <= Some(*command))
    }

    pub fn standing(&self, node: NodeId) -> Standing {
        self.of(node).map_or(Standing::Fit, |build| self.standing_of(build))
    }

    pub fn standing_of(&self, build: &Build) -> Standing {
        let is_older = |other: &Build| self.reads_all(other) && build.exceeds(other, 4) && !other.exceeds(build, 4);
        match self.reads_all(build) {
            false => Standing::Behind,
            true if self.running().any(is_older) => Standing::Ahead,
            true => Standing::Fit,
        }
    }

    /// True if `owner` should leave its shard to `other`, which could not read its events or commands.
    pub fn would_lock_out(&self, owner: NodeId, other: NodeId) -> bool {
        self.standing(other) > self.standing(owner)
            && self.of(owner).zip(self.of(other)).is_some_and(|(owner, other)| owner.exceeds(other, 2))
    }

    fn is_running(&self, id: u64) -> bool {
        self.members.values().any(|running| *running == id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Standing::{Ahead, Behind, Fit};

    fn declare(builds: &mut Builds, node: u64, id: u64, versions: [u16; 4], has_stored: bool) {
        let build = Build { id, app_version: None, types: [("seller".into(), versions)].into(), has_stored };
        let forms = Forms { event: has_stored.then_some(versions[0]), command: None };
        builds.declare(NodeId(node), &DeclaredBuild { build, stored: [("seller".into(), forms)].into() });
    }

    #[test]
    fn higher_versions_wait_until_they_are_stored_and_then_the_lower_ones_give_way() {
        let mut builds = Builds::default();
        let standings = |builds: &Builds| [1, 2, 3].map(|node| builds.standing(NodeId(node)));
        declare(&mut builds, 1, 10, [1, 1, 1, 0], true);
        declare(&mut builds, 2, 20, [2, 1, 1, 0], false);
        declare(&mut builds, 3, 30, [1, 1, 2, 0], false);
        assert_eq!(standings(&builds), [Fit, Ahead, Ahead]);
        assert_eq!([2, 3].map(|node| builds.would_lock_out(NodeId(node), NodeId(1))), [true, false]);
        declare(&mut builds, 2, 20, [2, 1, 1, 0], true);
        assert_eq!(standings(&builds), [Behind, Fit, Behind]);
    }

    #[test]
    fn build_that_was_taken_back_counts_only_if_it_has_stored_something() {
        for has_stored in [false, true] {
            let mut builds = Builds::default();
            declare(&mut builds, 1, 10, [1; 4], true);
            declare(&mut builds, 1, 20, [1; 4], has_stored);
            assert!(builds.may_have_successor(10) && !builds.may_have_successor(20) && builds.may_have_successor(99));
            declare(&mut builds, 1, 10, [1; 4], false);
            assert_eq!((builds.runs_successor(10), builds.may_have_successor(10)), (false, has_stored));
        }
    }

    #[test]
    fn only_unused_builds_are_forgotten() {
        let mut builds = Builds::default();
        declare(&mut builds, 1, 0, [1; 4], false);
        (1..20).for_each(|id| declare(&mut builds, 2, id, [1; 4], false));
        assert_eq!(builds.known.iter().map(|known| known.id).collect::<Vec<_>>(), [0, 15, 16, 17, 18, 19]);
    }
}
