//! The total of an order. [`super::shares`] divides it for refunds.
//!
//! ```text
//! total = goods + shipping + tax − discounts
//! ```

use super::{Item, LINES_MAX, Target};
use crate::money::AMOUNT_MAX;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Maximum number of adjustments without a SKU.
pub const ADJUSTMENTS_MAX: usize = 20;
/// Maximum number of adjustments with a SKU: a tax and a discount for each line.
pub(crate) const SKU_ADJUSTMENTS_MAX: usize = 2 * LINES_MAX;

/// A line of the total that is not an item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adjustment {
    /// Shipping and tax add to the total; a discount reduces it.
    #[serde(rename = "type")]
    pub kind: AdjustmentKind,
    /// The label that the customer sees, for example `VAT 19 %`.
    #[serde(default)]
    pub name: Option<String>,
    /// Minor units of the order's currency. A discount is subtracted from the total.
    pub amount: i64,
}

/// The part of an order, other than an item, that a tax or discount belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum On {
    /// The shipping charges.
    Shipping,
}

/// The type of an adjustment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AdjustmentKind {
    /// A shipping charge, added to the total.
    Shipping,
    /// A tax, added to the total.
    Tax,
    /// A discount, subtracted from the total.
    Discount,
}

impl Adjustment {
    pub(super) fn signed(&self) -> i64 {
        if self.kind == AdjustmentKind::Discount { -self.amount } else { self.amount }
    }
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
pub(crate) fn total(items: &[Item], adjustments: &[Adjustment]) -> Result<i64, String> {
    let goods = goods(items).ok_or_else(|| format!("the total must be at most {AMOUNT_MAX} minor units"))?;
    // At most 3,020 amounts of at most AMOUNT_MAX: a third of 2^63.
    let total = goods + adjustments.iter().map(Adjustment::signed).sum::<i64>();
    match total {
        0..=AMOUNT_MAX => Ok(total),
        ..0 => Err("the discounts are more than the rest of the order".to_owned()),
        _ => Err(format!("the total must be at most {AMOUNT_MAX} minor units")),
    }
}

/// Checks the number of adjustments.
pub(crate) fn check_count(count: usize, targets: &[Target]) -> Result<(), String> {
    let of_skus = targets.iter().take(count).filter(|target| matches!(target, Target::Sku(_))).count();
    match (count - of_skus, of_skus) {
        (..=ADJUSTMENTS_MAX, ..=SKU_ADJUSTMENTS_MAX) => Ok(()),
        _ => Err(format!(
            "must have at most {ADJUSTMENTS_MAX} lines and {SKU_ADJUSTMENTS_MAX} more with a `sku`, has {count}"
        )),
    }
}

/// The price of `quantity` units after the first `before` units, in minor units. `lines` are those of one SKU.
pub(super) fn price(lines: &[&Item], before: u32, quantity: u32) -> i64 {
    let (mut skip, mut left, mut sum) = (before, quantity, 0);
    for item in lines {
        let skipped = skip.min(item.quantity);
        let taken = left.min(item.quantity - skipped);
        skip -= skipped;
        left -= taken;
        sum += item.unit_price * i64::from(taken);
    }
    sum
}
