//! Limits the retries of an effect that its receiver refuses.
//!
//! A missing quorum, a lost answer and a full queue are temporary, so retries for them have no limit. An unknown type
//! or a repeated panic can also be temporary (a rolling upgrade, a fixed build), but not forever. After the limit, the
//! effect becomes a dead letter.

use crate::{
    replica::Options,
    request::{CommandReply, Unavailable},
};
use quorate_entity::__private::backoff;
use std::time::Duration;
use tokio::time::Instant;

const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Counts the refusals of one effect. A new owner starts at 0.
pub struct RetryLimit {
    refusals_max: u32,
    lasts: Duration,
    refusals: u32,
    since: Option<Instant>,
}

impl RetryLimit {
    pub fn new(options: &Options) -> Self {
        Self { refusals_max: options.refusals_max, lasts: options.refusals_for, refusals: 0, since: None }
    }

    /// Counts a refusal. Returns `true` when both limits are reached: the number and the time.
    pub fn ends_at(&mut self, now: Instant) -> bool {
        self.refusals = self.refusals.saturating_add(1);
        let since = *self.since.get_or_insert(now);
        self.refusals >= self.refusals_max && now.duration_since(since) >= self.lasts
    }

    /// The wait before the next attempt.
    pub fn pause(&self) -> Duration {
        backoff(PAUSE_MIN, PAUSE_MAX, self.refusals)
    }
}

/// The kind (for metrics) and the text of a refusal that the next attempt will probably meet again. The command had no
/// effect.
pub fn refusal(reply: &CommandReply) -> Option<(&'static str, String)> {
    let CommandReply::Unavailable(unavailable) = reply else { return None };
    let kind = match unavailable {
        Unavailable::UnknownType { .. } => "unknown_type",
        Unavailable::EntityFailed { .. } => "entity_failed",
        Unavailable::Invalid { .. } | Unavailable::UnknownCommand { .. } => "invalid",
        Unavailable::Frozen { .. } => "frozen",
        Unavailable::Stopped { .. } => "stopped",
        Unavailable::InvalidDecision { .. } => "invalid_decision",
        Unavailable::DecisionTooLarge { .. } => "decision_too_large",
        Unavailable::TooOld { .. } => "owner_too_old",
        Unavailable::NoQuorum { .. }
        | Unavailable::OutcomeUnknown { .. }
        | Unavailable::Overloaded { .. }
        | Unavailable::Restoring { .. }
        | Unavailable::DiskFull { .. }
        | Unavailable::Held
        | Unavailable::SettingDiffers { .. }
        | Unavailable::ReplicasDiffer { .. }
        | Unavailable::ActorDown { .. }
        | Unavailable::ActorFailed { .. }
        | Unavailable::ShuttingDown => return None,
    };
    Some((kind, unavailable.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::ShardId;

    fn retry_limit() -> RetryLimit {
        RetryLimit::new(&Options { refusals_max: 3, refusals_for: Duration::from_secs(60), ..Options::default() })
    }

    #[test]
    fn both_the_number_and_the_time_must_be_exceeded() {
        let began = Instant::now();
        let mut hasty = retry_limit();
        assert!((0..100).all(|_| !hasty.ends_at(began)), "many at once may be a rollout");
        assert!(hasty.ends_at(began + Duration::from_secs(60)));
        let mut slow = retry_limit();
        assert!(!slow.ends_at(began));
        assert!(!slow.ends_at(began + Duration::from_secs(3600)), "two in an hour are few");
        assert!(slow.ends_at(began + Duration::from_secs(3601)));
    }

    #[test]
    fn what_passes_by_itself_is_no_refusal() {
        let shard = ShardId(1);
        let passing = [
            Unavailable::NoQuorum { shard },
            Unavailable::OutcomeUnknown { shard },
            Unavailable::Overloaded { limit: "x".into() },
            Unavailable::ShuttingDown,
            Unavailable::Restoring { shard },
            Unavailable::DiskFull { shard },
            Unavailable::Held,
            Unavailable::SettingDiffers { key: "x".into() },
        ];
        assert!(passing.into_iter().all(|why| refusal(&CommandReply::Unavailable(why)).is_none()));
        for passing in [CommandReply::Unknown, CommandReply::TryAgain, CommandReply::NotOwner { hint: None }] {
            assert_eq!(refusal(&passing), None);
        }
        let unknown = CommandReply::Unavailable(Unavailable::UnknownType { entity_type: "x".into() });
        assert_eq!(refusal(&unknown).map(|(kind, _)| kind), Some("unknown_type"));
    }
}
