//! An order as the API shows it.

mod lines;
mod payments;

pub use lines::{AdjustmentView, ItemView};
pub use payments::{CreditView, PaymentKind, PaymentStatus, ReceiptView};

use super::draft::{AdjustmentDraft, ItemDraft};
use crate::{
    Currency, Money,
    gateway::cards,
    order::{
        model::{
            Address, Fulfillment, Line, OrderState, Reason, Refund, Reservation, ReservationStatus, Resolution, Return,
            ReturnKind, Status, amounts, fulfillment_id, payment_id, return_id, suffix,
        },
        saga::Order,
    },
    stock::{self, Owner},
};
use quorate_entity::wire;
use quorate_http::{Api, resource::Shown, time::rfc3339};
use quorate_runtime::Cluster;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;
use utoipa::ToSchema;

/// An order, with its reservations, shipments, returns and refunds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = Order)]
#[non_exhaustive]
pub struct OrderView {
    /// The id of the order, as used in paths.
    #[schema(example = "ord_6h303vaz912sekgbtnhkqjstc6")]
    pub id: String,
    /// A short number for people. `?number=` finds the order.
    #[schema(example = "6H303-VAZ91")]
    pub number: String,
    /// The overall status of the order.
    #[schema(inline)]
    pub status: Status,
    /// The status of its payment.
    #[schema(schema_with = payments::status_schema)]
    pub payment_status: PaymentStatus,
    /// The progress of shipments and returns, even while the order needs attention.
    #[schema(inline)]
    pub fulfillment_status: FulfillmentStatus,
    /// Your own id for the customer.
    pub customer_id: String,
    /// The lines as they were ordered.
    #[schema(value_type = Vec<ItemDraft>)]
    pub items: Vec<ItemView>,
    /// The currency of all amounts in the order.
    pub currency: Currency,
    /// The price of all items.
    pub subtotal: Money,
    /// Shipping, tax and discounts.
    #[schema(value_type = Vec<AdjustmentDraft>)]
    pub adjustments: Vec<AdjustmentView>,
    /// `subtotal` + shipping + tax − discounts. A tax that is `included` does not count.
    pub total: Money,
    /// The money that went back to the customer, by refunds or because the order was cancelled.
    pub refunded: Money,
    /// The money that was paid, and is neither refunded, nor about to be, nor lost in a dispute.
    pub refundable: Option<Money>,
    /// Only in the answer to a dry run: the money that the request would give back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub would_refund: Option<Money>,
    /// One per SKU, once the stock has granted it.
    pub reservations: Vec<ReservationView>,
    /// Shipments, oldest first.
    pub fulfillments: Vec<FulfillmentView>,
    /// Returns, oldest first.
    pub returns: Vec<ReturnView>,
    /// Items that will not be sent, because they were cancelled.
    pub cancellations: Vec<ReturnView>,
    /// Refunds without a return, oldest first. They include those that were made at the gateway.
    pub refunds: Vec<RefundView>,
    /// Absent if there is no payment and never will be: the order is free, is paid outside the gateway, or ended
    /// before its payment began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payment_id: Option<String>,
    /// True if the order may wait for stock.
    pub backorder: bool,
    /// The customer's e-mail address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// The address to send the items to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shipping_address: Option<Address>,
    /// The address for the invoice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub billing_address: Option<Address>,
    /// Your own keys and values.
    pub metadata: BTreeMap<String, String>,
    /// The gateway's id of the customer who has saved the payment method.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway_customer: Option<String>,
    /// The page to which the bank sends the customer after 3-D Secure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub return_url: Option<String>,
    /// Why it was (or is about to be) rejected, cancelled or expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
    /// Why it needs attention.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attention: Option<String>,
    /// When its personal data was dropped. `customer_id` is then `redacted`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub redacted_at: Option<String>,
    /// Increases with every change of the order.
    pub version: u64,
    /// When the order was placed.
    #[schema(format = DateTime)]
    pub created_at: String,
    /// When the order last changed.
    #[schema(format = DateTime)]
    pub updated_at: String,
    /// The money that has arrived, before refunds and disputes.
    pub amount_paid: Money,
    /// The debt that was waived by credits, returns and cancellations. Only an order with `"payment": "external"` has any.
    pub amount_credited: Money,
    /// The money that the customer's bank has taken back in lost disputes.
    pub amount_lost: Money,
    /// The money that the customer is still to get. While some refunds need attention, it is the sum of those alone.
    pub amount_owed: Money,
    /// The money that the customer still has to pay. Only with `"payment": "external"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount_due: Option<Money>,
    /// The money that has arrived outside the gateway, oldest first. Only with `"payment": "external"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline)]
    pub payments: Option<Vec<ReceiptView>>,
    /// The credits that staff have given, oldest first. Only with `"payment": "external"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline)]
    pub credits: Option<Vec<CreditView>>,
    /// While the order needs attention: the actions that `POST …/resolve` accepts.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline)]
    pub actions: Option<Vec<Resolution>>,
    /// Present if the customer pays outside the gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = payments::kind_schema)]
    pub payment: Option<PaymentKind>,
    /// The id of the reservation that the order was placed with.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub reservation: Option<String>,
    /// `true` if the order was paid with a card of the sandbox, so that no money has moved. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sandbox: Option<bool>,
}

