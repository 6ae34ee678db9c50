//! The owner of a reservation, and the answers that a stock sends to it.
//!
//! A stock serves two kinds of owner alike: an order, whose saga reserves stock before it charges the
//! payment, and a standalone reservation that a client made. Both get the same answers.

use crate::{
    order::{self, Order, Refusal},
    reservation::{self, Reservation},
};
use quorate_entity::Effect;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The entity that a reservation belongs to, by kind and id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Owner {
    /// An order, by its id.
    Order(#[serde(deserialize_with = "quorate_entity::__private::shared::text")] Arc<str>),
    /// A standalone reservation, by its id.
    Reservation(#[serde(deserialize_with = "quorate_entity::__private::shared::text")] Arc<str>),
    /// The further units that a change of a standalone reservation needs, by the id of that reservation.
    Addition(#[serde(deserialize_with = "quorate_entity::__private::shared::text")] Arc<str>),
}

/// The answer that an owner gets from its stocks. `done` is the number of legs before the one that the answer is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// Every leg is held.
    Reserved,
    /// This leg was refused.
    Refused {
        /// Number of legs before the refused one.
        done: u16,
        /// The SKU whose stock refused.
        sku: String,
        /// The stock's reason.
        refusal: Refusal,
    },
    /// Every leg is undone.
    Undone,
    /// This leg waits for new stock.
    Backordered {
        /// Number of legs before the one that waits.
        done: u16,
        /// The SKU that the owner waits for.
        sku: String,
    },
    /// This leg has waited and is now held.
    Served {
        /// Number of legs before the one that was served.
        done: u16,
        /// The SKU whose units are now held.
        sku: String,
    },
}

impl Owner {
    /// The order with this id, as an owner.
    pub fn order(id: &str) -> Self {
        Self::Order(id.into())
    }

    /// The standalone reservation with this id, as an owner.
    pub fn reservation(id: &str) -> Self {
        Self::Reservation(id.into())
    }

    /// The addition to the standalone reservation with this id, as an owner.
    pub fn addition(id: &str) -> Self {
        Self::Addition(id.into())
    }

    /// The id of the order or the reservation.
    pub fn id(&self) -> &str {
        match self {
            Self::Order(id) | Self::Reservation(id) | Self::Addition(id) => id,
        }
    }

    /// An addition gets no such tell, because it never waits for new stock.
    pub(crate) fn tell(&self, answer: Answer) -> Effect {
        match self {
            Self::Order(id) => Effect::tell::<Order>(&**id, &order::Command::Stock(answer)),
            _ => Effect::tell::<Reservation>(self.id(), &reservation::Command::Stock(answer)),
        }
    }

    /// Tells the owner to try all its legs.
    pub(crate) fn wake(&self) -> Effect {
        match self {
            Self::Order(id) => Effect::tell::<Order>(&**id, &order::Command::AskStocks),
            _ => Effect::tell::<Reservation>(self.id(), &reservation::Command::AskStocks),
        }
    }
}
