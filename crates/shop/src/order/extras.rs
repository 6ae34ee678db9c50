//! The optional parts of an order that [`super::Details`] has no place for. Its bytes are those of format 2.

use crate::payment::Payer;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The product names, adjustment targets and payer of an order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extras {
    /// The product name of each line of the items. Lines beyond its end have none.
    pub names: Vec<Option<String>>,
    /// What each adjustment belongs to. Adjustments beyond its end belong to the whole order.
    pub targets: Vec<Target>,
    /// The customer's data for the gateway, sent with the charge.
    pub payer: Payer,
}

/// The part of an order that a tax or a discount belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// The whole order.
    Order,
    /// The lines of this SKU.
    Sku(String),
    /// The shipping charges.
    Shipping,
}

impl Extras {
    /// True if the order has none of these parts.
    pub fn is_empty(&self) -> bool {
        let is_spread = |target: &Target| *target == Target::Order;
        self.names.iter().all(Option::is_none) && self.targets.iter().all(is_spread) && self.payer.is_empty()
    }

    /// Adds the extras to JSON that shows the order's `items` and `adjustments`.
    pub(super) fn add_to(&self, order: &mut Value) {
        let mut set = |place: String, name: &str, text: &str| {
            if let Some(Value::Object(members)) = order.pointer_mut(&place) {
                members.insert(name.to_owned(), text.into());
            }
        };
        for (at, name) in self.names.iter().enumerate() {
            name.iter().for_each(|name| set(format!("/items/{at}"), "name", name));
        }
        for (at, target) in self.targets.iter().enumerate() {
            match target {
                Target::Order => {}
                Target::Sku(sku) => set(format!("/adjustments/{at}"), "sku", sku),
                Target::Shipping => set(format!("/adjustments/{at}"), "on", "shipping"),
            }
        }
    }
}
