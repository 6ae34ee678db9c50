//! Creates, confirms, captures and cancels a PaymentIntent.
//!
//! Each of these is safe to repeat under any key: the intent's own status prevents a second effect. So every round has
//! a key of its own, and a stored 500 holds up one round only.

use super::{
    Attempt, SHOP,
    amount::to_stripe,
    api::{Failure, id_of},
};
use crate::{
    gateway::{
        Error,
        http::{
            answer::{next_action, reason, word},
            call::{Form, escaped},
        },
        messages::{GatewayResponse, Operation},
    },
    payment::{AUTHORIZATION_EXPIRED, is_confirmation_token},
};
use serde_json::Value;
use std::collections::BTreeMap;

pub(crate) const INTENTS: &str = "/v1/payment_intents";
const AUTOMATIC_METHODS: &str = "automatic_payment_methods";
/// The parameters that name something of the customer's.
const INPUTS: [&str; 3] = ["payment_method", "confirmation_token", "customer"];
const OFF_SESSION: &str = "off_session";
/// Stripe waits for a bank transfer without a time limit, so its order would hold stock for ever.
const BANK_TRANSFER: &str = "display_bank_transfer_instructions";

impl Attempt<'_> {
    /// Creates the intent without confirming it. If its id gets lost, nobody ever confirms it.
    pub(super) async fn create_intent(&self) -> Result<GatewayResponse, Error> {
        if self.progress.is_unwanted {
            return Ok(GatewayResponse::Abandoned { reference: None });
        }
        if self.is_query() {
            return Ok(GatewayResponse::NotFound);
        }
        if to_stripe(self.request.amount).is_none() {
            return Ok(GatewayResponse::Declined { reason: "amount_not_supported".into() });
        }
        let mut form = self.intent_form()?;
        if self.progress.payer.return_url.is_none() {
            // Stripe confirms an intent without a return URL only if it excludes the methods that redirect.
            form.field(&format!("{AUTOMATIC_METHODS}[enabled]"), "true");
            form.field(&format!("{AUTOMATIC_METHODS}[allow_redirects]"), "never");
        }
        match self.api.post(INTENTS.into(), form, &self.key("")).await? {
            Ok(intent) => Ok(GatewayResponse::Prepared { reference: id_of(&intent)? }),
            Err(failure) => failure.into_answer(&INPUTS),
        }
    }

    /// Confirms, captures or cancels the intent, unless that has happened.
    pub(super) async fn change_intent(&self, id: &str) -> Result<GatewayResponse, Error> {
        let path = format!("{INTENTS}/{}", escaped(id));
        if self.is_query() || !self.progress.is_first() {
            match self.look_up(&path).await? {
                Some(outcome) => return Ok(outcome),
                None if self.is_query() => return Ok(GatewayResponse::NotFound),
                None => {}
            }
        }
        match self.send_change(&path).await? {
            Ok(intent) if is_bank_transfer(&intent) => self.look_up(&path).await?.ok_or_else(|| unexpected(&intent)),
            Ok(intent) => self.outcome(&intent)?.ok_or_else(|| unexpected(&intent)),
            Err(failure) if failure.is_card_error() => failure.into_answer(&INPUTS),
            // An earlier attempt may have done it, and a 500 may have done it, too.
            Err(failure) => match self.look_up(&path).await {
                Ok(Some(outcome)) => Ok(outcome),
                Ok(None) => failure.into_answer(&INPUTS).map(with_our_reason),
                Err(error) => Err(failure.into_answer(&INPUTS).err().unwrap_or(error)),
            },
        }
    }

    async fn send_change(&self, path: &str) -> Result<Result<Value, Failure>, Error> {
        let (action, mut form) = self.change()?;
        let (path, is_confirmation) = (format!("{path}/{action}"), self.operation == Operation::Authorize);
        if is_confirmation && self.progress.is_off_session {
            form.field(OFF_SESSION, "true");
            return self.api.post(path, form, &self.key(":confirm-off-session")).await;
        }
        self.api.post(path, form, &self.key(if is_confirmation { ":confirm" } else { "" })).await
    }

    /// Reads the outcome; `None` if the operation is still to be done. First cancels an intent that must not be paid.
    async fn look_up(&self, path: &str) -> Result<Option<GatewayResponse>, Error> {
        let intent = self.api.get(path.to_owned()).await?;
        let must_end = match status(&intent) {
            _ if self.is_unconfirmed(&intent) => self.progress.is_unwanted,
            _ if is_bank_transfer(&intent) => true,
            // The customer could pay it with another card, by its client secret, after the order has ended.
            "requires_payment_method" => self.progress.awaits_customer,
            _ => false,
        };
        if self.operation != Operation::Authorize || !must_end {
            return self.outcome(&intent);
        }
        let mut after = match self.api.post(format!("{path}/cancel"), Form::default(), &self.cancel_key()).await? {
            Ok(cancelled) => cancelled,
            Err(failure) => match self.api.get(path.to_owned()).await? {
                after if status(&after) == status(&intent) => return Err(failure.into_error()),
                after => after,
            },
        };
        // Cancelling clears the reason.
        after["last_payment_error"] = match is_bank_transfer(&intent) {
            true => serde_json::json!({"code": "payment_method_not_supported"}),
            false => intent["last_payment_error"].clone(),
        };
        self.outcome(&after)
    }

    /// True if nobody has tried to pay the intent. With a confirmation token, it has no payment method until then.
    fn is_unconfirmed(&self, intent: &Value) -> bool {
        let is_untried = intent["last_payment_error"].is_null() && !self.progress.awaits_customer;
        match status(intent) {
            "requires_payment_method" => is_untried && is_confirmation_token(&self.request.payment_method),
            status => status == "requires_confirmation",
        }
    }

    /// The meaning of an intent's status for the operation; `None` if the operation is still to be done.
    fn outcome(&self, intent: &Value) -> Result<Option<GatewayResponse>, Error> {
        use GatewayResponse::{Abandoned, ActionRequired, Approved, Declined, Pending};
        use Operation::{Authorize, Capture, Void};
        let reference = id_of(intent)?;
        let failed = reason(&intent["last_payment_error"]);
        Ok(Some(match (self.operation, status(intent)) {
            (Authorize, _) if self.is_unconfirmed(intent) => return Ok(None),
            (Capture, "requires_capture") => return Ok(None),
            (Void, "requires_payment_method" | "requires_confirmation" | "requires_action" | "requires_capture") => {
                return Ok(None);
            }
            (Authorize, "succeeded") | (Void, "canceled") => Approved { reference },
            (Authorize, "requires_capture") if !self.request.capture => Approved { reference },
            (Authorize, "requires_action") => ActionRequired { reference, next_action: next_action(intent) },
            (Authorize, "canceled") if self.progress.is_unwanted && failed.is_none() => {
                Abandoned { reference: Some(reference) }
            }
            (Authorize, status @ ("canceled" | "requires_payment_method")) => {
                Declined { reason: failed.unwrap_or_else(|| status.to_owned()) }
            }
            (Authorize | Capture, "processing") => Pending { reference },
            (Capture, "succeeded") => match intent["amount_received"].as_i64() {
                Some(received) if received != self.amount()? => {
                    return Err(Error::Fatal(format!("Stripe has captured another amount of {reference}: {received}")));
                }
                _ => Approved { reference },
            },
            (Capture, "canceled") => Declined { reason: AUTHORIZATION_EXPIRED.into() },
            (Void, "succeeded" | "processing") => Declined { reason: "payment_intent_unexpected_state".into() },
            _ => return Err(unexpected(intent)),
        }))
    }

    fn intent_form(&self) -> Result<Form, Error> {
        let (request, mut form) = (self.request, Form::default());
        form.field("amount", &self.amount()?.to_string());
        form.field("currency", &request.amount.currency().code().to_ascii_lowercase());
        if !is_confirmation_token(&request.payment_method) {
            form.field("payment_method", &request.payment_method);
        }
        form.field("capture_method", if request.capture { "automatic" } else { "manual" });
        if let Some(customer) = &self.progress.payer.gateway_customer {
            form.field("customer", customer);
        }
        // Stripe allows no square brackets in a key, and takes an empty value for a deletion.
        let given = request.metadata.iter().filter(|(_, value)| !value.is_empty());
        let mut metadata: BTreeMap<String, &str> =
            given.map(|(key, value)| (key.replace('[', "(").replace(']', ")"), value.as_str())).collect();
        metadata.insert("payment_id".into(), request.payment_id());
        metadata.extend(self.progress.shop.as_deref().map(|shop| (SHOP.to_owned(), shop)));
        for (key, value) in metadata {
            form.field(&format!("metadata[{key}]"), value);
        }
        Ok(form)
    }

    /// The last segment of the operation's path, and its form.
    fn change(&self) -> Result<(&'static str, Form), Error> {
        let mut form = Form::default();
        let action = match self.operation {
            Operation::Authorize => {
                if is_confirmation_token(&self.request.payment_method) {
                    form.field("confirmation_token", &self.request.payment_method);
                }
                if let Some(url) = &self.progress.payer.return_url {
                    form.field("return_url", url);
                }
                "confirm"
            }
            Operation::Capture => {
                form.field("amount_to_capture", &self.amount()?.to_string());
                "capture"
            }
            _ => "cancel",
        };
        Ok((action, form))
    }

    /// The idempotency key of one call of this operation in this round.
    fn key(&self, call: &str) -> String {
        match self.progress.round {
            0 => format!("{}{call}", self.scoped_key()),
            round => format!("{}{call}:round-{round}", self.scoped_key()),
        }
    }

    /// Queries count no rounds while the customer acts, so the age tells their keys apart.
    fn cancel_key(&self) -> String {
        self.key(&format!(":cancel-{}", self.progress.age.as_secs()))
    }
}

fn is_bank_transfer(intent: &Value) -> bool {
    status(intent) == "requires_action" && intent["next_action"]["type"] == BANK_TRANSFER
}

fn status(intent: &Value) -> &str {
    intent["status"].as_str().unwrap_or_default()
}

fn unexpected(intent: &Value) -> Error {
    Error::Unanswered(format!("at Stripe it is `{}`", word(&intent["status"]).unwrap_or_default()))
}

/// The payment knows an expired authorization by its own code.
fn with_our_reason(response: GatewayResponse) -> GatewayResponse {
    match response {
        GatewayResponse::Declined { reason } if reason == "charge_expired_for_capture" => {
            GatewayResponse::Declined { reason: AUTHORIZATION_EXPIRED.into() }
        }
        other => other,
    }
}
