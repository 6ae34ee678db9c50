//! Fulfillments and returns of an order, and what is derived from them: the units and the money left, the status of
//! the order and the status of its payment.
//!
//! A line refers to its SKU by the index among the order's reservations. This keeps the state small:
//! every stored reply contains all of it.

use super::{GivenBack, OrderState, PaymentTrack, Reservation, Status, StockTrack, amounts, suffix};
use crate::stock::Leg;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Maximum number of fulfillments of one order. The last one must complete the order.
pub const FULFILLMENTS_MAX: usize = 20;
/// Maximum number of returns, refunds without a return, and cancellations of one order. Beyond it, each of the three is
/// still possible for everything that is left.
pub const RETURNS_MAX: usize = 20;

/// The shipments of an order, and its returns, cancellations and refunds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shipping {
    /// Oldest first.
    pub fulfillments: Vec<Fulfillment>,
    /// Oldest first.
    pub returns: Vec<Return>,
}

/// A number of units of one SKU.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// Index of the SKU among the order's reservations.
    pub leg: u16,
    /// Number of units.
    pub quantity: u32,
}

/// One shipment of an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fulfillment {
    /// The shipped units of each SKU. Empty if the shipment was undone.
    pub lines: Vec<Line>,
    /// The carrier's tracking number.
    pub tracking: Option<String>,
    /// When it was recorded, in milliseconds since the epoch.
    pub at_ms: u64,
}

/// Items, money or both that a customer gets back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Return {
    /// Tells a return of items from a cancellation and from a plain refund.
    pub kind: ReturnKind,
    /// The returned or cancelled units. Empty for a refund without a return.
    pub lines: Vec<Line>,
    /// The price of its lines, before tax and discounts, in minor units of the order's currency.
    pub price: i64,
    /// The refund, in minor units.
    pub amount: i64,
    /// The status of the latest refund attempt.
    pub refund: Refund,
    /// The number of the refund attempt, from 1. A refund that was declined gets a new id. It is 0 for a refund
    /// that was made at the gateway.
    pub tries: u16,
    /// True once its units are back in stock, or if it has none.
    pub restocked: bool,
    /// The client's reason, or the gateway's id of a refund that was made there.
    pub reason: Option<String>,
    /// When it was recorded, in milliseconds since the epoch.
    pub at_ms: u64,
}

/// The cause of a `Return`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReturnKind {
    /// Items came back.
    Return,
    /// Items will not be sent.
    Cancellation,
    /// Money without items.
    Refund,
}

/// The status of a refund.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Refund {
    /// The refund is in progress.
    Pending,
    /// The money went back to the customer, or the amount was 0.
    Succeeded,
    /// The gateway refused it.
    Declined,
    /// The outcome at the gateway is unknown.
    Unresolved,
}

/// The units of one SKU that were shipped, have come back, or were cancelled.
#[derive(Clone, Copy, Default)]
pub(super) struct Count {
    pub shipped: u32,
    pub returned: u32,
    pub cancelled: u32,
}

impl Count {
    pub fn give_back(&mut self, kind: ReturnKind, quantity: u32) {
        match kind {
            ReturnKind::Return => self.returned += quantity,
            ReturnKind::Cancellation => self.cancelled += quantity,
            ReturnKind::Refund => {}
        }
    }
}

impl Refund {
    /// True if the refund needs a retry, or if its outcome is unknown.
    pub fn is_stuck(self) -> bool {
        matches!(self, Self::Declined | Self::Unresolved)
    }
}

impl Shipping {
    /// True if anything was shipped.
    pub fn has_begun(&self) -> bool {
        self.fulfillments.iter().any(|parcel| !parcel.lines.is_empty())
    }

    /// True if any items came back. Cancellations and plain refunds do not count.
    pub fn has_returns(&self) -> bool {
        self.returns.iter().any(|back| back.kind == ReturnKind::Return)
    }

    /// Units of a leg that were sent.
    pub fn fulfilled(&self, leg: usize) -> u32 {
        units(self.fulfillments.iter().flat_map(|parcel| &parcel.lines), leg)
    }

    /// Units of a leg that came back.
    pub fn returned(&self, leg: usize) -> u32 {
        self.given_back(ReturnKind::Return, leg)
    }

    /// Units of a leg that will not be sent.
    pub fn cancelled(&self, leg: usize) -> u32 {
        self.given_back(ReturnKind::Cancellation, leg)
    }

    fn given_back(&self, kind: ReturnKind, leg: usize) -> u32 {
        units(self.returns.iter().filter(|back| back.kind == kind).flat_map(|back| &back.lines), leg)
    }

    /// The sum of the refunds that were made, in minor units.
    pub(super) fn refunded(&self) -> i64 {
        self.returns.iter().filter(|back| back.refund == Refund::Succeeded).map(|back| back.amount).sum()
    }

    pub(super) fn is_refunding(&self) -> bool {
        self.returns.iter().any(|back| back.refund == Refund::Pending)
    }

    /// `written_off` has the indexes of the returns whose items stay out of stock.
    pub(crate) fn is_restocking(&self, written_off: &[usize]) -> bool {
        self.returns.iter().enumerate().any(|(at, back)| !back.restocked && !written_off.contains(&at))
    }

