//! The reasons for a refusal that have no variant of [`Unavailable`].
//!
//! RELEASED-IS-FOREVER: a new variant would break the programs that match all variants, and older nodes could not decode
//! it. So a new reason to wait is an [`Unavailable::Overloaded`] with a fixed text, which both of them retry.

use super::Unavailable;
use quorate_telemetry::__private::program;
use std::fmt::Display;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reason {
    OwnerTooOld,
    CallerTooOld,
    Held,
    ReplicasDiffer,
    SettingDiffers,
    ActorIsDown,
}

impl Reason {
    const ALL: [Self; 6] = [
        Self::OwnerTooOld,
        Self::CallerTooOld,
        Self::Held,
        Self::ReplicasDiffer,
        Self::SettingDiffers,
        Self::ActorIsDown,
    ];

    /// The beginning of the text. Nodes send these texts to each other: never change them.
    fn text(self) -> &'static str {
        match self {
            Self::OwnerTooOld => "the owner runs a build that is too old",
            Self::CallerTooOld => "the node that was asked runs a build that is too old",
            Self::Held => "an operator has held the cluster",
            Self::ReplicasDiffer => "replicas differ, and no majority agrees",
            Self::SettingDiffers => "a node differs from its cluster in the setting",
            Self::ActorIsDown => "no instance runs of the actor",
        }
    }

    fn of(limit: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| limit.starts_with(reason.text()))
    }

    fn with(self, rest: &str) -> Unavailable {
        Unavailable::Overloaded { limit: format!("{}{rest}", self.text()) }
    }
}

impl Unavailable {
    /// The error for an owner's reply that does not fit the request.
    pub fn unexpected_reply() -> Self {
        Self::Invalid { detail: "the owner sent an unexpected reply".into() }
    }

    /// The error of an owner that is too old for the entity `key`. `detail` names the thing that it does not know.
    pub fn owner_too_old(key: impl Display, detail: impl Display) -> Self {
        Reason::OwnerTooOld.with(&format!(" for entity {key}: {detail}"))
    }

    /// The error of a node that cannot read what an owner has sent about the entity `key`.
    pub(crate) fn caller_too_old(key: impl Display, detail: impl Display) -> Self {
        Reason::CallerTooOld.with(&format!(" for entity {key}: {detail}"))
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
        matches!(self.reason(), Some(Reason::OwnerTooOld | Reason::CallerTooOld))
    }

    /// The error for a write to a cluster that an operator has held.
    pub fn held() -> Self {
        Reason::Held.with("")
    }

    /// True if an operator has held the cluster. Nothing happened. Try again: it succeeds when the hold has ended.
    pub fn is_held(&self) -> bool {
        self.reason() == Some(Reason::Held)
    }

    /// The error for a backup of a shard whose replicas differ, while nobody knows which of them is right.
    pub fn replicas_differ(shard: impl Display) -> Self {
        Reason::ReplicasDiffer.with(&format!(" in shard {shard}; `{} status` names them", program::name()))
    }

    /// True if a shard's replicas differ, and no majority agrees. Nothing happened. An operator must choose between them.
    pub fn is_replicas_differ(&self) -> bool {
        self.reason() == Some(Reason::ReplicasDiffer)
    }

    /// The error of a node that differs from its cluster in a setting on which the request depends.
    #[doc(hidden)]
    pub fn setting_differs(key: &str) -> Self {
        Reason::SettingDiffers.with(&format!(" `{key}`; `{} status` names the node", program::name()))
    }

    /// True if a node has refused the request, because one of its settings differs from the cluster's. Nothing happened.
    pub fn is_setting_differs(&self) -> bool {
        self.reason() == Some(Reason::SettingDiffers)
    }

    /// The error of an owner that does not know a hosted actor, or cannot read its request.
    pub(crate) fn too_old_for_actor(name: &str, detail: impl Display) -> Self {
        Reason::OwnerTooOld.with(&format!(" for the actor `{name}`: {detail}"))
    }

    /// The error for a request that has not been admitted.
    pub(crate) fn too_much_work() -> Self {
        Self::Overloaded { limit: "the work that the cluster can do in time".into() }
    }

    /// The error of an owner whose protocol lacks a request.
    pub(crate) fn too_old_for_request() -> Self {
        Reason::OwnerTooOld.with(" for this request")
    }

    /// The error for an id that `Hosting::always` does not name. Callers compare this text: never change it.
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
        Reason::ActorIsDown.with(&format!(" {key}: {cause}"))
    }

    /// True if a hosted actor cannot start, or has not started in time. Nothing happened.
    pub fn is_actor_down(&self) -> bool {
        self.reason() == Some(Reason::ActorIsDown)
    }

    fn reason(&self) -> Option<Reason> {
        let Self::Overloaded { limit } = self else { return None };
        Reason::of(limit)
    }
}

/// True if an owner's error says that it does not know the shape of a command, or only versions before this one. Owners
/// of every release send these errors only as the text of a [`quorate_entity::codec::Error`].
pub fn is_unknown_command(error: &str, version: u16) -> bool {
    let unknown_version = format!("command is written in version {version}; this build reads up to version ");
    let known = error.strip_prefix(&unknown_version).and_then(|known| known.parse::<u16>().ok());
    error.starts_with("malformed command: ") || known.is_some_and(|known| known < version)
}

/// The text of [`Unavailable::Overloaded`].
pub(super) fn describe_overload(limit: &str) -> String {
    match Reason::of(limit) {
        Some(_) => limit.to_owned(),
        None => format!("overloaded: {limit} is at its limit"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::codec;

    #[test]
    fn each_reason_is_read_back_from_its_text() {
        for reason in Reason::ALL {
            assert_eq!(reason.with(" and more").reason(), Some(reason));
        }
    }

    #[test]
    fn unknown_command_is_recognised_in_the_texts_of_the_codec() {
        let is_unknown = |error: codec::Error| is_unknown_command(&error.to_string(), 3);
        assert!(is_unknown(codec::Error::Malformed { what: "command", detail: "no such variant".into() }));
        assert!(is_unknown(codec::Error::UnknownVersion { what: "command", found: 3, known: 2 }));
        assert!(!is_unknown(codec::Error::UnknownVersion { what: "command", found: 3, known: 4 }));
        assert!(!is_unknown(codec::Error::Malformed { what: "event", detail: "no such variant".into() }));
    }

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
