//! Expiry of authorizations. A durable timer voids the authorization at the gateway. The payment ends
//! with the gateway's answer and not with the timer alone: otherwise the gateway could hold money that
//! nobody here knows of.

use super::{Command, Fact, Payment, State, Step};
use quorate_entity::Effect;

const TIMER: &str = "expiry";
/// Wait before the gateway is asked again to void an expired authorization that it refused to void.
const REFUSED_WAIT_MS: u64 = 3_600_000;

/// Sets the timer if an authorization is open, to fire `wait_ms` from now at the earliest. Otherwise cancels it.
pub(super) fn watch_expiry(step: &mut Step, wait_ms: u64) {
    let state = step.state();
    let Some(expires_at_ms) = state.expires_at_ms else { return };
    step.effect(if state.is_open() {
        let at_ms = expires_at_ms.max(step.now_ms.saturating_add(wait_ms));
        Effect::schedule::<Payment>(TIMER, at_ms, &Command::ExpiryDue)
    } else {
        Effect::cancel_schedule(TIMER)
    });
}

/// An operation in progress settles first. If the authorization is still open then, the timer is set again.
pub(super) fn expiry_due(step: &mut Step) {
    let state = step.state();
    let due = state.is_open() && state.has_run_out(step.now_ms);
    if due && state.in_flight.is_none() {
        step.start(Fact::ExpiryRequested);
    }
}

/// Minimum wait of the timer if the void in progress is refused, in milliseconds.
pub(super) fn wait_after_refusal_ms(state: &State) -> u64 {
    if state.expiring { REFUSED_WAIT_MS } else { 0 }
}
