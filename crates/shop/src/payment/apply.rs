//! The change that each event makes to the state of a payment.

use super::{
    AUTHORIZATION_EXPIRED, Charge, Event, Fact, InFlight, NewPayment, OutsideRefund, Refund, RefundStatus, State,
    Status,
};
use crate::gateway::messages::Operation;
use std::mem::take;

impl State {
    pub(super) fn apply(&mut self, mut event: Event) {
        self.updated_at_ms = event.at_ms;
        match &mut event.fact {
            Fact::ChargeRequested(charge) => self.begin(charge, event.at_ms),
            Fact::Authorized { reference } => {
                self.authorization = Some(take(reference));
                self.settle(Status::Authorized);
            }
            Fact::Declined { reason } => self.settle_for(Status::Declined, reason),
            Fact::CaptureRequested => self.begin_capture(None),
            Fact::PartCaptureRequested { amount } => self.begin_capture(Some(amount.amount())),
            Fact::Captured { .. } => {
                self.captured = self.amount_of_capture();
                self.settle(Status::Captured);
            }
            Fact::CaptureDeclined { reason } => self.capture_declined(reason),
            Fact::VoidedBeforeAuthorization { order_id } => {
                self.order_id = Some(order_id.clone());
                self.created_at_ms = event.at_ms;
                self.settle(Status::Voided);
            }
            Fact::ReversalRequested => self.reverse_wanted = true,
            Fact::VoidRequested => self.start(Operation::Void, self.reversals_declined.saturating_add(1)),
            Fact::RefundRequested => self.start(Operation::Refund, self.next_reversal()),
            Fact::Voided { .. } => self.settle(Status::Voided),
            Fact::Refunded { .. } => {
                self.refunded = self.captured;
                self.settle(Status::Captured);
            }
            Fact::ReversalDeclined { reason } => {
                self.reversals_declined = self.reversals_declined.saturating_add(1);
                // If the customer has just confirmed the payment, the next query finds it captured, and it is refunded.
                self.reverse_wanted &= self.next_action.is_some();
                self.expiring = false;
                self.settle_for(self.status_before_reversal(), reason);
            }
            Fact::OutcomeUnknown { error } => {
                self.status = Status::Unknown;
                self.reason = Some(error.clone());
                if let Some(in_flight) = &mut self.in_flight {
                    in_flight.round = in_flight.round.saturating_add(1);
                }
            }
            Fact::Created(payment) => self.create(payment, event.at_ms),
            Fact::ExpiryRequested => {
                self.expiring = true;
                self.start(Operation::Void, self.reversals_declined.saturating_add(1));
            }
            Fact::AuthorizationExpired => {
                self.expiring = false;
                self.settle_for(Status::AuthorizationExpired, AUTHORIZATION_EXPIRED);
            }
            Fact::RefundOpened { refund_id, amount } => {
                let number = self.next_reversal();
                self.refunds.open(take(refund_id), amount.amount(), number, event.at_ms);
            }
            Fact::RefundSucceeded { refund_id, .. } => {
                if let Some(refund) = self.refunds.settle(refund_id, RefundStatus::Succeeded, None) {
                    self.refunded += refund.amount;
                }
            }
            Fact::RefundFailed { refund_id, reason } => {
                self.refunds.settle(refund_id, RefundStatus::Failed, Some(reason));
            }
            Fact::RefundUnknown { refund_id, error } => {
                if let Some(refund) = self.refunds.settle(refund_id, RefundStatus::Unknown, Some(error)) {
                    refund.round = refund.round.saturating_add(1);
                }
            }
            Fact::ActionRequired { reference, next_action } => {
                self.authorization = Some(reference.clone());
                self.next_action = Some(next_action.clone());
                self.settle(Status::RequiresAction);
            }
            Fact::PayerNamed(payer) => self.tail.payer = payer.clone(),
            Fact::AuthorizationPrepared { reference } => {
                self.authorization = Some(reference.clone());
                self.tail.is_prepared = true;
            }
            Fact::GatewayPending { operation, number, reference } => self.note_pending(*operation, *number, reference),
            Fact::RefundFailedLate { number, reason } => self.take_refund_back(*number, reason),
            Fact::DisputeChanged(dispute) => self.tail.disputes.note(dispute),
            Fact::CaptureDeferred => (self.capture_at_once, self.tail.is_capture_deferred) = (false, true),
            Fact::Redacted { state, .. } => *self = State::clone(state),
            // Only the history needs it.
            Fact::KeysScoped { .. } | Fact::InquiryOpened { .. } | Fact::InquiryEscalated { .. } => {}
            Fact::CustomerConfirmed => {
                self.settle(Status::Authorizing);
                self.start(Operation::Authorize, 1);
            }
            Fact::RefundRecorded(refund) => self.note_outside_refund(refund, event.at_ms),
        }
        self.prune_pending();
    }

