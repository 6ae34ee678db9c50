//! Everything that a customer gets back: returned items, items that will not be sent, and money.
//!
//! ```text
//! give back ─┬─▶ stock(a), stock(b), … ─▶ order: restocked
//!            └─▶ payment ─▶ gateway ─▶ payment ─▶ order: refunded
//!                              └ declined, or no answer ─▶ order: needs_attention ─▶ resolved
//! ```
//!
//! Both run at the same time and carry the id of the return, so a repeated message takes effect only
//! once. A declined refund is retried under a new id. A refund with an unknown outcome keeps its id, and
//! with it its gateway key.

use super::{draft::Saga, fulfill, invoice};
use crate::{
    Money,
    order::model::{
        Action, Conflict, Fact, GivenBack, Line, OrderState, RETURNS_MAX, Refund, Rejection, ReturnKind, ReturnTerms,
        return_id,
    },
    payment,
    stock::{Leg, Owner, Step, basket},
};

pub(super) fn take_back(
    saga: &mut Saga,
    items: Vec<Leg>,
    reason: Option<String>,
    mut terms: ReturnTerms,
    chosen: Option<Money>,
) -> Result<(), Rejection> {
    let state = saga.state();
    state.may(Action::Return)?;
    let left = state.left_to_return();
    let items = state.choose(Action::Return, items, &left)?;
    if items.is_empty() {
        // All that was shipped so far has come back already.
        return Err(state.illegal(Action::Return));
    }
    check_count(state, fulfill::is_all(&items, &left))?;
    terms.refund_shipping &= state.shipping_refund.is_none();
    let (price, value) = state.value_of(&items, ReturnKind::Return, terms.refund_shipping)?;
    let value = refund_of_units(saga, value, chosen)?;
    let owed = invoice::lower_due(saga, value)?;
    let given = given_back(saga, items, price, owed, reason)?;
    match terms {
        ReturnTerms::USUAL => restock_and_refund(saga, given, Fact::Returned),
        ReturnTerms { restock: true, .. } => restock_and_refund(saga, given, |given| Fact::ReturnedWith(given, terms)),
        ReturnTerms { restock: false, .. } => refund_for(saga, Fact::ReturnedWith(given, terms)),
    }
    Ok(())
}

/// Refunds an amount without a return.
pub(super) fn refund(saga: &mut Saga, amount: Option<Money>, reason: Option<String>) -> Result<(), Rejection> {
    let state = saga.state();
    state.may(Action::Refund)?;
    let left = state.money(state.left_to_refund())?;
    let asked = amount.unwrap_or(left);
    check_currency(state, asked)?;
    if asked.amount() == 0 || asked.amount() > left.amount() {
        return Err(Rejection::MoreThanPaid { asked, left });
    }
    check_count(state, asked == left)?;
    let given = given_back(saga, Vec::new(), 0, asked.amount(), reason)?;
    refund_for(saga, Fact::RefundRequested(given));
    Ok(())
}

/// The minor units to give back for units of this value. Checks and records a refund that staff have chosen.
pub(super) fn refund_of_units(saga: &mut Saga, value: i64, chosen: Option<Money>) -> Result<i64, Rejection> {
    let state = saga.state();
    // The part that a chargeback leaves counts all refunds already.
    let is_refunded = !state.has_lost_dispute() && state.has_outside_refund_of(value)?;
    let computed = if is_refunded { 0 } else { after_chargeback(state, value)? };
    let Some(asked) = chosen else { return Ok(computed) };
    let left = state.money(state.due() + state.left_to_refund())?;
    if asked.currency() != left.currency() {
        return Err(Conflict::RefundCurrency.because(left.currency()));
    }
    if asked.amount() > left.amount() {
        return Err(Rejection::MoreThanPaid { asked, left });
    }
    saga.emit(Fact::RefundChosen { withheld: computed - asked.amount() });
    Ok(asked.amount())
}

/// The part of the value of a return or a cancellation that a chargeback does not cover.
fn after_chargeback(state: &OrderState, value: i64) -> Result<i64, Rejection> {
    Ok(if state.has_lost_dispute() { (value + state.surplus()?).min(value).max(0) } else { value })
}

