//! The bodies of `POST /v1/orders` and of the changes to an order, and the validated order.

use super::{
    Address, Adjustment, AdjustmentForm, Command, Contact, Details, Extras, Target, Update, amounts, number,
    shares::Shares,
};
use crate::{
    Currency, Money,
    fields::{Checks, FieldError, PAYMENT_METHOD_CHARS_MAX},
    money::AMOUNT_MAX,
    openapi::metadata_changes,
    payment::{Amount, Payer},
    stock::batch::CHAIN_LEGS_MAX,
};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Maximum number of lines in the `items` of a request.
pub const LINES_MAX: usize = 1_500;
/// Maximum size of the texts in the lines of a large order. Each decision about the order must fit into one log entry.
const LINE_BYTES_MAX: usize = 272 << 10;
/// The stored size of an adjustment without its texts, at most.
const ADJUSTMENT_BYTES: usize = 32;
/// The most adjustments that earlier releases took.
const EARLIER_ADJUSTMENTS_MAX: usize = 220;
/// Maximum number of units on one line.
pub const QUANTITY_MAX: i64 = 1_000_000;
pub(super) const REASON_CHARS_MAX: usize = 500;
const NAME_CHARS_MAX: usize = 255;
/// The longest customer id, in characters.
pub const CUSTOMER_ID_CHARS_MAX: usize = 128;
/// Time in which a customer must confirm the payment, if the gateway requires that, in milliseconds.
pub const RESERVATION_TTL_MS: u64 = 15 * 60 * 1000;

/// Body of `POST /v1/orders`, without `confirmation_token`. Give such a token as `payment_method`.
// Numbers are signed so that a negative one is reported as an error of its field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OrderForm {
    /// Your own id for the customer.
    pub customer_id: String,
    /// The lines of the order. A SKU may be on several of them.
    pub items: Vec<ItemForm>,
    /// Shipping, tax and discounts: at most 20, and 3,000 more with a `sku`.
    #[serde(default)]
    pub adjustments: Vec<AdjustmentForm>,
    /// The currency of all amounts in the order.
    pub currency: String,
    /// Required unless the total is 0. The sandbox gateway knows `pm_card_ok`, `pm_card_declined`,
    /// `pm_card_timeout`, `pm_card_slow`, `pm_card_flaky`, `pm_card_3ds`.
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
    /// At most 20 members, and 16 KiB of keys and values.
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
    /// The gateway's id of the customer who has saved `payment_method`.
    #[serde(default)]
    pub gateway_customer: Option<String>,
    /// The page to which the bank sends the customer after 3-D Secure.
    #[serde(default)]
    pub return_url: Option<String>,
}

/// A line of an order: units of one SKU at one price.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = OrderItem)]
pub struct ItemForm {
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
    #[schema(minimum = 0, maximum = 999_999_999_999_999_u64, example = 1999)]
    pub unit_price: i64,
}

/// Body of `PATCH /v1/orders/{id}`. Fields that are absent stay, and `null` removes one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"email": "ada@example.com", "metadata": {"gift": "yes"}}))]
pub struct UpdateOrder {
    /// The customer's new e-mail address; `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<String>, max_length = 254, pattern = r"^([^@\u0000-\u0020\u007f-\u00a0]+@[^@\u0000-\u0020\u007f-\u00a0]+)?$")]
    pub email: Option<Option<String>>,
    /// Replaces the whole shipping address; `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<Address>)]
    pub shipping_address: Option<Option<Address>>,
    /// Replaces the whole billing address; `null` removes it.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<Address>)]
    pub billing_address: Option<Option<Address>>,
    /// Members to add or replace; `null` removes one. The limits are those of a new order.
    #[serde(default)]
    #[schema(schema_with = metadata_changes)]
    pub metadata: BTreeMap<String, Option<String>>,
}

/// Distinguishes a `null` from an absent field.
fn given<'de, T: Deserialize<'de>, D: Deserializer<'de>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

/// Body of `POST /v1/orders/{id}/refunds`; it may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"amount": {"amount": 500, "currency": "USD"}, "reason": "late"}))]
pub struct RefundOrder {
    /// If absent, everything that was paid and is not refunded yet.
    #[serde(default)]
    pub amount: Option<Amount>,
    /// The reason for the refund, as free text.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub reason: Option<String>,
}

