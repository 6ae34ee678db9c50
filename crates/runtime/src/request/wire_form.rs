//! The form in which nodes send [`Unavailable`] to each other.
//!
//! Release 0.1.5 lacks some variants. It sends and expects their texts inside `Overloaded` or `Invalid`, so the
//! beginnings of these texts belong to the protocol. No other code reads the text of an `Unavailable`.

use super::Unavailable;
use quorate_entity::ShardId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The variants in their order on the wire. The skipped ones must be last, because serde does not count them when it reads.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Unavailable")]
enum Variants {
    NoQuorum {
        shard: ShardId,
    },
    OutcomeUnknown {
        shard: ShardId,
    },
    Overloaded {
        limit: String,
    },
    EntityFailed {
        key: String,
    },
    UnknownType {
        entity_type: String,
    },
    Invalid {
        detail: String,
    },
    ShuttingDown,
    Frozen {
        key: String,
    },
    Restoring {
        shard: ShardId,
    },
    Stopped {
        key: String,
    },
    InvalidDecision {
        key: String,
        detail: String,
    },
    DecisionTooLarge {
        key: String,
        bytes: usize,
        limit: usize,
    },
    DiskFull {
        shard: ShardId,
    },
    // It needs `Feature::ActorFailed`.
    ActorFailed {
        key: String,
        cause: String,
    },
    #[serde(skip)]
    Held,
    #[serde(skip)]
    TooOld {},
    #[serde(skip)]
    ActorDown {},
    #[serde(skip)]
    SettingDiffers {},
    #[serde(skip)]
    ReplicasDiffer {},
    #[serde(skip)]
    UnknownCommand {},
}

impl Serialize for Unavailable {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Held
            | Self::TooOld { .. }
            | Self::ActorDown { .. }
            | Self::SettingDiffers { .. }
            | Self::ReplicasDiffer { .. } => {
                Variants::serialize(&Self::Overloaded { limit: self.to_string() }, serializer)
            }
            Self::UnknownCommand { detail } => {
                Variants::serialize(&Self::Invalid { detail: detail.clone() }, serializer)
            }
            _ => Variants::serialize(self, serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Unavailable {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match Variants::deserialize(deserializer)? {
            Self::Overloaded { limit } => cause_in(&limit).unwrap_or(Self::Overloaded { limit }),
            Self::Invalid { detail } if names_unknown_command(&detail) => Self::UnknownCommand { detail },
            other => other,
        })
    }
}

/// `None` if the text names a limit.
fn cause_in(text: &str) -> Option<Unavailable> {
    if text == "an operator has held the cluster" {
        Some(Unavailable::Held)
    } else if let Some(detail) = text.strip_prefix("the owner runs a build that is too old for ") {
        Some(Unavailable::TooOld { is_owner: true, detail: detail.into() })
    } else if let Some(detail) = text.strip_prefix("the node that was asked runs a build that is too old for ") {
        Some(Unavailable::TooOld { is_owner: false, detail: detail.into() })
    } else if let Some(rest) = text.strip_prefix("no instance runs of the actor ") {
        let (key, cause) = rest.split_once(": ")?;
        Some(Unavailable::actor_is_down(key, cause))
    } else if let Some(rest) = text.strip_prefix("a node differs from its cluster in the setting `") {
        Some(Unavailable::SettingDiffers { key: rest.split_once('`')?.0.into() })
    } else {
        let (shard, _) = text.strip_prefix("replicas differ, and no majority agrees in shard ")?.split_once(';')?;
        Some(Unavailable::ReplicasDiffer { shard: ShardId(shard.parse().ok()?) })
    }
}

/// True for the texts of [`Unavailable::undecodable_command`] that belong to `UnknownCommand`.
fn names_unknown_command(text: &str) -> bool {
    let is_newer = || {
        let versions = text.strip_prefix("command is written in version ")?;
        let (found, known) = versions.split_once("; this build reads up to version ")?;
        Some(known.parse::<u16>().ok()? < found.parse().ok()?)
    };
    text.starts_with("malformed command: ") || is_newer() == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::{codec, wire};
    use quorate_telemetry::__private::program;

    const OVERLOADED: u32 = 2;
    const INVALID: u32 = 5;

    #[track_caller]
    fn assert_sent_as(why: &Unavailable, variant: u32, text: &str) {
        let bytes = wire::encode("reply", &(variant, text)).unwrap();
        assert_eq!(wire::encode("reply", why).unwrap(), bytes, "{why}");
        assert_eq!(wire::decode::<Unavailable>("reply", &bytes).unwrap(), *why);
    }

    #[test]
    fn causes_have_the_bytes_of_the_last_release() {
        let status = format!("`{} status`", program::name());
        let causes = [
            (Unavailable::Held, "an operator has held the cluster"),
            (Unavailable::owner_too_old("seat/a", "x"), "the owner runs a build that is too old for entity seat/a: x"),
            (
                Unavailable::caller_too_old("seat/a", "x"),
                "the node that was asked runs a build that is too old for entity seat/a: x",
            ),
            (Unavailable::actor_is_down("desk/a:1", "x: y"), "no instance runs of the actor desk/a:1: x: y"),
            (
                Unavailable::SettingDiffers { key: "gateway.kind".into() },
                &format!("a node differs from its cluster in the setting `gateway.kind`; {status} names the node"),
            ),
            (
                Unavailable::ReplicasDiffer { shard: ShardId(12) },
                &format!("replicas differ, and no majority agrees in shard 12; {status} names them"),
            ),
            (Unavailable::Overloaded { limit: "shard.mailbox".into() }, "shard.mailbox"),
        ];
        for (why, text) in causes {
            assert_sent_as(&why, OVERLOADED, text);
            assert!(why.is_retryable() && !why.is_outcome_unknown(), "{why}");
        }
    }

    #[test]
    fn command_is_unknown_unless_its_version_is_an_old_one() {
        let in_version_3 = |known| codec::Error::UnknownVersion { what: "command", found: 3, known };
        let errors = [
            (codec::Error::Malformed { what: "command", detail: "x".into() }, "malformed command: x", true),
            (in_version_3(2), "command is written in version 3; this build reads up to version 2", true),
            (in_version_3(4), "command is written in version 3; this build reads up to version 4", false),
        ];
        for (error, text, is_unknown) in errors {
            let why = Unavailable::undecodable_command(&error);
            assert_eq!(matches!(why, Unavailable::UnknownCommand { .. }), is_unknown, "{why}");
            assert_sent_as(&why, INVALID, text);
        }
    }

    #[test]
    fn failure_of_an_actor_follows_the_variants_of_the_last_release() {
        let failed = Unavailable::ActorFailed { key: "desk/a".into(), cause: "x".into() };
        for (why, variant) in [(Unavailable::DiskFull { shard: ShardId(1) }, 12_u32), (failed, 13)] {
            let bytes = wire::encode("reply", &why).unwrap();
            assert!(bytes.starts_with(&wire::encode("reply", &variant).unwrap()));
            assert_eq!(wire::decode::<Unavailable>("reply", &bytes).unwrap(), why);
        }
    }
}
