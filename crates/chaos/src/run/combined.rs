//! Runs the combined faults one after the other, and repeats one that has missed its phase.

use super::injector::{Injector, Planned};
use crate::{
    combined::Combination,
    faults::{Trouble, combined},
    schedule::Event,
};
use std::time::Duration;

const ATTEMPTS_MAX: usize = 3;
/// The time for which a phase is disturbed, if the node is not killed.
const LASTS: Duration = Duration::from_secs(6);
/// The load has this much time to create its first data.
const FIRST_AT: Duration = Duration::from_secs(1);

/// Call it when the cluster has recovered from the plan's faults.
pub(super) async fn run(injector: &Injector, combinations: &[Combination], first_number: u64) {
    let at = injector.testbed.settings.plan.events.iter().map(Event::ends).max().unwrap_or(FIRST_AT);
    for (number, combination) in (first_number..).zip(combinations) {
        if !injector.testbed.is_due((injector.started + at).into()).await {
            return;
        }
        let mut combination = combination.clone();
        for attempt in 1..=ATTEMPTS_MAX {
            let outcome = try_once(injector, number, combination.clone(), at).await;
            if attempt == ATTEMPTS_MAX || !matches!(outcome, Err(Trouble::Missed(_))) {
                injector.own.lock().count(&combination.to_string(), outcome);
                break;
            }
            // The phase may be shorter than the time until the kill.
            combination.kill_after = combination.kill_after.map(|_| Duration::ZERO);
        }
    }
}

/// Each attempt has a record of its own, whose name says if it has hit the phase.
async fn try_once(injector: &Injector, number: u64, combination: Combination, at: Duration) -> Result<(), Trouble> {
    let (name, expectation) = (combination.to_string(), combination.phase.expectation());
    let lasts = LASTS + combination.kill_after.unwrap_or_default();
    let planned = Planned { number, name, expectation, at, lasts };
    injector.stage(planned, |stage| Box::pin(async move { combined::carry_out(stage, &combination).await })).await
}