    /// The sum of all refunds, finished or not, in minor units.
    pub fn refunds(&self) -> i64 {
        self.returns.iter().map(|back| back.amount).sum()
    }
}

impl Return {
    /// The id of this refund attempt at the payment.
    pub(super) fn refund_id(&self, return_id: &str) -> String {
        if self.tries <= 1 { return_id.to_owned() } else { format!("{return_id}-{}", self.tries) }
    }
}

/// `ful_`, the suffix of the order's id, and the number of the fulfillment from 1.
pub(super) fn fulfillment_id(order_id: &str, at: usize) -> String {
    format!("ful_{}_{}", suffix(order_id), at + 1)
}

/// `ret_`, the suffix of the order's id, and the number of the return from 1.
pub(super) fn return_id(order_id: &str, at: usize) -> String {
    format!("ret_{}_{}", suffix(order_id), at + 1)
}

impl OrderState {
    /// CONSERVATION: for each SKU, units returned ≤ shipped, and shipped + cancelled ≤ ordered; refunds ≤ total; the total
    /// equals the sum of the lines.
    pub fn check(&self) -> Result<(), String> {
        let Some(details) = &self.details else { return Ok(()) };
        let is_untouched = self.shipping.fulfillments.is_empty() && self.shipping.returns.is_empty();
        let counts = if is_untouched { Vec::new() } else { self.counts() };
        for (Reservation { sku, quantity, .. }, count) in self.reservations.iter().zip(counts) {
            let Count { shipped: sent, returned: back, cancelled } = count;
            if back > sent || sent + cancelled > *quantity {
                return Err(format!(
                    "of {sku}, {quantity} were ordered, {sent} sent, {cancelled} cancelled, and {back} came back"
                ));
            }
        }
        let total = details.total.amount();
        let lines = amounts::total(&details.items, &details.adjustments);
        if lines != Ok(total) {
            return Err(format!("the total is {total}, its lines add up to {lines:?}"));
        }
        // A refund at the gateway can overtake one that the order has requested. That one is then declined, and reduced.
        let is_overtaken = self.shipping.returns.iter().any(Return::is_outside);
        let refunds = if is_overtaken { self.shipping.refunded() } else { self.shipping.refunds() };
        if !(0..=total).contains(&refunds) {
            return Err(format!("the total is {total}, the refunds are {refunds}"));
        }
        if self.is_external() && (self.due() < 0 || refunds > self.paid()) {
            return Err(format!("{} are due, {} were paid, the refunds are {refunds}", self.due(), self.paid()));
        }
        Ok(())
    }

    /// The counts of all legs, in one pass over the shipments and returns.
    pub(super) fn counts(&self) -> Vec<Count> {
        let mut counts = vec![Count::default(); self.reservations.len()];
        for line in self.shipping.fulfillments.iter().flat_map(|parcel| &parcel.lines) {
            if let Some(count) = counts.get_mut(usize::from(line.leg)) {
                count.shipped += line.quantity;
            }
        }
        for back in &self.shipping.returns {
            for line in &back.lines {
                if let Some(count) = counts.get_mut(usize::from(line.leg)) {
                    count.give_back(back.kind, line.quantity);
                }
            }
        }
        counts
    }

    /// By leg: the number of units left to ship.
    pub(super) fn left_to_fulfill(&self) -> Vec<u32> {
        let left = |(leg, count): (&Reservation, Count)| leg.quantity.saturating_sub(count.shipped + count.cancelled);
        self.reservations.iter().zip(self.counts()).map(left).collect()
    }

    /// The units of a SKU that are sold and wait for a shipment.
    pub fn unshipped(&self, sku: &str) -> u32 {
        let leg = self.stocked().iter().position(|leg| leg.sku == sku);
        leg.filter(|_| self.stock == StockTrack::Committed).map_or(0, |leg| self.left_to_fulfill()[leg])
    }

    /// By leg: the number of units that were shipped and have not come back.
    pub(super) fn left_to_return(&self) -> Vec<u32> {
        self.counts().iter().map(|count| count.shipped.saturating_sub(count.returned)).collect()
    }

    /// The money that was paid and neither refunded nor is about to be, in minor units.
    pub(super) fn left_to_refund(&self) -> i64 {
        (self.paid() - self.shipping.refunds() - self.charged_back()).max(0)
    }

    /// The money that went back to the customer, in minor units. The reversal of an unwound order refunds all the rest.
    pub fn refunded(&self) -> i64 {
        match self.payment {
            PaymentTrack::Refunded => self.paid(),
            _ => self.reported_refunds.unwrap_or_else(|| self.shipping.refunded()),
        }
    }

    /// The money that a refund or a cancellation can still give back, in minor units.
    pub fn refundable(&self) -> i64 {
        if self.stock == StockTrack::Committed && self.ending.is_none() { self.left_to_refund() } else { 0 }
    }

    /// True if items of a return or a cancellation are on their way back into stock.
    pub fn is_restocking(&self) -> bool {
        self.shipping.is_restocking(&self.written_off)
    }

