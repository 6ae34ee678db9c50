//! The data of an order: its state, its messages, and the values that follow from them. Nothing here decides a command.

pub(crate) mod amounts;
mod apply;
mod attention;
mod balance;
mod command;
mod contact;
mod details;
mod ending;
mod event;
mod ids;
mod ledger;
pub(crate) mod lists;
pub(crate) mod redaction;
mod rejection;
mod shares;
mod shipping;
mod state;
mod status;
mod tracks;

pub use amounts::{Adjustment, AdjustmentKind, On};
pub use attention::{Attention, Resolution};
pub(crate) use attention::{Cause, Hold, REFUNDED};
pub use command::{Command, RefundChange, RefundOutcome, Reply, ReturnTerms, Reversal, Update};
pub use contact::{Address, Contact};
pub use details::{
    CUSTOMER_ID_CHARS_MAX, Details, Extras, Item, LINES_MAX, NewOrder, QUANTITY_MAX, RESERVATION_TTL_MS, Target, Terms,
};
pub use ending::{Ending, Reason, Refusal};
pub(crate) use ending::{NOT_HELD, REQUESTED};
pub use event::{Event, Fact, GivenBack};
pub use ids::{ID_BYTES_MAX, number, payment_id};
pub(crate) use ids::{fulfillment_id, receipt_id, return_id, suffix};
pub(crate) use ledger::{Books, Credit, OWED, Receipt};
pub(crate) use rejection::Conflict;
pub use rejection::Rejection;
pub(crate) use shares::Shares;
pub use shipping::{FULFILLMENTS_MAX, Fulfillment, Line, RETURNS_MAX, Refund, Return, ReturnKind, Shipping};
pub use state::OrderState;
pub use status::{Action, Status};
pub use tracks::{PaymentTrack, Reservation, ReservationStatus, StockTrack};
