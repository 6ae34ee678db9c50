//! Requests for programs that build them in Rust. They have the fields of format 2, and are checked like the bodies of
//! the routes ([`super::OrderForm`], [`super::CancelForm`], [`super::ReturnForm`]), which have more.

use super::{
    Address, Adjustment, AdjustmentForm, CancelForm, Command, ItemForm, NewOrder, OrderForm, ParcelLine, ReturnForm,
};
use crate::fields::FieldError;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// An [`OrderForm`] without [`super::Extras`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlaceOrder {
    pub customer_id: String,
    pub items: Vec<PlaceItem>,
    #[serde(default)]
    pub adjustments: Vec<Adjustment>,
    pub currency: String,
    #[serde(default)]
    pub payment_method: String,
    #[serde(default)]
    pub backorder: bool,
    #[serde(default)]
    pub email: Option<String>,
    #[serde(default)]
    pub shipping_address: Option<Address>,
    #[serde(default)]
    pub billing_address: Option<Address>,
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlaceItem {
    pub sku: String,
    pub quantity: i64,
    /// Minor units of the order's currency.
    pub unit_price: i64,
}

/// A [`CancelForm`] for all that is not shipped.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CancelOrder {
    #[serde(default)]
    pub reason: Option<String>,
}

/// A [`ReturnForm`] that restocks its items, and refunds no shipping.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReturnOrder {
    #[serde(default)]
    pub items: Option<Vec<ParcelLine>>,
    #[serde(default)]
    pub reason: Option<String>,
}

impl PlaceOrder {
    /// Reports all wrong fields at once.
    pub fn validate(self) -> Result<NewOrder, Vec<FieldError>> {
        let item = |PlaceItem { sku, quantity, unit_price }| ItemForm { sku, name: None, quantity, unit_price };
        let line = |Adjustment { kind, name, amount }| AdjustmentForm { kind, name, amount, sku: None, on: None };
        let form = OrderForm {
            customer_id: self.customer_id,
            items: self.items.into_iter().map(item).collect(),
            adjustments: self.adjustments.into_iter().map(line).collect(),
            currency: self.currency,
            payment_method: self.payment_method,
            backorder: self.backorder,
            email: self.email,
            shipping_address: self.shipping_address,
            billing_address: self.billing_address,
            metadata: self.metadata,
            gateway_customer: None,
            return_url: None,
        };
        form.check().map(|(order, _)| order)
    }
}

impl CancelOrder {
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        CancelForm { items: None, reason: self.reason }.validate()
    }
}

impl ReturnOrder {
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        ReturnForm { items: self.items, reason: self.reason, restock: None, refund_shipping: None }.validate()
    }
}
