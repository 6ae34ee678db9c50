//! Keeps one link up: dials, and dials again with increasing pauses.

use super::{links::Links, slot::Slot, wire::DialError};
use futures::future::BoxFuture;
use quorate_entity::{__private::backoff, NodeId};
use quorate_telemetry::Limited;
use rand::RngExt;
use std::{
    sync::{Weak, atomic::Ordering},
    time::Duration,
};
use tokio::time::Instant;

/// The longest pause while the peer does not know this node yet.
const UNKNOWN_PAUSE_MAX: Duration = Duration::from_millis(250);
/// The longest pause after a link that was open. It is well below an election timeout, so that an owner whose links are
/// reset again and again still reaches its followers in time.
const RESET_PAUSE_MAX: Duration = Duration::from_millis(150);
/// Time after which an unchanged failure is logged again.
const REPEAT_LOG_AFTER: Duration = Duration::from_secs(30);
/// So many dials may fail without a warning while the peer joins or restarts.
const EXPECTED_FAILURES_MAX: u32 = 50;

/// Runs until the links or the slot are dropped, or the Tokio task is aborted.
pub(super) async fn run(links: Weak<Links>, me: NodeId, slot: Weak<Slot>) {
    let mut failures = 0u32;
    // Start of the present link, or of the one that has just closed.
    let mut opened_at: Option<Instant> = None;
    let mut last_failure: Option<(String, Limited)> = None;
    loop {
        let step = {
            let (Some(links), Some(slot)) = (links.upgrade(), slot.upgrade()) else { return };
            let Some(wire) = links.wire() else { return };
            if links.is_closing() {
                return;
            }
            let (min, max) = (links.options.redial_min, links.options.redial_max);
            let lived = opened_at.map(|at| at.elapsed());
            if slot.link.read().is_some() {
                opened_at.get_or_insert_with(Instant::now);
                Step::Wait(None)
            } else if lived.is_some_and(|lived| lived < max) {
                // A peer that closes each link right after it opens must not be dialled without a pause.
                opened_at = None;
                failures += 1;
                Step::Wait(Some(pause_after(min, max.min(RESET_PAUSE_MAX), failures - 1)))
            } else {
                if opened_at.take().is_some() {
                    failures = 0;
                }
                Step::Dial(links.dial(&wire, me, slot.peer.read().clone()), pause_after(min, max, failures))
            }
        };
        match step {
            Step::Wait(pause) => wait(&slot, pause).await,
            Step::Dial(attempt, pause) => match attempt.await {
                Ok(()) => {
                    last_failure = None;
                    opened_at = Some(Instant::now());
                }
                Err(error) => {
                    failures += 1;
                    let text = error.to_string();
                    last_failure.take_if(|(last, _)| *last != text);
                    let (_, log) = last_failure.get_or_insert((text, Limited::every(REPEAT_LOG_AFTER)));
                    if log.admit().is_some()
                        && let Some(slot) = slot.upgrade()
                    {
                        log_failure(&slot, &error, failures);
                    }
                    let most =
                        if matches!(error, DialError::Unknown { .. }) { UNKNOWN_PAUSE_MAX } else { Duration::MAX };
                    wait(&slot, Some(pause.min(most))).await;
                }
            },
        }
    }
}

enum Step {
    /// Wait for a change of the slot, at most this long.
    Wait(Option<Duration>),
    /// Dial, and pause this long if that fails.
    Dial(BoxFuture<'static, Result<(), DialError>>, Duration),
}

fn log_failure(slot: &Slot, error: &DialError, failures: u32) {
    let is_expected = matches!(error, DialError::Unknown { .. }) || slot.is_stopping.load(Ordering::Relaxed);
    let error = error.to_string();
    if is_expected && failures <= EXPECTED_FAILURES_MAX {
        tracing::info!(node = slot.name(), error, "cannot open a link; trying again");
    } else {
        tracing::warn!(node = slot.name(), error, "cannot open a link; trying again");
    }
}

/// Waits for a change of the slot, at most `pause`.
async fn wait(slot: &Weak<Slot>, pause: Option<Duration>) {
    // Holding the slot while waiting is fine, because removing it aborts this task.
    let Some(slot) = slot.upgrade() else { return };
    match pause {
        Some(pause) => {
            let _ = tokio::time::timeout(pause, slot.poke.notified()).await;
        }
        None => slot.poke.notified().await,
    }
}

/// Doubles `min` per failure, up to `max`, and returns a random time in the upper half of the result.
fn pause_after(min: Duration, max: Duration, failures: u32) -> Duration {
    backoff(min, max, failures).mul_f64(rand::rng().random_range(0.5..=1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_doubles_up_to_its_maximum_and_varies() {
        let (min, max) = (Duration::from_millis(50), Duration::from_secs(2));
        for failures in 0..40 {
            let full = Duration::from_millis(50 << failures.min(10)).min(max);
            for _ in 0..50 {
                let pause = pause_after(min, max, failures);
                assert!(pause >= full / 2 && pause <= full, "{failures}: {pause:?}");
            }
        }
    }
}