    fn create(&mut self, payment: &NewPayment, at_ms: u64) {
        self.status = Status::Authorizing;
        self.amount = Some(payment.amount);
        self.payment_method = payment.payment_method.clone();
        self.metadata = payment.metadata.clone();
        self.capture_at_once = payment.capture;
        self.created_at_ms = at_ms;
        // Count from the creation and not from the authorization: a delay on the way must not make the
        // payment valid for longer here than at the gateway.
        self.expires_at_ms = Some(at_ms.saturating_add(payment.authorization_valid_ms));
        self.start(Operation::Authorize, 1);
    }

    fn begin_capture(&mut self, part: Option<i64>) {
        self.status = Status::Capturing;
        self.capturing_part = part;
        self.start(Operation::Capture, self.captures_declined.saturating_add(1));
    }

    fn capture_declined(&mut self, reason: &str) {
        self.captures_declined = self.captures_declined.saturating_add(1);
        self.capturing_part = None;
        let expired = reason == AUTHORIZATION_EXPIRED;
        self.settle_for(if expired { Status::AuthorizationExpired } else { Status::Authorized }, reason);
    }

    fn begin(&mut self, charge: &mut Charge, at_ms: u64) {
        self.status = Status::Authorizing;
        self.order_id = Some(take(&mut charge.order_id));
        self.amount = Some(charge.amount);
        self.payment_method = take(&mut charge.payment_method);
        self.capture_at_once = true;
        self.created_at_ms = at_ms;
        self.start(Operation::Authorize, 1);
    }

    fn start(&mut self, operation: Operation, number: u16) {
        self.in_flight = Some(InFlight { operation, number, round: 0 });
    }

    fn settle(&mut self, status: Status) {
        self.status = status;
        self.in_flight = None;
        self.reason = None;
        if status != Status::RequiresAction {
            self.next_action = None;
        }
    }

    fn settle_for(&mut self, status: Status, reason: &str) {
        self.settle(status);
        self.reason = Some(reason.to_owned());
    }

    fn note_pending(&mut self, operation: Operation, number: u16, reference: &str) {
        self.tail.pending.push((operation, number));
        if operation == Operation::Refund
            && let Some(refund) = self.refunds.numbered_mut(number)
        {
            return refund.settle(RefundStatus::Pending, None);
        }
        self.reason = None;
        self.status = match operation {
            Operation::Authorize => {
                self.authorization.get_or_insert_with(|| reference.to_owned());
                Status::Authorizing
            }
            Operation::Capture => Status::Capturing,
            _ => self.status_before_reversal(),
        };
    }

    /// Forgets the pending operations that have ended or become unknown.
    fn prune_pending(&mut self) {
        let mut pending = std::mem::take(&mut self.tail.pending);
        pending.retain(|&(operation, number)| match self.refunds.of(InFlight { operation, number, round: 0 }) {
            Some(refund) => refund.status == RefundStatus::Pending,
            None => {
                let is_awaited = self.in_flight.is_some_and(|own| (own.operation, own.number) == (operation, number));
                is_awaited && self.status != Status::Unknown
            }
        });
        self.tail.pending = pending;
    }

    /// Stores the number and the amount of the last reversal, before a change makes it impossible to derive them.
    fn list_reversals(&mut self) {
        let reversals = self.reversals_made();
        if reversals.len() > self.tail.reversals.len() {
            self.reversals_declined = self.reversals_declined.saturating_add(1);
        }
        self.tail.reversals = reversals;
    }

    fn take_refund_back(&mut self, number: u16, reason: &str) {
        self.list_reversals();
        if let Some(refund) = self.refunds.numbered_mut(number) {
            refund.settle(RefundStatus::Failed, Some(reason));
            self.refunded -= refund.amount;
        } else if let Some(at) = self.tail.reversals.iter().position(|(own, _)| *own == number) {
            self.refunded -= self.tail.reversals.remove(at).1;
            self.reason = Some(reason.to_owned());
        }
        // A reversal that still waits for other refunds covers this amount, too. One that has ended is not repeated
        // until the order asks again.
        self.reverse_wanted &= self.refunds.pending_amount() > 0;
    }

    fn note_outside_refund(&mut self, refund: &OutsideRefund, at_ms: u64) {
        self.list_reversals();
        let skipped =
            refund.key_number.map_or(0, |number| number.saturating_add(1).saturating_sub(self.next_reversal()));
        self.reversals_declined = self.reversals_declined.saturating_add(skipped);
        let status = if refund.failure.is_some() { RefundStatus::Failed } else { RefundStatus::Succeeded };
        if let Some(known) = self.refunds.0.iter_mut().find(|known| known.is_outside() && known.id == refund.reference)
        {
            known.settle(status, refund.failure.as_deref());
            self.refunded -= known.amount;
            self.reverse_wanted &= self.refunds.pending_amount() > 0;
            return;
        }
        let (id, amount, reason) = (refund.reference.clone(), refund.amount.amount(), refund.failure.clone());
        self.refunds.0.push(Refund { id, amount, status, number: 0, round: 0, reason, created_at_ms: at_ms });
        if status == RefundStatus::Succeeded {
            self.refunded += amount;
        }
    }
}
