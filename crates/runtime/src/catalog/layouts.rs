//! The layouts of a cluster, and the resharding from one to the next.
//!
//! ```text
//! Begin ─▶ the shards are copied ─ Seal ─▶ they finish the copy ─ Switch ─▶ the new layout serves
//!                     ▲                             │
//!                     └─────────── Abort ───────────┘
//! ```
//!
//! ONE-LAYOUT-SERVES: the catalog ends each attempt once, with an abort or with the switch. A shard that is sealed for an
//! attempt serves again only after it has seen the abort, and a new shard opens only after it has seen the switch.

use quorate_entity::{GroupId, ShardId};
use serde::{Deserialize, Serialize};

/// Maximum number of reshardings, also cancelled ones. Keys begin with their group's number, and the keys of
/// generations begin like those of group 26,469.
pub const MOVES_MAX: usize = 24;

/// One complete set of shards.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// 0 for the shards with which the cluster was founded. A number is never used twice.
    pub number: u16,
    pub shards: u16,
}

/// All layouts. It has its default value until the first resharding begins.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layouts {
    /// The number of the layout that serves.
    pub serving: u16,
    pub next: Option<Move>,
    /// Layouts that never serve again. Nodes delete their groups.
    pub retired: Vec<Layout>,
    /// The reason why the last resharding was cancelled.
    pub cancelled: Option<String>,
}

/// A resharding that has neither switched nor been cancelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    pub from: Layout,
    /// Has a multiple of the shards of `from`, so each of its shards has one *parent* there.
    pub to: Layout,
    pub began_at_ms: u64,
    /// Number of attempts to switch that have begun.
    pub attempts: u32,
    /// True until the last of them has ended.
    pub is_sealing: bool,
}

/// A step of a resharding. It does nothing unless it follows the present step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveStep {
    Seal { attempt: u32 },
    Abort { attempt: u32 },
    Switch { attempt: u32 },
    Cancel { reason: String },
}

impl Layout {
    pub fn group(self, shard: ShardId) -> GroupId {
        GroupId(self.number * GroupId::SHARDS_MAX + shard.0)
    }

    pub fn groups(self) -> impl Iterator<Item = GroupId> + use<> {
        (0..self.shards).map(move |shard| self.group(ShardId(shard)))
    }

    pub fn has(self, group: GroupId) -> bool {
        group.layout() == Some(self.number)
    }

    /// True if a resharding can lead from this layout to one with this many shards.
    pub fn can_grow_to(self, shards: u16) -> bool {
        shards > self.shards && shards <= GroupId::SHARDS_MAX && shards.is_multiple_of(self.shards)
    }
}

impl Move {
    /// The new shards that get the entities of an old one. The first has its number.
    pub fn children(&self, parent: ShardId) -> impl Iterator<Item = ShardId> + use<> {
        (parent.0..self.to.shards).step_by(usize::from(self.from.shards)).map(ShardId)
    }

    /// The number of the last attempt that was aborted; 0 if there is none.
    pub fn last_aborted(&self) -> u32 {
        self.attempts - u32::from(self.is_sealing)
    }

    pub(super) fn accepts(&self, step: &MoveStep) -> bool {
        match *step {
            MoveStep::Seal { attempt } => !self.is_sealing && attempt == self.attempts + 1,
            MoveStep::Abort { attempt } | MoveStep::Switch { attempt } => self.is_sealing && attempt == self.attempts,
            MoveStep::Cancel { .. } => true,
        }
    }
}

impl Layouts {
    /// The number for the layout of a further resharding; `None` if they are used up.
    pub fn unused_number(&self) -> Option<u16> {
        (self.retired.len() < MOVES_MAX).then_some(self.retired.len() as u16 + 1)
    }

    pub fn is_retired(&self, layout: u16) -> bool {
        self.retired.iter().any(|retired| retired.number == layout)
    }

    pub fn has_retired(&self, group: GroupId) -> bool {
        group.layout().is_some_and(|layout| self.is_retired(layout))
    }

    pub fn retired_groups(&self) -> impl Iterator<Item = GroupId> {
        self.retired.iter().flat_map(|layout| layout.groups())
    }

    /// Takes a step of the resharding. Returns the layout that it retires.
    pub(super) fn take(&mut self, step: &MoveStep) -> Option<Layout> {
        let next = self.next.as_mut()?;
        let retired = match step {
            MoveStep::Seal { attempt } => {
                (next.attempts, next.is_sealing) = (*attempt, true);
                return None;
            }
            MoveStep::Abort { .. } => {
                next.is_sealing = false;
                return None;
            }
            MoveStep::Switch { .. } => {
                self.serving = next.to.number;
                next.from
            }
            MoveStep::Cancel { reason } => {
                self.cancelled = Some(reason.clone());
                next.to
            }
        };
        self.next = None;
        self.retired.push(retired);
        Some(retired)
    }
}
