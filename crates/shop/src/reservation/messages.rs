//! Commands, events, replies and rejections of a reservation.
//!
//! The order of variants and fields is the stored format: append, never reorder, and raise the entity's
//! version when a shape changes (src/tests/fixtures/README.md).

use super::{NewReservation, State, Status};
use crate::{
    order::Refusal,
    stock::{Answer, Grant, Leg, Route},
};
use serde::{Deserialize, Serialize};

/// A command to a reservation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// Hold all of it, or nothing.
    Hold(NewReservation),
    /// Commit the held units.
    Commit,
    /// Release the held units.
    Release,
    /// Hold the units for `ttl_ms` from now, unless they are already held for longer.
    Extend {
        /// The time from now, in milliseconds.
        ttl_ms: u64,
    },
    /// From the timer.
    Due,
    /// From stock.
    Stock(Answer),
    /// From the retention: delete a reservation that has ended.
    Delete,
    /// Like `Hold`. Only old releases send it.
    HoldAtOnce(NewReservation),
    /// From an order: give it the held units.
    HandOver {
        /// The order and all its legs.
        route: Route,
        /// The order may wait for stock.
        may_wait: bool,
    },
    /// Like `Hold`. An owner of 0.1.5 asks all stocks at once for this command.
    HoldAll(NewReservation),
    /// Like `HandOver`. An owner of 0.1.5 holds or queues every line of the order only for this command.
    HandOverAll {
        /// The order and all its legs.
        route: Route,
        /// The order may wait for stock.
        may_wait: bool,
    },
    /// Hold these items in place of the present ones, or keep the present ones.
    Change {
        /// All units to hold. The same SKU can be in it several times.
        items: Vec<Leg>,
    },
    /// From stock: try all legs of the reservation or of its addition, if it is still reserving.
    AskStocks,
    /// The replies to those tries, in the order of the legs.
    StocksTried(Vec<Grant>),
    /// From stock: the order holds the units that it needs of this reservation.
    TakenOver {
        /// The id of that order.
        order_id: String,
    },
    /// From stock: every stock holds the quantity that the items have after a change.
    Resized,
}

/// An event of a reservation: a fact and its time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When it was decided, in milliseconds since the epoch.
    pub at_ms: u64,
    /// The change to the reservation.
    pub fact: Fact,
}

/// A change to a reservation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fact {
    /// One leg per SKU, sorted by SKU.
    Requested {
        /// The units to hold.
        items: Vec<Leg>,
        /// The time for which to hold them, in milliseconds.
        ttl_ms: u64,
    },
    /// Every stock holds its units.
    Held {
        /// The time of expiry, in milliseconds since the epoch.
        until_ms: u64,
    },
    /// The leg after the first `done` legs was refused.
    Refused {
        /// Number of legs that were held before, and must be released.
        done: u16,
        /// The SKU whose stock refused.
        sku: String,
        /// The stock's reason.
        refusal: Refusal,
    },
    /// A client committed the held units.
    Committed,
    /// A client released the held units. `StockUndone` follows.
    Released,
    /// A client moved the expiry to a later time.
    Extended {
        /// The new time of expiry, in milliseconds since the epoch.
        until_ms: u64,
    },
    /// The time ran out while the units were held. `StockUndone` follows.
    Expired,
    /// Every stock has released its units.
    StockUndone,
    /// Every stock has committed its units. Only in histories from format 1.
    StockCommitted,
    /// An order has taken over the units.
    HandedOver {
        /// The id of that order.
        order_id: String,
    },
    /// A client asked for other items. `Changed`, `ChangeRefused` or `ChangeAbandoned` follows, and then `ChangeEnded`.
    ChangeRequested {
        /// One leg per SKU, sorted by SKU.
        items: Vec<Leg>,
    },
    /// The reservation has the new items.
    Changed {
        /// One leg per SKU, sorted by SKU.
        items: Vec<Leg>,
    },
    /// A stock refused the further units, so the items stay.
    ChangeRefused {
        /// The SKU whose stock refused.
        sku: String,
        /// The stock's reason. Its available units include those of this reservation.
        refusal: Refusal,
    },
    /// The reservation has ended before the stocks answered, so the items stay.
    ChangeAbandoned,
    /// Every stock holds the quantity that the items have.
    ChangeEnded,
    /// An order took the reservation during a change, and gets the units after it.
    HandOverDelayed(Route),
}

/// A reservation's reply to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// To commands from clients: the reservation after the command.
    Reservation(Box<State>),
    /// To commands from stocks and timers.
    Ack,
}

/// The reason why a reservation refused a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Rejection {
    /// No reservation was requested under this id.
    #[error("there is no such reservation")]
    NotFound,
    /// A reservation with this id exists already.
    #[error("a reservation with this id has been made before")]
    AlreadyExists,
    /// The status does not allow the command.
    #[error("a reservation that is {from} cannot become {to}")]
    IllegalTransition {
        /// The current status.
        from: Status,
        /// The status that the command would lead to.
        to: Status,
    },
    /// The command has an invalid value.
    #[error("{detail}")]
    Invalid {
        /// Says what is wrong, for people.
        detail: String,
    },
    /// An earlier change of the items has not ended.
    #[error("another change of the reservation is in progress")]
    ChangeInProgress,
}

impl Rejection {
    /// A stable code for clients.
    pub fn code(&self) -> &'static str {
        match self {
            Self::NotFound => "not-found",
            Self::AlreadyExists => "already-exists",
            Self::IllegalTransition { .. } => "illegal-transition",
            Self::Invalid { .. } => "invalid",
            Self::ChangeInProgress => "change-in-progress",
        }
    }
}
