//! Reports: the notices of format 4. Webhooks and reconciliations send them.
//!
//! Reports can repeat and arrive in any order. A report that does not fit the payment yet is put off with a timer: the
//! response or the report that makes it fit may still be on its way.

use super::{Command, Dispute, Notice, OutsideRefund, Payment, State, Status, Step};
use crate::gateway::messages::Operation;
use quorate_entity::Effect;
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

impl Step<'_> {
    pub(super) fn reported(&mut self, authorization: String, report: Report, deferrals: u16) {
        let state = &self.draft.state;
        if state.authorization.as_ref() != Some(&authorization) {
            return;
        }
        match (state.timer_for(&report), report) {
            (None, Report::Notice(notice)) => self.notified(authorization, notice),
            (None, Report::Refund(refund)) => self.record_refund(refund),
            (None, Report::Dispute { dispute, is_current }) => {
                self.dispute_reported(dispute, is_current && deferrals == 0);
            }
            (None, Report::Inquiry(dispute)) => self.inquiry_opened(dispute),
            (None, Report::Escalation(dispute)) => self.inquiry_escalated(dispute),
            (Some(timer), report) if deferrals < DEFERRALS_MAX || state.all_awaited().next().is_some() => {
                let deferrals = deferrals.saturating_add(1);
                let at_ms = self.context.now_ms + super::query_wait_ms(deferrals.into());
                let again = Command::GatewayReported { authorization, report, deferrals };
                self.draft.effect(Effect::schedule::<Payment>(timer, at_ms, &again));
            }
            (Some(_), _) => {}
        }
    }
}

impl State {
    /// The name of the timer that brings a report back; `None` if the payment can take the report now. Reports with
    /// different outcomes have different names, so an old one never replaces a newer one.
    fn timer_for(&self, report: &Report) -> Option<String> {
        let awaits_capture =
            self.captured == 0 && (self.awaiting_gateway().is_some() || self.status == Status::Authorized);
        // The amount of a reversal in progress follows from `refunded`, and must not change under its key.
        let is_busy = self.in_flight.is_some();
        match report {
            Report::Notice(Notice::Disputed(dispute))
            | Report::Dispute { dispute, .. }
            | Report::Inquiry(dispute)
            | Report::Escalation(dispute) => {
                awaits_capture.then(|| format!("dispute-{}-{:?}", dispute.id, dispute.status))
            }
            Report::Notice(Notice::RefundEnded { number, outcome: Err(_) }) => {
                let is_awaited =
                    self.all_awaited().any(|own| (own.operation, own.number) == (Operation::Refund, *number));
                (is_busy && !is_awaited).then(|| format!("failed-refund-{number}"))
            }
            Report::Notice(_) => None,
            Report::Refund(refund) if !self.is_news(refund) => None,
            Report::Refund(refund) if refund.failure.is_some() => {
                (is_busy || awaits_capture).then(|| format!("failed-{}", refund.reference))
            }
            Report::Refund(refund) => {
                (is_busy || refund.amount.amount() > self.unrefunded()).then(|| format!("made-{}", refund.reference))
            }
        }
    }
}
