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
//! Invariants: the status changes only as [`Status::allowed`] permits, except by corrections and by a cancellation with a
//! fee; an order ends only when no stock is reserved and no money is held for it, or when all of both is taken; per SKU
//! `returned ≤ fulfilled ≤ ordered`; the refunds that were made never exceed the total.

pub(crate) mod account;
mod amounts;
pub(crate) mod attention;
mod backorder;
pub(crate) mod batching;
pub(crate) mod body;
pub(crate) mod books;
mod cancel;
pub(crate) mod conflict;
mod contact;
mod dispute;
mod events;
pub(crate) mod external;
mod extras;
mod fulfill;
pub(crate) mod input;
mod invoice_routes;
pub(crate) mod lists;
mod messages;
mod outside;
mod parcel_requests;
pub(crate) mod parcel_routes;
mod redaction;
mod request;
mod resolve;
mod returns;
pub(crate) mod routes;
mod saga;
mod setbacks;
mod shares;
mod shipping;
pub(crate) mod staff_requests;
mod state;
mod status;
mod stream;
pub(crate) mod terms;
mod view;

pub use amounts::{Adjustment, AdjustmentKind, On};
pub use attention::Attention;
pub use contact::{Address, Contact};
pub(crate) use events::fact_json;
pub use extras::{Extras, Target};
pub use messages::{
    Command, Ending, Event, Fact, GivenBack, Reason, RefundOutcome, Refusal, Rejection, Reply, ReturnTerms, Reversal,
    Update,
};
pub use outside::RefundChange;
pub use parcel_requests::{FulfillOrder, ParcelLine};
pub use request::{
    CUSTOMER_ID_CHARS_MAX, Item, LINES_MAX, NewOrder, QUANTITY_MAX, RESERVATION_TTL_MS, RefundOrder, UpdateOrder,
};
pub use resolve::Resolution;
pub use shipping::{FULFILLMENTS_MAX, Fulfillment, Line, RETURNS_MAX, Refund, Return, ReturnKind, Shipping};
pub use state::{Details, OrderState, PaymentTrack, Reservation, ReservationStatus, StockTrack};
pub use status::{Action, Status};
pub use view::{
    AdjustmentView, CreditView, FulfillmentStatus, FulfillmentView, ItemView, OrderView, ParcelItem, PaymentKind,
    PaymentStatus, ReceiptView, RefundView, ReservationView, ReturnView,
};

use quorate_entity::{__private::RowBuffer, Codec, Context, Decision, Entity, Row};

/// Maximum length of an order id, in bytes. It bounds what a stock stores per reservation.
pub const ID_BYTES_MAX: usize = 64;

/// The entity; its id is `ord_…`.
pub struct Order;

impl Entity for Order {
    const TYPE: &'static str = "order";
    const IS_BUILT_IN: bool = true;
    const HANDLES_ERASURE: bool = true;
    const CODEC: Codec = Codec::Bincode;
    const LISTS_VERSION: u16 = 3;
    /// Nodes of 0.1.5 send this version with their queries.
    const LIST_QUERY_VERSION: u16 = 2;
    const SKIPS_UNDONE_VERSIONS: bool = true;
    const IS_PREDICTABLE: bool = true;

    type State = OrderState;
    type Command = Command;
    type Event = Event;
    type Reply = Reply;
    type Rejection = Rejection;

    /// An order, its payment and its reservations share a shard.
    fn placement(id: &str) -> &str {
        crate::without_prefix(id)
    }

    fn decide(state: &OrderState, command: Command, context: &Context<'_>) -> Decision<Self> {
        saga::decide(state.clone(), command.into(), context)
    }

    fn evolve(state: &mut OrderState, event: &Event) {
        state.apply(event);
    }

    fn is_in_progress(state: &OrderState) -> bool {
        !view::is_settled(state.status, state.payment)
    }

    fn rows(state: &OrderState) -> Vec<Row> {
        RowBuffer::collect(|buffer| state.write_rows(buffer))
    }

    fn write_rows(state: &OrderState, buffer: &mut RowBuffer) {
        state.write_rows(buffer);
    }

    fn check(state: &OrderState) -> Result<(), String> {
        state.check()
    }
}

/// The id of an order's payment: `pay_` and the suffix of the order's id.
pub fn payment_id(order_id: &str) -> String {
    ["pay_", suffix(order_id)].concat()
}

/// The number under which people know an order: the first characters of its id, in two groups.
pub fn number(order_id: &str) -> String {
    let letters = |from: usize| suffix(order_id).chars().skip(from).take(5).map(|letter| letter.to_ascii_uppercase());
    let mut number = String::with_capacity(11);
    number.extend(letters(0).chain(letters(5).next().map(|_| '-')).chain(letters(5)));
    number
}

fn suffix(order_id: &str) -> &str {
    order_id.strip_prefix("ord_").unwrap_or(order_id)
}
