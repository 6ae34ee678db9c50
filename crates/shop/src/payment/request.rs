//! The bodies of the payment routes, and their validation.

use super::{Ask, NewPayment, Payer, Settlement, payment_source};
use crate::{
    Currency, Money,
    fields::{Checks, FieldError, PAYMENT_METHOD_CHARS_MAX},
    money::AMOUNT_MAX,
    openapi::metadata,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Maximum length of an id in a settlement, in characters.
const ID_CHARS_MAX: usize = 100;

/// Body of `POST /v1/payments`, without the fields of a [`Payer`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreatePayment {
    /// The amount to authorize.
    pub amount: Amount,
    /// The gateway's id of the card.
    pub payment_method: String,
    /// Capture the whole amount as soon as it is authorized. Otherwise it waits to be captured or voided.
    #[serde(default)]
    pub capture: bool,
    /// At most 20 members, and 16 KiB of keys and values.
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
}

/// Body of `POST /v1/payments`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = CreatePayment, example = json!({
    "amount": {"amount": 1999, "currency": "USD"}, "payment_method": "pm_card_ok", "capture": false
}))]
pub(crate) struct CreatePaymentBody {
    pub amount: Amount,
    /// The gateway's id of the card. Required unless `confirmation_token` is given. The sandbox gateway knows
    /// `pm_card_ok`, `pm_card_declined`, `pm_card_timeout`, `pm_card_slow`, `pm_card_flaky`, `pm_card_3ds`.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$")]
    pub payment_method: String,
    /// The `ctoken_…` of Stripe's Payment Element, in place of `payment_method`.
    #[serde(default)]
    #[schema(max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub confirmation_token: Option<String>,
    /// Capture the whole amount as soon as it is authorized. Otherwise it waits to be captured or voided.
    #[serde(default)]
    #[schema(default = false)]
    pub capture: bool,
    /// At most 20 members, and 16 KiB of keys and values.
    #[serde(default)]
    #[schema(schema_with = metadata)]
    pub metadata: BTreeMap<String, String>,
    /// The gateway's id of the customer who has saved the payment method, such as Stripe's `cus_…`.
    #[serde(default)]
    #[schema(max_length = 128, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    pub gateway_customer: Option<String>,
    /// The absolute URL to which the bank sends the customer after a confirmation such as 3-D Secure.
    #[serde(default)]
    #[schema(max_length = 2048, example = "https://shop.example/paid")]
    pub return_url: Option<String>,
}

/// Integer minor units of an ISO 4217 currency, at least 1.
// The amount is signed and the currency can be any text, so that each wrong field can be reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PositiveMoney, example = json!({"amount": 1999, "currency": "USD"}))]
pub struct Amount {
    /// Minor units: cents for USD, yen for JPY.
    #[schema(minimum = 1, maximum = 999_999_999_999_999_u64)]
    pub amount: i64,
    /// An ISO 4217 code, such as `USD`.
    #[schema(value_type = Currency)]
    pub currency: String,
}

/// A part of a payment, in the payment's currency. Without an amount, it means all that can be captured or refunded.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"amount": {"amount": 500, "currency": "USD"}}))]
pub struct PartOfPayment {
    /// The part to capture or refund. If absent, all that is left.
    #[serde(default)]
    pub amount: Option<Amount>,
}

/// Body of `POST /v1/payments/{id}/void`: an empty object.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({}))]
pub struct VoidPayment {}

/// The outcome of an unknown operation, as the gateway's own records show it.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"outcome": "succeeded", "reference": "pi_1"}))]
pub(crate) struct SettlePayment {
    #[schema(inline)]
    outcome: Outcome,
    /// One of the payment's `refunds`. Without it, the outcome is that of the operation `in_progress`.
    #[serde(default)]
    #[schema(max_length = 100, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    refund_id: Option<String>,
    /// The gateway's id of the authorization or the refund. An authorization that succeeded needs it, unless the payment
    /// already has it.
    #[serde(default)]
    #[schema(max_length = 100, pattern = r"^[^\u0000-\u001f\u007f-\u009f]*$")]
    reference: Option<String>,
}

#[derive(Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Outcome {
    Succeeded,
    Failed,
}

impl SettlePayment {
    pub fn validate(self) -> Result<Ask, Vec<FieldError>> {
        let mut checks = Checks::default();
        let refund_id = checks.optional_text("refund_id", self.refund_id, ID_CHARS_MAX);
        let reference = checks.optional_text("reference", self.reference, ID_CHARS_MAX);
        checks.finish(Ask::Settle(Settlement { refund_id, succeeded: self.outcome == Outcome::Succeeded, reference }))
    }
}

impl CreatePaymentBody {
    /// Reports all wrong fields at once.
    pub fn validate(self, authorization_valid_ms: u64) -> Result<Ask, Vec<FieldError>> {
        let Self { amount, payment_method, confirmation_token, capture, metadata, gateway_customer, return_url } = self;
        let mut checks = Checks::default();
        let payment_method = payment_source(&mut checks, payment_method, confirmation_token);
        let payment = CreatePayment { amount, payment_method, capture, metadata };
        payment.check(checks, Payer { gateway_customer, return_url }, authorization_valid_ms)
    }
}

impl CreatePayment {
    /// Reports all wrong fields at once.
    pub fn validate(self, authorization_valid_ms: u64) -> Result<Ask, Vec<FieldError>> {
        self.check(Checks::default(), Payer::default(), authorization_valid_ms)
    }

    fn check(self, mut checks: Checks, payer: Payer, authorization_valid_ms: u64) -> Result<Ask, Vec<FieldError>> {
        let amount = self.amount.check(&mut checks);
        checks.text("payment_method", &self.payment_method, PAYMENT_METHOD_CHARS_MAX);
        checks.metadata(&self.metadata);
        let payer = payer.check(&mut checks);
        let Some(amount) = amount else { return checks.finish(()).and(Err(Vec::new())) };
        let payment = Box::new(NewPayment {
            amount,
            payment_method: self.payment_method,
            capture: self.capture,
            metadata: self.metadata,
            authorization_valid_ms,
        });
        checks.finish(if payer.is_empty() { Ask::Create(payment) } else { Ask::CreateFor(payment, payer) })
    }
}

impl PartOfPayment {
    /// Returns the amount, or `None` for all that is left. Reports all wrong fields at once.
    pub fn validate(self) -> Result<Option<Money>, Vec<FieldError>> {
        let mut checks = Checks::default();
        let amount = self.amount.and_then(|amount| amount.check(&mut checks));
        checks.finish(amount)
    }
}

impl Amount {
    /// A payment must have an amount, so the minimum is 1.
    pub(crate) fn check(self, checks: &mut Checks) -> Option<Money> {
        let units = checks.range("amount.amount", self.amount, 1, AMOUNT_MAX);
        checks.money("amount.currency", units, &self.currency)
    }
}
