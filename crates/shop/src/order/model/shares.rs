//! What the customer paid for each part of an order. A refund returns exactly that.
//!
//! - A tax or discount of one SKU stays with its lines, and one of shipping stays with shipping.
//! - Those of the whole order are spread over the goods by price. A discount that is too large for the goods is a coupon
//!   for shipping: it is taken from shipping first.
//! - Refunds are differences of running sums, so the parts add up to the whole, however many returns there are.

use super::{Adjustment, AdjustmentKind, Details, Item, OrderState, Rejection, ReturnKind, Target, amounts};
use crate::stock::Leg;
use std::collections::BTreeMap;

/// The total of an order, divided into shipping and goods.
pub(crate) struct Shares<'a> {
    /// Shipping with its tax and discounts, in minor units.
    pub shipping: i64,
    goods: Part,
    /// Empty if no adjustment belongs to a SKU. The goods are then one part.
    skus: BTreeMap<&'a str, Part>,
}

/// Minor units.
#[derive(Debug, Clone, Copy, Default)]
struct Part {
    price: i64,
    paid: i64,
}

/// Units of one SKU that are given back, by their price before tax and discounts.
struct Back<'a> {
    pub sku: &'a str,
    pub price: i64,
    /// True if no unit of the SKU is left.
    pub is_all: bool,
}

impl<'a> Shares<'a> {
    /// The amounts must be in range ([`super::amounts::total`]). The error names an adjustment that cannot be meant.
    pub fn of(items: &'a [Item], adjustments: &[Adjustment], targets: &'a [Target]) -> Result<Self, (usize, String)> {
        let mut skus: BTreeMap<&str, Part> = BTreeMap::new();
        for item in items {
            let part = skus.entry(&item.sku).or_default();
            part.price += item.unit_price * i64::from(item.quantity);
            part.paid = part.price;
        }
        let lines = || adjustments.iter().enumerate().map(|(at, line)| (at, line, targets.get(at)));
        let (mut shipping, mut tax, mut discount) = (0, 0, 0);
        for (at, line, target) in lines() {
            match (line.kind, target) {
                (AdjustmentKind::Shipping, Some(Target::Sku(_))) => {
                    return Err((at, "only a tax or a discount can belong to a SKU".to_owned()));
                }
                (_, Some(Target::Sku(sku))) => {
                    let part = skus.get_mut(sku.as_str()).ok_or((at, format!("there is no {sku} in the order")))?;
                    part.paid += line.signed();
                }
                (AdjustmentKind::Shipping, _) | (_, Some(Target::Shipping)) => shipping += line.signed(),
                (AdjustmentKind::Tax, _) => tax += line.amount,
                (AdjustmentKind::Discount, _) => discount += line.amount,
            }
        }
        for (at, _, target) in lines().filter(|(_, line, _)| line.kind == AdjustmentKind::Discount) {
            match target {
                Some(Target::Shipping) if shipping < 0 => {
                    return Err((at, "the discounts on shipping are more than the shipping".to_owned()));
                }
                Some(Target::Sku(sku)) if skus[sku.as_str()].paid < 0 => {
                    return Err((at, format!("the discounts on {sku} are more than its lines")));
                }
                _ => {}
            }
        }
        let (price, own) = skus.values().fold((0, 0), |(price, own), part| (price + part.price, own + part.paid));
        let is_for_shipping = discount > own + tax || (discount > own.min(price) && discount == shipping);
        let on_shipping = if is_for_shipping { discount.min(shipping) } else { 0 };
        let goods = Part { price, paid: own + tax - (discount - on_shipping) };
        if targets.iter().any(|target| matches!(target, Target::Sku(_))) {
            spread(&mut skus, goods, own);
        } else {
            skus.clear();
        }
        Ok(Self { shipping: shipping - on_shipping, goods, skus })
    }

    /// What was paid for these units, in minor units.
    fn paid_for(&self, back: &[Back<'_>]) -> i64 {
        if self.skus.is_empty() {
            return self.goods.paid_for(back.iter().map(|back| back.price).sum(), back.iter().all(|back| back.is_all));
        }
        let paid = |back: &Back<'_>| self.skus.get(back.sku).map(|part| part.paid_for(back.price, back.is_all));
        back.iter().filter_map(paid).sum()
    }
}

impl OrderState {
    /// The price of these units and what was paid for them, in minor units.
    pub(crate) fn value_of(
        &self,
        items: &[Leg],
        kind: ReturnKind,
        with_shipping: bool,
    ) -> Result<(i64, i64), Rejection> {
        let before = self.value_given_back(&[], kind, false)?;
        let after = self.value_given_back(items, kind, with_shipping)?;
        Ok((after.0 - before.0, after.1 - before.1))
    }

