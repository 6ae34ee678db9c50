//! The order, and the saga that it runs.
//!
//! ```text
//! place ─▶ reserve ─▶ charge ─▶ confirmed ─▶ stock: commit
//!             │          │          │
//!             ▼          └────┬─────┘  declined, expired, cancelled, unresolved
//!          rejected      compensating: reverse the payment ∥ return the stock
//!                             │
//!                             └─▶ cancelled | expired | needs_attention
//!
//! confirmed ─▶ fulfilled, in parts ─▶ returned, in parts: restock ∥ refund
//! ```
//!
//! The order is the process manager: stock and payment only answer it. It tracks three things separately:
//! the [`Status`] that clients see, its stock ([`StockTrack`]) and its payment ([`PaymentTrack`]).
//! Senders answer in any order, so an answer counts only if its track waits for it. Compensation starts
//! on each track as soon as that track has settled.
//!
//! The stocks hold an order's units until it commits or undoes them. So no stock can refuse the commit of a paid
//! order, and the order needs no answer to it.
//!
//! Imports point downwards: `api` has the routes and the views, `saga` has the rules that decide commands, and `model`
//! has the state and the messages.
//!
//! Invariants: the status changes only as [`Status::allowed`] permits, except by corrections and by a cancellation with a
//! fee; an order ends only when no stock is reserved and no money is held for it, or when all of both is taken; per SKU
//! `returned ≤ fulfilled ≤ ordered`; the refunds that were made never exceed the total.

pub(crate) mod api;
pub(crate) mod model;
pub(crate) mod saga;

pub use api::{
    fulfill::{FulfillOrder, ParcelLine},
    returns::RefundOrder,
    update::UpdateOrder,
    view::{
        AdjustmentView, CreditView, FulfillmentStatus, FulfillmentView, ItemView, OrderView, ParcelItem, PaymentKind,
        PaymentStatus, ReceiptView, RefundView, ReservationView, ReturnView,
    },
};
pub(crate) use model::lists;
pub use model::{
    Action, Address, Adjustment, AdjustmentKind, Attention, CUSTOMER_ID_CHARS_MAX, Command, Contact, Details, Ending,
    Event, Extras, FULFILLMENTS_MAX, Fact, Fulfillment, GivenBack, ID_BYTES_MAX, Item, LINES_MAX, Line, NewOrder, On,
    OrderState, PaymentTrack, QUANTITY_MAX, RESERVATION_TTL_MS, RETURNS_MAX, Reason, Refund, RefundChange,
    RefundOutcome, Refusal, Rejection, Reply, Reservation, ReservationStatus, Resolution, Return, ReturnKind,
    ReturnTerms, Reversal, Shipping, Status, StockTrack, Target, Update, number, payment_id,
};
pub use saga::Order;
