//! A payment as the API shows it.

use super::{Dispute, Payment, Refund, RefundStatus, State, Status};
use crate::{
    Money,
    gateway::{
        cards,
        messages::{NextAction, Operation},
    },
};
use quorate_http::{resource::Shown, time::rfc3339};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// A card payment, standalone or of an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Payment)]
pub struct PaymentView {
    /// Identifies the payment in `/v1/payments/{id}`.
    #[schema(example = "pay_01h2xcejqtf2nbrexx3vqjhp41")]
    pub id: String,
    /// The progress of the payment. A refunded payment is still `captured`.
    #[schema(inline)]
    pub status: Status,
    /// Absent for a standalone payment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order_id: Option<String>,
    /// Absent when the payment was voided before it began.
    pub amount: Option<Money>,
    /// The amount that was taken from the card, before refunds; `null` if the payment has no `amount`.
    pub captured: Option<Money>,
    /// The amount that was paid back, without pending refunds; `null` if the payment has no `amount`.
    pub refunded: Option<Money>,
    /// Oldest first.
    pub refunds: Vec<RefundView>,
    /// The gateway's id of the card, or the confirmation token that was given in its place.
    #[schema(example = "pm_card_ok")]
    pub payment_method: String,
    /// The gateway's id of the customer who has saved the payment method.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway_customer: Option<String>,
    /// The page to which the bank sends the customer after a confirmation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub return_url: Option<String>,
    /// The id of Stripe's PaymentIntent, as soon as it exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway_reference: Option<String>,
    /// The customer's complaint to their bank, if there is one. Of several, an open one is shown first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dispute: Option<Dispute>,
    /// The keys and values that the payment was created with.
    pub metadata: BTreeMap<String, String>,
    /// The operation that the gateway has not answered yet: `authorize`, `capture`, `void` or `refund`. Does not
    /// include the entries of `refunds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, example = "capture")]
    pub in_progress: Option<Operation>,
    /// Data that the customer needs to confirm the payment, while its status is `requires_action`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_action: Option<NextAction>,
    /// The time until which it can be captured, while the authorization is open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub expires_at: Option<String>,
    /// Why it was declined, or why its outcome is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When its personal data was dropped. `payment_method` is then `redacted`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub redacted_at: Option<String>,
    /// Increases with every change. It is also the `ETag`.
    pub version: u64,
    /// The time at which the payment was requested.
    #[schema(format = DateTime)]
    pub created_at: String,
    /// The time of its last change.
    #[schema(format = DateTime)]
    pub updated_at: String,
    /// `true` if the sandbox has authorized the payment, so that no money has moved. Otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sandbox: Option<bool>,
}

/// A refund of all or a part of the captured amount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Refund)]
pub struct RefundView {
    /// Identifies the refund within its payment. A refund that was made at the gateway has the gateway's id.
    #[schema(example = "re_01h2xcejqtf2nbrexx3vqjhp41_1")]
    pub id: String,
    /// The amount to pay back, in the payment's currency.
    pub amount: Option<Money>,
    /// `pending`, `unknown`, `succeeded` or `failed`.
    #[schema(value_type = String, example = "succeeded")]
    pub status: RefundStatus,
    /// Why it failed, or why its outcome is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The time at which the refund was requested.
    #[schema(format = DateTime)]
    pub created_at: String,
}

impl PaymentView {
    /// `None` for a payment that does not exist.
    pub fn of(id: &str, state: &State, version: u64) -> Option<Self> {
        if !state.exists() {
            return None;
        }
        let part = |units| state.amount.and_then(|amount| Money::new(units, amount.currency()).ok());
        let is_sandbox =
            state.authorization.as_ref().is_some_and(|reference| cards::is_own_authorization(id, reference));
        Some(Self {
            id: id.to_owned(),
            status: state.status,
            order_id: state.order_id.clone(),
            amount: state.amount,
            captured: part(state.captured),
            refunded: part(state.refunded),
            refunds: state.refunds.iter().map(|refund| RefundView::of(refund, part(refund.amount))).collect(),
            payment_method: state.payment_method.clone(),
            gateway_customer: state.tail.payer.gateway_customer.clone(),
            return_url: state.tail.payer.return_url.clone(),
            gateway_reference: state.authorization.clone().filter(|_| state.tail.is_prepared),
            dispute: state.tail.disputes.foremost().cloned(),
            metadata: state.metadata.clone(),
            in_progress: state.in_flight.map(|in_flight| in_flight.operation),
            next_action: state.next_action.clone(),
            expires_at: state.expires_at_ms.filter(|_| state.is_open()).map(rfc3339),
            reason: state.reason.clone(),
            redacted_at: state.tail.redacted_at_ms.map(rfc3339),
            version,
            created_at: rfc3339(state.created_at_ms),
            updated_at: rfc3339(state.updated_at_ms),
            sandbox: is_sandbox.then_some(true),
        })
    }

    /// True if the gateway has answered everything. `Prefer: wait` can then stop waiting.
    pub fn is_settled(&self) -> bool {
        let pending = |refund: &RefundView| matches!(refund.status, RefundStatus::Pending | RefundStatus::Unknown);
        self.in_progress.is_none() && !self.refunds.iter().any(pending)
    }
}

impl Shown for Payment {
    type View = PaymentView;
    const NAMED: &'static str = "payment";

    fn view(id: &str, state: &State, version: u64) -> Option<PaymentView> {
        PaymentView::of(id, state, version)
    }

    fn is_settled(view: &PaymentView) -> bool {
        view.is_settled()
    }

    /// The scope `checkout` covers only the payments of orders.
    fn is_within_scopes(view: &PaymentView) -> bool {
        view.order_id.is_some()
    }
}

impl RefundView {
    fn of(refund: &Refund, amount: Option<Money>) -> Self {
        Self {
            id: refund.id.clone(),
            amount,
            status: refund.status,
            reason: refund.reason.clone(),
            created_at: rfc3339(refund.created_at_ms),
        }
    }
}
