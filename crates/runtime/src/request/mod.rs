//! Requests to the owner of a shard, here or over a node link, and their answers.

mod answer;
mod ask;
mod attempts;
mod causal_chain;
mod command;
mod refusals;
pub mod settle;
pub mod short_list;
mod tell_batch;
mod wire_form;

pub use answer::{Consistency, Idempotency, Receipt, Unavailable};
pub use ask::{AskPlace, AskPlaces};
pub use attempts::{Attempts, after_partial_effect};
pub use causal_chain::CausalChain;
pub use command::{
    Cause, CommandReply, CommandRequest, HISTORY_BYTES_MAX, HISTORY_CUT_BYTES_MIN, HISTORY_EVENTS_MAX, JobEnd,
    PartlyRead, Query, QueryReply, QueryRequest, StoredEvent, StoredState,
};
pub use tell_batch::{BatchLane, Settled, Tell, TellBatch, Tells};