pub(super) fn check_currency(state: &OrderState, amount: Money) -> Result<(), Rejection> {
    let currency = state.money(0)?.currency();
    if amount.currency() != currency {
        return Err(Conflict::AmountCurrency.because(currency));
    }
    Ok(())
}

/// The limit never keeps a customer from the rest of their goods or money.
pub(super) fn check_count(state: &OrderState, is_last: bool) -> Result<(), Rejection> {
    let has_room = state.shipping.returns.len() < RETURNS_MAX;
    if is_last || has_room { Ok(()) } else { Err(Rejection::TooManyReturns { max: RETURNS_MAX }) }
}

pub(super) fn given_back(
    saga: &Saga,
    items: Vec<Leg>,
    price: i64,
    paid: i64,
    reason: Option<String>,
) -> Result<GivenBack, Rejection> {
    let state = saga.state();
    // Money that was refunded without a return is not refunded again.
    let refund = state.money(paid.min(state.left_to_refund()))?;
    Ok(GivenBack { return_id: saga.next_return_id(), items, price, refund, reason })
}

/// Like [`refund_for`], and also puts the items back into stock.
pub(super) fn restock_and_refund(saga: &mut Saga, given: GivenBack, fact: impl FnOnce(GivenBack) -> Fact) {
    let return_id = given.return_id.clone();
    let legs = saga.state().with_stock(&given.items);
    if legs.is_empty() {
        refund_for(saga, fact(given));
        return saga.emit(Fact::ReturnRestocked { return_id });
    }
    restock(saga, &return_id, &legs);
    refund_for(saga, fact(given));
}

pub(super) fn restock_return(saga: &mut Saga, return_id: &str) {
    let Some(at) = saga.return_at(|id, _| id == return_id) else { return };
    let state = saga.state();
    let leg = |line: &Line| {
        Some(Leg { sku: state.stocked().get(usize::from(line.leg))?.sku.clone(), quantity: line.quantity })
    };
    let legs: Vec<_> = state.shipping.returns[at].lines.iter().filter_map(leg).collect();
    restock(saga, return_id, &legs);
}

/// The tag of the asks is the id of the return.
fn restock(saga: &mut Saga, return_id: &str, legs: &[Leg]) {
    let step = |leg: &Leg| Step::Restock { return_id: return_id.to_owned(), quantity: leg.quantity };
    saga.effect(basket::ask(return_id, &Owner::order(saga.id), legs.iter().map(|leg| (&leg.sku, step(leg)))));
}

/// Records that the customer is owed money. It is refunded only when staff say so.
pub(super) fn owe(saga: &mut Saga, refund: Money, reason: String) {
    let return_id = saga.next_return_id();
    let given = GivenBack { return_id: return_id.clone(), items: Vec::new(), price: 0, refund, reason: None };
    saga.emit(Fact::RefundRequested(given));
    saga.emit(Fact::RefundDeclined { return_id, reason });
}

/// Records a new return, cancellation or refund, and requests its money.
pub(super) fn refund_for(saga: &mut Saga, fact: Fact) {
    let at = saga.state().shipping.returns.len();
    saga.emit(fact);
    ask_for_refund(saga, at);
}

pub(super) fn return_restocked(saga: &mut Saga, return_id: String) {
    if saga.return_at(|id, _| id == return_id).is_some_and(|at| !saga.state().shipping.returns[at].restocked) {
        saga.emit(Fact::ReturnRestocked { return_id });
    }
}

/// Retries every refund that is declined or unresolved.
pub(super) fn retry_refunds(saga: &mut Saga) {
    for at in 0..saga.state().shipping.returns.len() {
        if saga.state().shipping.returns[at].refund.is_stuck() {
            saga.emit(Fact::RefundRetried { return_id: return_id(saga.id, at) });
            ask_for_refund(saga, at);
        }
    }
}

fn ask_for_refund(saga: &mut Saga, at: usize) {
    let state = saga.state();
    let Some(back) = state.shipping.returns.get(at).filter(|back| back.refund == Refund::Pending) else { return };
    let Ok(amount) = state.money(back.amount) else { return };
    let return_id = return_id(saga.id, at);
    if state.is_external() {
        return saga.emit(Fact::RefundOwed { return_id });
    }
    let refund_id = back.refund_id(&return_id);
    saga.tell_payment(&payment::Command::RefundPart { order_id: saga.id.to_owned(), refund_id, amount });
}
