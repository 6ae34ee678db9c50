//! The other members, as this node sees them.

use super::{Record, identity::Identity};
use quorate_entity::NodeId;
use std::collections::BTreeMap;

/// All other nodes that gossip knows of. A node is listed once its record has arrived, which takes a round trip. A dead
/// one stays listed until it is forgotten.
pub type View = BTreeMap<NodeId, MemberView>;

/// Another member, as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberView {
    /// The data that the member has published about itself.
    pub record: Record,
    /// The member's state according to gossip.
    pub state: State,
}

/// The state of a member, as far as gossip can tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum State {
    /// It is not suspected of having failed.
    Alive,
    /// It missed probes, and has `suspicion_timeout` to refute the suspicion. Members that did not probe it themselves
    /// may still list it as alive.
    Suspect,
    /// It has left, or it did not answer.
    Down,
}

impl State {
    /// All states, from alive to down.
    pub const ALL: [Self; 3] = [Self::Alive, Self::Suspect, Self::Down];

    /// The name of the state, in lower case.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Alive => "alive",
            Self::Suspect => "suspect",
            Self::Down => "down",
        }
    }
}

impl std::fmt::Display for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

impl From<foca::State> for State {
    fn from(state: foca::State) -> Self {
        match state {
            foca::State::Alive => Self::Alive,
            foca::State::Suspect => Self::Suspect,
            foca::State::Down => Self::Down,
        }
    }
}

/// Updates the entry of a member, and returns `true` if it changed. After a restart, a member keeps its old entry until
/// its new record has arrived, so that nobody takes the old boot id for the new one.
pub(super) fn update(view: &mut View, member: &foca::Member<Identity>, record: &Record) -> bool {
    let state = State::from(member.state());
    let outdated = record.generation < member.id().generation;
    if outdated && state != State::Down {
        return false;
    }
    match view.get_mut(&record.node) {
        Some(listed) if listed.state == state && listed.record.order() == record.order() => false,
        Some(listed) => {
            *listed = MemberView { record: record.clone(), state };
            true
        }
        None => {
            view.insert(record.node, MemberView { record: record.clone(), state });
            true
        }
    }
}
