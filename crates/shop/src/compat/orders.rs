//! Requests for programs that build them in Rust. They have the fields of format 2, and are checked like the bodies of
//! the routes ([`crate::order::OrderForm`], [`crate::order::CancelForm`], [`crate::order::ReturnForm`]), which have more.

use crate::{
    fields::{Checks, FieldError},
    order::{
        Address, Adjustment, AdjustmentForm, CancelForm, Command, ItemForm, NewOrder, OrderForm, ParcelLine, ReturnForm,
    },
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// An [`OrderForm`] without [`crate::order::Extras`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlaceOrder {
    /// The client's own id for the customer.
    pub customer_id: String,
    /// 1 to 1,500 lines. A SKU may be on several of them.
    pub items: Vec<PlaceItem>,
    /// Shipping, tax and discounts: at most 20.
    #[serde(default)]
    pub adjustments: Vec<Adjustment>,
    /// The ISO 4217 code of the currency of all amounts.
    pub currency: String,
    /// The gateway's id of the payment method. May be empty if the total is 0.
    #[serde(default)]
    pub payment_method: String,
    /// If there is not enough stock, wait for it, within the SKU's `backorder_limit`.
    #[serde(default)]
    pub backorder: bool,
    /// The customer's e-mail address.
    #[serde(default)]
    pub email: Option<String>,
    /// The address to send the items to.
    #[serde(default)]
    pub shipping_address: Option<Address>,
    /// The address for the invoice.
    #[serde(default)]
    pub billing_address: Option<Address>,
    /// The client's own keys and values.
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
}

/// A line of a `PlaceOrder`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlaceItem {
    /// The id of the stock item.
    pub sku: String,
    /// Number of units, from 1 to 1,000,000.
    pub quantity: i64,
    /// Minor units of the order's currency.
    pub unit_price: i64,
}

/// A [`CancelForm`] for all that is not shipped.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CancelOrder {
    /// The reason for the cancellation. If absent, `requested`.
    #[serde(default)]
    pub reason: Option<String>,
}

/// A [`ReturnForm`] that restocks its items, and refunds no shipping.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReturnOrder {
    /// The items that came back. If absent, everything that was shipped and has not come back.
    #[serde(default)]
    pub items: Option<Vec<ParcelLine>>,
    /// Why the items came back, as free text.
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
        form.check(Checks::default(), false).map(|(order, _)| order)
    }
}

impl CancelOrder {
    /// Builds the command, or reports an invalid `reason`.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        CancelForm { items: None, reason: self.reason }.validate()
    }
}

impl ReturnOrder {
    /// Builds the command, or reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        ReturnForm { items: self.items, reason: self.reason, restock: None, refund_shipping: None }.validate()
    }
}
