//! A payment that its customer must confirm, for example with 3-D Secure or by paying a voucher.
//!
//! ```text
//! order ─ ConfirmationDue ─▶ payment ─▶ query ─┬─ not confirmed ─▶ order: expires
//!                                              └─ paid, processing, or a voucher that is still valid: the order stays
//! ```
//!
//! Only a query that begins after the deadline can end the order. So a customer who confirms in time keeps it, even if
//! the gateway's webhook is lost.

use super::{Command, Fact, InFlight, Payment, QUERY_TIMER, QUERY_WAIT_MAX_MS, State, Status, Step};
use crate::{
    gateway::messages::{GatewayResponse, NextAction, Operation},
    order,
};
use quorate_entity::Effect;

/// Bounds of the wait between queries while a customer confirms the payment. The wait is a quarter of the
/// payment's age.
const ACTION_WAIT_MIN_MS: u64 = 2_000;
const ACTION_WAIT_MAX_MS: u64 = 30_000;
/// The tag of the query at the order's deadline.
pub(super) const DEADLINE_TAG: &str = "deadline";

impl State {
    /// True while the payment rightly waits for days: the gateway is processing it, or its customer has a voucher.
    pub(crate) fn is_slow(&self) -> bool {
        self.has_voucher() || self.is_pending_at_gateway(InFlight::AUTHORIZATION)
    }

    fn has_voucher(&self) -> bool {
        self.next_action.as_ref().is_some_and(is_voucher)
    }
}

impl Step<'_> {
    /// The customer must act before there is an authorization.
    pub(super) fn action_required(&mut self, reference: String, next_action: NextAction, in_flight: InFlight) {
        if in_flight.operation != Operation::Authorize {
            return self.unanswered(format!("the {} requires an action", in_flight.operation), in_flight);
        }
        if self.draft.state.status != Status::RequiresAction {
            self.emit(Fact::ActionRequired { reference, next_action });
            if self.draft.state.reverse_wanted {
                return self.advance_reversal();
            }
            self.watch_expiry(0);
            self.tell_order(match self.has_format_4 {
                true => order::Command::PaymentAwaitsCustomer,
                false => order::Command::PaymentActionRequired,
            });
        }
        self.ask_again_while_the_customer_acts();
    }

    pub(super) fn ask_again_while_the_customer_acts(&mut self) {
        let waited_ms = self.context.now_ms.saturating_sub(self.draft.state.created_at_ms);
        let wait_max_ms = if self.draft.state.has_voucher() { QUERY_WAIT_MAX_MS } else { ACTION_WAIT_MAX_MS };
        let wait_ms = (waited_ms / 4).clamp(ACTION_WAIT_MIN_MS, wait_max_ms);
        let command = Command::QueryDue { round: InFlight::AUTHORIZATION.round };
        self.draft.effect(Effect::schedule::<Payment>(QUERY_TIMER, self.context.now_ms + wait_ms, &command));
    }

    /// The customer has done their part, and the gateway decides later.
    pub(super) fn customer_confirmed(&mut self) {
        self.emit(Fact::CustomerConfirmed);
        self.tell_order(order::Command::PaymentProcessing);
    }

    pub(super) fn confirmation_due(&mut self) {
        if self.is_overdue() {
            self.run_as(Operation::Query, InFlight::AUTHORIZATION, DEADLINE_TAG.to_owned());
        }
    }

    /// The order also ends if the gateway cannot be asked, because it would hold its stock without a limit otherwise.
    pub(super) fn deadline_answered(&mut self, result: Result<GatewayResponse, String>) {
        self.gateway_answered(&InFlight::AUTHORIZATION.tag(), result, None);
        if self.is_overdue() {
            self.tell_order(order::Command::ReservationDue);
        }
    }

    /// True if the payment waits for a customer who had to confirm by the order's deadline.
    fn is_overdue(&self) -> bool {
        let state = &self.draft.state;
        state.status == Status::RequiresAction && state.in_flight.is_none() && !state.has_voucher()
    }
}

/// True if the customer pays later and elsewhere, within a time that the gateway limits. The names are Stripe's.
fn is_voucher(action: &NextAction) -> bool {
    action.kind.ends_with("_display_details")
        || ["pix_display_qr_code", "verify_with_microdeposits"].contains(&&*action.kind)
}
