//! Asks: commands to other entities whose replies come back to the sender.

use super::{Entity, Versioned, codec};
use serde::{Deserialize, Serialize};

/// Maximum number of receivers in one [`Effect::ask_all`](crate::Effect::ask_all).
pub const ASKS_MAX: usize = 2048;
/// Maximum size of the encoded reply to an ask, or of its rejection, in bytes.
pub const ASK_REPLY_BYTES_MAX: usize = 256;
/// Maximum length of the tag of an ask, in bytes.
pub const ASK_TAG_BYTES_MAX: usize = 255;

/// The commands of one [`Effect::ask`](crate::Effect::ask) or [`Effect::ask_all`](crate::Effect::ask_all).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Asks {
    /// The sender's own name for these asks. It comes back in [`Replies::tag`].
    pub tag: String,
    /// The `Entity::TYPE` of the receivers.
    pub entity_type: String,
    /// The id of each receiver, with its encoded command.
    pub commands: Vec<(String, Versioned)>,
}

/// The encoded end of one ask.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AskOutcome {
    Replied(#[serde(with = "serde_bytes")] Vec<u8>),
    Rejected(#[serde(with = "serde_bytes")] Vec<u8>),
    Lost,
}

/// The replies to one [`Effect::ask`](crate::Effect::ask) or [`Effect::ask_all`](crate::Effect::ask_all).
/// [`Entity::replied`] gets them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replies {
    /// The tag that the sender has given to its asks.
    pub tag: String,
    #[doc(hidden)]
    pub entity_type: String,
    #[doc(hidden)]
    pub outcomes: Vec<AskOutcome>,
}

/// The reason why an ask has no reply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum NoReply<R> {
    /// The receiver has rejected the command, and has not changed.
    #[error("{0}")]
    Rejected(R),
    /// The ask was a dead letter that is deleted, or a salvage has lost its reply.
    #[error("the ask or its reply is lost")]
    Lost,
    /// The receiver has decided the command, and this build cannot decode its reply or rejection.
    #[error("the reply cannot be read: {0}")]
    Unreadable(String),
}

impl Replies {
    /// The reply of each receiver, in the order of the asks. `E` is the type that was asked.
    pub fn of<E: Entity>(&self) -> impl ExactSizeIterator<Item = Result<E::Reply, NoReply<E::Rejection>>> {
        let unreadable = |error: codec::Error| NoReply::Unreadable(error.to_string());
        self.outcomes.iter().map(move |outcome| match outcome {
            _ if self.entity_type != E::TYPE => {
                Err(NoReply::Unreadable(format!("it is from `{}`, and not from `{}`", self.entity_type, E::TYPE)))
            }
            AskOutcome::Replied(bytes) => codec::decode_as::<E, _>("reply", bytes).map_err(unreadable),
            AskOutcome::Rejected(bytes) => {
                Err(codec::decode_as::<E, _>("rejection", bytes).map_or_else(unreadable, NoReply::Rejected))
            }
            AskOutcome::Lost => Err(NoReply::Lost),
        })
    }

    /// The reply to an [`Effect::ask`](crate::Effect::ask), which has one receiver.
    pub fn one<E: Entity>(&self) -> Result<E::Reply, NoReply<E::Rejection>> {
        self.of::<E>().next().unwrap_or(Err(NoReply::Lost))
    }
}

impl AskOutcome {
    /// Size of the reply or the rejection, in bytes.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Replied(bytes) | Self::Rejected(bytes) => bytes.len(),
            Self::Lost => 0,
        }
    }

    /// The error says why a receiver cannot give this outcome.
    pub fn check(&self) -> Result<(), String> {
        match self.bytes() {
            ..=ASK_REPLY_BYTES_MAX => Ok(()),
            bytes => Err(format!("its answer to an ask takes {bytes} bytes; the limit is {ASK_REPLY_BYTES_MAX}")),
        }
    }
}
