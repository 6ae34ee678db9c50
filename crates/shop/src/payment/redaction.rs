//! The redaction and the deletion of a payment.
//!
//! The payment method, the payer, the metadata and free texts go. The gateway's ids stay: refunds and disputes need them.

use super::{Command, DisputeStatus, Event, Fact, Payer, Payment, Rejection, Reply, State};
use crate::{
    erasure::{Personal, REDACTED, redact_reason},
    timeline::{Folded, Timeline},
};
use quorate_entity::{Context, Decision, Effect};

impl Folded for Payment {
    fn timeline(event: &Event) -> Option<&Timeline> {
        match &event.fact {
            Fact::Redacted { timeline, .. } => Some(timeline),
            _ => None,
        }
    }
}

impl Personal for Payment {
    fn redacted_at_ms(state: &State) -> Option<u64> {
        state.tail.redacted_at_ms
    }

    fn obstacle(state: &State, _: bool) -> Option<&'static str> {
        if state.is_waiting() {
            Some("the payment waits for the gateway or the customer")
        } else {
            state.is_open().then_some("the payment is authorized, and neither captured nor voided")
        }
    }

    fn redact_event(event: &mut Event) {
        event.fact.redact();
    }

    fn redact_command(timeline: Timeline) -> Command {
        Command::Redact(timeline)
    }
}

pub(super) fn redact(state: &State, timeline: Timeline, context: &Context<'_>) -> Decision<Payment> {
    if !state.exists() {
        return Decision::reject(Rejection::NotFound);
    }
    if state.tail.redacted_at_ms.is_some() {
        return Decision::reply(Reply::Ack);
    }
    if let Some(obstacle) = Payment::obstacle(state, false) {
        return Decision::reject(Rejection::Invalid { detail: obstacle.to_owned() });
    }
    let mut state = Box::new(state.clone());
    state.redact(context.now_ms);
    let event = Event { at_ms: context.now_ms, fact: Fact::Redacted { timeline, state } };
    Decision::accept(vec![event], Reply::Ack).with(Effect::forget_history())
}

pub(super) fn delete(state: &State) -> Decision<Payment> {
    if !state.may_be_deleted() {
        return Decision::reject(Rejection::Invalid { detail: "the money of the payment can still move".to_owned() });
    }
    Decision::reply(Reply::Ack).with_all(state.exists().then(Effect::erase))
}

impl State {
    /// False while the gateway or a bank has something to decide.
    pub(crate) fn may_be_deleted(&self) -> bool {
        let is_disputed = self.tail.disputes.foremost().is_some_and(|dispute| dispute.status == DisputeStatus::Open);
        Payment::obstacle(self, false).is_none() && !is_disputed
    }

    fn redact(&mut self, now_ms: u64) {
        REDACTED.clone_into(&mut self.payment_method);
        self.metadata.clear();
        self.next_action = None;
        self.reason.iter_mut().for_each(redact_reason);
        self.refunds.0.iter_mut().filter_map(|refund| refund.reason.as_mut()).for_each(redact_reason);
        self.tail.disputes.0.iter_mut().for_each(|dispute| redact_reason(&mut dispute.reason));
        self.tail.payer = Payer::default();
        self.tail.redacted_at_ms = Some(now_ms);
        self.updated_at_ms = now_ms;
    }
}

impl Fact {
    /// Names every fact, so that a new one cannot keep personal data unnoticed.
    fn redact(&mut self) {
        match self {
            Self::ChargeRequested(charge) => REDACTED.clone_into(&mut charge.payment_method),
            Self::Created(payment) => {
                REDACTED.clone_into(&mut payment.payment_method);
                payment.metadata.clear();
            }
            Self::PayerNamed(payer) => *payer = Payer::default(),
            Self::ActionRequired { next_action, .. } => (next_action.url, next_action.client_secret) = (None, None),
            Self::DisputeChanged(dispute) => redact_reason(&mut dispute.reason),
            Self::RefundRecorded(refund) => refund.failure.iter_mut().for_each(redact_reason),
            Self::Declined { reason }
            | Self::CaptureDeclined { reason }
            | Self::ReversalDeclined { reason }
            | Self::RefundFailed { reason, .. }
            | Self::RefundFailedLate { reason, .. }
            | Self::OutcomeUnknown { error: reason }
            | Self::RefundUnknown { error: reason, .. } => redact_reason(reason),
            Self::Authorized { .. }
            | Self::CaptureRequested
            | Self::Captured { .. }
            | Self::VoidedBeforeAuthorization { .. }
            | Self::ReversalRequested
            | Self::VoidRequested
            | Self::Voided { .. }
            | Self::RefundRequested
            | Self::Refunded { .. }
            | Self::PartCaptureRequested { .. }
            | Self::ExpiryRequested
            | Self::AuthorizationExpired
            | Self::RefundOpened { .. }
            | Self::RefundSucceeded { .. }
            | Self::AuthorizationPrepared { .. }
            | Self::GatewayPending { .. }
            | Self::CaptureDeferred
            | Self::KeysScoped { .. }
            | Self::CustomerConfirmed
            | Self::InquiryOpened { .. }
            | Self::InquiryEscalated { .. }
            | Self::Redacted { .. } => {}
        }
    }
}
