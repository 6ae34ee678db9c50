//! The lists that contain an order, newest first: all orders, those of its customer or e-mail address, with its number,
//! with one of its SKUs or metadata, and with its status; the unpaid ones; and, while a return is being restocked or
//! refunded, what is in progress.
//!
//! The orders to ship have no list, because every order would pay for its row. They are nearly all of those with one of
//! the statuses [`TO_SHIP_STATUSES`].

use super::{Action, OrderState, PaymentTrack, ReturnKind, Status, StockTrack};
use crate::{
    in_progress::{UNDER_WAY, UNDER_WAY_AS},
    stock::Leg,
};
use quorate_entity::{__private::RowBuffer, Row, newest_first};

pub const ALL: &str = "all";
pub const CUSTOMER: &str = "customer";
pub const STATUS: &str = "status";
pub const NUMBER: &str = "number";
pub const SKU: &str = "sku";
/// Of the address in lower case.
pub const EMAIL: &str = "email";
/// Of `key=value`.
pub const METADATA: &str = "metadata";
/// The orders whose JSON has the `payment_status` `due`.
pub const UNPAID: &str = "unpaid";

/// The statuses that an order to ship can have.
pub const TO_SHIP_STATUSES: [Status; 3] = [Status::Confirmed, Status::PartiallyFulfilled, Status::NeedsAttention];

impl OrderState {
    pub(super) fn write_rows(&self, buffer: &mut RowBuffer) {
        let Some(details) = self.details.as_deref() else { return };
        let order = newest_first(details.created_at_ms);
        buffer.rows.reserve(5 + details.items.len() + details.metadata.len());
        buffer.rows.extend([Row::new(ALL, "", order), Row::new(STATUS, self.status.name(), order)]);
        buffer.add(NUMBER, &details.number, order);
        if self.redacted_at_ms.is_none() {
            buffer.add(CUSTOMER, &details.customer_id, order);
        }
        let first_sku = buffer.rows.len();
        details.items.iter().for_each(|item| buffer.add(SKU, &item.sku, order));
        let rows = &mut buffer.rows;
        rows[first_sku..].sort_unstable_by(|one, other| one.of.cmp(&other.of));
        rows.dedup();
        rows.extend(details.metadata.iter().map(|(key, value)| Row::new(METADATA, format!("{key}={value}"), order)));
        rows.extend(details.contact.email.iter().map(|email| Row::new(EMAIL, email.to_lowercase(), order)));
        if self.is_unpaid() {
            rows.push(Row::new(UNPAID, "", order));
        }
        if self.is_taking_back() {
            rows.extend([Row::new(UNDER_WAY, "", order), Row::new(UNDER_WAY_AS, self.status.name(), order)]);
        }
    }

    /// True if the order has units that should leave now.
    pub(crate) fn is_to_ship(&self) -> bool {
        TO_SHIP_STATUSES.contains(&self.status) && self.may_leave()
    }

    fn is_unpaid(&self) -> bool {
        self.stock == StockTrack::Committed
            && matches!(self.payment, PaymentTrack::Pending | PaymentTrack::Unknown)
            && self.due() > 0
    }

    /// True if a return is in progress although the status does not show it.
    fn is_taking_back(&self) -> bool {
        let pending = self.is_restocking() || self.shipping.is_refunding();
        pending && self.status != Status::NeedsAttention
    }

    fn may_leave(&self) -> bool {
        let takes_shipment =
            self.dispute_attention().is_none() && Action::Fulfill.allowed_in().contains(&self.goods_status());
        takes_shipment && (self.has_money_left() || self.has_only_free_units() || self.is_refund_acknowledged())
    }

    /// True unless all money is waived, has gone back, or is about to.
    fn has_money_left(&self) -> bool {
        self.account().due + self.refundable() > 0
    }

    pub(super) fn has_only_free_units(&self) -> bool {
        let left = self.reservations.iter().zip(self.left_to_fulfill());
        let left: Vec<_> = left.map(|(leg, quantity)| Leg { sku: leg.sku.clone(), quantity }).collect();
        self.value_of(&left, ReturnKind::Cancellation, false).is_ok_and(|(_, value)| value == 0)
    }

    /// A refund at the gateway that takes the last money holds the order. If it is not held, staff have released it.
    /// Releases up to 0.1.5 did not hold an order for its own refunds, so those need a record.
    pub(super) fn is_refund_acknowledged(&self) -> bool {
        self.books().is_refund_acknowledged
            || self.shipping.returns.iter().rfind(|back| back.amount > 0).is_some_and(|back| back.is_outside())
    }
}
