//! The body of `POST /v1/orders`. Programs build [`OrderForm`], so that type cannot gain the route's newer fields.

use super::{Address, AdjustmentForm, Command, ItemForm, OrderForm};
use crate::{
    Currency,
    fields::{Checks, FieldError},
    openapi::metadata,
    payment::{is_confirmation_token, payment_source},
};
use serde::Deserialize;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Body of `POST /v1/orders`.
// Numbers are signed so that a negative one is reported as an error of its field.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PlaceOrder, example = json!({
    "customer_id": "cus_1", "currency": "USD", "payment_method": "pm_card_ok",
    "items": [{"sku": "mug-blue", "quantity": 2, "unit_price": 1999}]
}))]
pub(crate) struct OrderBody {
    /// Your own id for the customer.
    #[schema(min_length = 1, max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    customer_id: String,
    /// The lines of the order. A SKU may be on several of them.
    #[schema(min_items = 1, max_items = 100)]
    items: Vec<ItemForm>,
    /// Shipping, tax and discounts: at most 20, and 200 more with a `sku`.
    #[serde(default)]
    #[schema(max_items = 220)]
    adjustments: Vec<AdjustmentForm>,
    /// The currency of all amounts in the order.
    #[schema(value_type = Currency)]
    currency: String,
    /// Required unless the total is 0, or `confirmation_token` is given. The sandbox gateway knows `pm_card_ok`,
    /// `pm_card_declined`, `pm_card_timeout`, `pm_card_slow`, `pm_card_flaky`, `pm_card_3ds`.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    payment_method: String,
    /// The `ctoken_…` of Stripe's Payment Element, in place of `payment_method`. It cannot pay for a backorder.
    #[serde(default)]
    #[schema(max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    confirmation_token: Option<String>,
    /// If there is not enough stock, wait for it, within the SKU's `backorder_limit`.
    #[serde(default)]
    #[schema(default = false)]
    backorder: bool,
    /// The customer's e-mail address.
    #[serde(default)]
    #[schema(
        max_length = 254,
        pattern = r"^([^@\u0000-\u0020\u007f-\u00a0]+@[^@\u0000-\u0020\u007f-\u00a0]+)?$",
        example = "ada@example.com"
    )]
    email: Option<String>,
    /// The address to send the items to.
    #[serde(default)]
    shipping_address: Option<Address>,
    /// The address for the invoice.
    #[serde(default)]
    billing_address: Option<Address>,
    /// At most 20 members, and 16 KiB of keys and values.
    #[serde(default)]
    #[schema(schema_with = metadata)]
    metadata: BTreeMap<String, String>,
    /// The gateway's id of the customer who has saved `payment_method`.
    #[serde(default)]
    #[schema(max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    gateway_customer: Option<String>,
    /// The page to which the bank sends the customer after 3-D Secure.
    #[serde(default)]
    #[schema(max_length = 2048)]
    return_url: Option<String>,
}

impl OrderBody {
    /// Reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let payment_method = payment_source(&mut checks, self.payment_method, self.confirmation_token);
        if self.backorder && is_confirmation_token(&payment_method) {
            let detail = "expires within hours, so it cannot pay for a backorder; give a saved `payment_method`";
            checks.wrong("confirmation_token", detail);
        }
        let form = OrderForm {
            customer_id: self.customer_id,
            items: self.items,
            adjustments: self.adjustments,
            currency: self.currency,
            payment_method,
            backorder: self.backorder,
            email: self.email,
            shipping_address: self.shipping_address,
            billing_address: self.billing_address,
            metadata: self.metadata,
            gateway_customer: self.gateway_customer,
            return_url: self.return_url,
        };
        form.command(checks)
    }
}
