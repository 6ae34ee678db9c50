//! Work in progress: an order, a standalone payment or a standalone reservation that waits for a step
//! of another component.
//!
//! An order is found by its status. A return or a refund can be in progress although the status looks
//! settled. Such orders are in a list of their own, [`UNDER_WAY`], together with payments and
//! reservations. The payment of an order is a step of that order and is not listed.

pub(crate) mod metrics;
pub(crate) mod routes;

use super::{
    gateway::messages::Operation,
    openapi::SagaStatus,
    order::{self, PaymentTrack, Refund},
    payment, reservation,
};
use quorate_http::time::rfc3339;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The list of entries that are in progress although their status does not show it.
pub const UNDER_WAY: &str = "under_way";
/// The same entries, by status.
pub const UNDER_WAY_AS: &str = "under_way_as";

/// The statuses in which something can be in progress.
pub const STATUSES: [&str; 21] = [
    "pending",
    "backordered",
    "reserved",
    "authorized",
    "compensating",
    "needs_attention",
    "confirmed",
    "partially_fulfilled",
    "fulfilled",
    "partially_returned",
    "returned",
    "authorizing",
    "capturing",
    "captured",
    "unknown",
    "committed",
    "released",
    "expired",
    "rejected",
    "requires_action",
    "held",
];

/// The step that an entry waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// The stock of every SKU is being reserved.
    StockReservation,
    /// Waits for new stock.
    Supply,
    /// Reserved or committed stock is being returned.
    StockReturn,
    /// Returned items are being put back into stock.
    Restock,
    /// The gateway is authorizing the payment.
    Authorization,
    /// The gateway is capturing the payment.
    Capture,
    /// The gateway is releasing the authorized amount.
    Void,
    /// The gateway is refunding money.
    Refund,
    /// The payment is being voided or refunded, so that no money is kept.
    Reversal,
    /// An operator must act.
    Operator,
    /// The customer must confirm the payment.
    Customer,
}

/// The type of resource that is in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// An order, including its payment and its stock.
    Order,
    /// A payment that belongs to no order.
    Payment,
    /// A reservation that belongs to no order.
    Reservation,
}

/// An order, or a standalone payment or reservation, that waits for a step of another component.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Saga)]
pub struct SagaView {
    /// The id of the order, payment or reservation.
    #[schema(example = "ord_6h303vaz912sekgbtnhkqjstc6")]
    pub id: String,
    /// The type of resource that `id` names.
    #[serde(rename = "type")]
    #[schema(inline)]
    pub kind: Kind,
    /// The status of the order, payment or reservation.
    #[schema(value_type = SagaStatus, inline)]
    pub status: String,
    /// True if it makes no progress without an operator.
    pub needs_attention: bool,
    /// The steps that have not ended yet.
    #[schema(inline)]
    pub waits_for: Vec<Step>,
    /// The time of its last step.
    #[schema(format = DateTime)]
    pub since: String,
    /// For a payment: the number of jobs that got no answer from the gateway, each with all its retries.
    pub attempts: Option<u32>,
    /// Why it needs attention, is being unwound, or has an unknown outcome.
    pub reason: Option<String>,
    /// The version of the order, payment or reservation.
    pub version: u64,
    /// The time at which the order, payment or reservation was created.
    #[schema(format = DateTime)]
    pub created_at: String,
    /// The short number of an order. Absent for a payment or a reservation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "6H303-VAZ91")]
    pub number: Option<String>,
    /// The customer of an order. Absent for a payment or a reservation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub customer_id: Option<String>,
}

impl SagaView {
    /// `None` for an order that was never placed.
    pub fn of_order(id: &str, state: &order::OrderState, version: u64) -> Option<Self> {
        let details = state.details.as_deref()?;
        let ending = || state.ending.as_ref().map(|ending| ending.reason.detail.clone());
        Some(Self {
            id: id.to_owned(),
            kind: Kind::Order,
            status: state.status.name().into(),
            needs_attention: state.status == order::Status::NeedsAttention,
            waits_for: steps_of_order(state),
            since: rfc3339(state.updated_at_ms),
            attempts: None,
            reason: state.attention_text().map(str::to_owned).or_else(ending),
            version,
            created_at: rfc3339(details.created_at_ms),
            number: Some(details.number.clone()),
            customer_id: Some(details.customer_id.clone()),
        })
    }

