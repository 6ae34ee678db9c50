//! A reservation as the API shows it.

use super::{Reservation, State, Status};
use crate::{order::Reason, stock::Leg};
use quorate_http::{resource::Shown, time::rfc3339};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Units held for a limited time, without an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = OwnReservation)]
#[non_exhaustive]
pub struct ReservationView {
    /// Identifies the reservation in `/v1/reservations/{id}`.
    #[schema(example = "res_6h303vaz912sekgbtnhkqjstc6")]
    pub id: String,
    /// `pending` until the stock of every SKU has answered, then `held` or `rejected`. A held reservation becomes
    /// `committed`, `released` or `expired`.
    #[schema(inline)]
    pub status: Status,
    /// One per SKU, sorted by SKU.
    pub items: Vec<Leg>,
    /// Absent until the units are held.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub expires_at: Option<String>,
    /// Why it was rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
    /// Increases with every change. It is also the `ETag`.
    pub version: u64,
    /// The time at which the reservation was requested.
    #[schema(format = DateTime)]
    pub created_at: String,
    /// The time of its last change.
    #[schema(format = DateTime)]
    pub updated_at: String,
}

impl Shown for Reservation {
    type View = ReservationView;
    const NAMED: &'static str = "reservation";

    fn view(id: &str, state: &State, version: u64) -> Option<ReservationView> {
        ReservationView::of(id, state, version)
    }
}

impl ReservationView {
    /// Like [`ReservationView::of`]. After its deadline the reservation is expired, even before its timer fires.
    pub(crate) fn at(id: &str, state: &State, version: u64, now_ms: u64) -> Option<Self> {
        Self::of(id, state, version).map(|view| Self { status: state.status_at(now_ms), ..view })
    }

    /// `None` for a reservation that was never requested.
    #[doc(hidden)]
    pub fn of(id: &str, state: &State, version: u64) -> Option<Self> {
        state.exists().then(|| Self {
            id: id.to_owned(),
            status: state.status,
            items: state.items.clone(),
            expires_at: state.until_ms.map(rfc3339),
            reason: state.reason(),
            version,
            created_at: rfc3339(state.created_at_ms),
            updated_at: rfc3339(state.updated_at_ms),
        })
    }
}
