//! Chooses the error of a write that takes several attempts, or has several parts.
//!
//! A refusal says only that its own attempt had no effect. It says nothing about an earlier attempt or another part.

use super::Unavailable;
use quorate_entity::ShardId;

/// The failed attempts of one write.
#[derive(Debug, Default)]
pub struct Attempts {
    /// The error of the first attempt that may have taken effect.
    unknown: Option<Unavailable>,
}

impl Attempts {
    /// Records the error of an attempt. Returns the error that is true of all attempts so far.
    pub fn failed(&mut self, why: Unavailable) -> Unavailable {
        if self.unknown.is_none() && why.is_outcome_unknown() {
            self.unknown = Some(why.clone());
        }
        self.unknown.clone().unwrap_or(why)
    }
}

/// The error of a batch of which one part has failed with `why`, while another part may have taken effect.
///
/// An error that only a person can remedy stays as it is, because the caller needs its cause.
pub fn after_partial_effect(why: Unavailable, shard: ShardId) -> Unavailable {
    let needs_operator = matches!(why, Unavailable::Stopped { .. } | Unavailable::ReplicasDiffer { .. });
    if why.is_retryable() && !needs_operator { Unavailable::OutcomeUnknown { shard } } else { why }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(3);
    const UNKNOWN: Unavailable = Unavailable::OutcomeUnknown { shard: SHARD };

    #[test]
    fn refusal_after_an_unknown_outcome_is_unknown() {
        let mut attempts = Attempts::default();
        assert_eq!(attempts.failed(Unavailable::Held), Unavailable::Held);
        assert_eq!(attempts.failed(UNKNOWN), UNKNOWN);
        assert_eq!(attempts.failed(Unavailable::NoQuorum { shard: SHARD }), UNKNOWN);
        assert_eq!(attempts.failed(Unavailable::Stopped { key: "cart/1".into() }), UNKNOWN);
    }

    #[test]
    fn batch_with_an_effect_keeps_only_errors_that_need_a_person() {
        assert_eq!(after_partial_effect(Unavailable::too_much_work(), SHARD), UNKNOWN);
        let stopped = Unavailable::Stopped { key: "cart/1".into() };
        assert_eq!(after_partial_effect(stopped.clone(), SHARD), stopped);
    }
}
