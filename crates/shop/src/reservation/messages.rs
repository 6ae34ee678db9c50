//! Commands, events, replies and rejections of a reservation.
//!
//! The order of variants and fields is the stored format: append, never reorder, and raise the entity's
//! version when a shape changes (src/tests/fixtures/README.md).

use super::{NewReservation, State, Status};
use crate::{
    order::Refusal,
    stock::{Answer, Leg},
};
use serde::{Deserialize, Serialize};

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
    Extend { ttl_ms: u64 },
    /// From the timer.
    Due,
    /// From stock.
    Stock(Answer),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When it was decided, in milliseconds since the epoch.
    pub at_ms: u64,
    pub fact: Fact,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fact {
    /// One leg per SKU, sorted by SKU.
    Requested {
        items: Vec<Leg>,
        ttl_ms: u64,
    },
    Held {
        until_ms: u64,
    },
    /// The leg after the first `done` legs was refused.
    Refused {
        done: u16,
        sku: String,
        refusal: Refusal,
    },
    Committed,
    Released,
    Extended {
        until_ms: u64,
    },
    Expired,
    /// Every stock has released its units.
    StockUndone,
    /// Every stock has committed its units. Only in histories from format 1.
    StockCommitted,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// To commands from clients: the reservation after the command.
    Reservation(Box<State>),
    /// To commands from stocks and timers.
    Ack,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Rejection {
    #[error("there is no such reservation")]
    NotFound,
    #[error("a reservation with this id has been made before")]
    AlreadyExists,
    #[error("a reservation that is {from} cannot become {to}")]
    IllegalTransition { from: Status, to: Status },
    #[error("{detail}")]
    Invalid { detail: String },
}

impl Rejection {
    /// A stable code for clients.
    pub fn code(&self) -> &'static str {
        match self {
            Self::NotFound => "not-found",
            Self::AlreadyExists => "already-exists",
            Self::IllegalTransition { .. } => "illegal-transition",
            Self::Invalid { .. } => "invalid",
        }
    }
}
