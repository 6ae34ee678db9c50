//! The lists that contain an order, newest first: all orders, those of its customer or e-mail address, with its number,
//! with one of its SKUs or metadata, and with its status; the unpaid ones; and, while a return is being restocked or
//! refunded, what is in progress.
//!
//! The orders to ship have no list, because every order would pay for its row. They are nearly all of those with one of
//! the statuses [`TO_SHIP_STATUSES`].

use super::{OrderState, PaymentTrack, Status, StockTrack, ids};
use crate::in_progress::{UNDER_WAY, UNDER_WAY_AS};
use quorate_entity::{
    __private::{ListSource, RowBuffer},
    Row, newest_first,
};

/// Orders and payments have no rows in it. A replica merges the lists of their statuses instead.
pub const ALL: &str = "all";
pub const CUSTOMER: &str = "customer";
pub const STATUS: &str = "status";
/// An order whose id the API has made has no stored row in it. A replica finds that order by its id.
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

pub(crate) fn write_rows(state: &OrderState, buffer: &mut RowBuffer) {
    let Some(details) = state.details.as_deref() else { return };
    let order = newest_first(details.created_at_ms);
    buffer.rows.reserve(4 + details.items.len() + details.metadata.len());
    buffer.rows.push(Row::new(STATUS, state.status.name(), order));
    buffer.add(NUMBER, &details.number, order);
    if state.redacted_at_ms.is_none() {
        buffer.add(CUSTOMER, &details.customer_id, order);
    }
    let first_sku = buffer.rows.len();
    details.items.iter().for_each(|item| buffer.add(SKU, &item.sku, order));
    let rows = &mut buffer.rows;
    rows[first_sku..].sort_unstable_by(|one, other| one.of.cmp(&other.of));
    rows.dedup();
    rows.extend(details.metadata.iter().map(|(key, value)| Row::new(METADATA, format!("{key}={value}"), order)));
    rows.extend(details.contact.email.iter().map(|email| Row::new(EMAIL, email.to_lowercase(), order)));
    if is_unpaid(state) {
        rows.push(Row::new(UNPAID, "", order));
    }
    if is_taking_back(state) {
        rows.extend([Row::new(UNDER_WAY, "", order), Row::new(UNDER_WAY_AS, state.status.name(), order)]);
    }
}

pub(crate) fn source(list: &str, of: &str) -> ListSource {
    match (list, of) {
        (ALL, "") => ListSource::Union { list: STATUS, values: Status::ALL.map(Status::name).into() },
        (NUMBER, number) => ids::made_with_number(number).map_or(ListSource::Rows, ListSource::Ids),
        _ => ListSource::Rows,
    }
}

fn is_unpaid(state: &OrderState) -> bool {
    state.stock == StockTrack::Committed
        && matches!(state.payment, PaymentTrack::Pending | PaymentTrack::Unknown)
        && state.due() > 0
}

/// True if a return is in progress although the status does not show it.
fn is_taking_back(state: &OrderState) -> bool {
    let pending = state.is_restocking() || state.shipping.is_refunding();
    pending && state.status != Status::NeedsAttention
}
