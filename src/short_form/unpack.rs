//! [`Unpack`]: takes the reply or the rejection of one command out of the enums of its entity.
//!
//! An answer can belong to another command: a newer owner may have converted the command in `upcast_command`, or the
//! caller has given two commands the same key and fingerprint.

use crate::{AskError, Entity, Unavailable, cluster::Answer};
use quorate_entity::GroupId;

/// Each function returns `None` for the value of another command.
pub struct Unpack<E: Entity, T, R> {
    /// Unpacks the reply.
    pub reply: fn(E::Reply) -> Option<T>,
    /// Unpacks the rejection.
    pub rejection: fn(E::Rejection) -> Option<R>,
}

impl<E: Entity, T, R> Unpack<E, T, R> {
    pub(crate) fn error(&self, error: AskError<E::Rejection>) -> AskError<R> {
        let unpacked = match error {
            AskError::Rejected(reason) => (self.rejection)(reason).map(AskError::Rejected),
            AskError::RejectedBefore(reason) => (self.rejection)(reason).map(AskError::RejectedBefore),
            AskError::IdempotencyKeyReused => Some(AskError::IdempotencyKeyReused),
            AskError::VersionMismatch { actual } => Some(AskError::VersionMismatch { actual }),
            AskError::Unavailable(why) => Some(why.into()),
            other => unreachable!("typed calls do not know this variant of `AskError`: {other}"),
        };
        unpacked.unwrap_or_else(|| Unavailable::unexpected_reply().into())
    }
}

/// The answer with the reply of one command.
pub fn unpack_answer<A, T>(answer: Answer<A>, unpack: fn(A) -> Option<T>) -> Result<Answer<T>, Unavailable> {
    let Answer { reply, version, replayed, receipt } = answer;
    match (unpack(reply), receipt) {
        (Some(reply), _) => Ok(Answer { reply, version, replayed, receipt }),
        // Every other error would say that nothing has happened.
        (None, Some(receipt)) => Err(Unavailable::OutcomeUnknown { shard: GroupId(receipt.shard.0).shard() }),
        (None, None) => Err(Unavailable::unexpected_reply()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reply_of_another_command_is_an_unknown_outcome_if_it_has_changed_the_entity() {
        let error = |receipt| {
            let answer = Answer { reply: (), version: 1, replayed: false, receipt };
            unpack_answer(answer, |()| None::<u8>).expect_err("it has no reply")
        };
        assert!(error(Some("3-2-1047-9c0b7e11".parse().expect("a receipt"))).is_outcome_unknown());
        assert!(!error(None).is_outcome_unknown());
    }
}
