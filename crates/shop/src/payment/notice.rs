//! Notices: facts that the gateway reports by itself, such as Stripe's webhooks.
//!
//! Notices can repeat and arrive in any order. A final fact is taken as it is. Anything else causes a query.

use super::{AUTHORIZATION_EXPIRED, Dispute, Fact, InFlight, Status, Step, clipped};
use crate::{Money, gateway::messages::Operation};
use serde::{Deserialize, Serialize};

/// A fact about an authorization that the gateway reports without being asked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Notice {
    /// Something has changed, and only a query tells what.
    Changed,
    /// The gateway has captured money.
    Captured {
        /// The captured amount.
        amount: Money,
    },
    /// The authorization can no longer be confirmed or captured.
    Cancelled {
        /// True if the authorization expired, false if somebody cancelled it.
        expired: bool,
        /// The code of the last payment error, or `canceled` if there was none.
        reason: String,
    },
    /// The refund with this number in its key has ended: with the gateway's id of it, or the reason of its failure.
    /// A refund can fail after it has succeeded, but never the reverse.
    RefundEnded {
        /// The number in the refund's gateway key.
        number: u16,
        /// The gateway's id of the refund, or the reason of its failure.
        outcome: Result<String, String>,
    },
    /// A dispute was opened or has changed.
    Disputed(Dispute),
}

impl Step<'_> {
    pub(super) fn notified(&mut self, authorization: String, notice: Notice) {
        if self.draft.state.authorization.as_ref() != Some(&authorization) {
            return;
        }
        match notice {
            Notice::Changed => self.query_now(),
            Notice::Captured { amount } => self.captured_at_gateway(authorization, amount),
            Notice::Cancelled { expired, reason } => self.cancelled_at_gateway(authorization, expired, clipped(reason)),
            Notice::RefundEnded { number, outcome } => {
                self.refund_ended(authorization, number, outcome.map_err(clipped))
            }
            Notice::Disputed(dispute) => self.disputed(dispute),
        }
    }

    /// Queries the operation that waits for its timer. An operation whose task still runs needs no query.
    fn query_now(&mut self) {
        let state = &self.draft.state;
        let waits = |in_flight: &InFlight| {
            state.in_flight.is_none() || state.status == Status::Unknown || state.is_pending_at_gateway(*in_flight)
        };
        if let Some(in_flight) = state.awaiting_gateway().filter(waits) {
            self.run(Operation::Query, in_flight);
        }
    }

    fn captured_at_gateway(&mut self, reference: String, amount: Money) {
        let state = &self.draft.state;
        let captures = |in_flight: &InFlight| match in_flight.operation {
            Operation::Authorize => state.capture_at_once,
            operation => operation == Operation::Capture,
        };
        match state.awaiting_gateway() {
            Some(in_flight) if captures(&in_flight) && state.amount_of(in_flight) == Some(amount) => {
                self.settled(Ok(reference), in_flight);
            }
            Some(_) => self.query_now(),
            // Somebody has captured it at the gateway.
            None if state.status == Status::Authorized => {
                if let Ok(requested) = self.capture_of(Some(amount)) {
                    self.emit(requested);
                    self.emit(Fact::Captured { reference });
                    self.watch_expiry(0);
                }
            }
            None => {}
        }
    }

    fn cancelled_at_gateway(&mut self, reference: String, expired: bool, reason: String) {
        let state = &self.draft.state;
        match state.awaiting_gateway() {
            Some(in_flight) => match in_flight.operation {
                Operation::Authorize => self.authorization_cancelled(reason, in_flight),
                Operation::Capture => self.settled(Err(AUTHORIZATION_EXPIRED.to_owned()), in_flight),
                Operation::Void => self.settled(Ok(reference), in_flight),
                Operation::Refund | Operation::Query => {}
            },
            None if state.status == Status::Authorized => {
                self.emit(if expired { Fact::AuthorizationExpired } else { Fact::Voided { reference } });
                self.watch_expiry(0);
            }
            None => {}
        }
    }

    fn refund_ended(&mut self, authorization: String, number: u16, outcome: Result<String, String>) {
        let is_meant = |in_flight: &InFlight| (in_flight.operation, in_flight.number) == (Operation::Refund, number);
        let awaited = self.draft.state.all_awaited().find(is_meant);
        match (awaited, outcome) {
            (Some(in_flight), outcome) => self.ended(outcome, in_flight),
            (None, Err(reason)) => self.refund_failed_late(authorization, number, reason),
            (None, Ok(_)) => {}
        }
    }
}
