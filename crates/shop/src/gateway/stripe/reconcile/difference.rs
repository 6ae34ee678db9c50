//! A difference between the shop and Stripe, as the API shows it.

use crate::{Money, payment::State};
use serde::Serialize;
use utoipa::ToSchema;

/// One point in which the shop and Stripe disagree.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = ReconciliationDifference)]
pub struct Difference {
    /// The kind of the difference.
    #[serde(rename = "type")]
    #[schema(inline)]
    pub kind: Kind,
    /// Stripe's id of the intent, the refund or the dispute.
    pub gateway_reference: String,
    /// The payment that it belongs to, as far as that is known.
    pub payment_id: Option<String>,
    /// The order that it belongs to, as far as that is known.
    pub order_id: Option<String>,
    /// The amount at Stripe.
    pub amount: Option<Money>,
    /// Describes the difference, for people.
    pub detail: String,
    /// True if this request has recorded it, so that it no longer exists.
    pub resolved: bool,
}

/// `apply` resolves the first five kinds. The others need a person.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The payment or one of its refunds has ended at Stripe, and the shop still waits for that.
    MissedOutcome,
    /// Stripe has a charge of this shop, and the shop has no such payment.
    UnrecordedCharge,
    /// Stripe has a refund that the payment does not have.
    UnrecordedRefund,
    /// A refund has failed at Stripe, and the payment does not know that.
    FailedRefund,
    /// The payment or its order does not have the present status of a dispute.
    Dispute,
    /// A customer has paid, and no order of this shop has taken that money.
    ChargeWithoutOrder,
    /// The payment has money or a status that Stripe's records do not show.
    Mismatch,
}

impl Difference {
    pub fn new(kind: Kind, reference: &str, amount: Option<Money>, detail: impl Into<String>) -> Self {
        let (gateway_reference, detail) = (reference.to_owned(), detail.into());
        Self { kind, gateway_reference, payment_id: None, order_id: None, amount, detail, resolved: false }
    }

    pub fn of_payment(self, id: &str, payment: &State) -> Self {
        Self { payment_id: Some(id.to_owned()), order_id: payment.order_id.clone(), ..self }
    }
}