/// The progress of an order's shipments and returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FulfillmentStatus {
    /// Nothing was shipped.
    Unfulfilled,
    /// Some items were shipped, and others are left to ship.
    PartiallyFulfilled,
    /// All items that were not cancelled were shipped.
    Fulfilled,
    /// Some of the shipped items came back.
    PartiallyReturned,
    /// All shipped items came back.
    Returned,
}

/// The units of one SKU that are reserved for an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = Reservation)]
pub struct ReservationView {
    /// The id of the reservation, derived from that of the order.
    #[schema(example = "res_6h303vaz912sekgbtnhkqjstc6_1")]
    pub id: String,
    /// The id of the stock item.
    pub sku: String,
    /// Number of units, summed over the lines of this SKU.
    pub quantity: u32,
    /// The status of the reserved units.
    #[schema(inline)]
    pub status: ReservationStatus,
    /// Absent while the order waits for stock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub expires_at: Option<String>,
}

/// A number of units of one SKU of the order, summed over its lines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct ParcelItem {
    /// The SKU of an item of the order.
    #[schema(min_length = 1, max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$", example = "mug-blue")]
    pub sku: String,
    /// Number of units.
    #[schema(minimum = 1)]
    pub quantity: u32,
}

/// One shipment of an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = Fulfillment)]
pub struct FulfillmentView {
    /// The id of the shipment. It ends in its number within the order, from 1.
    #[schema(example = "ful_6h303vaz912sekgbtnhkqjstc6_1")]
    pub id: String,
    /// The units that were shipped.
    pub items: Vec<ParcelItem>,
    /// The carrier's tracking number, if one was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tracking: Option<String>,
    /// When the shipment was recorded.
    #[schema(format = DateTime)]
    pub created_at: String,
}

/// Items that came back or were cancelled, and their refund.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = Return)]
pub struct ReturnView {
    /// The id of the return or cancellation.
    #[schema(example = "ret_6h303vaz912sekgbtnhkqjstc6_1")]
    pub id: String,
    /// The units that came back or were cancelled.
    pub items: Vec<ParcelItem>,
    /// What was paid for its items: their price, with their tax and discounts.
    pub refund: Money,
    /// `declined` by the gateway; `unresolved` if the outcome is unknown.
    #[schema(inline)]
    pub refund_status: Refund,
    /// True once its items are back in stock.
    pub restocked: bool,
    /// `false` if its items stay out of stock. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restock: Option<bool>,
    /// `true` if `refund` includes the shipping. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refund_shipping: Option<bool>,
    /// The reason that the request gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When the return or cancellation was recorded.
    #[schema(format = DateTime)]
    pub created_at: String,
}

/// A refund without a return.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = OrderRefund)]
pub struct RefundView {
    /// The id of the refund. Refunds share their numbering with returns and cancellations.
    #[schema(example = "ret_6h303vaz912sekgbtnhkqjstc6_1")]
    pub id: String,
    /// The money to give back to the customer.
    pub amount: Money,
    /// `declined` if the gateway refused it; `unresolved` if the outcome is unknown.
    #[schema(inline)]
    pub status: Refund,
    /// The reason that the request gave, or `made at the gateway as` and the gateway's id of the refund.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When the refund was requested.
    #[schema(format = DateTime)]
    pub created_at: String,
}

