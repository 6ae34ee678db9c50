//! The meaning of an HTTP response for an operation.
//!
//! | response | meaning |
//! |---|---|
//! | 2xx with an `id` | approved, if its `status` (where there is one) is a final one |
//! | 2xx to a refund, with another `amount` | unknown, and an immediate retry is useless |
//! | 2xx, `requires_action`, to an authorization | the customer must confirm the payment |
//! | 2xx, `processing` or `pending` | accepted: follow it by its id |
//! | 4xx about our parameters or our key | unknown, and an immediate retry is useless |
//! | 402; any other 4xx with `error.code`, except to a query | declined: `error.decline_code`, else `error.code` |
//! | 404 to a query | the gateway never received the key |
//! | 429 | nothing was done: repeat the attempt later |
//! | 408, 409, 425, 5xx; 2xx that is not final or not readable | unknown: retry under the same key |
//! | anything else, above all 401 and 403 | unknown, and an immediate retry is useless |
//!
//! A 401 or 403 is about the caller and not about the operation. An earlier attempt, with an API key that
//! was still valid, may have moved the money.

use crate::gateway::{
    Error,
    messages::{GatewayRequest, GatewayResponse, NextAction, Operation, operation_of},
};
use hyper::StatusCode;
use serde_json::Value;
use std::time::Duration;

/// Maximum length of a stored reason or reference, in characters.
const WORD_CHARS_MAX: usize = 100;
/// Maximum length of a URL or secret for the customer, in characters.
const ACTION_CHARS_MAX: usize = 2048;
/// Codes that are about the shop's request, key or account, and not about one payment. So are all `parameter…` codes.
const OWN_FAULTS: [&str; 10] = [
    "account_invalid",
    "api_key_expired",
    "idempotency_error",
    "idempotency_key_in_use",
    "invalid_api_key",
    "livemode_mismatch",
    "platform_api_key_expired",
    "secret_key_required",
    "testmode_charges_only",
    "tls_version_unsupported",
];

/// The response for an operation that the gateway has accepted and not decided yet.
pub fn pending(status: StatusCode, body: &[u8]) -> Option<GatewayResponse> {
    let body: Value = serde_json::from_slice(body).ok().filter(|_| status.is_success())?;
    let is_pending = matches!(body["status"].as_str(), Some("processing" | "pending"));
    word(&body["id"]).filter(|_| is_pending).map(|reference| GatewayResponse::Pending { reference })
}

pub fn classify(request: &GatewayRequest, status: StatusCode, body: &[u8]) -> Result<GatewayResponse, Error> {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    match status {
        status if status.is_success() => done(request, &body),
        StatusCode::PAYMENT_REQUIRED if !is_own_fault(status, &body["error"]) => {
            let reason = reason(&body["error"]).unwrap_or_else(|| "card_declined".to_owned());
            Ok(GatewayResponse::Declined { reason })
        }
        StatusCode::NOT_FOUND if request.operation == Operation::Query => Ok(GatewayResponse::NotFound),
        StatusCode::TOO_MANY_REQUESTS => Err(too_many_requests(&body, None)),
        status if is_temporary(status) => Err(unanswered(status)),
        status => match reason(&body["error"]) {
            Some(reason) if !is_own_fault(status, &body["error"]) && request.operation != Operation::Query => {
                Ok(GatewayResponse::Declined { reason })
            }
            code => {
                let code = code.unwrap_or_else(|| "no code".into());
                Err(Error::Fatal(format!("the gateway refuses the request: {} ({code})", status.as_u16())))
            }
        },
    }
}

/// The meaning of a 429. Stripe also sends that status if it cannot lock an object.
pub fn too_many_requests(body: &Value, retry_after: Option<Duration>) -> Error {
    if body["error"]["code"] == "lock_timeout" { Error::Locked } else { Error::RateLimited { retry_after } }
}

/// True if the same request may get another answer later.
pub fn is_temporary(status: StatusCode) -> bool {
    status.is_server_error() || matches!(status.as_u16(), 408 | 409 | 425 | 429)
}

