//! Combined faults. Each waits for a phase of a node instead of a time.
//!
//! A slow disk is part of every combination, because it makes the phase long enough to be hit. The seed adds resets of
//! the node's links, a kill, or both.

use crate::fault::{Fault, Ground, Kind, Wish};
use rand::RngExt as _;
use serde::Deserialize;
use std::{fmt, time::Duration};

/// The range of the delay of each sync, in milliseconds. Most syncs outlast the repair of a link.
const DELAY_MS: std::ops::RangeInclusive<u64> = 500..=2000;

/// Work of a node that a combined fault waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Phase {
    /// The node installs a snapshot.
    Install,
    /// The node purges its files.
    Purge,
    /// The node leaves the cluster, and the voters of its shards change.
    Leave,
    /// The node joins the cluster, and the voters of its shards change.
    Join,
}

/// A slow disk together with resets, a kill or both, during a phase of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Combination {
    pub phase: Phase,
    /// From 1.
    pub node: u16,
    /// The delay of each sync.
    pub delay: Duration,
    /// True if the node's links are reset.
    pub reset: bool,
    /// The earliest time of the kill, from the beginning of the phase. `None` without a kill.
    pub kill_after: Option<Duration>,
}

/// A combined fault in a plan file. The seed decides the missing parameters.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WantedCombination {
    pub kind: Phase,
    node: Option<u16>,
    #[serde(default, with = "humantime_serde::option")]
    delay: Option<Duration>,
    with: Option<Vec<Kind>>,
}

impl Phase {
    pub fn all() -> impl Iterator<Item = Self> {
        [Self::Install, Self::Purge, Self::Leave, Self::Join].into_iter()
    }

    /// The name of its fault in `--faults` and in plan files.
    pub fn name(self) -> &'static str {
        match self {
            Self::Install => "during-install",
            Self::Purge => "during-purge",
            Self::Leave => "during-leave",
            Self::Join => "during-join",
        }
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::all().find(|phase| phase.name() == name)
    }

    /// All names, for a message.
    pub(crate) fn names() -> String {
        Self::all().map(Self::name).collect::<Vec<_>>().join(", ")
    }

    /// The expected behaviour of the cluster.
    pub(crate) fn expectation(self) -> &'static str {
        match self {
            Self::Install => "the node uses only whole snapshots, and catches up",
            Self::Purge => "the node keeps its data, and completes a purge",
            Self::Leave => "the member is removed; as a new member it gets its share of the shards",
            Self::Join => "the new member gets its share of the shards",
        }
    }

    /// The number of syncs that the phase usually takes at least. A kill comes within their time.
    fn syncs(self) -> f64 {
        match self {
            Self::Install | Self::Leave => 2.0,
            Self::Purge | Self::Join => 4.0,
        }
    }
}

impl<'de> Deserialize<'de> for Phase {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        let unknown = || format!("`{name}` is not a combined fault; these are {}", Self::names());
        Self::named(&name).ok_or_else(|| serde::de::Error::custom(unknown()))
    }
}

impl WantedCombination {
    /// Leaves all parameters to the seed.
    pub fn any(kind: Phase) -> Self {
        Self { kind, node: None, delay: None, with: None }
    }

    /// # Errors
    /// A message for the author of the plan.
    pub fn draw(&self, ground: Ground, dice: &mut impl rand::Rng) -> Result<Combination, String> {
        // Draw all values, needed or not, so that a fixed parameter does not change the later ones.
        let delay = self.delay.unwrap_or(Duration::from_millis(dice.random_range(DELAY_MS)));
        let wish = Wish { node: self.node, delay: Some(delay), ..Wish::default() };
        let Fault::SlowDisk { node, .. } = Fault::draw(Kind::SlowDisk, &wish, ground, dice)? else {
            unreachable!("a drawn fault has the wanted kind")
        };
        let drawn: &[Kind] = [&[Kind::Reset][..], &[Kind::Kill], &[Kind::Reset, Kind::Kill]][dice.random_range(0..3)];
        let kill_after = delay.mul_f64(dice.random_range(0.0..self.kind.syncs()));
        let with = self.with.as_deref().unwrap_or(drawn);
        if with.is_empty() || with.iter().any(|kind| ![Kind::Reset, Kind::Kill].contains(kind)) {
            return Err("`with` takes \"reset\", \"kill\" or both; the disk is always slow".into());
        }
        let (reset, kill_after) = (with.contains(&Kind::Reset), with.contains(&Kind::Kill).then_some(kill_after));
        Ok(Combination { phase: self.kind, node, delay, reset, kill_after })
    }
}

impl fmt::Display for Combination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} n{} (slow-disk {} ms", self.phase.name(), self.node, self.delay.as_millis())?;
        if self.reset {
            f.write_str(", reset")?;
        }
        if let Some(after) = self.kill_after {
            write!(f, ", kill after {} ms", after.as_millis())?;
        }
        f.write_str(")")
    }
}
