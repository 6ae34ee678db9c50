//! The ways in which releases up to 0.1.5 reserve stock. They finish the stored work of those releases, and they begin new
//! work only while a member cannot store asks.
//!
//! | file | contents |
//! |---|---|
//! | `chain` | a command that passes from stock to stock |
//! | `batch` | an entity that tells many stocks at once, and counts their answers |
//! | `requests` | a stock's decisions on those tells |
//! | `without_asks` | replaces the asks of a decision by a chain or a batch |
//!
//! Nodes of 0.1.5 read every command and event that this folder makes. They do not know the line of claims, so a contested
//! request is decided again after a pause.
//!
//! Stored chains and batches are not converted to asks, because a shard can return to an old node during an upgrade. A
//! chain holds its units finally, like a cart, and so does a backorder of format 5. Both ask for their later SKUs only
//! when they are served.

pub(crate) mod batch;
pub(crate) mod chain;
pub(crate) mod requests;
pub(crate) mod without_asks;

use crate::stock::{Command, Owner, Reply, Stock};
use quorate_entity::{Context, Decision, Effect};

/// The pause before a further try. A timer of this length also begins a new count for `shard.chain_max`.
const PAUSE_MS: u64 = 120;

fn put_off(owner: &Owner, command: &Command, context: &Context<'_>) -> Decision<Stock> {
    Decision::reply(Reply::Ack).with(Effect::schedule::<Stock>(owner.id(), context.now_ms + PAUSE_MS, command))
}
