//! `POST /v1/orders`: the route, its body, and the checks of the body.

use super::{
    view::{OrderView, PaymentKind},
    write::{ROUTE, write},
};
use crate::{
    Currency,
    fields::{Checks, FieldError, PAYMENT_METHOD_CHARS_MAX},
    gateway::settings::require_gateway,
    money::AMOUNT_MAX,
    openapi::{CreateHeaders, ProblemResponse, metadata},
    order::{
        model::{
            Address, Adjustment, AdjustmentKind, CUSTOMER_ID_CHARS_MAX, Command, Contact, Extras, Item, LINES_MAX,
            NewOrder, On, QUANTITY_MAX, RESERVATION_TTL_MS, Shares, Target, Terms, amounts,
        },
        saga::Order,
    },
    payment::{Payer, is_confirmation_token, payment_source},
    reservation,
    stored::reserving::without_asks,
};
use axum::{http::StatusCode, response::Response};
use quorate_http::{
    Routes,
    change::{Change, Form},
    identity,
    problem::Problem,
    resource::add_location,
    routes,
};
use serde::Deserialize;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Maximum size of the texts in the lines of a large order. Each decision about the order must fit into one log entry.
const LINE_BYTES_MAX: usize = 272 << 10;
/// The stored size of an adjustment without its texts, at most.
const ADJUSTMENT_BYTES: usize = 32;
/// An order with at most so many lines and adjustments always fits into a log entry.
const SMALL_LINES_MAX: usize = 100;
const SMALL_ADJUSTMENTS_MAX: usize = 220;
const NAME_CHARS_MAX: usize = 255;
const LABEL_CHARS_MAX: usize = 100;

pub(super) fn routes() -> Routes {
    routes![place]
}

/// Place an order.
///
/// Responds once the order is durable on a quorum. With `Prefer: wait=5`, responds once the order has
/// settled, or after 5 s with its current state.
#[utoipa::path(
    post, operation_id = "place_order", path = "/v1/orders", tag = "orders",
    params(CreateHeaders),
    request_body = OrderBody,
    responses(
        (status = 201, description = "The order", body = OrderView, headers(
            ("location" = String, description = "Path of the order"),
            ("etag" = String, description = "Its version"),
            ("idempotent-replayed" = Option<String>, description = "`true` when this is the first answer again"),
            ("preference-applied" = Option<String>, description = "The wait that was applied"),
        )),
        (status = 409, response = ProblemResponse),
    )
)]
async fn place(order: Form<Box<OrderBody>>) -> Result<Response, Problem> {
    let (id, change) = new_order(order)?;
    if names_card(&change.value) {
        require_gateway::<Order>(&change.api.cluster, &id).await?;
    }
    let mut response = write(&id, change, StatusCode::CREATED).await?;
    add_location(&mut response, ROUTE, &id);
    Ok(response)
}

/// The id and the command of a new order.
fn new_order(order: Form<Box<OrderBody>>) -> Result<(String, Change<Command>), Problem> {
    // The key determines the order's id, so a retry reaches the same order through any node.
    let id = identity::derived_id("ord_", ROUTE, order.conditions().required_key()?);
    let change = order.check(|body| body.validate())?;
    let cluster = change.api.cluster.clone();
    Ok((id, change.map(|command| without_asks::place_command(&cluster, command))))
}

fn names_card(command: &Command) -> bool {
    match command {
        Command::Place(order)
        | Command::PlaceWith(order, _)
        | Command::PlaceOnTerms(order, ..)
        | Command::PlaceAllLines(order, ..) => !order.payment_method.is_empty(),
        _ => false,
    }
}

