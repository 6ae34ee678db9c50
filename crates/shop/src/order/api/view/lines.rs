//! The items and adjustments of an order as the API shows them. Their schemas are those of the request's body.

use crate::order::model::{AdjustmentKind, Details, On, OrderState, Target};
use serde::Serialize;

/// A line of an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ItemView {
    /// The id of the stock item.
    pub sku: String,
    /// The product's name, as the customer saw it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Number of units.
    pub quantity: u32,
    /// Minor units of the order's currency.
    pub unit_price: i64,
    /// `false` if the SKU needs no stock. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stocked: Option<bool>,
}

/// A line of the total that is not an item.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AdjustmentView {
    /// Shipping and tax add to the total; a discount reduces it.
    #[serde(rename = "type")]
    pub kind: AdjustmentKind,
    /// The label that the customer sees.
    pub name: Option<String>,
    /// Minor units of the order's currency.
    pub amount: i64,
    /// The SKU whose lines it belongs to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sku: Option<String>,
    /// The other part of the order that it belongs to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on: Option<On>,
    /// `true` for a tax that the prices contain. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub included: Option<bool>,
}

pub(super) fn items(state: &OrderState, details: &Details) -> Vec<ItemView> {
    let names = state.extras.as_ref().map_or(&[][..], |extras| &extras.names);
    let views = details.items.iter().enumerate().map(|(at, item)| ItemView {
        sku: item.sku.clone(),
        name: names.get(at).cloned().flatten(),
        quantity: item.quantity,
        unit_price: item.unit_price,
        stocked: None,
    });
    let mut views: Vec<_> = views.collect();
    for at in &state.books().terms.unstocked {
        if let Some(item) = views.get_mut(*at) {
            item.stocked = Some(false);
        }
    }
    views
}

pub(super) fn adjustments(state: &OrderState, details: &Details) -> Vec<AdjustmentView> {
    let views = details.adjustments.iter().enumerate().map(|(at, line)| {
        let (sku, on) = match state.targets().get(at) {
            Some(Target::Sku(sku)) => (Some(sku.clone()), None),
            Some(Target::Shipping) => (None, Some(On::Shipping)),
            Some(Target::Order) | None => (None, None),
        };
        AdjustmentView { kind: line.kind, name: line.name.clone(), amount: line.amount, sku, on, included: None }
    });
    let mut views: Vec<_> = views.collect();
    for (at, amount) in &state.books().terms.included {
        if let Some(tax) = views.get_mut(*at) {
            tax.amount = *amount;
            tax.included = Some(true);
        }
    }
    views
}