/// A checked order, ready to be placed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewOrder {
    /// The client's own id for the customer.
    pub customer_id: String,
    /// The lines as ordered. A SKU may be on several of them.
    pub items: Vec<Item>,
    /// Shipping, tax and discounts.
    pub adjustments: Vec<Adjustment>,
    /// The currency of all amounts in the order.
    pub currency: Currency,
    /// The gateway's id of the payment method. May be empty if the total is 0.
    pub payment_method: String,
    /// True if the order may wait for stock.
    pub backorder: bool,
    /// The customer's e-mail address and postal addresses.
    pub contact: Contact,
    /// The client's own keys and values.
    pub metadata: BTreeMap<String, String>,
    /// [`RESERVATION_TTL_MS`] unless changed.
    pub reservation_ttl_ms: u64,
}

/// A checked line of an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// The id of the stock item.
    pub sku: String,
    /// Number of units, from 1 to `QUANTITY_MAX`.
    pub quantity: u32,
    /// Minor units of the order's currency.
    pub unit_price: i64,
}

impl OrderForm {
    /// Reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let (order, extras) = self.check(Checks::default(), false)?;
        Ok(order.command(extras))
    }

    /// `checks` has the errors that the caller has found already.
    pub(crate) fn check(
        mut self,
        mut checks: Checks,
        is_external: bool,
    ) -> Result<(NewOrder, Extras), Vec<FieldError>> {
        checks.text("customer_id", &self.customer_id, CUSTOMER_ID_CHARS_MAX);
        self.currency.make_ascii_uppercase();
        let currency = self.currency.trim().parse::<Currency>();
        if let Err(unknown) = &currency {
            checks.wrong("currency", unknown.to_string());
        }
        let (items, names) = check_items(&mut checks, self.items);
        let (adjustments, targets) = amounts::check(self.adjustments, &mut checks);
        let is_free = check_total(&mut checks, &items, &adjustments, &targets) == Some(0);
        if !(is_free || is_external) || !self.payment_method.is_empty() {
            checks.text("payment_method", &self.payment_method, PAYMENT_METHOD_CHARS_MAX);
        }
        let Self { email, shipping_address, billing_address, gateway_customer, return_url, .. } = self;
        let contact = Contact { email, shipping_address, billing_address }.checked(&mut checks);
        let payer = Payer { gateway_customer, return_url }.check(&mut checks);
        checks.metadata(&self.metadata);
        let Ok(currency) = currency else {
            return checks.finish(()).and(Err(Vec::new()));
        };
        let order = NewOrder {
            customer_id: self.customer_id,
            items,
            adjustments,
            currency,
            payment_method: self.payment_method,
            backorder: self.backorder,
            contact,
            metadata: self.metadata,
            reservation_ttl_ms: RESERVATION_TTL_MS,
        };
        let extras = Extras { names, targets, payer };
        if order.is_large() {
            check_size(&mut checks, &order, &extras);
        }
        checks.finish((order, extras))
    }
}

impl UpdateOrder {
    /// Builds the command, or reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let Self { email, shipping_address, billing_address, metadata } = self;
        let mut checks = Checks::default();
        let set = metadata.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
        checks.metadata(&set.collect());
        let given = (email.is_some(), shipping_address.is_some(), billing_address.is_some());
        let contact = Contact {
            email: email.flatten(),
            shipping_address: shipping_address.flatten(),
            billing_address: billing_address.flatten(),
        };
        let contact = contact.checked(&mut checks);
        let update = Update {
            email: given.0.then_some(contact.email),
            shipping_address: given.1.then_some(contact.shipping_address),
            billing_address: given.2.then_some(contact.billing_address),
            metadata,
        };
        checks.finish(Command::Update(Box::new(update)))
    }
}

impl RefundOrder {
    /// Builds the command, or reports all wrong fields at once.
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let amount = self.amount.and_then(|amount| amount.check(&mut checks));
        let reason = self.reason.inspect(|reason| checks.text("reason", reason, REASON_CHARS_MAX));
        checks.finish(Command::Refund { amount, reason })
    }
}

impl NewOrder {
    pub(super) fn command(self, extras: Extras) -> Command {
        if extras.is_empty() {
            Command::Place(Box::new(self))
        } else {
            Command::PlaceWith(Box::new(self), Box::new(extras))
        }
    }

    /// True if nodes before format 5 refuse an order of this size.
    pub(super) fn is_large(&self) -> bool {
        self.items.len() > CHAIN_LEGS_MAX || self.adjustments.len() > EARLIER_ADJUSTMENTS_MAX
    }

