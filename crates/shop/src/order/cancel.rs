//! Cancellations of a whole order, or of some of its units.
//!
//! A whole order is unwound, which gives all its money back. If staff choose a smaller refund, the shop keeps a *fee*. The
//! order is then not unwound: it cancels its units as it would some of them, and is `cancelled` because none is left.

use super::{
    Action, Ending, Fact, OrderState, Reason, Rejection, ReturnKind, Status, StockTrack,
    conflict::Conflict,
    fulfill::is_all,
    input::{Cancellation, OnAttention},
    redaction::REQUESTED,
    saga::Saga,
    shipping::return_id,
};
use crate::{Money, stock::Leg};

impl OrderState {
    pub(super) fn is_cancelled_with_fee(&self) -> bool {
        self.ending.is_none() && self.goods_status() == Status::Cancelled
    }

    /// The reason why the order has ended, or is about to.
    pub(super) fn reason(&self) -> Option<Reason> {
        if !self.is_cancelled_with_fee() {
            return self.ending.as_ref().map(|ending| ending.reason.clone());
        }
        let last = self.shipping.returns.iter().rfind(|back| back.kind == ReturnKind::Cancellation)?;
        Some(Reason::new(REQUESTED, last.reason.as_deref().unwrap_or(REQUESTED)))
    }
}

impl Saga<'_> {
    pub(super) fn cancel(&mut self, cancellation: Cancellation) -> Result<(), Rejection> {
        let Cancellation { items, reason, restock, on_attention, refund } = cancellation;
        let before = self.state.goods_status();
        let from = self.state.status;
        // A client that has refunded an order through the shop may go on to cancel it.
        let is_only_refunded =
            self.state.is_held_as_refunded() && !self.state.has_outside_refund() && self.state.stuck_refunds() == 0;
        match (on_attention, from) {
            (OnAttention::Cancel, _) | (_, Status::PartiallyFulfilled) => {
                self.cancel_items(items, reason, restock, refund)?;
            }
            (OnAttention::Refuse, Status::NeedsAttention) if is_only_refunded => self.close(reason)?,
            (OnAttention::Refuse, Status::NeedsAttention) => {
                return Err(Rejection::IllegalTransition { action: Action::Cancel, from, allowed: self.state.next() });
            }
            (OnAttention::Resolve, Status::NeedsAttention) => self.resolve_by_cancel(reason)?,
            _ => {
                self.may(Action::Cancel)?;
                self.unwind(reason);
            }
        }
        self.announce_end_of_shipping(before);
        Ok(())
    }

    /// Handles [`OnAttention::Resolve`].
    fn resolve_by_cancel(&mut self, reason: String) -> Result<(), Rejection> {
        let state = &self.state;
        let is_stuck = state.shipping.returns.iter().any(|back| back.refund.is_stuck());
        let is_lost = state.has_lost_dispute() && state.dispute_attention().is_some();
        if state.is_external() {
            self.cancel_items(Vec::new(), reason, true, None)?;
        } else if state.ending.is_some() {
            self.emit(Fact::CompensationResumed);
        } else if is_lost || state.is_held_as_refunded() && !is_stuck {
            self.close(reason)?;
        } else if state.has_lost_dispute() {
            self.retry_refunds();
        } else {
            self.retry_refunds();
            self.dispute_changed(None);
        }
        Ok(())
    }

    /// Cancels units that are not shipped; all of them if `items` is empty. If nothing is left to ship and nothing was
    /// shipped, that cancels the order, and so refunds the shipping too. `chosen` replaces the computed refund.
    pub(super) fn cancel_items(
        &mut self,
        items: Vec<Leg>,
        reason: String,
        restock: bool,
        chosen: Option<Money>,
    ) -> Result<(), Rejection> {
        self.may(Action::Cancel)?;
        let from = self.state.status;
        let left = self.state.left_to_fulfill();
        let refusal = if items.is_empty() {
            Rejection::IllegalTransition { action: Action::Cancel, from, allowed: self.state.next() }
        } else {
            Rejection::ItemsNotCancellable { from }
        };
        let items = self.choose(Action::Cancel, items, &left)?;
        let is_last = is_all(&items, &left);
        let all = self.money(self.state.due() + self.state.left_to_refund())?;
        match self.state.goods_status() {
            status if status == Status::NeedsAttention || items.is_empty() => return Err(refusal),
            Status::PartiallyFulfilled => {}
            Status::Confirmed if chosen.is_some_and(|chosen| chosen != all) => {}
            status if status != Status::Confirmed && chosen.is_some() => return Err(Conflict::NotConfirmed.into()),
            _ if is_last => {
                self.unwind(reason);
                return if restock { Ok(()) } else { self.write_off(&items) };
            }
            Status::Confirmed => {}
            _ => return Err(refusal),
        }
        self.check_count(is_last)?;
        let (price, value) = self.state.value_of(&items, ReturnKind::Cancellation, false)?;
        let value = self.refund_of_units(value, chosen)?;
        let owed = self.lower_due(value)?;
        let given = self.given_back(items, price, owed, Some(reason))?;
        self.clear_shelves(&given.return_id, &given.items);
        if restock {
            self.restock_and_refund(given, Fact::RestCancelled);
        } else {
            self.refund_for(Fact::RestWrittenOff(given));
        }
        self.release_needless_hold();
        Ok(())
    }

    /// The last cancellation is announced by its status, so `order.updated` needs a fact of its own.
    pub(super) fn announce_end_of_shipping(&mut self, before: Status) {
        let has_ended = before == Status::PartiallyFulfilled || self.state.is_cancelled_with_fee();
        if has_ended && self.state.goods_status() != before {
            self.emit(Fact::ShippingEnded);
        }
    }

    /// Cancels the whole order at a client's request.
    fn unwind(&mut self, reason: String) {
        self.emit(Fact::CompensationStarted { ending: Ending::cancelled(REQUESTED, reason) });
        if self.state.has_lost_dispute() {
            self.emit(Fact::DisputeClosed);
        }
        // The reversal takes the place of the refunds that needed attention.
        if self.state.attention.is_some() {
            self.emit(Fact::CompensationResumed);
        }
    }

    /// The stocks treat the units like shipped ones.
    fn write_off(&mut self, items: &[Leg]) -> Result<(), Rejection> {
        let state = &self.state;
        if !matches!(state.stock, StockTrack::Held | StockTrack::Committed) {
            return Err(
                Conflict::StockNotHeld.because("the order does not hold all of them; cancel it without `restock`")
            );
        }
        self.clear_shelves(&return_id(self.context.id, state.shipping.returns.len()), items);
        self.emit(Fact::StockWrittenOff);
        Ok(())
    }
}
