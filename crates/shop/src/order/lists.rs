//! The lists that contain an order, newest first: all orders, those of its customer or e-mail address, with its number,
//! with one of its SKUs or metadata, and with its status; and, while a return is being restocked or refunded, what is in progress.

use super::{State, Status};
use crate::in_progress::{UNDER_WAY, UNDER_WAY_AS};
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

impl State {
    pub(super) fn write_rows(&self, buffer: &mut RowBuffer) {
        let Some(details) = self.details.as_deref() else { return };
        let order = newest_first(details.created_at_ms);
        buffer.rows.reserve(5 + details.items.len() + details.metadata.len());
        buffer.rows.extend([Row::new(ALL, "", order), Row::new(STATUS, self.status.name(), order)]);
        buffer.add(NUMBER, &details.number, order);
        if self.later.redacted_at_ms.is_none() {
            buffer.add(CUSTOMER, &details.customer_id, order);
        }
        let first_sku = buffer.rows.len();
        details.items.iter().for_each(|item| buffer.add(SKU, &item.sku, order));
        let rows = &mut buffer.rows;
        rows[first_sku..].sort_unstable_by(|one, other| one.of.cmp(&other.of));
        rows.dedup();
        rows.extend(details.metadata.iter().map(|(key, value)| Row::new(METADATA, format!("{key}={value}"), order)));
        rows.extend(details.contact.email.iter().map(|email| Row::new(EMAIL, email.to_lowercase(), order)));
        if self.is_taking_back() {
            rows.extend([Row::new(UNDER_WAY, "", order), Row::new(UNDER_WAY_AS, self.status.name(), order)]);
        }
    }

    /// True if a return is in progress although the status does not show it.
    fn is_taking_back(&self) -> bool {
        let pending = self.is_restocking() || self.shipping.is_refunding();
        pending && self.status != Status::NeedsAttention
    }
}
