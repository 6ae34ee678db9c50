//! Everything that a customer gets back: returned items, items that will not be sent, and money.
//!
//! ```text
//! give back ─┬─▶ stock(a) ─▶ stock(b) ─▶ … ─▶ order: restocked
//!            └─▶ payment ─▶ gateway ─▶ payment ─▶ order: refunded
//!                              └ declined, or no answer ─▶ order: needs_attention ─▶ resolved
//! ```
//!
//! Both run at the same time and carry the id of the return, so a repeated message takes effect only
//! once. A declined refund is retried under a new id. A refund with an unknown outcome keeps its id, and
//! with it its gateway key.

use super::{
    Action, Fact, GivenBack, RETURNS_MAX, Refund, RefundOutcome, Rejection, ReturnKind, ReturnTerms,
    conflict::Conflict, fulfill::is_all, saga::Saga, shipping::return_id,
};
use crate::{
    Money, payment,
    stock::{
        self, Leg, Restock,
        batch::{LEGS_MIN, Work},
    },
};

impl Saga<'_> {
    pub(super) fn take_back(
        &mut self,
        items: Vec<Leg>,
        reason: Option<String>,
        mut terms: ReturnTerms,
        chosen: Option<Money>,
    ) -> Result<(), Rejection> {
        self.may(Action::Return)?;
        let left = self.state.left_to_return();
        let items = self.choose(Action::Return, items, &left)?;
        if items.is_empty() {
            // All that was shipped so far has come back already.
            let (from, allowed) = (self.state.status, self.state.next());
            return Err(Rejection::IllegalTransition { action: Action::Return, from, allowed });
        }
        self.check_count(is_all(&items, &left))?;
        terms.refund_shipping &= self.state.shipping_refund.is_none();
        let (price, value) = self.state.value_of(&items, ReturnKind::Return, terms.refund_shipping)?;
        let value = self.refund_of_units(value, chosen)?;
        let owed = self.lower_due(value)?;
        let given = self.given_back(items, price, owed, reason)?;
        match terms {
            ReturnTerms::USUAL => self.restock_and_refund(given, Fact::Returned),
            ReturnTerms { restock: true, .. } => {
                self.restock_and_refund(given, |given| Fact::ReturnedWith(given, terms))
            }
            ReturnTerms { restock: false, .. } => self.refund_for(Fact::ReturnedWith(given, terms)),
        }
        Ok(())
    }

    /// The minor units to give back for units of this value. Checks and records a refund that staff have chosen.
    pub(super) fn refund_of_units(&mut self, value: i64, chosen: Option<Money>) -> Result<i64, Rejection> {
        // The part that a chargeback leaves counts all refunds already.
        let is_refunded = !self.state.has_lost_dispute() && self.state.has_outside_refund_of(value)?;
        let computed = if is_refunded { 0 } else { self.after_chargeback(value)? };
        let Some(asked) = chosen else { return Ok(computed) };
        let left = self.money(self.state.due() + self.state.left_to_refund())?;
        if asked.currency() != left.currency() {
            return Err(Conflict::RefundCurrency.because(left.currency()));
        }
        if asked.amount() > left.amount() {
            return Err(Rejection::MoreThanPaid { asked, left });
        }
        self.emit(Fact::RefundChosen { withheld: computed - asked.amount() });
        Ok(asked.amount())
    }

    pub(super) fn check_currency(&self, amount: Money) -> Result<(), Rejection> {
        let currency = self.money(0)?.currency();
        if amount.currency() != currency {
            return Err(Conflict::AmountCurrency.because(currency));
        }
        Ok(())
    }

    /// Refunds an amount without a return.
    pub(super) fn refund(&mut self, amount: Option<Money>, reason: Option<String>) -> Result<(), Rejection> {
        self.may(Action::Refund)?;
        let left = self.money(self.state.left_to_refund())?;
        let asked = amount.unwrap_or(left);
        self.check_currency(asked)?;
        if asked.amount() == 0 || asked.amount() > left.amount() {
            return Err(Rejection::MoreThanPaid { asked, left });
        }
        self.check_count(asked == left)?;
        let given = self.given_back(Vec::new(), 0, asked.amount(), reason)?;
        self.refund_for(Fact::RefundRequested(given));
        Ok(())
    }

    /// The limit never keeps a customer from the rest of their goods or money.
    pub(super) fn check_count(&self, is_last: bool) -> Result<(), Rejection> {
        match is_last || self.state.shipping.returns.len() < RETURNS_MAX {
            true => Ok(()),
            false => Err(Rejection::TooManyReturns { max: RETURNS_MAX }),
        }
    }

    pub(super) fn given_back(
        &self,
        items: Vec<Leg>,
        price: i64,
        paid: i64,
        reason: Option<String>,
    ) -> Result<GivenBack, Rejection> {
        let state = &self.state;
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

    /// Like [`Self::refund_for`], and also puts the items back into stock.
    pub(super) fn restock_and_refund(&mut self, given: GivenBack, fact: impl FnOnce(GivenBack) -> Fact) {
        let return_id = given.return_id.clone();
        let legs = self.state.with_stock(&given.items);
        let Some(first) = legs.first().map(|leg| leg.sku.clone()) else {
            self.refund_for(fact(given));
            return self.emit(Fact::ReturnRestocked { return_id });
        };
        let restock = Restock { order_id: self.context.id.to_owned(), return_id, legs };
        if restock.legs.len() >= LEGS_MIN && self.state.is_batched() {
            self.effect(Work::Restock(restock).begin());
        } else {
            self.tell_stock(first, &stock::Command::Restock(restock));
        }
        self.refund_for(fact(given));
    }

    /// Records that the customer is owed money. It is refunded only when staff say so.
    pub(super) fn owe(&mut self, refund: Money, reason: String) {
        let return_id = return_id(self.context.id, self.state.shipping.returns.len());
        let given = GivenBack { return_id: return_id.clone(), items: Vec::new(), price: 0, refund, reason: None };
        self.emit(Fact::RefundRequested(given));
        self.emit(Fact::RefundDeclined { return_id, reason });
    }

    /// Records a new return, cancellation or refund, and requests its money.
    pub(super) fn refund_for(&mut self, fact: Fact) {
        let at = self.state.shipping.returns.len();
        self.emit(fact);
        self.ask_for_refund(at);
    }

    pub(super) fn return_restocked(&mut self, return_id: String) {
        if self.return_at(|id, _| *id == return_id).is_some_and(|at| !self.state.shipping.returns[at].restocked) {
            self.emit(Fact::ReturnRestocked { return_id });
        }
    }

    /// Records the result of a refund. Ignores it if the refund already has a final result.
    pub(super) fn refund_settled(&mut self, refund_id: &str, outcome: RefundOutcome) {
        let Some(at) = self.return_at(|id, back| back.refund_id(id) == refund_id) else { return };
        let return_id = return_id(self.context.id, at);
        match (self.state.shipping.returns[at].refund, outcome) {
            (Refund::Succeeded | Refund::Declined, _) | (Refund::Unresolved, RefundOutcome::Unresolved { .. }) => {}
            (_, RefundOutcome::Succeeded) => {
                let state = &self.state;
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
                // A chargeback that has overtaken this answer takes the place of the refund.
                let state = &self.state;
                let covered = state.charged_back().min(-state.surplus().unwrap_or(0));
                self.reduce_declined(covered.min(state.shipping.returns[at].amount));
                self.drop_needless_refunds();
            }
            (_, RefundOutcome::Unresolved { reason }) => self.emit(Fact::RefundUnresolved { return_id, reason }),
        }
    }

    /// Retries every refund that is declined or unresolved.
    pub(super) fn retry_refunds(&mut self) {
        for at in 0..self.state.shipping.returns.len() {
            if self.state.shipping.returns[at].refund.is_stuck() {
                self.emit(Fact::RefundRetried { return_id: return_id(self.context.id, at) });
                self.ask_for_refund(at);
            }
        }
    }

    fn ask_for_refund(&mut self, at: usize) {
        let (Some(back), Some(details)) = (self.state.shipping.returns.get(at), self.details()) else { return };
        let Ok(amount) = Money::new(back.amount, details.total.currency()) else { return };
        if back.refund == Refund::Pending && self.state.is_external() {
            self.emit(Fact::RefundOwed { return_id: return_id(self.context.id, at) });
        } else if back.refund == Refund::Pending {
            let refund_id = back.refund_id(&return_id(self.context.id, at));
            let order_id = self.context.id.to_owned();
            self.tell_payment(&payment::Command::RefundPart { order_id, refund_id, amount });
        }
    }

    pub(super) fn return_at(&self, is_meant: impl Fn(&String, &super::Return) -> bool) -> Option<usize> {
        let mut all = self.state.shipping.returns.iter().enumerate();
        all.find(|(at, back)| is_meant(&return_id(self.context.id, *at), back)).map(|(at, _)| at)
    }
}
