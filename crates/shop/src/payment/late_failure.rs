//! A refund that fails after it has succeeded: the customer's bank has sent the money back.
//!
//! Its amount leaves `refunded` and can be refunded again, under a key that was never used.

use super::{Command, Fact, Notice, Payment, RefundStatus, State, Step};
use crate::order::{self, RefundChange};
use quorate_entity::Effect;

/// Wait before a failure is looked at again while another operation is in progress.
const DEFERRED_MS: u64 = 5_000;

impl State {
    /// The number and the amount of each refund of a reversal that has succeeded and has not failed since.
    pub(super) fn reversals_made(&self) -> Vec<(u16, i64)> {
        let mut made = self.tail.reversals.clone();
        let parts = self.refunds.iter().filter(|refund| refund.status == RefundStatus::Succeeded);
        let listed: i64 = parts.map(|refund| refund.amount).chain(made.iter().map(|(_, amount)| *amount)).sum();
        // A reversal leaves nothing to refund, so its number is still the next one until a refund fails late.
        if self.refunded > listed {
            made.push((self.next_reversal(), self.refunded - listed));
        }
        made
    }

    /// True if the refund with this number in its key has succeeded, and has not failed since.
    pub(crate) fn has_made_refund(&self, number: u16) -> bool {
        match self.refunds.iter().find(|refund| refund.number == number) {
            Some(refund) => refund.status == RefundStatus::Succeeded && !refund.is_outside(),
            None => self.reversals_made().iter().any(|(own, _)| *own == number),
        }
    }

    /// Stores the number and the amount of the last reversal, before a change makes it impossible to derive them.
    pub(super) fn list_reversals(&mut self) {
        let reversals = self.reversals_made();
        if reversals.len() > self.tail.reversals.len() {
            self.reversals_declined = self.reversals_declined.saturating_add(1);
        }
        self.tail.reversals = reversals;
    }

    pub(super) fn take_refund_back(&mut self, number: u16, reason: &str) {
        self.list_reversals();
        if let Some(refund) = self.refunds.iter_mut().find(|refund| refund.number == number) {
            refund.settle(RefundStatus::Failed, Some(reason));
            self.refunded -= refund.amount;
        } else if let Some(at) = self.tail.reversals.iter().position(|(own, _)| *own == number) {
            self.refunded -= self.tail.reversals.remove(at).1;
            self.reason = Some(reason.to_owned());
        }
        // A reversal that still waits for other refunds covers this amount, too. One that has ended is not repeated
        // until the order asks again.
        self.reverse_wanted &= self.refunds_pending() > 0;
    }
}

impl Step<'_> {
    pub(super) fn refund_failed_late(&mut self, authorization: String, number: u16, reason: String) {
        let state = &self.draft.state;
        if !state.has_made_refund(number) {
            return;
        }
        let refund_id = state.refunds.iter().find(|refund| refund.number == number).map(|refund| refund.id.clone());
        // The amount of a reversal in progress follows from `refunded`, and must not change under its key.
        if state.in_flight.is_some() {
            let notice = Notice::RefundEnded { number, outcome: Err(reason) };
            let (again, at_ms) =
                (Command::GatewayNotified { authorization, notice }, self.context.now_ms + DEFERRED_MS);
            return self.draft.effect(Effect::schedule::<Payment>(format!("failed-refund-{number}"), at_ms, &again));
        }
        self.emit(Fact::RefundFailedLate { number, reason: reason.clone() });
        match self.has_format_4 {
            true => self.tell_refund_changed(RefundChange::Failed { refund_id, reason }),
            false => self.tell_order(order::Command::RefundFailedLate { refund_id, reason }),
        }
    }
}
