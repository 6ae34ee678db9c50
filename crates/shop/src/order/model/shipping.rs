//! The shipments of an order, and its returns, cancellations and refunds.
//!
//! A line refers to its SKU by the index among the order's reservations. This keeps the state small:
//! every stored reply contains all of it.
//!
//! A refund that the order did not request is in the list of returns, as a refund without items that has succeeded. The
//! order made no attempt at it, so its `tries` are 0, and its `reason` is the gateway's id of it.
//!
//! The order counts these units itself, because an entity for a shipment would have to ask the order about every unit.

use super::ids::index_of;
use serde::{Deserialize, Serialize};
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
pub(crate) struct Count {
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

    /// The sum of the refunds that were made, in minor units.
    pub(crate) fn refunded(&self) -> i64 {
        self.sum_of_refunds(|refund| refund == Refund::Succeeded)
    }

    pub(crate) fn is_refunding(&self) -> bool {
        self.has_refund(Refund::Pending)
    }

    /// The sum of all refunds, finished or not, in minor units.
    pub fn refunds(&self) -> i64 {
        self.returns.iter().map(|back| back.amount).sum()
    }

    /// The minor units of the refunds that need attention.
    pub(crate) fn stuck_refunds(&self) -> i64 {
        self.sum_of_refunds(Refund::is_stuck)
    }

    pub(super) fn sum_of_refunds(&self, counts: fn(Refund) -> bool) -> i64 {
        self.returns.iter().filter(|back| counts(back.refund)).map(|back| back.amount).sum()
    }

    pub(super) fn has_refund(&self, status: Refund) -> bool {
        self.returns.iter().any(|back| back.refund == status)
    }

    pub(crate) fn has_stuck_refund(&self) -> bool {
        self.returns.iter().any(|back| back.refund.is_stuck())
    }

    pub(crate) fn has_outside_refund(&self) -> bool {
        self.returns.iter().any(|back| back.is_outside() && back.amount > 0)
    }

    /// The index of the first return, cancellation or refund of this description.
    pub(crate) fn position(&self, is_meant: impl Fn(&Return) -> bool) -> Option<usize> {
        self.returns.iter().position(is_meant)
    }

    pub(crate) fn undone_fulfillments(&self) -> usize {
        self.fulfillments.iter().filter(|parcel| parcel.lines.is_empty()).count()
    }

    /// The counts of all legs, in one pass over the shipments and returns.
    pub(super) fn counts(&self, legs: usize) -> Vec<Count> {
        let mut counts = vec![Count::default(); legs];
        for line in self.fulfillments.iter().flat_map(|parcel| &parcel.lines) {
            if let Some(count) = counts.get_mut(usize::from(line.leg)) {
                count.shipped += line.quantity;
            }
        }
        for back in &self.returns {
            for line in &back.lines {
                if let Some(count) = counts.get_mut(usize::from(line.leg)) {
                    count.give_back(back.kind, line.quantity);
                }
            }
        }
        counts
    }

    pub(super) fn correct_tracking(&mut self, id: &str, tracking: Option<String>) {
        if let Some(parcel) = index_of(id).and_then(|at| self.fulfillments.get_mut(at)) {
            parcel.tracking = tracking;
        }
    }

    /// The shipment keeps its place, so that its id is never used again.
    pub(super) fn undo_fulfillment(&mut self, id: &str) {
        if let Some(parcel) = index_of(id).and_then(|at| self.fulfillments.get_mut(at)) {
            parcel.lines.clear();
            parcel.tracking = None;
        }
    }

    pub(super) fn change_return(&mut self, id: &str, change: impl FnOnce(&mut Return)) {
        if let Some(back) = index_of(id).and_then(|at| self.returns.get_mut(at)) {
            change(back);
        }
    }

    pub(super) fn retry_refund(&mut self, return_id: &str) {
        self.change_return(return_id, |back| {
            // A refund that was not declined may still succeed: it keeps its id, and so its gateway key.
            back.tries += u16::from(back.refund == Refund::Declined);
            back.refund = Refund::Pending;
        });
    }

    pub(super) fn reduce_refund(&mut self, return_id: &str, amount: i64) {
        self.change_return(return_id, |back| {
            back.amount = amount;
            if amount == 0 {
                back.refund = Refund::Succeeded;
            }
        });
    }

    pub(super) fn note_outside(&mut self, reference: &str, amount: i64, at_ms: u64) {
        self.returns.push(Return {
            kind: ReturnKind::Refund,
            lines: Vec::new(),
            price: 0,
            amount,
            refund: Refund::Succeeded,
            tries: 0,
            restocked: true,
            reason: Some(reference.to_owned()),
            at_ms,
        });
    }
}

impl Return {
    /// True for a refund that the order did not request.
    pub(crate) fn is_outside(&self) -> bool {
        self.tries == 0
    }

    pub(crate) fn has_reference(&self, reference: &str) -> bool {
        self.is_outside() && self.reason.as_deref() == Some(reference)
    }

    /// The id of this refund attempt at the payment.
    pub(crate) fn refund_id(&self, return_id: &str) -> String {
        if self.tries <= 1 { return_id.to_owned() } else { format!("{return_id}-{}", self.tries) }
    }
}
