//! The shop as an app on quorate: orders, payments, stock and reservations as entities, with their routes
//! and webhooks.
//!
//! ```text
//!   order ─▶ asks stock(a), stock(b), … at once ─▶ order
//!     │
//!     └────▶ payment ─▶ job "payment-gateway" ─▶ payment ─▶ order
//! ```
//!
//! | module | contents |
//! |---|---|
//! | [`order`] | the order, its transition table, and the saga that reserves stock and charges the payment |
//! | [`stock`] | the stock levels of one SKU, its reservations and its backorders |
//! | [`reservation`] | units of several SKUs, held for a limited time without an order |
//! | [`payment`] | one charge: authorize, capture, void, refund |
//! | [`gateway`] | the card gateway interface, the built-in sandbox, and a gateway over HTTP |
//! | [`webhooks`] | endpoints outside the cluster that receive events |
//! | [`in_progress`] | orders, payments and reservations that wait for their next step |
//! | `erasure`, [`retention`] | redact orders and payments on request; redact and delete by age |
//! | `stored` | the bytes of an order's state, the old forms of its commands, and the old ways to reserve stock |
//! | [`library`] | the shop for Rust programs. It shares its checks and its commands with the routes. |
//! | [`mod@app`] | registers all this with a cluster, and collects the routes |
//!
//! Entities are pure: they use no clock, no randomness and no I/O. Each has a folder of its own, with its routes.
//!
//! Invariants: ONE-KEY-PER-CHARGE, and CONSERVATION: per SKU `on_hand = supplied + returned − committed`,
//! `reserved = Σ held`, `backordered = Σ waiting` and `reserved ≤ on_hand`; per payment
//! `refunded ≤ captured ≤ authorized`.
//! docs/shop/shop.md draws the state machines.

#![warn(missing_docs)]

pub mod app;
mod console;
mod currencies;
mod dry_run;
#[doc(hidden)]
pub mod erasure;
mod exports;
mod fields;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
pub mod gateway;
mod history;
pub mod in_progress;
pub mod library;
mod lists;
pub mod money;
#[doc(hidden)]
pub mod openapi;
pub mod order;
pub mod payment;
mod problem;
mod published;
pub mod reservation;
pub mod retention;
mod routes;
pub mod stock;
mod stored;
#[doc(hidden)]
pub mod tail;
#[doc(hidden)]
pub mod timeline;
pub mod webhooks;

#[cfg(test)]
mod tests;

pub use app::{app, app_with, register, register_configured};
pub use fields::FieldError;
pub use in_progress::SagaView;
pub use money::{Currency, Money};
pub use order::{FulfillOrder, Order, OrderView, RefundOrder, UpdateOrder};
pub use payment::{CreatePayment, Payment, PaymentView};
pub use reservation::{Reservation, ReservationView};
pub use retention::Options;
pub use stock::{AdjustStock, PutStock, Stock, StockView};

/// An id without its type's prefix: `ord_1` and `pay_1` are both `1`.
fn without_prefix(id: &str) -> &str {
    id.split_once('_').map_or(id, |(_, rest)| rest)
}
