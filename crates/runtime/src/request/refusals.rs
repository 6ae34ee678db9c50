//! The constructors and predicates of [`Unavailable`].

use super::Unavailable;
use quorate_entity::codec;
use std::fmt::Display;

impl Unavailable {
    /// True if the same request may succeed later. False if the request or the program must be corrected first.
    ///
    /// If [`Unavailable::is_outcome_unknown`] is true, only a retry with the same idempotency key is safe.
    pub fn is_retryable(&self) -> bool {
        !matches!(
            self,
            Self::EntityFailed { .. }
                | Self::UnknownType { .. }
                | Self::UnknownCommand { .. }
                | Self::Invalid { .. }
                | Self::Frozen { .. }
                | Self::InvalidDecision { .. }
                | Self::DecisionTooLarge { .. }
        )
    }

    /// True if the request may have taken effect. After every other error, nothing has happened.
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, Self::OutcomeUnknown { .. } | Self::ActorFailed { .. })
    }

    /// True for [`Unavailable::TooOld`], whether the outdated node is the owner or the caller's node.
    pub fn is_owner_too_old(&self) -> bool {
        matches!(self, Self::TooOld { .. })
    }

    /// True for [`Unavailable::Held`].
    pub fn is_held(&self) -> bool {
        matches!(self, Self::Held)
    }

    /// True for [`Unavailable::ActorDown`].
    pub fn is_actor_down(&self) -> bool {
        matches!(self, Self::ActorDown { .. })
    }

    /// The error for an owner's reply that does not fit the request.
    pub fn unexpected_reply() -> Self {
        Self::Invalid { detail: "the owner sent an unexpected reply".into() }
    }

    /// The error of an owner that is too old for the entity `key`. `detail` names the thing that it does not know.
    pub(crate) fn owner_too_old(key: impl Display, detail: impl Display) -> Self {
        Self::TooOld { is_owner: true, detail: format!("entity {key}: {detail}") }
    }

    /// The error of an owner that would ignore a part of a command.
    pub(crate) fn unknown_fields(key: impl Display) -> Self {
        Self::owner_too_old(key, "it does not know all fields of the command, or its version")
    }

    /// The error of a node that cannot read what an owner has sent about the entity `key`.
    pub(crate) fn caller_too_old(key: impl Display, detail: impl Display) -> Self {
        Self::TooOld { is_owner: false, detail: format!("entity {key}: {detail}") }
    }

    /// The error of an owner that does not know a hosted actor, or cannot read its request.
    pub(crate) fn too_old_for_actor(name: &str, detail: impl Display) -> Self {
        Self::TooOld { is_owner: true, detail: format!("the actor `{name}`: {detail}") }
    }

    /// The error of an owner that cannot decode a command.
    pub(crate) fn undecodable_command(error: &codec::Error) -> Self {
        let detail = error.to_string();
        match error {
            codec::Error::Malformed { .. } => Self::UnknownCommand { detail },
            codec::Error::UnknownVersion { found, known, .. } if known < found => Self::UnknownCommand { detail },
            _ => Self::Invalid { detail },
        }
    }

    /// The error for an entity that has no state on a replica: one of its events is unknown, or its code has panicked.
    pub(crate) fn closed(key: impl Display, has_unknown_event: bool) -> Self {
        match has_unknown_event {
            true => Self::owner_too_old(key, "it cannot read one of the entity's events"),
            false => Self::EntityFailed { key: key.to_string() },
        }
    }

    /// The error for a request that has not been admitted.
    pub(crate) fn too_much_work() -> Self {
        Self::Overloaded { limit: "the work that the cluster can do in time".into() }
    }

    /// The error for an id that `Hosting::always` does not name.
    pub(crate) fn no_such_id(name: &str, id: &str) -> Self {
        Self::Invalid { detail: format!("`{id}` is not one of the ids of the actor `{name}`") }
    }

    /// The error for a limit of `Hosting`.
    pub(crate) fn actor_limit(limit: &str, name: &str) -> Self {
        Self::Overloaded { limit: format!("`{limit}` of the actor `{name}`") }
    }

    /// The error for a request that has waited in vain behind an actor's other messages.
    pub(crate) fn actor_is_busy(key: impl Display) -> Self {
        Self::Overloaded { limit: format!("the wait for the busy actor {key}") }
    }

    pub(crate) fn actor_is_down(key: impl Display, cause: &str) -> Self {
        Self::ActorDown { key: key.to_string(), cause: cause.to_owned() }
    }
}
