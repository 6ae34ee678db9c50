//! Runs the combined faults one after the other, and repeats one that has missed its phase.

use super::{Planned, Run};
use crate::{
    combined::Combination,
    faults::{Trouble, combined},
    schedule::Event,
};
use std::time::{Duration, Instant};

const ATTEMPTS_MAX: usize = 3;
/// The time for which a phase is disturbed, if the node is not killed.
const LASTS: Duration = Duration::from_secs(6);
/// The load has this much time to create its first data.
const FIRST_AT: Duration = Duration::from_secs(1);

impl Run {
    /// Call it when the cluster has recovered from the plan's faults.
    pub(super) async fn combined_faults(&self, started: Instant) {
        let events = &self.settings.plan.events;
        let at = events.iter().map(Event::ends).max().unwrap_or(FIRST_AT);
        for (number, combination) in (events.len() as u64 + 1..).zip(&self.combined) {
            if !self.is_due((started + at).into()).await {
                return;
            }
            let mut combination = combination.clone();
            for attempt in 1..=ATTEMPTS_MAX {
                let outcome = self.attempt(number, combination.clone(), at, started).await;
                if attempt == ATTEMPTS_MAX || !matches!(outcome, Err(Trouble::Missed(_))) {
                    self.own.lock().count(&combination.to_string(), outcome);
                    break;
                }
                // The phase may be shorter than the time until the kill.
                combination.kill_after = combination.kill_after.map(|_| Duration::ZERO);
            }
        }
    }

    /// Each attempt has a record of its own, whose name says if it has hit the phase.
    async fn attempt(
        &self,
        number: u64,
        combination: Combination,
        at: Duration,
        started: Instant,
    ) -> Result<(), Trouble> {
        let (name, expectation) = (combination.to_string(), combination.phase.expectation());
        let lasts = LASTS + combination.kill_after.unwrap_or_default();
        let planned = Planned { number, name, expectation, at, lasts };
        self.stage(planned, started, |stage| Box::pin(async move { combined::carry_out(stage, &combination).await }))
            .await
    }
}
