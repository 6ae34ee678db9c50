//! The bytes of an order's state.
//!
//! They cannot change: kept replies contain states and have no version, and replicas compare the bytes of their states.
//! A new value is a field of [`Later`] or of the books, and is left out while it has its default.

use super::annex;
use crate::{
    order::{
        Attention, Details, Ending, Extras, OrderState, PaymentTrack, Reservation, Shipping, Status, StockTrack,
        model::Hold,
    },
    tail::Tail,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::{borrow::Cow, sync::Arc};

/// [`OrderState`] describes the fields.
#[derive(Serialize, Deserialize)]
struct State<'a> {
    #[serde(default, deserialize_with = "quorate_entity::__private::shared::optional")]
    details: Option<Arc<Details>>,
    status: Status,
    stock: StockTrack,
    payment: PaymentTrack,
    reservations: Cow<'a, [Reservation]>,
    ending: Option<Cow<'a, Ending>>,
    attention: Option<Cow<'a, str>>,
    updated_at_ms: u64,
    due_ms: Option<u64>,
    shipping: Cow<'a, Shipping>,
    #[serde(default)]
    later: Tail<Later<'a>>,
}

/// The fields that format 3 has added.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Later<'a> {
    /// With the annex.
    #[serde(deserialize_with = "quorate_entity::__private::shared::optional")]
    extras: Option<Arc<Extras>>,
    written_off: Cow<'a, [usize]>,
    shipping_refund: Option<usize>,
    refunded: Option<i64>,
    dispute: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    redacted_at_ms: Option<u64>,
}

impl Serialize for OrderState {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let extras = match &self.books {
            Some(books) => Some(Arc::new(annex::append(self.extras.as_deref(), self.line_count(), books))),
            None => self.extras.clone(),
        };
        let state = State {
            details: self.details.clone(),
            status: self.status,
            stock: self.stock,
            payment: self.payment,
            reservations: Cow::Borrowed(&self.reservations),
            ending: self.ending.as_ref().map(Cow::Borrowed),
            attention: self.attention.as_ref().map(|attention| attention.text.as_str().into()),
            updated_at_ms: self.updated_at_ms,
            due_ms: self.due_ms,
            shipping: Cow::Borrowed(&self.shipping),
            later: Tail(Later {
                extras,
                written_off: Cow::Borrowed(&self.written_off),
                shipping_refund: self.shipping_refund,
                refunded: self.reported_refunds,
                dispute: self.hold.as_ref().map(|hold| hold.text().into()),
                redacted_at_ms: self.redacted_at_ms,
            }),
        };
        state.serialize(to)
    }
}

/// A damaged annex is an error, so the node rebuilds the state from its events.
impl<'de> Deserialize<'de> for OrderState {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let state = State::deserialize(from)?;
        let Tail(mut later) = state.later;
        let books = match &mut later.extras {
            Some(extras) => annex::take(extras).map_err(de::Error::custom)?,
            None => None,
        };
        Ok(Self {
            details: state.details,
            extras: later.extras,
            status: state.status,
            stock: state.stock,
            payment: state.payment,
            reservations: state.reservations.into_owned(),
            ending: state.ending.map(Cow::into_owned),
            attention: state.attention.map(|text| Attention::from(text.into_owned())),
            hold: later.dispute.map(|text| Hold::from(text.into_owned())),
            shipping: state.shipping.into_owned(),
            written_off: later.written_off.into_owned(),
            shipping_refund: later.shipping_refund,
            reported_refunds: later.refunded,
            books,
            due_ms: state.due_ms,
            updated_at_ms: state.updated_at_ms,
            redacted_at_ms: later.redacted_at_ms,
        })
    }
}