/// True if an error is about the shop's own request or key.
pub fn is_own_fault(status: StatusCode, error: &Value) -> bool {
    let is_own = |code: &str| code.starts_with("parameter") || OWN_FAULTS.contains(&code);
    let is_about_the_caller = matches!(status.as_u16(), 401 | 403) || status.is_redirection();
    is_about_the_caller || ["code", "type"].into_iter().filter_map(|member| error[member].as_str()).any(is_own)
}

fn unanswered(status: StatusCode) -> Error {
    Error::Unanswered(format!("the gateway answered {}", status.as_u16()))
}

/// Classifies a 2xx: done, unless its `status` says something else.
fn done(request: &GatewayRequest, body: &Value) -> Result<GatewayResponse, Error> {
    let Some(reference) = word(&body["id"]) else {
        return Err(Error::Unanswered("the gateway's answer has no id".into()));
    };
    // After a restore, the gateway may repeat its response to a lost refund with the same key. This is no decline,
    // because a gateway that means something else by `amount` has made the refund, and would be asked for another.
    // A response with the authorization's id shows the payment, and its amount.
    if operation_of(&request.key) == Some(Operation::Refund)
        && request.authorization.as_ref() != Some(&reference)
        && !matches!(body["status"].as_str(), Some("canceled" | "failed"))
        && let Some(amount) = body["amount"].as_i64().filter(|amount| *amount != request.amount.amount())
    {
        let why = format!("the gateway has a refund of {amount} under this key: an operator must settle it");
        return Err(Error::Fatal(why));
    }
    let (good, bad): (&[&str], &[&str]) = match operation_of(&request.key) {
        Some(Operation::Authorize) => {
            let good: &[&str] = if request.capture { &["succeeded"] } else { &["requires_capture", "succeeded"] };
            (good, &["requires_payment_method", "canceled", "failed"])
        }
        Some(Operation::Void) => (&["canceled"], &["failed"]),
        _ => (&["succeeded"], &["canceled", "failed"]),
    };
    match body["status"].as_str() {
        Some("requires_action") if operation_of(&request.key) == Some(Operation::Authorize) => {
            Ok(GatewayResponse::ActionRequired { reference, next_action: next_action(body) })
        }
        None => Ok(GatewayResponse::Approved { reference }),
        Some(status) if good.contains(&status) => Ok(GatewayResponse::Approved { reference }),
        Some(status) if bad.contains(&status) => {
            let reason = reason(&body["last_payment_error"]).unwrap_or_else(|| status.to_owned());
            Ok(GatewayResponse::Declined { reason })
        }
        Some(_) => {
            let status = word(&body["status"]).unwrap_or_default();
            Err(Error::Unanswered(format!("at the gateway it is still `{status}`")))
        }
    }
}

pub fn reason(error: &Value) -> Option<String> {
    word(&error["decline_code"]).or_else(|| word(&error["code"]))
}

pub fn next_action(body: &Value) -> NextAction {
    let action = &body["next_action"];
    let kind = word(&action["type"]).unwrap_or_else(|| "confirm".to_owned());
    let urls = ["url", "hosted_voucher_url", "hosted_instructions_url", "hosted_verification_url"]
        .map(|name| &action[&kind][name]);
    let url = urls.into_iter().chain([&action["url"]]).find_map(|url| text(url, ACTION_CHARS_MAX));
    NextAction { kind, url, client_secret: text(&body["client_secret"], ACTION_CHARS_MAX) }
}

pub fn word(value: &Value) -> Option<String> {
    text(value, WORD_CHARS_MAX)
}

