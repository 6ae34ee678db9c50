//! The two tracks of an order: the progress of its stock, and that of its payment.

use super::Status;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of the order's stock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StockTrack {
    /// The order waits for the stocks to answer its reservation.
    #[default]
    Reserving,
    /// Units are held, but not sold yet.
    Held,
    /// The units are sold.
    Committed,
    /// The order waits for the stocks to take its units back.
    Undoing,
    /// No stock is held or committed.
    Clear,
    /// At least one leg waits for new stock.
    Waiting,
}

/// The state of the order's payment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PaymentTrack {
    /// Not requested yet. An order that is paid outside the gateway stays so while money is due, and its JSON has `due`.
    #[default]
    Pending,
    /// The charge was requested and has no result yet.
    Authorizing,
    /// The amount is authorized, but not captured yet.
    Authorized,
    /// The customer has paid the total.
    Captured,
    /// The payment is being voided or refunded, because the order was cancelled or has expired.
    Reversing,
    /// The outcome is unknown, or the money cannot be returned.
    Unknown,
    /// The charge was declined.
    Declined,
    /// The payment was cancelled before any money was captured.
    Voided,
    /// The whole total went back to the customer.
    Refunded,
    /// The authorization expired before the capture.
    AuthorizationExpired,
    /// A refund for a return is in progress.
    Refunding,
    /// A part of the total went back to the customer.
    PartiallyRefunded,
    /// The customer must confirm the payment.
    RequiresAction,
    /// The order costs nothing.
    NotRequired,
}

/// The reservation of one SKU. The stock has not granted it yet while it is `Requested`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// The id of the stock item.
    pub sku: String,
    /// Number of units, summed over the lines of this SKU.
    pub quantity: u32,
    /// The status of the reservation, as the order knows it.
    pub status: ReservationStatus,
}

/// The status of an order's reservation of one SKU.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReservationStatus {
    /// Not granted yet.
    Requested,
    /// The units are set aside for the order.
    Held,
    /// The units are sold.
    Committed,
    /// The units went back to stock, because the order was cancelled or rejected.
    Released,
    /// The units went back to stock, because the order was not paid in time.
    Expired,
    /// Waits for new stock.
    Backordered,
}

impl PaymentTrack {
    /// True if no money is held or captured, and none will be.
    pub fn is_clear(self) -> bool {
        use PaymentTrack::{AuthorizationExpired, Declined, NotRequired, Pending, Refunded, Voided};
        matches!(self, Pending | Declined | Voided | Refunded | AuthorizationExpired | NotRequired)
    }

    /// True if an order with this status makes no further progress by itself, or if its customer must act.
    pub(crate) fn is_settled_in(self, status: Status) -> bool {
        self == Self::RequiresAction || status.is_settled() && self != Self::Refunding
    }
}
