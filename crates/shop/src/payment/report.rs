//! Reports: the notices of format 4. Webhooks and reconciliations send them.
//!
//! Reports can repeat and arrive in any order. A report that does not fit the payment yet is put off with a timer: the
//! response or the report that makes it fit may still be on its way.

use super::{
    Command, Dispute, Notice, OutsideRefund, State, Status, Step, answer::query_wait_ms, dispute, notice, outside,
};
use crate::gateway::messages::Operation;
use serde::{Deserialize, Serialize};

/// A report is dropped after this many waits, which take about three days, unless an operation is in progress. A
/// reconciliation still finds the difference.
const DEFERRALS_MAX: u16 = 440;

/// A fact about an authorization that the gateway reports, or that a reconciliation has found there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Report {
    /// A fact about the payment or one of its own refunds.
    Notice(Notice),
    /// A refund that the payment did not request.
    Refund(OutsideRefund),
    /// Like `Notice::Disputed`, but the order learns the amount of a loss.
    Dispute {
        /// The dispute as the gateway has reported it.
        dispute: Dispute,
        /// True if it was read from the gateway just now. A webhook can be days old.
        is_current: bool,
    },
    /// A new dispute is an inquiry.
    Inquiry(Dispute),
    /// An inquiry has become a chargeback.
    Escalation(Dispute),
}

pub(super) fn reported(step: &mut Step, authorization: String, report: Report, deferrals: u16) {
    let state = step.state();
    if state.authorization.as_ref() != Some(&authorization) {
        return;
    }
    match (timer_for(state, &report), report) {
        (None, Report::Notice(notice)) => notice::notified(step, authorization, notice),
        (None, Report::Refund(refund)) => outside::record_refund(step, refund),
        (None, Report::Dispute { dispute, is_current }) => {
            dispute::dispute_reported(step, dispute, is_current && deferrals == 0);
        }
        (None, Report::Inquiry(dispute)) => dispute::inquiry_opened(step, dispute),
        (None, Report::Escalation(dispute)) => dispute::inquiry_escalated(step, dispute),
        (Some(timer), report) if deferrals < DEFERRALS_MAX || state.is_waiting() => {
            let deferrals = deferrals.saturating_add(1);
            let again = Command::GatewayReported { authorization, report, deferrals };
            step.wait(timer, query_wait_ms(deferrals.into()), &again);
        }
        (Some(_), _) => {}
    }
}

/// The name of the timer that brings a report back; `None` if the payment can take the report now. Reports with
/// different outcomes have different names, so an old one never replaces a newer one.
fn timer_for(state: &State, report: &Report) -> Option<String> {
    let awaits_capture =
        state.captured == 0 && (state.awaiting_gateway().is_some() || state.status == Status::Authorized);
    // The amount of a reversal in progress follows from `refunded`, and must not change under its key.
    let is_busy = state.in_flight.is_some();
    match report {
        Report::Notice(Notice::Disputed(dispute))
        | Report::Dispute { dispute, .. }
        | Report::Inquiry(dispute)
        | Report::Escalation(dispute) => awaits_capture.then(|| format!("dispute-{}-{:?}", dispute.id, dispute.status)),
        Report::Notice(Notice::RefundEnded { number, outcome: Err(_) }) => {
            let is_awaited = state.all_awaited().any(|own| (own.operation, own.number) == (Operation::Refund, *number));
            (is_busy && !is_awaited).then(|| format!("failed-refund-{number}"))
        }
        Report::Notice(_) => None,
        Report::Refund(refund) if !outside::is_news(state, refund) => None,
        Report::Refund(refund) if refund.failure.is_some() => {
            (is_busy || awaits_capture).then(|| format!("failed-{}", refund.reference))
        }
        Report::Refund(refund) => {
            (is_busy || refund.amount.amount() > state.unrefunded()).then(|| format!("made-{}", refund.reference))
        }
    }
}