    /// The order's details if it is placed now. Repeats the checks that the entity relies on, because a
    /// command may not come from [`OrderForm::validate`].
    pub(super) fn into_details(self, targets: &[Target], id: &str, now_ms: u64) -> Result<Details, String> {
        if self.items.is_empty() || self.items.len() > LINES_MAX {
            return Err(format!("an order has 1 to {LINES_MAX} lines"));
        }
        let sound = |item: &Item| item.quantity > 0 && i64::from(item.quantity) <= QUANTITY_MAX;
        if !self.items.iter().all(|item| sound(item) && item.unit_price >= 0) {
            return Err("a quantity or price is out of range".to_owned());
        }
        amounts::check_count(self.adjustments.len(), targets).map_err(|detail| format!("adjustments {detail}"))?;
        if self.adjustments.iter().any(|line| !(0..=AMOUNT_MAX).contains(&line.amount)) {
            return Err("an adjustment is out of range".to_owned());
        }
        let total = amounts::total(&self.items, &self.adjustments)?;
        if !targets.is_empty() {
            Shares::of(&self.items, &self.adjustments, targets).map_err(|(_, detail)| detail)?;
        }
        let total = Money::new(total, self.currency).map_err(|e| e.to_string())?;
        Ok(Details {
            number: number(id),
            customer_id: self.customer_id,
            items: self.items,
            adjustments: self.adjustments,
            total,
            payment_method: self.payment_method,
            backorder: self.backorder,
            contact: self.contact,
            metadata: self.metadata,
            created_at_ms: now_ms,
            reserved_until_ms: now_ms.saturating_add(self.reservation_ttl_ms),
        })
    }
}

/// The total in minor units; `None` if it is out of range.
fn check_total(checks: &mut Checks, items: &[Item], adjustments: &[Adjustment], targets: &[Target]) -> Option<i64> {
    let total = amounts::total(items, adjustments);
    match &total {
        Err(wrong) => checks.wrong(if amounts::goods(items).is_none() { "items" } else { "adjustments" }, wrong),
        Ok(_) if adjustments.is_empty() => {}
        Ok(_) => {
            if let Err((at, detail)) = Shares::of(items, adjustments, targets) {
                let member = if targets[at] == Target::Shipping { "on" } else { "sku" };
                checks.wrong(format!("adjustments[{at}].{member}"), detail);
            }
        }
    }
    total.ok()
}

/// The state has each SKU twice: in its line and in its reservation.
fn check_size(checks: &mut Checks, order: &NewOrder, extras: &Extras) {
    let names = extras.names.iter().chain(order.adjustments.iter().map(|line| &line.name)).flatten().map(String::len);
    let skus = order.items.iter().map(|item| 2 * item.sku.len());
    let adjustments = extras.targets.iter().map(|target| match target {
        Target::Sku(sku) => ADJUSTMENT_BYTES + sku.len(),
        Target::Order | Target::Shipping => ADJUSTMENT_BYTES,
    });
    let bytes: usize = names.chain(skus).chain(adjustments).sum();
    if bytes > LINE_BYTES_MAX {
        let fix = "shorten the names, or split the order";
        checks.wrong("items", format!("the lines need {bytes} bytes, and may have {LINE_BYTES_MAX}; {fix}"));
    }
}

/// The index of an item and one of its fields. It becomes a text only for an error.
struct ItemField(usize, &'static str);

impl From<ItemField> for String {
    fn from(ItemField(at, field): ItemField) -> Self {
        format!("items[{at}].{field}")
    }
}

/// The items and their names.
fn check_items(checks: &mut Checks, items: Vec<ItemForm>) -> (Vec<Item>, Vec<Option<String>>) {
    if items.is_empty() || items.len() > LINES_MAX {
        checks.wrong("items", format!("must have 1 to {LINES_MAX} lines, has {}", items.len()));
    }
    let item = |(at, item): (usize, ItemForm)| {
        let sku = checks.sku(ItemField(at, "sku"), &item.sku);
        let quantity = checks.range(ItemField(at, "quantity"), item.quantity, 1, QUANTITY_MAX);
        let unit_price = checks.range(ItemField(at, "unit_price"), item.unit_price, 0, AMOUNT_MAX);
        let name = item.name.and_then(|name| checks.optional_text(ItemField(at, "name"), Some(name), NAME_CHARS_MAX));
        (Item { sku, quantity: quantity as u32, unit_price }, name)
    };
    // Report errors for at most `LINES_MAX` lines, even if the body has far more.
    let count = items.len().min(LINES_MAX);
    let mut checked = (Vec::with_capacity(count), Vec::with_capacity(count));
    checked.extend(items.into_iter().take(count).enumerate().map(item));
    checked
}
