//! Requests to Stripe, and the meaning of its errors.
//!
//! | error | meaning |
//! |---|---|
//! | 429 | nothing was done; the connection returns it as an outer error |
//! | 408, 409, 425, 5xx | unknown: try again |
//! | 402, `card_error` | declined |
//! | a code of [`REFUSALS`], or a fault of the payment method or the customer | declined, and logged |
//! | any other 400 `invalid_request_error`, unless it is about our parameters or our key | declined, and logged |
//! | any other | our request or our key is wrong: an operator must act |
//!
//! An unlisted 400 declines the payment, because the shop cannot keep a complete list of Stripe's codes. An `unknown`
//! payment would hold stock and alarm an operator for one customer's bad input.

use super::{StripeGateway, localstripe};
use crate::gateway::{
    Call, Error, Options,
    connection::Connection,
    http::{
        answer::{is_own_fault, is_temporary, reason, word},
        call::Form,
    },
    messages::GatewayResponse,
};
use hyper::{Method, StatusCode};
use quorate_client::outbound::Trust;
use quorate_runtime::config::Invalid;
use serde_json::Value;
use std::time::Duration;

/// Codes with which Stripe refuses one payment or refund, and not the shop.
const REFUSALS: [&str; 21] = [
    "amount_too_large",
    "amount_too_small",
    "balance_insufficient",
    "card_decline_rate_limit_exceeded",
    "charge_already_refunded",
    "charge_disputed",
    "charge_exceeds_source_limit",
    "charge_exceeds_transaction_limit",
    "charge_expired_for_capture",
    "charge_not_refundable",
    "expired_payment_method",
    "insufficient_funds",
    "invalid_charge_amount",
    "payment_intent_authentication_failure",
    "payment_intent_payment_attempt_failed",
    "payment_method_currency_mismatch",
    "payment_method_customer_decline",
    "payment_method_provider_decline",
    "payment_method_restricted",
    "payment_method_unexpected_state",
    "refund_disputed_payment",
];

/// Number of times that [`within_rate_limit`] repeats a read, and the pause before each. Stripe counts requests by the second.
const READ_REPEATS: u32 = 3;
const READ_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Api {
    connection: Connection,
    pub may_be_localstripe: bool,
}

/// A response of Stripe that is no success.
#[derive(Debug)]
pub(super) struct Failure {
    status: StatusCode,
    /// The member `error` of the body.
    error: Value,
}

impl Api {
    pub fn new(options: &Options, trust: Trust) -> Result<Self, Invalid> {
        let connection = Connection::new(options, trust, &[("stripe-version", StripeGateway::API_VERSION)])?;
        Ok(Self { may_be_localstripe: localstripe::may_run_at(connection.host()), connection })
    }

    /// Adds the field that an event of localstripe lacks.
    pub async fn complete_event(&self, event: &mut Value) -> Result<(), Error> {
        match event.pointer_mut("/data/object") {
            Some(object) if self.may_be_localstripe => localstripe::add_amount_received(&self.connection, object).await,
            _ => Ok(()),
        }
    }

    /// Reads an object or a list.
    pub async fn get(&self, path: String) -> Result<Value, Error> {
        self.try_get(path).await?.map_err(Failure::into_error)
    }

    /// Like [`Self::get`]. The outer error means that no response arrived, or a 429.
    pub async fn try_get(&self, path: String) -> Result<Result<Value, Failure>, Error> {
        self.send("", Call { method: Method::GET, path, form: Form::default() }).await
    }

    /// The outer error means that no response arrived, or a 429.
    pub async fn post(&self, path: String, form: Form, key: &str) -> Result<Result<Value, Failure>, Error> {
        self.send(key, Call { method: Method::POST, path, form }).await
    }

    async fn send(&self, key: &str, call: Call) -> Result<Result<Value, Failure>, Error> {
        let path = call.path.clone();
        let (status, mut body) = if self.may_be_localstripe {
            Box::pin(localstripe::exchange(&self.connection, key, call)).await?
        } else {
            self.connection.exchange_json(key, call).await?
        };
        if status.is_success() {
            return match body.is_object() {
                true => Ok(Ok(body)),
                false => Err(Error::Unanswered("Stripe's answer cannot be read".into())),
            };
        }
        let failure = Failure { status, error: body.get_mut("error").map(Value::take).unwrap_or_default() };
        if !failure.is_card_error() && !is_temporary(status) {
            // The rest of the error can hold the intent, with its client secret.
            let said = self.connection.for_the_log(failure.text("message"));
            tracing::warn!(%key, %path, %said, "Stripe refused a request: {}", failure.summary());
        }
        Ok(Err(failure))
    }
}

impl Failure {
    /// True if the customer's bank refused.
    pub fn is_card_error(&self) -> bool {
        let is_about_the_card = self.status == StatusCode::PAYMENT_REQUIRED || self.text("type") == "card_error";
        is_about_the_card && !self.says_nothing()
    }

    /// True if the account has no such object.
    pub fn is_not_found(&self) -> bool {
        self.status == StatusCode::NOT_FOUND
    }

    /// A decline, if Stripe definitely refuses this payment. `inputs` are the parameters whose values come from the
    /// shop's client.
    pub fn into_answer(self, inputs: &[&str]) -> Result<GatewayResponse, Error> {
        let is_invalid = self.status == StatusCode::BAD_REQUEST && self.text("type") == "invalid_request_error";
        let is_refusal = is_invalid || REFUSALS.contains(&self.text("code")) || inputs.contains(&self.text("param"));
        let fallback = match (self.is_card_error(), is_refusal && !self.says_nothing()) {
            (true, _) => "card_declined".to_owned(),
            (false, true) => match word(&self.error["param"]) {
                Some(parameter) => format!("invalid_{parameter}"),
                // Stripe has no code for many refusals, such as that of a debit without a mandate.
                None => format!("invalid_request: {}", self.text("message").replace(char::is_control, " ")),
            },
            (false, false) => return Err(self.into_error()),
        };
        Ok(GatewayResponse::Declined { reason: reason(&self.error).unwrap_or(fallback) })
    }

