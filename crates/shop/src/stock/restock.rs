//! Units that customers return. Like every chain over SKUs, the command passes from stock to stock, and
//! the last one answers the order.
//!
//! A stock restocks a return once, even if the command is repeated: it remembers the last
//! [`RETURNS_REMEMBERED`] returns. The runtime already applies every effect exactly once. This covers a
//! sender that sends the same return again.

use super::{Command, Event, Owner, Reply, Restock, State, Stock, serve::StockDraft, sku, tell};
use crate::order::{self, Order};
use quorate_entity::{Context, Decision, Effect};

/// Number of restocked returns that a stock remembers.
pub const RETURNS_REMEMBERED: usize = 128;

pub(super) fn restock(state: &State, mut restock: Restock, context: &Context<'_>) -> Decision<Stock> {
    let Some(leg) = restock.legs.first().filter(|leg| sku::entity_id(&leg.sku) == context.id) else {
        return Decision::reply(Reply::Ack);
    };
    let (order_id, return_id, quantity) = (restock.order_id.clone(), restock.return_id.clone(), leg.quantity);
    let mut draft = StockDraft::of(state);
    restock_leg(&mut draft, state, &order_id, &return_id, quantity);
    restock.legs.remove(0);
    // Pass it on even if this stock knows the return: the next ones may not.
    draft.effects.push(match restock.legs.first().map(|leg| leg.sku.clone()) {
        Some(sku) => tell(&sku, &Command::Restock(restock)),
        None => Effect::tell::<Order>(order_id, &order::Command::ReturnRestocked { return_id }),
    });
    draft.serve(context).accept()
}

pub(super) fn restock_leg(draft: &mut StockDraft<'_>, state: &State, order_id: &str, return_id: &str, quantity: u32) {
    // A cancellation can overtake the commit of its units.
    draft.commit(Owner::order(order_id));
    if !state.returns.iter().any(|known| known == return_id) {
        draft.levels.take_back(u64::from(quantity));
        draft.events.push(Event::Returned { order_id: order_id.to_owned(), return_id: return_id.to_owned(), quantity });
    }
}