impl OrderView {
    /// `None` for an order that was never placed.
    #[doc(hidden)]
    pub fn of(id: &str, state: &OrderState, version: u64) -> Option<Self> {
        let details = state.details.as_deref()?;
        let money = |amount| Money::new(amount, details.total.currency()).ok();
        let returns = |kind| {
            // A refund that was made at the gateway and has failed is shown only by the payment.
            let is_shown = move |back: &Return| back.kind == kind && !(back.is_outside() && back.amount == 0);
            let of_kind = state.shipping.returns.iter().enumerate().filter(move |(_, back)| is_shown(back));
            of_kind.map(|(at, back)| ReturnView::of(id, at, back, state)).collect::<Option<Vec<_>>>()
        };
        let account = state.balance();
        let payer = state.extras.as_ref().map(|extras| &extras.payer);
        let refunds = returns(ReturnKind::Refund)?.into_iter().map(RefundView::of).collect();
        let parcels = state.shipping.fulfillments.iter().enumerate().filter(|(_, parcel)| !parcel.lines.is_empty());
        let is_external = state.is_external();
        // An order does not store its gateway, but no real one takes these cards.
        let is_sandbox = account.paid > 0 && cards::approves(&details.payment_method);
        Some(Self {
            id: id.to_owned(),
            number: details.number.clone(),
            status: state.status,
            payment_status: PaymentStatus::of(state),
            fulfillment_status: FulfillmentStatus::of(state),
            customer_id: details.customer_id.clone(),
            items: lines::items(state, details),
            currency: details.total.currency(),
            subtotal: money(amounts::goods(&details.items)?)?,
            adjustments: lines::adjustments(state, details),
            total: details.total,
            refunded: money(account.refunded)?,
            refundable: money(state.refundable()),
            would_refund: None,
            reservations: reservations(id, state, state.held_until_ms()),
            fulfillments: parcels.map(|(at, parcel)| FulfillmentView::of(id, at, parcel, state)).collect(),
            returns: returns(ReturnKind::Return)?,
            cancellations: returns(ReturnKind::Cancellation)?,
            refunds,
            payment_id: state.has_payment().then(|| payment_id(id)),
            backorder: details.backorder,
            email: details.contact.email.clone(),
            shipping_address: details.contact.shipping_address.clone(),
            billing_address: details.contact.billing_address.clone(),
            metadata: details.metadata.clone(),
            gateway_customer: payer.and_then(|payer| payer.gateway_customer.clone()),
            return_url: payer.and_then(|payer| payer.return_url.clone()),
            reason: state.reason(),
            attention: state.attention_text().map(str::to_owned),
            redacted_at: state.redacted_at_ms.map(rfc3339),
            version,
            created_at: rfc3339(details.created_at_ms),
            updated_at: rfc3339(state.updated_at_ms),
            amount_paid: money(account.paid)?,
            amount_credited: money(account.credited)?,
            amount_lost: money(account.lost)?,
            amount_owed: money(account.owed)?,
            amount_due: if is_external { money(account.due) } else { None },
            payments: is_external.then(|| payments::receipts(id, state)),
            credits: is_external.then(|| payments::credits(state)),
            actions: (state.status == Status::NeedsAttention).then(|| Resolution::possible(state)),
            payment: is_external.then_some(PaymentKind::External),
            reservation: state.books().terms.reservation.clone(),
            sandbox: is_sandbox.then_some(true),
        })
    }

    /// True if the order makes no further progress by itself, or if the customer must act. `Prefer: wait`
    /// can then stop.
    pub fn is_settled(&self) -> bool {
        match self.payment_status {
            PaymentStatus::Due => self.status.is_settled(),
            PaymentStatus::Track(payment) => payment.is_settled_in(self.status),
        }
    }
}

impl Shown for Order {
    type View = OrderView;
    const NAMED: &'static str = "order";
    const FOLLOWERS: Option<&'static str> = Some(<stock::Stock as quorate_entity::Entity>::TYPE);

    fn view(id: &str, state: &OrderState, version: u64) -> Option<OrderView> {
        OrderView::of(id, state, version)
    }

    fn is_settled(view: &OrderView) -> bool {
        view.is_settled()
    }

