//! The reasons for a refusal that have no variant of [`Unavailable`].
//!
//! RELEASED-IS-FOREVER: a new variant would break the programs that match all variants, and older nodes could not decode
//! it. So a new reason to wait is an [`Unavailable::Overloaded`] with a fixed text, which both of them retry.

use super::Unavailable;
use std::fmt::Display;

// Nodes send these texts to each other: never change them.
const OWNER_TOO_OLD: &str = "the owner runs a build that is too old";
const CALLER_TOO_OLD: &str = "the node that was asked runs a build that is too old";
const HELD: &str = "an operator has held the cluster";
const REPLICAS_DIFFER: &str = "replicas differ, and no majority agrees";
const SETTING_DIFFERS: &str = "a node differs from its cluster in the setting";

impl Unavailable {
    /// The error for an owner's reply that does not fit the request.
    pub fn unexpected_reply() -> Self {
        Self::Invalid { detail: "the owner sent an unexpected reply".into() }
    }

    /// The error of an owner that is too old for the entity `key`. `detail` names the thing that it does not know.
    pub fn owner_too_old(key: impl Display, detail: impl Display) -> Self {
        Self::Overloaded { limit: format!("{OWNER_TOO_OLD} for entity {key}: {detail}") }
    }

    /// The error of a node that cannot read what an owner has sent about the entity `key`.
    pub(crate) fn caller_too_old(key: impl Display, detail: impl Display) -> Self {
        Self::Overloaded { limit: format!("{CALLER_TOO_OLD} for entity {key}: {detail}") }
    }

    /// The error for an entity that has no state on a replica: one of its events is unknown, or its code has panicked.
    pub(crate) fn closed(key: impl Display, has_unknown_event: bool) -> Self {
        match has_unknown_event {
            true => Self::owner_too_old(key, "it cannot read one of the entity's events"),
            false => Self::EntityFailed { key: key.to_string() },
        }
    }

    /// True if the owner, or the node that was asked, runs a build that does not know the entity's type, the command,
    /// one of the entity's events, or the version of a list. Nothing happened. Try again: it succeeds when that node is
    /// upgraded.
    pub fn is_owner_too_old(&self) -> bool {
        matches!(self, Self::Overloaded { limit } if limit.starts_with(OWNER_TOO_OLD) || limit.starts_with(CALLER_TOO_OLD))
    }

    /// The error for a write to a cluster that an operator has held.
    pub fn held() -> Self {
        Self::Overloaded { limit: HELD.into() }
    }

    /// True if an operator has held the cluster. Nothing happened. Try again: it succeeds when the hold has ended.
    pub fn is_held(&self) -> bool {
        matches!(self, Self::Overloaded { limit } if limit == HELD)
    }

    /// The error for a backup of a shard whose replicas differ, while nobody knows which of them is right.
    pub fn replicas_differ(shard: impl Display) -> Self {
        Self::Overloaded { limit: format!("{REPLICAS_DIFFER} in shard {shard}; `quorate status` names them") }
    }

    /// True if a shard's replicas differ, and no majority agrees. Nothing happened. An operator must choose between them.
    pub fn is_replicas_differ(&self) -> bool {
        matches!(self, Self::Overloaded { limit } if limit.starts_with(REPLICAS_DIFFER))
    }

    /// The error of a node that differs from its cluster in a setting on which the request depends.
    #[doc(hidden)]
    pub fn setting_differs(key: &str) -> Self {
        Self::Overloaded { limit: format!("{SETTING_DIFFERS} `{key}`; `quorate status` names the node") }
    }

    /// True if a node has refused the request, because one of its settings differs from the cluster's. Nothing happened.
    pub fn is_setting_differs(&self) -> bool {
        matches!(self, Self::Overloaded { limit } if limit.starts_with(SETTING_DIFFERS))
    }
}

/// The text of [`Unavailable::Overloaded`].
pub(super) fn describe_overload(limit: &str) -> String {
    match limit == HELD
        || [OWNER_TOO_OLD, CALLER_TOO_OLD, REPLICAS_DIFFER, SETTING_DIFFERS]
            .iter()
            .any(|reason| limit.starts_with(reason))
    {
        true => limit.to_owned(),
        false => format!("overloaded: {limit} is at its limit"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_to_wait_are_told_apart_and_have_their_own_texts() {
        let full = Unavailable::Overloaded { limit: "shard.mailbox".into() };
        let reasons = [Unavailable::owner_too_old("seat/a", "no such command"), Unavailable::held(), full];
        assert!(reasons.iter().all(Unavailable::is_retryable));
        assert_eq!(reasons.each_ref().map(Unavailable::is_owner_too_old), [true, false, false]);
        assert_eq!(reasons.each_ref().map(Unavailable::is_held), [false, true, false]);
        let texts = [
            "the owner runs a build that is too old for entity seat/a: no such command",
            "an operator has held the cluster",
            "overloaded: shard.mailbox is at its limit",
        ];
        assert_eq!(reasons.map(|reason| reason.to_string()), texts);
    }
}
