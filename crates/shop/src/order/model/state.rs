//! The state of an order, and what it says about the order's status and units.

use super::{
    Action, Attention, Books, Cause, Details, Ending, Extras, Hold, Line, PaymentTrack, REFUNDED, REQUESTED, Reason,
    Rejection, Reservation, Return, ReturnKind, Shipping, Status, StockTrack, Target, amounts, attention::GIVEN_BACK,
    ledger::EMPTY, lists, shipping::Count,
};
use crate::stock::Leg;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The state of an order. `stored` has its encoding.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OrderState {
    /// Absent while the order is not placed.
    pub details: Option<Arc<Details>>,
    /// `None` if the order was placed without extras, and has no books.
    pub extras: Option<Arc<Extras>>,
    /// The order's position in its state machine.
    pub status: Status,
    /// The progress of its stock, over all SKUs.
    pub stock: StockTrack,
    /// The status of its payment, as the order knows it.
    pub payment: PaymentTrack,
    /// One per SKU, sorted by SKU. Those without a stock come last.
    pub reservations: Vec<Reservation>,
    /// The final status and its reason, once the order is being unwound.
    pub ending: Option<Ending>,
    /// The latest reason why it needs attention.
    pub attention: Option<Attention>,
    pub(crate) hold: Option<Hold>,
    /// Fulfillments and returns.
    pub shipping: Shipping,
    /// The indexes of the returns whose items stay out of stock.
    pub written_off: Vec<usize>,
    /// The index of the return that refunds the shipping.
    pub shipping_refund: Option<usize>,
    /// The payment's own sum of refunds in minor units, once it has reported one to an order that is unwound.
    pub reported_refunds: Option<i64>,
    /// `None` until an event writes to them. Most orders have none.
    pub(crate) books: Option<Box<Books>>,
    /// The deadline for the customer's confirmation, for an order that can be backordered; `None` while it waits for stock.
    pub due_ms: Option<u64>,
    /// The time of the latest event, in milliseconds since the epoch.
    pub updated_at_ms: u64,
    /// The time at which the personal data was dropped, in milliseconds since the epoch.
    pub redacted_at_ms: Option<u64>,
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

    /// The statuses that can follow for this order: its row of the transition table. An order that needs attention goes
    /// back to where it was.
    pub fn next(&self) -> Vec<Status> {
        match self.status {
            Status::NeedsAttention if self.ending.is_some() => vec![Status::Compensating],
            Status::NeedsAttention => vec![self.shipping_status()],
            status => status.allowed().to_vec(),
        }
    }

    /// Checks that a client can request `action` now.
    pub(crate) fn may(&self, action: Action) -> Result<(), Rejection> {
        // Trouble with a refund stops no goods. A dispute stops shipments, because they may not be paid.
        let status = match action {
            Action::Fulfill if self.dispute_attention().is_none() => self.goods_status(),
            Action::Return => self.goods_status(),
            Action::Refund if self.is_cancelled_with_fee() && self.status == Status::Cancelled => return Ok(()),
            _ => self.status,
        };
        if action.allowed_in().contains(&status) { Ok(()) } else { Err(self.illegal(action)) }
    }

    /// The rejection of an action that the status does not allow.
    pub(crate) fn illegal(&self, action: Action) -> Rejection {
        Rejection::IllegalTransition { action, from: self.status, allowed: self.next() }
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

    /// True if the order is confirmed and has unshipped units, whether or not it needs attention.
    pub(crate) fn has_units_to_ship(&self) -> bool {
        matches!(self.goods_status(), Status::Confirmed | Status::PartiallyFulfilled)
    }

    /// True if the order has units that should leave now.
    pub(crate) fn is_to_ship(&self) -> bool {
        let takes_shipment = lists::TO_SHIP_STATUSES.contains(&self.status)
            && self.dispute_attention().is_none()
            && self.has_units_to_ship();
        takes_shipment && (self.has_money_left() || self.has_only_free_units() || self.is_refund_acknowledged())
    }

    /// A refund at the gateway that takes the last money holds the order. If it is not held, staff have released it.
    /// Releases up to 0.1.5 did not hold an order for its own refunds, so those need a record.
    pub(crate) fn is_refund_acknowledged(&self) -> bool {
        self.books().is_refund_acknowledged
            || self.shipping.returns.iter().rfind(|back| back.amount > 0).is_some_and(|back| back.is_outside())
    }

    pub(crate) fn is_cancelled_with_fee(&self) -> bool {
        self.ending.is_none() && self.goods_status() == Status::Cancelled
    }

    /// The reason why the order has ended, or is about to.
    pub(crate) fn reason(&self) -> Option<Reason> {
        if !self.is_cancelled_with_fee() {
            return self.ending.as_ref().map(|ending| ending.reason.clone());
        }
        let last = self.shipping.returns.iter().rfind(|back| back.kind == ReturnKind::Cancellation)?;
        Some(Reason::new(REQUESTED, last.reason.as_deref().unwrap_or(REQUESTED)))
    }

    pub(crate) fn has_cause(&self, cause: Cause) -> bool {
        self.attention.as_ref().is_some_and(|attention| attention.cause == cause)
    }

    /// The reason for the attention as clients see it.
    pub(crate) fn attention_text(&self) -> Option<&str> {
        Some(self.shown_attention(&self.attention.as_ref()?.text))
    }

    /// A stored reason as clients see it.
    pub(crate) fn shown_attention<'a>(&self, text: &'a str) -> &'a str {
        if text == REFUNDED && !self.shipping.has_outside_refund() { GIVEN_BACK } else { text }
    }

    /// The reason why a dispute needs attention.
    pub(crate) fn dispute_attention(&self) -> Option<&str> {
        self.hold.as_ref()?.attention()
    }

    /// True if the customer's bank has taken the money back.
    pub(crate) fn has_lost_dispute(&self) -> bool {
        matches!(self.hold, Some(Hold::Lost | Hold::Closed))
    }

    pub(crate) fn is_held_as_refunded(&self) -> bool {
        self.ending.is_none() && self.hold == Some(Hold::Refunded)
    }

    pub(crate) fn books(&self) -> &Books {
        self.books.as_deref().unwrap_or(&EMPTY)
    }

    pub(crate) fn is_external(&self) -> bool {
        self.books().terms.is_external
    }

    /// True if the stocks may hold the order's units tentatively until it keeps or commits them.
    pub(crate) fn reserves_tentatively(&self) -> bool {
        self.line_count() > 1 || self.books().terms.is_batched
    }

    /// True if the order has a payment, or will have one if nothing fails.
    pub(crate) fn has_payment(&self) -> bool {
        let is_free = self.details.as_ref().is_some_and(|details| details.total.amount() == 0);
        !is_free && !self.is_external() && (self.payment != PaymentTrack::Pending || self.ending.is_none())
    }

    /// The time until which the order waits for its customer to confirm the payment; `None` while it waits for stock.
    pub(crate) fn held_until_ms(&self) -> Option<u64> {
        let details = self.details.as_ref()?;
        if details.backorder { self.due_ms } else { Some(details.reserved_until_ms) }
    }

    pub(crate) fn line_count(&self) -> usize {
        self.details.as_ref().map_or(0, |details| details.items.len())
    }

    /// The part of the order that each adjustment belongs to.
    pub(crate) fn targets(&self) -> &[Target] {
        self.extras.as_ref().map_or(&[], |extras| &extras.targets)
    }

    /// The reservations of the SKUs that have a stock.
    pub(crate) fn stocked(&self) -> &[Reservation] {
        &self.reservations[..self.reservations.len().saturating_sub(self.books().unstocked_legs)]
    }

    /// Those of the items that have a stock.
    pub(crate) fn with_stock(&self, items: &[Leg]) -> Vec<Leg> {
        let unstocked: BTreeSet<_> = self.reservations[self.stocked().len()..].iter().map(|leg| &leg.sku).collect();
        items.iter().filter(|item| !unstocked.contains(&item.sku)).cloned().collect()
    }

    /// By leg: the units that were shipped, have come back, or were cancelled.
    pub(crate) fn counts(&self) -> Vec<Count> {
        self.shipping.counts(self.reservations.len())
    }

    /// By leg: the number of units left to ship.
    pub(crate) fn left_to_fulfill(&self) -> Vec<u32> {
        let left = |(leg, count): (&Reservation, Count)| leg.quantity.saturating_sub(count.shipped + count.cancelled);
        self.reservations.iter().zip(self.counts()).map(left).collect()
    }

    /// By leg: the number of units that were shipped and have not come back.
    pub(crate) fn left_to_return(&self) -> Vec<u32> {
        self.counts().iter().map(|count| count.shipped.saturating_sub(count.returned)).collect()
    }

    /// The units of a SKU that are sold and wait for a shipment.
    pub fn unshipped(&self, sku: &str) -> u32 {
        let leg = self.stocked().iter().position(|leg| leg.sku == sku);
        leg.filter(|_| self.stock == StockTrack::Committed).map_or(0, |leg| self.left_to_fulfill()[leg])
    }

    /// True if items of a return or a cancellation are on their way back into stock.
    pub fn is_restocking(&self) -> bool {
        self.shipping.returns.iter().enumerate().any(|(at, back)| !back.restocked && !self.written_off.contains(&at))
    }

    pub(super) fn lines(&self, items: &[Leg]) -> Vec<Line> {
        let legs: BTreeMap<_, _> = self.reservations.iter().map(|leg| &leg.sku).zip(0..=u16::MAX).collect();
        let line = |item: &Leg| Some(Line { leg: *legs.get(&item.sku)?, quantity: item.quantity });
        items.iter().filter_map(line).collect()
    }

    /// Returns the items that the client named, merged per SKU and sorted, or everything that is left if
    /// it named none. An error if more is requested than is left.
    pub(crate) fn choose(&self, action: Action, named: Vec<Leg>, left: &[u32]) -> Result<Vec<Leg>, Rejection> {
        let legs = self.reservations.iter().zip(left.iter().copied());
        if named.is_empty() {
            let all = legs.filter(|(_, left)| *left > 0);
            return Ok(all.map(|(leg, left)| Leg { sku: leg.sku.clone(), quantity: left }).collect());
        }
        let mut asked: BTreeMap<String, u64> = BTreeMap::new();
        for item in named {
            if item.quantity == 0 {
                return Err(Rejection::Invalid { detail: format!("a quantity of {} is 0", item.sku) });
            }
            *asked.entry(item.sku).or_default() += u64::from(item.quantity);
        }
        let left: BTreeMap<&str, u32> = legs.map(|(leg, left)| (leg.sku.as_str(), left)).collect();
        let check = |(sku, asked): (String, u64)| match left.get(sku.as_str()) {
            None => Err(Rejection::NotInOrder { sku }),
            Some(left) if u64::from(*left) < asked => Err(Rejection::MoreThanLeft { sku, asked, left: *left, action }),
            Some(_) => Ok(Leg { sku, quantity: u32::try_from(asked).unwrap_or(u32::MAX) }),
        };
        asked.into_iter().map(check).collect()
    }
}
