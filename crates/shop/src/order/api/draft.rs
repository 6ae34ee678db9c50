//! [`OrderDraft`]: a new order before it is checked, from a request's body or from a program.

mod build;
mod check;

use super::{update::given, view::PaymentKind};
use crate::{
    Currency,
    openapi::metadata,
    order::model::{Address, AdjustmentKind, On},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Body of `POST /v1/orders`.
// Numbers are signed so that a negative one is reported as an error of its field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PlaceOrder, example = json!({
    "customer_id": "cus_1", "currency": "USD", "payment_method": "pm_card_ok",
    "items": [{"sku": "mug-blue", "quantity": 2, "unit_price": 1999}]
}))]
#[non_exhaustive]
pub struct OrderDraft {
    /// Your own id for the customer.
    #[schema(min_length = 1, max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub customer_id: String,
    /// The lines of the order. A SKU may be on several of them.
    #[schema(min_items = 1, max_items = 1500)]
    pub items: Vec<ItemDraft>,
    /// Shipping, tax and discounts: at most 20, and 3,000 more with a `sku`.
    #[serde(default)]
    #[schema(max_items = 3020)]
    pub adjustments: Vec<AdjustmentDraft>,
    /// The currency of all amounts in the order.
    #[schema(value_type = Currency)]
    pub currency: String,
    /// Required unless the total is 0, or `confirmation_token` or `payment` is given. The sandbox gateway knows
    /// `pm_card_ok`, `pm_card_declined`, `pm_card_timeout`, `pm_card_slow`, `pm_card_flaky`, `pm_card_3ds`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(min_length = 1, max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub payment_method: String,
    /// The `ctoken_…` of Stripe's Payment Element, in place of `payment_method`. It cannot pay for a backorder.
    #[serde(default)]
    #[schema(max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub confirmation_token: Option<String>,
    /// If there is not enough stock, wait for it, within the SKU's `backorder_limit`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub backorder: bool,
    /// The customer's e-mail address.
    #[serde(default)]
    #[schema(
        max_length = 254,
        pattern = r"^([^@\u0000-\u0020\u007f-\u00a0]+@[^@\u0000-\u0020\u007f-\u00a0]+)?$",
        example = "ada@example.com"
    )]
    pub email: Option<String>,
    /// The address to send the items to.
    #[serde(default)]
    pub shipping_address: Option<Address>,
    /// The address for the invoice.
    #[serde(default)]
    pub billing_address: Option<Address>,
    /// At most 20 members, and 16 KiB of keys and values.
    #[serde(default)]
    #[schema(schema_with = metadata)]
    pub metadata: BTreeMap<String, String>,
    /// The gateway's id of the customer who has saved `payment_method`.
    #[serde(default)]
    #[schema(max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub gateway_customer: Option<String>,
    /// The page to which the bank sends the customer after 3-D Secure.
    #[serde(default)]
    #[schema(max_length = 2048)]
    pub return_url: Option<String>,
    /// `external`, in place of `payment_method`: the customer pays by invoice, by transfer or on delivery.
    #[serde(default)]
    #[schema(inline)]
    pub payment: Option<PaymentKind>,
    /// The id of a held reservation, whose units the order takes over.
    #[serde(default)]
    #[schema(max_length = 64, pattern = "^(res_[0-9A-Za-z_-]*)?$")]
    pub reservation: Option<String>,
}

/// A line of an order: units of one SKU at one price.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = OrderItem)]
#[non_exhaustive]
pub struct ItemDraft {
    /// The id of the stock item.
    #[schema(min_length = 1, max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$", example = "mug-blue")]
    pub sku: String,
    /// The product's name, as the customer saw it.
    #[serde(default)]
    #[schema(max_length = 255, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub name: Option<String>,
    /// Number of units.
    #[schema(value_type = u32, minimum = 1, maximum = 1_000_000)]
    pub quantity: i64,
    /// Minor units of the order's currency.
    // Only a hook can make up for an absent price. `null` is no price.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = i64, required = true, minimum = 0, maximum = 999_999_999_999_999_u64, example = 1999)]
    pub unit_price: Option<i64>,
    /// `false` for a download, a service or a fee: the SKU needs no stock.
    #[serde(default)]
    pub stocked: Option<bool>,
}

/// A line of the total that is not an item. A tax or discount without `sku` and `on` belongs to the whole order.
// The amount is signed so that a negative one is reported as an error of its field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Adjustment, example = json!({"type": "shipping", "name": "Express", "amount": 490}))]
#[non_exhaustive]
pub struct AdjustmentDraft {
    /// Shipping and tax add to the total; a discount reduces it.
    #[serde(rename = "type")]
    #[schema(inline)]
    pub kind: AdjustmentKind,
    /// As the customer sees it, for example `VAT 19 %`.
    #[serde(default)]
    #[schema(max_length = 100, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub name: Option<String>,
    /// Minor units of the order's currency. A discount is subtracted from the total.
    #[schema(minimum = 0, maximum = 999_999_999_999_999_u64)]
    pub amount: i64,
    /// The tax or discount belongs to the lines of this SKU, and is refunded with them.
    #[serde(default)]
    #[schema(max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub sku: Option<String>,
    /// The tax or discount belongs to shipping, and is refunded with it.
    #[serde(default)]
    #[schema(inline)]
    pub on: Option<On>,
    /// `true` for a tax that the prices already contain. The total does not grow.
    #[serde(default)]
    pub included: Option<bool>,
}
