//! The bodies of `/returns`, `/cancel`, `/resolve`, `/payments` and `/credits` of an order.

use super::{
    Command, ParcelLine, ReturnTerms, parcel_requests::check_items, redaction::REQUESTED, request::REASON_CHARS_MAX,
    resolve::Resolution,
};
use crate::{
    Currency, Money,
    fields::{Checks, FieldError},
    money::AMOUNT_MAX,
    payment::Amount,
};
use serde::Deserialize;
use utoipa::ToSchema;

const REFERENCE_CHARS_MAX: usize = 140;

/// Body of `POST /v1/orders/{id}/returns`; it may be empty.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ReturnOrder)]
pub(crate) struct ReturnBody {
    /// The items that came back. If absent, everything that was shipped and has not come back.
    #[serde(default)]
    #[schema(min_items = 1, max_items = 1500)]
    items: Option<Vec<ParcelLine>>,
    /// Why the items came back, as free text.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    reason: Option<String>,
    /// `false` leaves the items out of stock, for example because they are broken.
    #[serde(default)]
    #[schema(default = true)]
    restock: Option<bool>,
    /// `true` also refunds what was paid for shipping, with its tax. Shipping is refunded only once.
    #[serde(default)]
    #[schema(default = false)]
    refund_shipping: Option<bool>,
    /// The whole refund, in place of the computed one. It may be 0.
    #[serde(default)]
    refund: Option<ChosenRefund>,
}

/// Integer minor units of the order's currency.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ChosenRefund {
    /// Minor units: cents for USD, yen for JPY.
    #[schema(minimum = 0, maximum = 999_999_999_999_999_u64)]
    amount: i64,
    /// An ISO 4217 code, such as `USD`.
    #[schema(value_type = Currency)]
    currency: String,
}

/// Body of `POST /v1/orders/{id}/cancel`; it may be empty.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = CancelOrder)]
pub(crate) struct CancelBody {
    /// Units of a paid order that will not be shipped. If absent, everything that is not shipped.
    #[serde(default)]
    #[schema(min_items = 1, max_items = 1500)]
    items: Option<Vec<ParcelLine>>,
    /// The reason for the cancellation, as free text. If absent, `requested`.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    reason: Option<String>,
    /// `false` writes the units off, for example because they are broken. Such a request is always strict.
    #[serde(default)]
    restock: Option<bool>,
    /// `true` cancels a whole order even if it needs attention. Without it, such an order responds with 409.
    #[serde(default)]
    strict: Option<bool>,
    /// The whole refund, in place of the computed one. It may be 0. Such a request is always strict.
    #[serde(default)]
    refund: Option<ChosenRefund>,
}

/// Body of `POST /v1/orders/{id}/resolve`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"action": "refunded_outside"}))]
pub(crate) struct ResolveOrder {
    /// One of the order's `actions`.
    #[schema(inline)]
    action: Resolution,
}

/// Body of `POST /v1/orders/{id}/payments`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"amount": {"amount": 500, "currency": "USD"}, "reference": "transfer 4711"}))]
pub(crate) struct RecordPayment {
    /// The money that has arrived: at most the order's `amount_due`.
    amount: Amount,
    /// Your own text, such as the number of the transfer.
    #[serde(default)]
    #[schema(max_length = 140, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    reference: Option<String>,
}

/// Body of `POST /v1/orders/{id}/credits`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"amount": {"amount": 590, "currency": "USD"}, "reason": "parcel refused"}))]
pub(crate) struct CreditOrder {
    /// The money that the customer no longer has to pay: at most the order's `amount_due`.
    amount: Amount,
    /// The reason for the credit, as free text.
    #[serde(default)]
    #[schema(max_length = 500, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    reason: Option<String>,
}

impl ReturnBody {
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let items = check_items(&mut checks, self.items);
        let reason = self.reason.inspect(|reason| checks.text("reason", reason, REASON_CHARS_MAX));
        let terms =
            ReturnTerms { restock: self.restock != Some(false), refund_shipping: self.refund_shipping == Some(true) };
        let command = match self.refund.and_then(|refund| refund.check(&mut checks)) {
            Some(refund) => Command::ReturnFor { items, reason, terms, refund },
            None => Command::ReturnWith { items, reason, terms },
        };
        checks.finish(command)
    }
}

impl ChosenRefund {
    /// `None` if `checks` has got an error.
    fn check(self, checks: &mut Checks) -> Option<Money> {
        let amount = checks.range("refund.amount", self.amount, 0, AMOUNT_MAX);
        let currency = self.currency.parse::<Currency>();
        let currency = currency.map_err(|unknown| checks.wrong("refund.currency", unknown.to_string())).ok()?;
        Money::new(amount, currency).ok()
    }
}

impl CancelBody {
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let items = check_items(&mut checks, self.items);
        let reason = self.reason.inspect(|reason| checks.text("reason", reason, REASON_CHARS_MAX));
        let reason = reason.unwrap_or_else(|| REQUESTED.to_owned());
        let restock = self.restock != Some(false);
        let is_strict = self.strict == Some(true) || !restock;
        let command = match self.refund.and_then(|refund| refund.check(&mut checks)) {
            Some(refund) => Command::CancelFor { items, reason, restock, refund },
            None if is_strict => Command::CancelWith { items, reason, restock, strict: true },
            None => Command::CancelItems { items, reason },
        };
        checks.finish(command)
    }
}

impl ResolveOrder {
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        Ok(Command::Resolve(self.action))
    }
}

impl RecordPayment {
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let amount = self.amount.check(&mut checks);
        let reference = checks.optional_text("reference", self.reference, REFERENCE_CHARS_MAX);
        checks.finish(amount.map(|amount| Command::RecordPayment { amount, reference }))?.ok_or_else(Vec::new)
    }
}

impl CreditOrder {
    pub fn validate(self) -> Result<Command, Vec<FieldError>> {
        let mut checks = Checks::default();
        let amount = self.amount.check(&mut checks);
        let reason = checks.optional_text("reason", self.reason, REASON_CHARS_MAX);
        checks.finish(amount.map(|amount| Command::Credit { amount, reason }))?.ok_or_else(Vec::new)
    }
}