/// Accepts only short, visible ASCII text: it comes from outside, and is stored and shown.
fn text(value: &Value, chars_max: usize) -> Option<String> {
    let text = value.as_str()?;
    let sound = !text.is_empty() && text.len() <= chars_max && text.bytes().all(|byte| byte.is_ascii_graphic());
    sound.then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Money, gateway::messages as gateway};

    fn answer(operation: Operation, status: u16, body: &str) -> Result<GatewayResponse, Error> {
        classify(&request(operation), StatusCode::from_u16(status).expect("a status"), body.as_bytes())
    }

    fn request(operation: Operation) -> GatewayRequest {
        let asked = if operation == Operation::Query { Operation::Capture } else { operation };
        GatewayRequest {
            operation,
            key: gateway::key("pay_1", asked, 1),
            payment_method: "pm".into(),
            amount: Money::new(1, "USD".parse().expect("known")).expect("in range"),
            capture: false,
            authorization: None,
            metadata: Default::default(),
        }
    }

    fn approved(reference: &str) -> Result<GatewayResponse, Error> {
        Ok(GatewayResponse::Approved { reference: reference.into() })
    }

    fn declined(reason: &str) -> Result<GatewayResponse, Error> {
        Ok(GatewayResponse::Declined { reason: reason.into() })
    }

    #[test]
    fn refund_of_another_amount_is_not_taken_for_ours() {
        for operation in [Operation::Refund, Operation::Query] {
            let authorization = Some("pi_1".to_owned());
            let request = GatewayRequest { operation, authorization, ..request(Operation::Refund) };
            let read = |body: &str| classify(&request, StatusCode::OK, body.as_bytes());
            assert!(matches!(read(r#"{"id":"re_1","amount":2}"#), Err(Error::Fatal(_))));
            assert_eq!(read(r#"{"id":"re_1","amount":2,"status":"failed"}"#), declined("failed"));
            assert_eq!(read(r#"{"id":"re_1","amount":1}"#), approved("re_1"));
            assert_eq!(read(r#"{"id":"re_1"}"#), approved("re_1"));
            assert_eq!(read(r#"{"id":"pi_1","amount":2}"#), approved("pi_1"));
        }
        assert_eq!(answer(Operation::Capture, 200, r#"{"id":"pi_1","amount":2}"#), approved("pi_1"));
    }

    #[test]
    fn success_with_an_id_is_approval() {
        assert_eq!(answer(Operation::Authorize, 200, r#"{"id":"pi_1"}"#), approved("pi_1"));
        assert_eq!(answer(Operation::Authorize, 201, r#"{"id":"pi_1","status":"requires_capture"}"#), approved("pi_1"));
        assert_eq!(answer(Operation::Void, 200, r#"{"id":"pi_1","status":"canceled"}"#), approved("pi_1"));
        assert_eq!(answer(Operation::Query, 200, r#"{"id":"pi_1","status":"succeeded"}"#), approved("pi_1"));
    }

    #[test]
    fn what_should_be_captured_and_is_only_authorized_is_not_known() {
        let request = GatewayRequest { capture: true, ..request(Operation::Authorize) };
        let answer = |body: &str| classify(&request, StatusCode::OK, body.as_bytes());
        assert_eq!(answer(r#"{"id":"pi_1","status":"succeeded"}"#), approved("pi_1"));
        assert!(matches!(answer(r#"{"id":"pi_1","status":"requires_capture"}"#), Err(Error::Unanswered(_))));
    }

    #[test]
    fn a_decline_carries_its_reason() {
        let body = r#"{"error":{"code":"card_declined","decline_code":"insufficient_funds"}}"#;
        assert_eq!(answer(Operation::Authorize, 402, body), declined("insufficient_funds"));
        assert_eq!(
            answer(Operation::Capture, 402, r#"{"error":{"code":"authorization_expired"}}"#),
            declined("authorization_expired")
        );
        assert_eq!(answer(Operation::Capture, 402, "<html>"), declined("card_declined"));
        let shouting = format!(r#"{{"error":{{"code":"{}"}}}}"#, "x".repeat(101));
        assert_eq!(answer(Operation::Capture, 402, &shouting), declined("card_declined"));
        assert_eq!(answer(Operation::Refund, 200, r#"{"id":"re_1","status":"failed"}"#), declined("failed"));
    }

    #[test]
    fn what_is_not_final_or_cannot_be_read_is_not_known() {
        for (operation, status, body) in [
            (Operation::Authorize, 409, ""),
            (Operation::Capture, 500, r#"{"id":"pi_1"}"#),
            (Operation::Capture, 503, ""),
            (Operation::Query, 500, ""),
            (Operation::Query, 409, ""),
            (Operation::Refund, 200, r#"{"id":"re_1","status":"pending"}"#),
            (Operation::Authorize, 200, r#"{"id":"pi_1","status":"processing"}"#),
            (Operation::Capture, 200, r#"{"id":"pi_1","status":"requires_action"}"#),
            (Operation::Authorize, 200, "{}"),
            (Operation::Authorize, 200, "cut of"),
            (Operation::Void, 200, r#"{"id":"pi_1","status":"succeeded"}"#),
        ] {
            let found = answer(operation, status, body);
            assert!(matches!(found, Err(Error::Unanswered(_))), "{operation} {status} {body}: {found:?}");
        }
    }

    #[test]
    fn status_429_is_never_an_answer_about_the_operation() {
        for operation in [Operation::Authorize, Operation::Refund, Operation::Query] {
            let limited = answer(operation, 429, r#"{"error":{"code":"rate_limit"}}"#);
            assert_eq!(limited, Err(Error::RateLimited { retry_after: None }));
            assert_eq!(answer(operation, 429, r#"{"error":{"code":"lock_timeout"}}"#), Err(Error::Locked));
        }
    }

    #[test]
    fn a_definite_refusal_is_a_decline_with_its_reason() {
        for (status, code) in [(400, "amount_too_small"), (404, "resource_missing"), (422, "currency_not_supported")] {
            let body = format!(r#"{{"error":{{"type":"invalid_request_error","code":"{code}"}}}}"#);
            for operation in [Operation::Authorize, Operation::Capture, Operation::Void, Operation::Refund] {
                assert_eq!(answer(operation, status, &body), declined(code), "{operation} {status}");
            }
        }
    }

    #[test]
    fn a_refusal_that_says_nothing_about_the_operation_is_no_decline() {
        let coded = r#"{"error":{"code":"no"}}"#;
        for (operation, status, body) in [
            (Operation::Authorize, 401, coded),
            (Operation::Authorize, 403, coded),
            (Operation::Authorize, 400, "<html>a proxy"),
            (Operation::Authorize, 301, ""),
            (Operation::Query, 400, coded),
        ] {
            let found = answer(operation, status, body);
            let Err(Error::Fatal(text)) = found else { panic!("{status}: {found:?}") };
            assert!(text.contains(&status.to_string()) && text.contains("no"), "{text}");
        }
    }

    #[test]
    fn an_error_in_our_own_request_is_no_decline() {
        for error in [r#"{"code":"parameter_unknown"}"#, r#"{"type":"idempotency_error","code":"mismatch"}"#] {
            let found = answer(Operation::Authorize, 400, &format!(r#"{{"error":{error}}}"#));
            assert!(matches!(found, Err(Error::Fatal(_))), "{error}: {found:?}");
        }
    }

    #[test]
    fn a_customer_who_must_confirm_gets_what_they_need() {
        let body = r#"{"id":"pi_1","status":"requires_action","client_secret":"pi_1_secret",
            "next_action":{"type":"redirect_to_url","redirect_to_url":{"url":"https://bank.example/3ds"}}}"#;
        let found = answer(Operation::Authorize, 200, body);
        let Ok(GatewayResponse::ActionRequired { reference, next_action }) = found else { panic!("{found:?}") };
        assert_eq!((reference.as_str(), next_action.kind.as_str()), ("pi_1", "redirect_to_url"));
        assert_eq!(next_action.url.as_deref(), Some("https://bank.example/3ds"));
        assert_eq!(next_action.client_secret.as_deref(), Some("pi_1_secret"));
        let failed = r#"{"id":"pi_1","status":"requires_payment_method",
            "last_payment_error":{"code":"payment_intent_authentication_failure"}}"#;
        assert_eq!(answer(Operation::Authorize, 200, failed), declined("payment_intent_authentication_failure"));
    }

    #[test]
    fn only_a_query_finds_nothing() {
        assert_eq!(answer(Operation::Query, 404, ""), Ok(GatewayResponse::NotFound));
        assert!(answer(Operation::Capture, 404, "").is_err());
    }
}
