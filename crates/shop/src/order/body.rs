//! The body of `POST /v1/orders`. Programs build [`OrderForm`], so that type cannot gain the route's newer fields.

use super::{
    Address, AdjustmentForm, AdjustmentKind, Command, ItemForm, LINES_MAX, NewOrder, On, OrderForm, amounts,
    terms::Terms,
};
use crate::{
    Currency,
    fields::{Checks, FieldError},
    money::AMOUNT_MAX,
    openapi::metadata,
    payment::{is_confirmation_token, payment_source},
    reservation::ID_BYTES_MAX,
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
    #[schema(min_items = 1, max_items = 1500)]
    items: Vec<ItemBody>,
    /// Shipping, tax and discounts: at most 20, and 3,000 more with a `sku`.
    #[serde(default)]
    #[schema(max_items = 3020)]
    adjustments: Vec<AdjustmentBody>,
    /// The currency of all amounts in the order.
    #[schema(value_type = Currency)]
    currency: String,
    /// Required unless the total is 0, or `confirmation_token` or `payment` is given. The sandbox gateway knows
    /// `pm_card_ok`, `pm_card_declined`, `pm_card_timeout`, `pm_card_slow`, `pm_card_flaky`, `pm_card_3ds`.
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
    /// `external`, in place of `payment_method`: the customer pays by invoice, by transfer or on delivery.
    #[serde(default)]
    #[schema(inline)]
    payment: Option<PaymentKind>,
    /// The id of a held reservation, whose units the order takes over.
    #[serde(default)]
    #[schema(max_length = 64, pattern = "^(res_[0-9A-Za-z_-]*)?$")]
    reservation: Option<String>,
}

/// A way to pay without the gateway.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum PaymentKind {
    External,
}

/// A line of an order: units of one SKU at one price.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = OrderItem)]
pub(crate) struct ItemBody {
    /// The id of the stock item.
    #[schema(min_length = 1, max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$", example = "mug-blue")]
    sku: String,
    /// The product's name, as the customer saw it.
    #[serde(default)]
    #[schema(max_length = 255, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    name: Option<String>,
    /// Number of units.
    #[schema(value_type = u32, minimum = 1, maximum = 1_000_000)]
    quantity: i64,
    /// Minor units of the order's currency.
    #[schema(minimum = 0, maximum = 999_999_999_999_999_u64, example = 1999)]
    unit_price: i64,
    /// `false` for a download, a service or a fee: the SKU needs no stock.
    #[serde(default)]
    stocked: Option<bool>,
}

/// A line of the total that is not an item. A tax or discount without `sku` and `on` belongs to the whole order.
// The amount is signed so that a negative one is reported as an error of its field.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Adjustment, example = json!({"type": "shipping", "name": "Express", "amount": 490}))]
pub(crate) struct AdjustmentBody {
    /// Shipping and tax add to the total; a discount reduces it.
    #[serde(rename = "type")]
    #[schema(inline)]
    kind: AdjustmentKind,
    /// As the customer sees it, for example `VAT 19 %`.
    #[serde(default)]
    #[schema(max_length = 100, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    name: Option<String>,
    /// Minor units of the order's currency. A discount is subtracted from the total.
    #[schema(minimum = 0, maximum = 999_999_999_999_999_u64)]
    amount: i64,
    /// The tax or discount belongs to the lines of this SKU, and is refunded with them.
    #[serde(default)]
    #[schema(max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    sku: Option<String>,
    /// The tax or discount belongs to shipping, and is refunded with it.
    #[serde(default)]
    #[schema(inline)]
    on: Option<On>,
    /// `true` for a tax that the prices already contain. The total does not grow.
    #[serde(default)]
    included: Option<bool>,
}

impl OrderBody {
    /// Reports all wrong fields at once.
    pub fn validate(mut self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let terms = self.take_terms(&mut checks);
        let payment_method = payment_source(&mut checks, self.payment_method, self.confirmation_token);
        if self.backorder && is_confirmation_token(&payment_method) {
            let detail = "expires within hours, so it cannot pay for a backorder; give a saved `payment_method`";
            checks.wrong("confirmation_token", detail);
        }
        if terms.is_external && !payment_method.is_empty() {
            checks.wrong("payment", "must not be given together with `payment_method` or `confirmation_token`");
        }
        let item = |ItemBody { sku, name, quantity, unit_price, .. }| ItemForm { sku, name, quantity, unit_price };
        let adjustment =
            |AdjustmentBody { kind, name, amount, sku, on, .. }| AdjustmentForm { kind, name, amount, sku, on };
        let form = OrderForm {
            customer_id: self.customer_id,
            items: self.items.into_iter().map(item).collect(),
            adjustments: self.adjustments.into_iter().map(adjustment).collect(),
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
        let (order, extras) = form.check(checks, terms.is_external)?;
        if terms == Terms::default() {
            return Ok(order.command(extras));
        }
        check_terms(&order, &terms)?;
        Ok(Command::PlaceOnTerms(Box::new(order), Box::new(extras), Box::new(terms)))
    }

    /// Sets the amounts of included taxes to 0, because the terms have them.
    fn take_terms(&mut self, checks: &mut Checks) -> Terms {
        let reservation = self.reservation.take().and_then(crate::fields::filled);
        if reservation.as_ref().is_some_and(|id| !is_reservation_id(id)) {
            checks.wrong("reservation", "must be the id of a reservation, which begins with `res_`");
        }
        let mut included = Vec::new();
        for (at, line) in self.adjustments.iter_mut().enumerate().take(3 * LINES_MAX) {
            if line.included != Some(true) {
                continue;
            }
            if line.kind != AdjustmentKind::Tax {
                checks.wrong(format!("adjustments[{at}].included"), "only a tax can be included in the prices");
            }
            let amount = std::mem::take(&mut line.amount);
            included.push((at, checks.range(format!("adjustments[{at}].amount"), amount, 0, AMOUNT_MAX)));
        }
        let unstocked = (0..self.items.len()).filter(|at| self.items[*at].stocked == Some(false)).collect();
        Terms {
            is_batched: reservation.is_some(),
            is_external: self.payment.is_some(),
            reservation,
            unstocked,
            included,
        }
    }
}

fn is_reservation_id(id: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    id.starts_with("res_") && id.len() <= ID_BYTES_MAX && id.chars().all(is_plain)
}

/// Checks the terms against the checked lines.
fn check_terms(order: &NewOrder, terms: &Terms) -> Result<(), Vec<FieldError>> {
    let mut checks = Checks::default();
    let mut skus = BTreeMap::new();
    for (at, item) in order.items.iter().enumerate() {
        let is_stocked = terms.unstocked.binary_search(&at).is_err();
        if *skus.entry(&item.sku).or_insert(is_stocked) != is_stocked {
            checks.wrong(format!("items[{at}].stocked"), format!("must be the same on all lines of {}", item.sku));
        }
    }
    let shipping = order.adjustments.iter().filter(|line| line.kind == AdjustmentKind::Shipping);
    let prices = amounts::goods(&order.items).unwrap_or(0) + shipping.map(|line| line.amount).sum::<i64>();
    if terms.included.iter().map(|(_, amount)| amount).sum::<i64>() > prices {
        checks.wrong("adjustments", "the included taxes are more than the prices that contain them");
    }
    checks.finish(())
}
