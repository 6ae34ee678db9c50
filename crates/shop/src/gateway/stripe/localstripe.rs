//! Lets the Stripe gateway work with a stock localstripe, which lacks some parts of Stripe's API.
//!
//! Each request is first sent as it is. Only a response in localstripe's own form is worked around, and never at Stripe's
//! own address.

use crate::gateway::{
    Call, Error,
    connection::Connection,
    http::call::{Form, escaped},
    stripe::{
        intent::INTENTS,
        list::{DISPUTES, REFUNDS, SINCE},
    },
};
use hyper::{Method, StatusCode};
use serde_json::{Value, json};

/// localstripe refuses these parameters, which would change nothing for its cards.
const OPTIONAL: [&str; 2] = ["automatic_payment_methods", "off_session"];

/// False for the hosts of Stripe itself.
pub(super) fn may_run_at(host: &str) -> bool {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    host != "stripe.com" && !host.ends_with(".stripe.com")
}

/// Like [`Connection::exchange_json`], with the response that Stripe would give.
pub(super) async fn exchange(connection: &Connection, key: &str, call: Call) -> Result<(StatusCode, Value), Error> {
    if call.method == Method::POST {
        return post(connection, key, &call.path, call.form).await;
    }
    let (status, mut body) = read(connection, &call.path).await?;
    match body.get_mut("data").and_then(Value::as_array_mut) {
        Some(objects) => {
            for object in objects {
                add_amount_received(connection, object).await?;
            }
        }
        None => add_amount_received(connection, &mut body).await?,
    }
    Ok((status, body))
}

/// Applies the filter that localstripe lacks. Its lists have no order, so any page can have newer objects.
pub(super) fn drop_older(objects: &mut Vec<Value>, since_s: u64) {
    objects.retain(|object| object["created"].as_u64().is_none_or(|created| created >= since_s));
}

async fn post(connection: &Connection, key: &str, path: &str, form: Form) -> Result<(StatusCode, Value), Error> {
    let call = |form| Call { method: Method::POST, path: path.to_owned(), form };
    let (mut status, mut body) = connection.exchange_json(key, call(form.clone())).await?;
    if let Some(name) = unknown_parameters(&body)
        && OPTIONAL.contains(&name)
    {
        let form = form.without(name);
        (status, body) = connection.exchange_json(&format!("{key}:plain"), call(form)).await?;
    }
    if unknown_parameters(&body).is_some() {
        body["error"]["code"] = "parameter_unknown".into();
    }
    // If the route exists, then the payment method or the customer does not.
    if path == INTENTS
        && is_bare_not_found(status, &body)
        && get(connection, &format!("{INTENTS}?limit=1")).await?.0.is_success()
    {
        let error = json!({"type": "invalid_request_error", "code": "resource_missing"});
        return Ok((StatusCode::BAD_REQUEST, json!({"error": error})));
    }
    Ok((status, body))
}

async fn read(connection: &Connection, path: &str) -> Result<(StatusCode, Value), Error> {
    let (status, body) = get(connection, path).await?;
    let Some((unfiltered, _)) = path.split_once(SINCE) else { return Ok((status, body)) };
    if path.starts_with(DISPUTES) && is_bare_not_found(status, &body) {
        return Ok((StatusCode::OK, json!({"data": [], "has_more": false})));
    }
    // The list of refunds answers an unknown parameter with a 500 in plain text.
    let has_crashed = status == StatusCode::INTERNAL_SERVER_ERROR && body.is_null();
    if has_crashed || unknown_parameters(&body) == Some("created") {
        return get(connection, unfiltered).await;
    }
    Ok((status, body))
}

/// A paid intent of localstripe has `charges`, but no `amount_received`. Other objects stay as they are.
pub(super) async fn add_amount_received(connection: &Connection, intent: &mut Value) -> Result<(), Error> {
    if intent["status"] != "succeeded" || intent["charges"].is_null() || !intent["amount_received"].is_null() {
        return Ok(());
    }
    let (Some(id), Some(mut amount)) = (intent["id"].as_str(), intent["amount"].as_i64()) else { return Ok(()) };
    if intent["capture_method"] == "manual" {
        // localstripe books the rest of a partial capture as a refund without an intent. It allows any `limit`.
        let (_, list) = get(connection, &format!("{REFUNDS}?payment_intent={}&limit=1000", escaped(id))).await?;
        let refunds = list["data"].as_array().ok_or_else(|| Error::Unanswered("the refunds cannot be read".into()))?;
        let rest = refunds.iter().find(|refund| refund["payment_intent"].is_null());
        amount -= rest.and_then(|refund| refund["amount"].as_i64()).unwrap_or(0);
    }
    intent["amount_received"] = amount.into();
    Ok(())
}

async fn get(connection: &Connection, path: &str) -> Result<(StatusCode, Value), Error> {
    connection.exchange_json("", Call { method: Method::GET, path: path.to_owned(), form: Form::default() }).await
}

/// localstripe's errors have no code, so only the message names these parameters.
fn unknown_parameters(body: &Value) -> Option<&str> {
    let error = &body["error"];
    if error["type"] != "invalid_request_error" || !error["code"].is_null() {
        return None;
    }
    error["message"].as_str()?.strip_prefix("Unexpected ")
}

fn is_bare_not_found(status: StatusCode, body: &Value) -> bool {
    status == StatusCode::NOT_FOUND && body["error"]["code"].is_null()
}