    pub(super) fn fulfilled(&mut self, items: &[Leg], tracking: Option<&str>, at_ms: u64) {
        let lines = self.lines(items);
        self.shipping.fulfillments.push(Fulfillment { lines, tracking: tracking.map(str::to_owned), at_ms });
        self.status = self.shipping_status();
    }

    pub(super) fn give_back(&mut self, kind: ReturnKind, given: &GivenBack, at_ms: u64) {
        let amount = given.refund.amount();
        self.shipping.returns.push(Return {
            kind,
            lines: self.lines(&given.items),
            price: given.price,
            amount,
            // Free items need no refund.
            refund: if amount == 0 { Refund::Succeeded } else { Refund::Pending },
            tries: 1,
            restocked: given.items.is_empty(),
            reason: given.reason.clone(),
            at_ms,
        });
        self.look_after_refunds();
    }

    pub(super) fn correct_tracking(&mut self, id: &str, tracking: Option<String>) {
        if let Some(parcel) = index_of(id).and_then(|at| self.shipping.fulfillments.get_mut(at)) {
            parcel.tracking = tracking;
        }
    }

    /// The shipment keeps its place, so that its id is never used again.
    pub(super) fn undo_fulfillment(&mut self, id: &str) {
        if let Some(parcel) = index_of(id).and_then(|at| self.shipping.fulfillments.get_mut(at)) {
            parcel.lines.clear();
            parcel.tracking = None;
        }
        self.look_after_refunds();
    }

    pub(super) fn change_return(&mut self, id: &str, change: impl FnOnce(&mut Return)) {
        if let Some(back) = index_of(id).and_then(|at| self.shipping.returns.get_mut(at)) {
            change(back);
        }
    }

    pub(super) fn refund_becomes(&mut self, return_id: &str, refund: Refund) {
        self.change_return(return_id, |back| back.refund = refund);
        self.look_after_refunds();
    }

    pub(super) fn retry_refund(&mut self, return_id: &str) {
        self.change_return(return_id, |back| {
            // A refund that was not declined may still succeed: it keeps its id, and so its gateway key.
            back.tries += u16::from(back.refund == Refund::Declined);
            back.refund = Refund::Pending;
        });
        self.look_after_refunds();
    }

    /// Updates the status, the payment and the attention message to match the refunds and a dispute.
    pub(super) fn look_after_refunds(&mut self) {
        if self.ending.is_some() {
            // The order is being unwound, which reverses the whole payment.
            return;
        }
        let stuck = self.shipping.returns.iter().any(|back| back.refund.is_stuck());
        let total = self.details.as_ref().map_or(0, |details| details.total.amount());
        self.payment = match self.shipping.refunded() {
            _ if self.is_external() => self.external_track(),
            _ if stuck => PaymentTrack::Unknown,
            _ if self.shipping.is_refunding() => PaymentTrack::Refunding,
            _ if total == 0 => PaymentTrack::NotRequired,
            all if all >= total => PaymentTrack::Refunded,
            0 => PaymentTrack::Captured,
            _ => PaymentTrack::PartiallyRefunded,
        };
        self.status =
            if stuck || self.dispute_attention().is_some() { Status::NeedsAttention } else { self.shipping_status() };
        if !stuck {
            self.attention = self.dispute_attention().map(Into::into);
        }
    }

    /// The status, or the one that `needs_attention` has interrupted if the order is not being unwound.
    pub(crate) fn goods_status(&self) -> Status {
        match self.status {
            Status::NeedsAttention if self.ending.is_none() => self.shipping_status(),
            status => status,
        }
    }

    /// The status of a paid order, as far as it was shipped and returned.
    pub(super) fn shipping_status(&self) -> Status {
        let sent = self.left_to_fulfill().iter().all(|left| *left == 0);
        let kept = self.left_to_return().iter().any(|left| *left > 0);
        match (self.shipping.has_begun(), sent, self.shipping.has_returns()) {
            (false, true, _) => Status::Cancelled,
            (false, false, _) => Status::Confirmed,
            (true, false, _) => Status::PartiallyFulfilled,
            (true, true, false) => Status::Fulfilled,
            (true, true, true) if kept => Status::PartiallyReturned,
            (true, true, true) => Status::Returned,
        }
    }

    pub(super) fn lines(&self, items: &[Leg]) -> Vec<Line> {
        let legs: BTreeMap<_, _> = self.reservations.iter().map(|leg| &leg.sku).zip(0..=u16::MAX).collect();
        let line = |item: &Leg| Some(Line { leg: *legs.get(&item.sku)?, quantity: item.quantity });
        items.iter().filter_map(line).collect()
    }
}

/// The index of a fulfillment, a return or a receipt in its list.
pub(super) fn index_of(id: &str) -> Option<usize> {
    id.rsplit_once('_')?.1.parse::<usize>().ok()?.checked_sub(1)
}

fn units<'a>(lines: impl Iterator<Item = &'a Line>, leg: usize) -> u32 {
    lines.filter(|line| usize::from(line.leg) == leg).map(|line| line.quantity).sum()
}
