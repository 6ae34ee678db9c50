//! The reasons why an order is rejected, is cancelled or expires.

use super::Status;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The code of a cancellation by a client, and its text if the client gives none.
pub(crate) const REQUESTED: &str = "requested";
/// The code of an order that could not take over its reservation.
pub(crate) const NOT_HELD: &str = "reservation-not-held";

/// The final status of an order that is being unwound, and the reason for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ending {
    /// Rejected, cancelled or expired.
    pub status: Status,
    /// Why the order ends.
    pub reason: Reason,
}

/// The reason for a rejection, a cancellation or an expiry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Reason {
    /// A stable code for programs: `insufficient-stock`, `payment-declined`, `requested`, …
    #[schema(example = "insufficient-stock")]
    pub code: String,
    /// A text for people.
    pub detail: String,
}

/// The reason why a stock refuses a reservation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// There is no stock item with this SKU.
    UnknownSku,
    /// Too few units are available, and the order or the SKU allows no backorder.
    InsufficientStock {
        /// The number of units that can be reserved.
        available: u64,
    },
    /// The SKU has the maximum number of open reservations.
    TooManyReservations,
    /// The backorders would exceed the limit of the SKU.
    BackorderLimit {
        /// The SKU's `backorder_limit`, in units.
        limit: u64,
    },
    /// The SKU has the maximum number of waiting backorders.
    TooManyBackorders,
}

impl Reason {
    pub(crate) fn new(code: &str, detail: impl Into<String>) -> Self {
        Self { code: code.to_owned(), detail: detail.into() }
    }
}

impl Ending {
    pub(crate) fn cancelled(code: &str, detail: impl Into<String>) -> Self {
        Self { status: Status::Cancelled, reason: Reason::new(code, detail) }
    }

    pub(crate) fn expired(detail: impl Into<String>) -> Self {
        Self { status: Status::Expired, reason: Reason::new("reservation-expired", detail) }
    }

    pub(crate) fn refused(sku: &str, refusal: &Refusal) -> Self {
        Self { status: Status::Rejected, reason: refusal.reason(sku) }
    }
}

impl Refusal {
    /// The reason that the owner of the reservation reports.
    pub fn reason(&self, sku: &str) -> Reason {
        match self {
            Self::UnknownSku => Reason::new("unknown-sku", format!("there is no stock item {sku}")),
            Self::InsufficientStock { available } => {
                Reason::new("insufficient-stock", format!("only {available} of {sku} are available"))
            }
            Self::TooManyReservations => Reason::new(
                "too-many-reservations",
                format!("too many reservations are open on {sku}; try again later"),
            ),
            Self::BackorderLimit { limit } => {
                Reason::new("backorder-limit", format!("at most {limit} of {sku} may be owed to backorders"))
            }
            Self::TooManyBackorders => {
                Reason::new("too-many-backorders", format!("too many backorders wait for {sku}; try again later"))
            }
        }
    }
}
