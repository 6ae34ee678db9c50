//! The causal chain of an effect, back to the first command.
//!
//! BOUNDED-CAUSES: the chain of effects after one command has a limited length, fills a limited part of an outbox, and
//! takes turns with other chains. Each effect contains its [`CausalChain`], so that its owner can
//!
//! - give up a tell behind a longer chain than `shard.chain_max` ([`crate::owner::delivery`]),
//! - hold back commands that add effects while `shard.outbox_per_cause` of their chain wait ([`crate::owner::entities`]),
//! - deliver the effects of different chains in turn ([`crate::owner::outbox`]).
//!
//! A wait for a time or for a job ends a chain: an effect that repeats every minute may do so forever.

use quorate_entity::GroupId;
use serde::{Deserialize, Serialize};

/// Timers and jobs that start within this time continue the chain of their cause.
const PAUSE_MIN_MS: u64 = 100;

/// The position of a command or effect in a chain that began with a client's command or with a timer or job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CausalChain {
    /// Identifies the chain: the same for all its effects, and used by no other chain at that time. 0 for the first
    /// command itself.
    pub root: u32,
    pub length: u32,
}

impl CausalChain {
    /// The chain for the effects of a command whose own chain is `self`. `last_effect` is the last number that the shard
    /// `group` gave to an effect before.
    #[must_use]
    pub fn next(self, group: GroupId, last_effect: u64) -> Self {
        // A root contains 20 bits of the number and the shard, so a shard reuses a root only a million effects later.
        let new_root = || ((last_effect + 1) as u32) << 12 | u32::from(group.shard().0);
        let root = if self.root == 0 { new_root().max(1) } else { self.root };
        Self { root, length: self.length.saturating_add(1) }
    }

    /// The chain of a command that is decided in the log item of its cause. The item's `root` is not known until then.
    #[must_use]
    pub fn with_root_of_item(self, root: u32) -> Self {
        if self.root == 0 && self.length > 0 { Self { root, ..self } } else { self }
    }

    /// The chain of an effect that takes place at `at_ms`.
    #[must_use]
    pub fn until(self, at_ms: u64, now_ms: u64) -> Self {
        if at_ms >= now_ms.saturating_add(PAUSE_MIN_MS) { Self::default() } else { self }
    }

    /// The error says why an effect with this chain is given up: a chain without an end is a defect of the entities.
    pub fn check_length(self, max: u32) -> Result<(), String> {
        if self.length > max {
            return Err(format!("it follows {max} effects in a row that one command has led to (`shard.chain_max`)"));
        }
        Ok(())
    }

    /// The chain for the consequences of a job's end.
    #[must_use]
    pub fn after_task(self) -> Self {
        Self { length: 0, ..self }
    }
}