    fn others_follow(api: &Api, id: &str, view: &OrderView, deadline: Instant) -> impl Future<Output = ()> + Send {
        stocks_follow(&api.cluster, id, view, deadline)
    }
}

/// Waits until the stocks show the sale or the last shipment of an order, but not beyond `deadline`.
pub(crate) async fn stocks_follow(cluster: &Cluster, id: &str, view: &OrderView, deadline: Instant) {
    if view.status == Status::Confirmed {
        let skus = view.reservations.iter().map(|leg| leg.sku.as_str());
        stock::until_committed::<Order>(cluster, id, view.version, &Owner::order(id), skus, deadline).await;
    }
    if let Some(parcel) = view.fulfillments.last().filter(|parcel| parcel.created_at == view.updated_at) {
        let stocked: BTreeSet<_> = view.reservations.iter().map(|leg| leg.sku.as_str()).collect();
        let mut skus: Vec<_> = parcel.items.iter().map(|item| item.sku.as_str()).collect();
        skus.retain(|sku| stocked.contains(sku));
        stock::until_cleared(cluster, &parcel.id, skus.into_iter(), deadline).await;
    }
}

impl FulfillmentStatus {
    /// Derived from the fulfillments and returns only, even if the order needs attention.
    fn of(state: &OrderState) -> Self {
        let any = |left: Vec<u32>| left.iter().any(|left| *left > 0);
        match (state.shipping.has_begun(), !state.shipping.has_returns()) {
            (false, _) => Self::Unfulfilled,
            (true, _) if any(state.left_to_fulfill()) => Self::PartiallyFulfilled,
            (true, true) => Self::Fulfilled,
            (true, false) if any(state.left_to_return()) => Self::PartiallyReturned,
            (true, false) => Self::Returned,
        }
    }
}

impl FulfillmentView {
    fn of(order_id: &str, at: usize, parcel: &Fulfillment, state: &OrderState) -> Self {
        Self {
            id: fulfillment_id(order_id, at),
            items: items(&parcel.lines, state),
            tracking: parcel.tracking.clone(),
            created_at: rfc3339(parcel.at_ms),
        }
    }
}

impl ReturnView {
    fn of(order_id: &str, at: usize, back: &Return, state: &OrderState) -> Option<Self> {
        Some(Self {
            id: return_id(order_id, at),
            items: items(&back.lines, state),
            refund: Money::new(back.amount, state.details.as_ref()?.total.currency()).ok()?,
            refund_status: if back.refund.is_stuck() && state.is_external() { Refund::Pending } else { back.refund },
            restocked: back.restocked,
            restock: state.written_off.contains(&at).then_some(false),
            refund_shipping: (state.shipping_refund == Some(at)).then_some(true),
            reason: match &back.reason {
                Some(reference) if back.is_outside() => Some(format!("made at the gateway as {reference}")),
                reason => reason.clone(),
            },
            created_at: rfc3339(back.at_ms),
        })
    }
}

impl RefundView {
    fn of(back: ReturnView) -> Self {
        let ReturnView { id, refund, refund_status, reason, created_at, .. } = back;
        Self { id, amount: refund, status: refund_status, reason, created_at }
    }
}

fn items(lines: &[Line], state: &OrderState) -> Vec<ParcelItem> {
    let item = |line: &Line| {
        let sku = state.reservations.get(usize::from(line.leg))?.sku.clone();
        Some(ParcelItem { sku, quantity: line.quantity })
    };
    lines.iter().filter_map(item).collect()
}

/// The reservations that were granted. One that is only requested does not exist yet.
fn reservations(order_id: &str, state: &OrderState, until_ms: Option<u64>) -> Vec<ReservationView> {
    let granted = state.stocked().iter().enumerate();
    let granted = granted.filter(|(_, reservation)| reservation.status != ReservationStatus::Requested);
    let view = |(at, reservation): (usize, &Reservation)| ReservationView {
        id: wire::text(format_args!("res_{}_{}", suffix(order_id), at + 1)),
        sku: reservation.sku.clone(),
        quantity: reservation.quantity,
        status: reservation.status,
        expires_at: until_ms.map(rfc3339),
    };
    let mut views = Vec::with_capacity(state.reservations.len());
    views.extend(granted.map(view));
    views
}
