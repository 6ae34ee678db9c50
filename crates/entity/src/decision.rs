//! The [`Context`] that `decide` gets besides the state and the command, and the [`Decision`] it returns.

use super::{Effect, Entity};

/// No entity has this many events: a version from here on has skipped some numbers.
///
/// An entity never gets the same version twice, so its next event skips numbers in three cases:
///
/// - The entity is new, and its shard has erased entities of its type. The event is above all their versions.
/// - The entity has not changed since a restore. The event is above the time of the restore in microseconds.
/// - The entity is new, and its decision has `Effect::versions_from`. The event is above that time in microseconds.
pub const SKIPPED_VERSIONS_MIN: u64 = 100_000_000_000_000;

/// The version above which new entities begin, once an entity of their type was erased at the version `erased`.
pub fn version_floor_after_erasure(erased: u64) -> u64 {
    if erased == 0 { 0 } else { erased.max(SKIPPED_VERSIONS_MIN) }
}

/// Facts chosen once by the owner, so that `decide` needs no clock and no random source.
#[derive(Debug, Clone, Copy)]
pub struct Context<'a> {
    /// The deciding entity's id.
    pub id: &'a str,
    /// The entity's version, which is 0 without events. It is not their number, because versions skip after a restore or
    /// an erasure. See also [`Entity::SKIPS_UNDONE_VERSIONS`].
    pub version: u64,
    /// Milliseconds since the Unix epoch. Never goes backwards for one entity.
    pub now_ms: u64,
    /// 64 random bits, fresh for each command.
    pub random: u64,
}

impl Context<'_> {
    /// True if `version` is not the number of events, because it has skipped some numbers.
    pub fn has_skipped_versions(&self) -> bool {
        self.version >= SKIPPED_VERSIONS_MIN
    }
}

/// The outcome of a command.
#[derive(Debug, Clone)]
pub enum Decision<E: Entity> {
    /// Commits the events and the effects, then sends the reply to the caller.
    Accept {
        /// The events, in the order in which they are applied.
        events: Vec<E::Event>,
        /// The effects, committed in the same log entry as the events.
        effects: Vec<Effect>,
        /// The answer to the caller.
        reply: E::Reply,
    },
    /// Changes nothing and sends the reason to the caller.
    Reject(E::Rejection),
}

impl<E: Entity> Decision<E> {
    /// Accepts with events and no effects; add effects with [`Decision::with`].
    pub fn accept(events: Vec<E::Event>, reply: E::Reply) -> Self {
        Self::Accept { events, effects: Vec::new(), reply }
    }

    /// Replies without changing anything.
    pub fn reply(reply: E::Reply) -> Self {
        Self::accept(Vec::new(), reply)
    }

    /// Refuses the command and changes nothing.
    pub fn reject(rejection: impl Into<E::Rejection>) -> Self {
        Self::Reject(rejection.into())
    }

    /// Adds an effect. A rejection stays a rejection.
    #[must_use]
    pub fn with(self, effect: impl Into<Effect>) -> Self {
        self.with_all([effect.into()])
    }

    /// Adds effects in order. A rejection stays a rejection.
    #[must_use]
    pub fn with_all(mut self, more: impl IntoIterator<Item = Effect>) -> Self {
        if let Self::Accept { effects, .. } = &mut self {
            let more = more.into_iter();
            // Most decisions have one effect, and `extend` would make room for four.
            if effects.is_empty() {
                effects.reserve_exact(more.size_hint().0);
            }
            effects.extend(more);
        }
        self
    }
}
