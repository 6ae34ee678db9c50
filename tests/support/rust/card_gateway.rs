//! The card gateway of the tests behind a [`Door`], and the comparison of payments with its ledger.

use super::https::Door;
use quorate_test_gateway::{Fault, Gateway, Intent, Request};
use serde_json::Value;

/// A gateway that is reached through `door`, with or without TLS.
pub fn open_at(door: Door, faults: impl Fn(&Request, u32) -> Fault + Send + Sync + 'static) -> Gateway {
    Gateway::serve(door.url(), faults, |state| door.serve(move |stream| state.clone().talk(stream)))
}

/// Asserts that the payment's amounts match the gateway's ledger exactly.
pub fn assert_agrees(intent: Option<&Intent>, payment: &Value) {
    let units = |member: &str| payment[member]["amount"].as_i64().unwrap_or(0);
    let Some(intent) = intent else {
        let never_begun = ["declined", "voided"].map(Value::from).contains(&payment["status"]);
        assert!(never_begun && units("captured") == 0, "the gateway does not know {payment}");
        return;
    };
    let ledger = (intent.captured.unwrap_or(0), intent.refunded);
    assert_eq!((units("captured"), units("refunded")), ledger, "{payment}");
    assert_eq!(intent.authorized, units("amount"), "{payment}");
    let status = match (intent.canceled, intent.captured) {
        (true, _) => "voided",
        (false, Some(_)) => "captured",
        (false, None) => "authorized",
    };
    assert_eq!(payment["status"], status, "{payment}");
}
