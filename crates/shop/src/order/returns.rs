//! Everything that a customer gets back: returned items, items that will not be sent, and money.
//!
//! ```text
//! give back ─┬─▶ stock(a) ─▶ stock(b) ─▶ … ─▶ order: restocked
//!            └─▶ payment ─▶ gateway ─▶ payment ─▶ order: refunded
//!                              └ declined, or no answer ─▶ order: needs_attention ─ cancel ─▶ retried
//! ```
//!
//! Both run at the same time and carry the id of the return, so a repeated message takes effect only
//! once. A declined refund is retried under a new id. A refund with an unknown outcome keeps its id, and
//! with it its gateway key.

use super::{
    Action, Fact, GivenBack, RETURNS_MAX, Refund, RefundOutcome, Rejection, ReturnKind, ReturnTerms, Status,
    fulfill::is_all,
    saga::Saga,
    shares::{Back, Shares},
    shipping::return_id,
};
use crate::{
    Money, payment,
    stock::{self, Leg, Restock},
};

/// The start of the rejection of a refund in another currency. Replies are stored, and older nodes know no variant for it.
pub(super) const OTHER_CURRENCY: &str = "the order is in";

impl Saga<'_> {
    pub(super) fn take_back(
        &mut self,
        items: Vec<Leg>,
        reason: Option<String>,
        mut terms: ReturnTerms,
    ) -> Result<(), Rejection> {
        self.may(Action::Return)?;
        let left = self.draft.state.left_to_return();
        let items = self.choose(Action::Return, items, &left)?;
        if items.is_empty() {
            // All that was shipped so far has come back already.
            let (from, allowed) = (self.draft.state.status, self.draft.state.next());
            return Err(Rejection::IllegalTransition { action: Action::Return, from, allowed });
        }
        self.check_count(is_all(&items, &left))?;
        terms.refund_shipping &= self.draft.state.later.shipping_refund.is_none();
        let (price, paid) = self.value_of(&items, ReturnKind::Return, terms.refund_shipping)?;
        let given = self.given_back(items, price, paid, reason)?;
        if terms.restock {
            self.restock(&given);
        }
        self.refund_for(if terms == ReturnTerms::USUAL {
            Fact::Returned(given)
        } else {
            Fact::ReturnedWith(given, terms)
        });
        Ok(())
    }

    /// Cancels units that are not shipped; all of them if `items` is empty. If nothing is left to ship and nothing was
    /// shipped, that cancels the order, and so refunds the shipping too.
    pub(super) fn cancel_items(&mut self, items: Vec<Leg>, reason: String) -> Result<(), Rejection> {
        self.may(Action::Cancel)?;
        let (from, left) = (self.draft.state.status, self.draft.state.left_to_fulfill());
        let items = self.choose(Action::Cancel, items, &left)?;
        let is_last = is_all(&items, &left);
        match self.draft.state.goods_status() {
            status if status == Status::NeedsAttention || items.is_empty() => {
                return Err(Rejection::ItemsNotCancellable { from });
            }
            Status::PartiallyFulfilled => {}
            _ if is_last => {
                self.unwind(reason);
                return Ok(());
            }
            Status::Confirmed => {}
            _ => return Err(Rejection::ItemsNotCancellable { from }),
        }
        self.check_count(is_last)?;
        let (price, paid) = self.value_of(&items, ReturnKind::Cancellation, false)?;
        let given = self.given_back(items, price, paid, Some(reason))?;
        self.restock(&given);
        self.clear_shelves(&given.return_id, &given.items);
        self.refund_for(Fact::RestCancelled(given));
        Ok(())
    }

    /// Refunds an amount without a return.
    pub(super) fn refund(&mut self, amount: Option<Money>, reason: Option<String>) -> Result<(), Rejection> {
        self.may(Action::Refund)?;
        let left = self.money(self.draft.state.left_to_refund())?;
        let asked = amount.unwrap_or(left);
        if asked.currency() != left.currency() {
            return Err(Rejection::Invalid { detail: format!("{OTHER_CURRENCY} {}", left.currency()) });
        }
        if asked.amount() == 0 || asked.amount() > left.amount() {
            return Err(Rejection::MoreThanPaid { asked, left });
        }
        self.check_count(asked == left)?;
        let given = self.given_back(Vec::new(), 0, asked.amount(), reason)?;
        self.refund_for(Fact::RefundRequested(given));
        Ok(())
    }

    /// The limit never keeps a customer from the rest of their goods or money.
    fn check_count(&self, is_last: bool) -> Result<(), Rejection> {
        match is_last || self.draft.state.shipping.returns.len() < RETURNS_MAX {
            true => Ok(()),
            false => Err(Rejection::TooManyReturns { max: RETURNS_MAX }),
        }
    }

    fn given_back(
        &self,
        items: Vec<Leg>,
        price: i64,
        paid: i64,
        reason: Option<String>,
    ) -> Result<GivenBack, Rejection> {
        let state = &self.draft.state;
        // Money that was refunded without a return is not refunded again.
        let refund = self.money(paid.min(state.left_to_refund()))?;
        Ok(GivenBack {
            return_id: return_id(self.context.id, state.shipping.returns.len()),
            items,
            price,
            refund,
            reason,
        })
    }

    pub(super) fn money(&self, amount: i64) -> Result<Money, Rejection> {
        let currency = self.details().ok_or(Rejection::NotFound)?.total.currency();
        Money::new(amount, currency).map_err(|error| Rejection::Invalid { detail: error.to_string() })
    }

    fn restock(&mut self, given: &GivenBack) {
        if let Some(first) = given.items.first() {
            let (order_id, return_id) = (self.context.id.to_owned(), given.return_id.clone());
            let restock = Restock { order_id, return_id, legs: given.items.clone() };
            self.tell_stock(first.sku.clone(), &stock::Command::Restock(restock));
        }
    }

    /// Records a new return, cancellation or refund, and requests its money.
    fn refund_for(&mut self, fact: Fact) {
        let at = self.draft.state.shipping.returns.len();
        self.emit(fact);
        self.ask_for_refund(at);
    }

    pub(super) fn return_restocked(&mut self, return_id: String) {
        if self.return_at(|id, _| *id == return_id).is_some_and(|at| !self.draft.state.shipping.returns[at].restocked) {
            self.emit(Fact::ReturnRestocked { return_id });
        }
    }

    /// Records the result of a refund. Ignores it if the refund already has a final result.
    pub(super) fn refund_settled(&mut self, refund_id: &str, outcome: RefundOutcome) {
        let Some(at) = self.return_at(|id, back| back.refund_id(id) == refund_id) else { return };
        let return_id = return_id(self.context.id, at);
        match (self.draft.state.shipping.returns[at].refund, outcome) {
            (Refund::Succeeded | Refund::Declined, _) | (Refund::Unresolved, RefundOutcome::Unresolved { .. }) => {}
            (_, RefundOutcome::Succeeded) => {
                let state = &self.draft.state;
                let (is_final, refunded) =
                    (state.has_lost_dispute(), state.refunded() + state.shipping.returns[at].amount);
                self.emit(Fact::ReturnRefunded { return_id });
                // No reversal follows that would correct the sum.
                if is_final {
                    self.follow_total(refunded, None);
                }
            }
            (_, RefundOutcome::Declined { reason }) => {
                self.emit(Fact::RefundDeclined { return_id, reason });
                self.drop_needless_refunds();
            }
            (_, RefundOutcome::Unresolved { reason }) => self.emit(Fact::RefundUnresolved { return_id, reason }),
        }
    }

    /// Retries every refund that is declined or unresolved.
    pub(super) fn retry_refunds(&mut self) {
        for at in 0..self.draft.state.shipping.returns.len() {
            if self.draft.state.shipping.returns[at].refund.is_stuck() {
                self.emit(Fact::RefundRetried { return_id: return_id(self.context.id, at) });
                self.ask_for_refund(at);
            }
        }
    }

    fn ask_for_refund(&mut self, at: usize) {
        let (Some(back), Some(details)) = (self.draft.state.shipping.returns.get(at), self.details()) else { return };
        let Ok(amount) = Money::new(back.amount, details.total.currency()) else { return };
        if back.refund == Refund::Pending {
            let refund_id = back.refund_id(&return_id(self.context.id, at));
            let order_id = self.context.id.to_owned();
            self.tell_payment(&payment::Command::RefundPart { order_id, refund_id, amount });
        }
    }

    /// The price of these units and what was paid for them, in minor units. Returned units count from the first line on,
    /// and cancelled ones from the last line back, so that no unit is refunded twice.
    fn value_of(&self, items: &[Leg], kind: ReturnKind, with_shipping: bool) -> Result<(i64, i64), Rejection> {
        let (state, details) = (&self.draft.state, self.details().ok_or(Rejection::NotFound)?);
        let targets = state.later.extras.as_ref().map_or(&[][..], |extras| &extras.targets);
        let shares = Shares::of(&details.items, &details.adjustments, targets);
        let shares = shares.map_err(|(_, detail)| Rejection::Invalid { detail })?;
        let value_with = |items: &[Leg]| {
            let back = state.reservations.iter().enumerate().map(|(at, leg)| {
                let more = items.iter().find(|item| item.sku == leg.sku).map_or(0, |item| item.quantity);
                let more = |of: ReturnKind| if of == kind { more } else { 0 };
                let returned = state.shipping.returned(at) + more(ReturnKind::Return);
                let cancelled = state.shipping.cancelled(at) + more(ReturnKind::Cancellation);
                let price =
                    details.price(&leg.sku, 0, returned) + details.price(&leg.sku, leg.quantity - cancelled, cancelled);
                Back { sku: &leg.sku, price, is_all: returned + cancelled == leg.quantity }
            });
            let back: Vec<_> = back.collect();
            let paid = shares.paid_for(&back);
            (back.iter().map(|back| back.price).sum::<i64>(), paid - paid % details.refund_step())
        };
        let (before, after) = (value_with(&[]), value_with(items));
        Ok((after.0 - before.0, after.1 - before.1 + if with_shipping { shares.shipping } else { 0 }))
    }

    pub(super) fn return_at(&self, is_meant: impl Fn(&String, &super::Return) -> bool) -> Option<usize> {
        let mut all = self.draft.state.shipping.returns.iter().enumerate();
        all.find(|(at, back)| is_meant(&return_id(self.context.id, *at), back)).map(|(at, _)| at)
    }
}