/// Body of `POST /v1/orders`.
// Numbers are signed so that a negative one is reported as an error of its field.
#[derive(Debug, Deserialize, ToSchema)]
#[cfg_attr(test, derive(Clone, serde::Serialize))]
#[serde(deny_unknown_fields)]
#[schema(as = PlaceOrder, example = json!({
    "customer_id": "cus_1", "currency": "USD", "payment_method": "pm_card_ok",
    "items": [{"sku": "mug-blue", "quantity": 2, "unit_price": 1999}]
}))]
pub(crate) struct OrderBody {
    /// Your own id for the customer.
    #[schema(min_length = 1, max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub customer_id: String,
    /// The lines of the order. A SKU may be on several of them.
    #[schema(min_items = 1, max_items = 1500)]
    pub items: Vec<ItemBody>,
    /// Shipping, tax and discounts: at most 20, and 3,000 more with a `sku`.
    #[serde(default)]
    #[schema(max_items = 3020)]
    pub adjustments: Vec<AdjustmentBody>,
    /// The currency of all amounts in the order.
    #[schema(value_type = Currency)]
    pub currency: String,
    /// Required unless the total is 0, or `confirmation_token` or `payment` is given. The sandbox gateway knows
    /// `pm_card_ok`, `pm_card_declined`, `pm_card_timeout`, `pm_card_slow`, `pm_card_flaky`, `pm_card_3ds`.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub payment_method: String,
    /// The `ctoken_…` of Stripe's Payment Element, in place of `payment_method`. It cannot pay for a backorder.
    #[serde(default)]
    #[schema(max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub confirmation_token: Option<String>,
    /// If there is not enough stock, wait for it, within the SKU's `backorder_limit`.
    #[serde(default)]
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
#[derive(Debug, Deserialize, ToSchema)]
#[cfg_attr(test, derive(Clone, serde::Serialize))]
#[serde(deny_unknown_fields)]
#[schema(as = OrderItem)]
pub(crate) struct ItemBody {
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
    /// `false` for a download, a service or a fee: the SKU needs no stock.
    #[serde(default)]
    pub stocked: Option<bool>,
}

/// A line of the total that is not an item. A tax or discount without `sku` and `on` belongs to the whole order.
// The amount is signed so that a negative one is reported as an error of its field.
#[derive(Debug, Deserialize, ToSchema)]
#[cfg_attr(test, derive(Clone, serde::Serialize))]
#[serde(deny_unknown_fields)]
#[schema(as = Adjustment, example = json!({"type": "shipping", "name": "Express", "amount": 490}))]
pub(crate) struct AdjustmentBody {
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

impl OrderBody {
    /// Reports all wrong fields at once.
    pub fn validate(mut self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let terms = self.take_terms(&mut checks);
        self.payment_method = payment_source(&mut checks, self.payment_method, self.confirmation_token.take());
        if self.backorder && is_confirmation_token(&self.payment_method) {
            let detail = "expires within hours, so it cannot pay for a backorder; give a saved `payment_method`";
            checks.wrong("confirmation_token", detail);
        }
        if terms.is_external && !self.payment_method.is_empty() {
            checks.wrong("payment", "must not be given together with `payment_method` or `confirmation_token`");
        }
        let (order, extras) = self.check(checks)?;
        if terms == Terms::default() {
            let order = Box::new(order);
            return Ok(if extras.is_empty() {
                Command::Place(order)
            } else {
                Command::PlaceWith(order, Box::new(extras))
            });
        }
        check_terms(&order, &terms)?;
        Ok(Command::PlaceOnTerms(Box::new(order), Box::new(extras), Box::new(terms)))
    }

    /// `checks` has the errors that the caller has found already.
    pub(crate) fn check(mut self, mut checks: Checks) -> Result<(NewOrder, Extras), Vec<FieldError>> {
        checks.text("customer_id", &self.customer_id, CUSTOMER_ID_CHARS_MAX);
        self.currency.make_ascii_uppercase();
        let currency = self.currency.trim().parse::<Currency>();
        if let Err(unknown) = &currency {
            checks.wrong("currency", unknown.to_string());
        }
        let (items, names) = check_items(&mut checks, self.items);
        let (adjustments, targets) = check_adjustments(self.adjustments, &mut checks);
        let is_free = check_total(&mut checks, &items, &adjustments, &targets) == Some(0);
        if !(is_free || self.payment.is_some()) || !self.payment_method.is_empty() {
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
        if order.items.len() > SMALL_LINES_MAX || order.adjustments.len() > SMALL_ADJUSTMENTS_MAX {
            check_size(&mut checks, &order, &extras);
        }
        checks.finish((order, extras))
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
    id.starts_with("res_") && id.len() <= reservation::ID_BYTES_MAX && id.chars().all(is_plain)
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
fn check_items(checks: &mut Checks, items: Vec<ItemBody>) -> (Vec<Item>, Vec<Option<String>>) {
    if items.is_empty() || items.len() > LINES_MAX {
        checks.wrong("items", format!("must have 1 to {LINES_MAX} lines, has {}", items.len()));
    }
    let item = |(at, item): (usize, ItemBody)| {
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

fn check_adjustments(bodies: Vec<AdjustmentBody>, checks: &mut Checks) -> (Vec<Adjustment>, Vec<Target>) {
    let count = bodies.len();
    let line = |(at, body): (usize, AdjustmentBody)| {
        let amount = checks.range(format!("adjustments[{at}].amount"), body.amount, 0, AMOUNT_MAX);
        let name = checks.optional_text(format!("adjustments[{at}].name"), body.name, LABEL_CHARS_MAX);
        let sku = body.sku.filter(|sku| !sku.trim().is_empty());
        let target = match (sku, body.on) {
            (None, None) => Target::Order,
            (None, Some(On::Shipping)) => Target::Shipping,
            (Some(sku), None) => Target::Sku(checks.sku(format!("adjustments[{at}].sku"), &sku)),
            (Some(_), Some(_)) => {
                checks.wrong(format!("adjustments[{at}].on"), "must not be given together with `sku`");
                Target::Order
            }
        };
        (Adjustment { kind: body.kind, name, amount }, target)
    };
    let bodies = bodies.into_iter().take(amounts::ADJUSTMENTS_MAX + amounts::SKU_ADJUSTMENTS_MAX);
    let (adjustments, targets): (Vec<_>, Vec<_>) = bodies.enumerate().map(line).unzip();
    if let Err(detail) = amounts::check_count(count, &targets) {
        checks.wrong("adjustments", detail);
    }
    (adjustments, targets)
}