    /// `None` for a payment that was never requested.
    pub fn of_payment(id: &str, state: &payment::State, version: u64) -> Option<Self> {
        let pending = || state.refunds.iter().filter(|refund| refund.is_pending());
        let rounds =
            state.in_flight.iter().map(|in_flight| in_flight.round).chain(pending().map(|refund| refund.round));
        state.exists().then(|| Self {
            id: id.to_owned(),
            kind: Kind::Payment,
            status: state.status.name().into(),
            needs_attention: false,
            waits_for: steps_of_payment(state),
            since: rfc3339(state.updated_at_ms),
            attempts: rounds.max(),
            reason: state.reason.clone().or_else(|| pending().find_map(|refund| refund.reason.clone())),
            version,
            created_at: rfc3339(state.created_at_ms),
            number: None,
            customer_id: None,
        })
    }

    /// `None` for a reservation that was never requested.
    pub fn of_reservation(id: &str, state: &reservation::State, version: u64) -> Option<Self> {
        state.exists().then(|| Self {
            id: id.to_owned(),
            kind: Kind::Reservation,
            status: state.status.name().into(),
            needs_attention: false,
            waits_for: step_of_reservation(state).into_iter().collect(),
            since: rfc3339(state.updated_at_ms),
            attempts: None,
            reason: state.reason().map(|reason| reason.detail),
            version,
            created_at: rfc3339(state.created_at_ms),
            number: None,
            customer_id: None,
        })
    }
}

fn steps_of_order(state: &order::OrderState) -> Vec<Step> {
    let stock = match state.stock {
        order::StockTrack::Reserving => Some(Step::StockReservation),
        order::StockTrack::Waiting => Some(Step::Supply),
        order::StockTrack::Undoing => Some(Step::StockReturn),
        order::StockTrack::Held | order::StockTrack::Committed | order::StockTrack::Clear => None,
    };
    let payment = match state.payment {
        PaymentTrack::Authorizing => Some(Step::Authorization),
        PaymentTrack::Reversing => Some(Step::Reversal),
        PaymentTrack::RequiresAction => Some(Step::Customer),
        _ => None,
    };
    let returns = &state.shipping.returns;
    let restock = state.is_restocking().then_some(Step::Restock);
    let refund = returns.iter().any(|back| back.refund == Refund::Pending).then_some(Step::Refund);
    let operator = (state.status == order::Status::NeedsAttention).then_some(Step::Operator);
    [operator, stock, payment, restock, refund].into_iter().flatten().collect()
}

fn steps_of_payment(state: &payment::State) -> Vec<Step> {
    let in_flight = state.in_flight.map(|in_flight| match in_flight.operation {
        Operation::Authorize | Operation::Query => Step::Authorization,
        Operation::Capture => Step::Capture,
        Operation::Void => Step::Void,
        Operation::Refund => Step::Refund,
    });
    let refund = state.refunds.iter().any(payment::Refund::is_pending).then_some(Step::Refund);
    let unconfirmed = state.status == payment::Status::RequiresAction && state.in_flight.is_none();
    let customer = unconfirmed.then_some(Step::Customer);
    let mut steps: Vec<Step> = in_flight.into_iter().chain(customer).chain(refund).collect();
    steps.dedup();
    steps
}

fn step_of_reservation(state: &reservation::State) -> Option<Step> {
    match state.stock {
        _ if state.is_changing() => Some(Step::StockReservation),
        reservation::StockTrack::Reserving => Some(Step::StockReservation),
        reservation::StockTrack::Undoing => Some(Step::StockReturn),
        reservation::StockTrack::Held | reservation::StockTrack::Committed | reservation::StockTrack::Clear => None,
    }
}
