//! The checks of a new order, which turn its draft into a command.

use super::{AdjustmentDraft, ItemDraft, OrderDraft};
use crate::{
    Currency,
    fields::{Checks, FieldError, PAYMENT_METHOD_CHARS_MAX},
    money::AMOUNT_MAX,
    order::model::{
        Adjustment, AdjustmentKind, CUSTOMER_ID_CHARS_MAX, Command, Contact, Extras, Item, LINES_MAX, NewOrder, On,
        QUANTITY_MAX, RESERVATION_TTL_MS, Shares, Target, Terms, amounts,
    },
    payment::{Payer, is_confirmation_token, payment_source},
    reservation,
};
use std::collections::BTreeMap;

/// Maximum size of the texts in the lines of a large order. Each decision about the order must fit into one log entry.
const LINE_BYTES_MAX: usize = 272 << 10;
/// The stored size of an adjustment without its texts, at most.
const ADJUSTMENT_BYTES: usize = 32;
/// An order with at most so many lines and adjustments always fits into a log entry.
const SMALL_LINES_MAX: usize = 100;
const SMALL_ADJUSTMENTS_MAX: usize = 220;
/// The text that the parser has for any other required field.
const MISSING_PRICE: &str = "missing field `unit_price`";
const NAME_CHARS_MAX: usize = 255;
const LABEL_CHARS_MAX: usize = 100;

impl OrderDraft {
    /// Writes the SKUs, the currency and the contact as the order will have them, and checks the parts that hooks rely on.
    /// A hook could otherwise be evaded with another spelling.
    pub(crate) fn tidy(mut self) -> Result<Self, Vec<FieldError>> {
        let mut checks = Checks::default();
        if let Some(currency) = check_currency(&mut checks, &mut self.currency) {
            self.currency = currency.into();
        }
        check_item_count(&mut checks, self.items.len());
        for (at, item) in self.items.iter_mut().enumerate().take(LINES_MAX) {
            item.sku = checks.sku(ItemField(at, "sku"), &item.sku);
            checks.range(ItemField(at, "quantity"), item.quantity, 1, QUANTITY_MAX);
        }
        let Self { email, shipping_address, billing_address, .. } = self;
        let contact = Contact { email, shipping_address, billing_address };
        let Contact { email, shipping_address, billing_address } = contact.checked(&mut checks);
        checks.finish(Self { email, shipping_address, billing_address, ..self })
    }

    /// Reports all wrong fields at once.
    pub(crate) fn validate(mut self) -> Result<Command, Vec<FieldError>> {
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
        let (order, extras) = self.check(checks).map_err(missing_prices_first)?;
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
        let currency = check_currency(&mut checks, &mut self.currency);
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
        let Some(currency) = currency else {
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

/// A problem lists missing fields before wrong ones.
fn missing_prices_first(mut errors: Vec<FieldError>) -> Vec<FieldError> {
    errors.sort_by_key(|error| error.detail != MISSING_PRICE);
    errors
}

fn check_currency(checks: &mut Checks, code: &mut str) -> Option<Currency> {
    code.make_ascii_uppercase();
    code.trim().parse::<Currency>().map_err(|unknown| checks.wrong("currency", unknown.to_string())).ok()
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

fn check_item_count(checks: &mut Checks, count: usize) {
    if !(1..=LINES_MAX).contains(&count) {
        checks.wrong("items", format!("must have 1 to {LINES_MAX} lines, has {count}"));
    }
}

/// The items and their names.
fn check_items(checks: &mut Checks, items: Vec<ItemDraft>) -> (Vec<Item>, Vec<Option<String>>) {
    check_item_count(checks, items.len());
    let item = |(at, item): (usize, ItemDraft)| {
        let sku = checks.sku(ItemField(at, "sku"), &item.sku);
        let quantity = checks.range(ItemField(at, "quantity"), item.quantity, 1, QUANTITY_MAX);
        let unit_price = match item.unit_price {
            Some(price) => checks.range(ItemField(at, "unit_price"), price, 0, AMOUNT_MAX),
            None => {
                checks.wrong(ItemField(at, "unit_price"), MISSING_PRICE);
                // The remaining checks must not take the order for a free one.
                1
            }
        };
        let name = item.name.and_then(|name| checks.optional_text(ItemField(at, "name"), Some(name), NAME_CHARS_MAX));
        (Item { sku, quantity: quantity as u32, unit_price }, name)
    };
    // Report errors for at most `LINES_MAX` lines, even if the body has far more.
    let count = items.len().min(LINES_MAX);
    let mut checked = (Vec::with_capacity(count), Vec::with_capacity(count));
    checked.extend(items.into_iter().take(count).enumerate().map(item));
    checked
}

fn check_adjustments(bodies: Vec<AdjustmentDraft>, checks: &mut Checks) -> (Vec<Adjustment>, Vec<Target>) {
    let count = bodies.len();
    let line = |(at, body): (usize, AdjustmentDraft)| {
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
