//! The total of an order, and the amounts of its refunds.
//!
//! ```text
//! total = goods + shipping + tax − discounts
//! ```
//!
//! Goods that come back are refunded with their share of the tax and the discounts, but without the shipping. All goods
//! together then refund exactly `total − shipping`, however many returns there are.

use super::{Details, Item};
use crate::{fields::Checks, money::AMOUNT_MAX};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub const ADJUSTMENTS_MAX: usize = 20;
const NAME_CHARS_MAX: usize = 100;

/// A line of the total that is not an item.
// The amount is signed so that a negative one is reported as an error of its field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"type": "shipping", "name": "Express", "amount": 490}))]
pub struct Adjustment {
    #[serde(rename = "type")]
    #[schema(inline)]
    pub kind: AdjustmentKind,
    /// As the customer sees it, for example `VAT 19 %`.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 100, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub name: Option<String>,
    /// Minor units of the order's currency. A discount is subtracted from the total.
    #[schema(minimum = 0, maximum = 999_999_999_999_999_u64)]
    pub amount: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AdjustmentKind {
    Shipping,
    Tax,
    Discount,
}

/// The price of all items, in minor units; `None` if it is out of range.
pub fn goods(items: &[Item]) -> Option<i64> {
    let add = |sum: i64, item: &Item| {
        let line = item.unit_price.checked_mul(i64::from(item.quantity))?;
        sum.checked_add(line).filter(|sum| *sum <= AMOUNT_MAX)
    };
    items.iter().try_fold(0, add)
}

/// The total in minor units.
pub(super) fn total(items: &[Item], adjustments: &[Adjustment]) -> Result<i64, String> {
    let goods = goods(items).ok_or_else(|| format!("the total must be at most {AMOUNT_MAX} minor units"))?;
    // At most 21 amounts of at most AMOUNT_MAX: far from 2^63.
    let total = goods + adjustments.iter().map(Adjustment::signed).sum::<i64>();
    match total {
        0..=AMOUNT_MAX => Ok(total),
        ..0 => Err("the discounts are more than the rest of the order".to_owned()),
        _ => Err(format!("the total must be at most {AMOUNT_MAX} minor units")),
    }
}

pub(super) fn check(adjustments: &[Adjustment], checks: &mut Checks) {
    if adjustments.len() > ADJUSTMENTS_MAX {
        checks.wrong("adjustments", format!("must have at most {ADJUSTMENTS_MAX} lines, has {}", adjustments.len()));
    }
    for (at, line) in adjustments.iter().take(ADJUSTMENTS_MAX).enumerate() {
        checks.range(format!("adjustments[{at}].amount"), line.amount, 0, AMOUNT_MAX);
        if let Some(name) = &line.name {
            checks.text(format!("adjustments[{at}].name"), name, NAME_CHARS_MAX);
        }
    }
}

impl Adjustment {
    fn signed(&self) -> i64 {
        if self.kind == AdjustmentKind::Discount { -self.amount } else { self.amount }
    }
}

impl Details {
    /// The refund for goods at this price, if goods at the price of `before` were refunded earlier.
    pub(super) fn refund_for(&self, before: i64, price: i64) -> i64 {
        let shipping = self.adjustments.iter().filter(|line| line.kind == AdjustmentKind::Shipping);
        let total = self.total.amount();
        let refundable = (total - shipping.map(|line| line.amount).sum::<i64>()).clamp(0, total);
        let goods = goods(&self.items).unwrap_or(0).max(1);
        let share = |price: i64| i128::from(price) * i128::from(refundable) / i128::from(goods);
        // Both shares are at most the total.
        (share(before + price) - share(before)) as i64
    }

    /// The price of `quantity` units of a SKU after the first `before` units, in minor units. If a SKU is on several lines
    /// at different prices, units count from the first line on.
    pub(super) fn price(&self, sku: &str, before: u32, quantity: u32) -> i64 {
        let (mut skip, mut left, mut sum) = (before, quantity, 0);
        for item in self.items.iter().filter(|item| item.sku == sku) {
            let skipped = skip.min(item.quantity);
            let taken = left.min(item.quantity - skipped);
            skip -= skipped;
            left -= taken;
            sum += item.unit_price * i64::from(taken);
        }
        sum
    }
}