    /// The same for all returned and cancelled units, with `more` of this kind. Returned units count from the first line
    /// on, and cancelled ones from the last line back, so that no unit is refunded twice.
    fn value_given_back(&self, more: &[Leg], kind: ReturnKind, with_shipping: bool) -> Result<(i64, i64), Rejection> {
        let details = self.details.as_ref().ok_or(Rejection::NotFound)?;
        let shares = Shares::of(&details.items, &details.adjustments, self.targets());
        let shares = shares.map_err(|(_, detail)| Rejection::Invalid { detail })?;
        let mut lines: BTreeMap<&str, Vec<&Item>> = BTreeMap::new();
        details.items.iter().for_each(|item| lines.entry(&item.sku).or_default().push(item));
        let mut counts = self.counts();
        self.lines(more).iter().for_each(|line| counts[usize::from(line.leg)].give_back(kind, line.quantity));
        let back = self.reservations.iter().zip(counts).map(|(leg, count)| {
            let lines = lines.get(leg.sku.as_str()).map_or(&[][..], Vec::as_slice);
            let price = amounts::price(lines, 0, count.returned)
                + amounts::price(lines, leg.quantity - count.cancelled, count.cancelled);
            Back { sku: &leg.sku, price, is_all: count.returned + count.cancelled == leg.quantity }
        });
        let back: Vec<_> = back.collect();
        let paid = shares.paid_for(&back);
        let shipping = if with_shipping { shares.shipping } else { 0 };
        Ok((back.iter().map(|back| back.price).sum(), paid - paid % details.refund_step() + shipping))
    }

    pub(super) fn has_only_free_units(&self) -> bool {
        let left = self.reservations.iter().zip(self.left_to_fulfill());
        let left: Vec<_> = left.map(|(leg, quantity)| Leg { sku: leg.sku.clone(), quantity }).collect();
        self.value_of(&left, ReturnKind::Cancellation, false).is_ok_and(|(_, value)| value == 0)
    }

    /// The minor units that the shop has beyond the value of all that the customer keeps. It can be negative.
    pub(crate) fn surplus(&self) -> Result<i64, Rejection> {
        let (_, value) = self.value_given_back(&[], ReturnKind::Return, self.shipping_refund.is_some())?;
        Ok(value - self.books().withheld - self.shipping.refunds() - self.charged_back())
    }

    /// True if staff have refunded exactly this value at the gateway, and no earlier return or cancellation explains that.
    pub(crate) fn has_outside_refund_of(&self, value: i64) -> Result<bool, Rejection> {
        let returns = &self.shipping.returns;
        let outside: Vec<_> = returns.iter().filter(|back| back.is_outside()).map(|back| back.amount).collect();
        if outside.is_empty() {
            return Ok(false);
        }
        let (_, given_back) = self.value_given_back(&[], ReturnKind::Return, self.shipping_refund.is_some())?;
        let own: i64 = returns.iter().filter(|back| back.kind != ReturnKind::Refund).map(|back| back.amount).sum();
        let unexplained = outside.iter().sum::<i64>() - (given_back - own).max(0);
        Ok(unexplained == value || unexplained > value && outside.contains(&value))
    }
}

impl Details {
    /// The step of the order's refunds, in minor units. Cards move some currencies only in larger steps. If all amounts of
    /// the order keep to such a step, its refunds do too: a gateway could not make them otherwise.
    fn refund_step(&self) -> i64 {
        let currency = self.total.currency();
        let step = match (currency.code(), currency.exponent()) {
            ("MGA", _) => 100,
            (_, 3) => 10,
            _ => 1,
        };
        let prices = self.items.iter().map(|item| item.unit_price);
        let mut amounts = prices.chain(self.adjustments.iter().map(|line| line.amount));
        if amounts.all(|amount| amount % step == 0) { step } else { 1 }
    }
}

impl Part {
    /// Goods without a price can have tax. It comes back with their last unit.
    fn paid_for(self, price: i64, is_all: bool) -> i64 {
        if is_all { self.paid } else { share(self.paid, price, self.price) }
    }
}

/// Spreads the tax and discounts of the whole order over the SKUs, by price. If that would leave a SKU with less than
/// nothing, as beside a gift, it spreads them by what each SKU costs with its own adjustments. `own` is the sum of those.
fn spread(skus: &mut BTreeMap<&str, Part>, goods: Part, own: i64) {
    let by_price = divide(goods.paid - own, skus.values().map(|part| part.price));
    let fits = skus.values().zip(&by_price).all(|(part, share)| part.paid + share >= 0);
    if fits {
        skus.values_mut().zip(by_price).for_each(|(part, share)| part.paid += share);
    } else {
        let by_cost = divide(goods.paid, skus.values().map(|part| part.paid));
        skus.values_mut().zip(by_cost).for_each(|(part, paid)| part.paid = paid);
    }
}

/// Divides an amount by weights, without a remainder. If no weight is above 0, the last one takes all.
fn divide(amount: i64, weights: impl Iterator<Item = i64> + Clone) -> Vec<i64> {
    let (whole, mut weighed, mut given) = (weights.clone().sum(), 0, 0);
    let next = |weight| {
        weighed += weight;
        let before = std::mem::replace(&mut given, share(amount, weighed, whole));
        given - before
    };
    let mut shares: Vec<_> = weights.map(next).collect();
    if let Some(last) = shares.last_mut() {
        *last += amount - given;
    }
    shares
}

/// `amount` × `part` / `whole`, rounded towards 0. `part` is at most `whole`.
fn share(amount: i64, part: i64, whole: i64) -> i64 {
    (i128::from(amount) * i128::from(part) / i128::from(whole.max(1))) as i64
}
