//! The released state of an order.

use super::annex::{self, Damaged};
use crate::{
    order::{
        Details, Ending, Extras, OrderState, PaymentTrack, Reservation, Shipping, Status, StockTrack,
        attention::{Attention, Hold},
    },
    tail::Tail,
};
use serde::{Deserialize, Serialize};
use std::{mem, sync::Arc};

/// The stored state of an order.
///
/// A state that was decoded, or that events have led to, is always valid. If a program changes the shop's own entry in
/// [`Extras::names`], [`State::check`] fails, and the other functions that read the state panic.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// Absent while the order is not placed. Shared, because it seldom changes after that.
    #[serde(default, deserialize_with = "quorate_entity::__private::shared::optional")]
    pub details: Option<Arc<Details>>,
    /// The order's position in its state machine.
    pub status: Status,
    /// The progress of its stock, over all SKUs.
    pub stock: StockTrack,
    /// The status of its payment, as the order knows it.
    pub payment: PaymentTrack,
    /// One per SKU, sorted by SKU. Those without a stock come last.
    pub reservations: Vec<Reservation>,
    /// The final status and its reason, once the order is being unwound.
    pub ending: Option<Ending>,
    /// Why it needs attention.
    pub attention: Option<String>,
    /// The time of the latest event, in milliseconds since the epoch.
    pub updated_at_ms: u64,
    /// When a customer must have confirmed the payment at the latest, for an order that can be backordered; `None` while
    /// it waits for stock.
    pub due_ms: Option<u64>,
    /// Fulfillments and returns.
    pub shipping: Shipping,
    /// The fields that format 3 added.
    #[serde(default)]
    pub later: Tail<Later>,
}

/// The part of the state that events of format 3 change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Later {
    /// `None` if the order was placed without extras.
    #[serde(deserialize_with = "annex::checked")]
    pub extras: Option<Arc<Extras>>,
    /// The indexes of the returns whose items stay out of stock.
    pub written_off: Vec<usize>,
    /// The index of the return that refunds the shipping.
    pub shipping_refund: Option<usize>,
    /// The minor units that stay refunded after a refund of an unwound order has failed late.
    pub refunded: Option<i64>,
    /// Why a dispute or a full refund at the gateway holds the order, or a code for a dispute that was lost.
    pub dispute: Option<String>,
    /// The time at which the personal data was dropped, in milliseconds since the epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redacted_at_ms: Option<u64>,
}

impl State {
    /// The statuses that can follow for this order: its row of the transition table. An order that needs attention goes
    /// back to where it was.
    pub fn next(&self) -> Vec<Status> {
        OrderState::of(self).next()
    }

    /// CONSERVATION: for each SKU, units returned ≤ shipped, and shipped + cancelled ≤ ordered; refunds ≤ total; the total
    /// equals the sum of the lines.
    pub fn check(&self) -> Result<(), String> {
        take(&mut self.clone()).map_err(|damaged| damaged.to_string())?.check()
    }

    /// The units of a SKU that are sold and wait for a shipment.
    pub fn unshipped(&self, sku: &str) -> u32 {
        OrderState::of(self).unshipped(sku)
    }

    /// The money that went back to the customer, in minor units. The reversal of an unwound order refunds all the rest.
    pub fn refunded(&self) -> i64 {
        OrderState::of(self).refunded()
    }

    /// The money that a refund or a cancellation can still give back, in minor units.
    pub fn refundable(&self) -> i64 {
        OrderState::of(self).refundable()
    }

    /// True if items of a return or a cancellation are on their way back into stock.
    pub fn is_restocking(&self) -> bool {
        self.shipping.is_restocking(&self.later.written_off)
    }
}

impl OrderState {
    /// Copies the state, so do not call it for each line.
    pub(crate) fn of(state: &State) -> Self {
        state.clone().into()
    }

    /// Moves the content out of `state`. [`Self::put_into`] gives it back.
    #[expect(clippy::expect_used, reason = "a state with a damaged annex is not decoded")]
    pub(crate) fn take_from(state: &mut State) -> Self {
        take(state).expect("the state of an order is valid")
    }

    pub(crate) fn put_into(mut self, state: &mut State) {
        if let Some(books) = &self.books {
            let lines = self.details.as_ref().map_or(0, |details| details.items.len());
            annex::append(&mut self.extras, lines, books);
        }
        state.details = self.details;
        state.status = self.status;
        state.stock = self.stock;
        state.payment = self.payment;
        state.reservations = self.reservations;
        state.ending = self.ending;
        state.attention = self.attention.map(|attention| attention.text);
        state.updated_at_ms = self.updated_at_ms;
        state.due_ms = self.due_ms;
        state.shipping = self.shipping;
        state.later = Tail(Later {
            extras: self.extras,
            written_off: self.written_off,
            shipping_refund: self.shipping_refund,
            refunded: self.reported_refunds,
            dispute: self.hold.map(String::from),
            redacted_at_ms: self.redacted_at_ms,
        });
    }
}

impl From<State> for OrderState {
    fn from(mut state: State) -> Self {
        Self::take_from(&mut state)
    }
}

impl From<OrderState> for State {
    fn from(order: OrderState) -> Self {
        let mut state = Self::default();
        order.put_into(&mut state);
        state
    }
}

fn take(state: &mut State) -> Result<OrderState, Damaged> {
    let Tail(later) = &mut state.later;
    Ok(OrderState {
        books: annex::take_books(&mut later.extras)?,
        details: state.details.take(),
        extras: later.extras.take(),
        status: state.status,
        stock: state.stock,
        payment: state.payment,
        reservations: mem::take(&mut state.reservations),
        ending: state.ending.take(),
        attention: state.attention.take().map(Attention::from),
        hold: later.dispute.take().map(Hold::from),
        shipping: mem::take(&mut state.shipping),
        written_off: mem::take(&mut later.written_off),
        shipping_refund: later.shipping_refund,
        reported_refunds: later.refunded,
        due_ms: state.due_ms,
        updated_at_ms: state.updated_at_ms,
        redacted_at_ms: later.redacted_at_ms,
    })
}