    pub fn into_error(self) -> Error {
        match is_temporary(self.status) {
            true => Error::Unanswered(format!("Stripe answered {}", self.status.as_u16())),
            false => Error::Fatal(format!("Stripe refuses the request: {}", self.summary())),
        }
    }

    /// True if the response says nothing about the payment.
    fn says_nothing(&self) -> bool {
        // Only the message tells that a test key was used for a live object, or the reverse.
        let is_other_mode = self.text("message").contains("a similar object exists in");
        // Without a code, only the message tells that Stripe does not know a parameter.
        let is_unknown = self.text("message").starts_with("Received unknown parameter");
        is_temporary(self.status) || is_own_fault(self.status, &self.error) || is_other_mode || is_unknown
    }

    fn summary(&self) -> String {
        let code = word(&self.error["code"]).or_else(|| word(&self.error["type"])).unwrap_or_else(|| "no code".into());
        let parameter = word(&self.error["param"]).map(|name| format!(": {name}")).unwrap_or_default();
        format!("{} ({code}{parameter})", self.status.as_u16())
    }

    fn text(&self, member: &str) -> &str {
        self.error[member].as_str().unwrap_or_default()
    }
}

/// Repeats a read after a 429. It is for callers that make many reads and would have to repeat all of them. If Stripe
/// asks for a longer pause, the caller gets that error.
pub(super) async fn within_rate_limit<T, F>(read: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut repeats = 0;
    loop {
        let result = read().await;
        let may_repeat = match &result {
            Err(Error::RateLimited { retry_after }) => retry_after.is_none_or(|asked| asked <= READ_PAUSE),
            Err(Error::Locked) => true,
            _ => false,
        };
        if !may_repeat || repeats == READ_REPEATS {
            return result;
        }
        repeats += 1;
        tokio::time::sleep(READ_PAUSE).await;
    }
}

/// The id of an object in a response.
pub(super) fn id_of(object: &Value) -> Result<String, Error> {
    word(&object["id"]).ok_or_else(|| Error::Unanswered("Stripe's answer has no id".into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn answer(status: u16, error: Value) -> Result<GatewayResponse, Error> {
        Failure { status: StatusCode::from_u16(status).expect("a status"), error }.into_answer(&["payment_method"])
    }

    /// Sends no request.
    #[test]
    fn localstripe_is_never_assumed_at_an_address_of_stripe() {
        for (url, expected) in [
            (None, false),
            (Some("https://API.Stripe.com.:443/"), false),
            (Some("https://stripe.com"), false),
            (Some("http://127.0.0.1:8420"), true),
            (Some("https://localstripe.example"), true),
        ] {
            let options =
                serde_json::from_value(json!({"kind": "stripe", "api_key": "sk_test_1", "base_url": url})).unwrap();
            assert_eq!(Api::new(&options, Trust::system()).unwrap().may_be_localstripe, expected, "{url:?}");
        }
    }

    #[test]
    fn a_refusal_of_this_payment_is_a_decline() {
        for (status, error, reason) in [
            (402, json!({"type": "card_error", "code": "card_declined", "decline_code": "lost_card"}), "lost_card"),
            (402, json!({"type": "card_error"}), "card_declined"),
            (400, json!({"code": "amount_too_small", "param": "amount"}), "amount_too_small"),
            (400, json!({"code": "resource_missing", "param": "payment_method"}), "resource_missing"),
            (400, json!({"type": "invalid_request_error", "param": "payment_method"}), "invalid_payment_method"),
            (400, json!({"type": "invalid_request_error", "param": "currency"}), "invalid_currency"),
            (400, json!({"type": "invalid_request_error", "code": "a_code_of_next_year"}), "a_code_of_next_year"),
            (400, json!({"type": "invalid_request_error", "message": "No\nmandate."}), "invalid_request: No mandate."),
        ] {
            assert_eq!(answer(status, error), Ok(GatewayResponse::Declined { reason: reason.into() }));
        }
    }

    #[test]
    fn an_error_in_our_request_or_key_is_never_a_decline() {
        let other_mode = "No such PaymentMethod; a similar object exists in live mode, but a test mode key was used.";
        for (status, error) in [
            (400, json!({"code": "parameter_unknown", "param": "capture"})),
            (400, json!({"code": "parameter_missing", "param": "payment_method"})),
            (400, json!({"type": "idempotency_error"})),
            (400, json!({"code": "resource_missing", "param": "payment_method", "message": other_mode})),
            (400, json!({"type": "invalid_request_error", "code": "parameter_unknown"})),
            (400, json!({"type": "invalid_request_error", "message": "Received unknown parameter: return_url"})),
            (400, Value::Null),
            (401, json!({"code": "api_key_expired"})),
            (402, json!({"code": "testmode_charges_only"})),
            (403, json!({"type": "card_error"})),
            (404, json!({"code": "resource_missing", "param": "intent"})),
        ] {
            let found = answer(status, error.clone());
            assert!(
                matches!(&found, Err(Error::Fatal(why)) if why.contains(&status.to_string())),
                "{error}: {found:?}"
            );
        }
    }

    #[test]
    fn an_overloaded_or_failing_server_leaves_the_outcome_unknown() {
        for status in [409, 500, 503] {
            let found = answer(status, json!({"type": "card_error", "code": "amount_too_small"}));
            assert!(matches!(found, Err(Error::Unanswered(_))), "{status}: {found:?}");
        }
    }
}
