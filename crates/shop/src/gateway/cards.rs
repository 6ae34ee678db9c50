//! The embedded sandbox gateway: a card gateway that needs no network and no storage.
//!
//! [`answer`] is a pure function and idempotent: it derives every result from the request's key, so the
//! same key is always the same charge, on every node.
//!
//! | payment method | behaviour |
//! |---|---|
//! | `pm_card_ok` | approves at once |
//! | `pm_card_declined` | declines the authorization: `card_declined` |
//! | `pm_card_timeout` | performs every operation, but its first answer to each is lost |
//! | `pm_card_slow` | answers the authorization after [`SLOW_MS`], the rest at once |
//! | `pm_card_flaky` | is unavailable for the first two attempts at every operation |
//! | `pm_card_3ds` | requires the customer to confirm; the next query finds the payment confirmed |
//! | `ctoken_ok`, `ctoken_declined`, … | a confirmation token that behaves like the card of that name |
//! | anything else | declines the authorization: `unknown_payment_method` |
//!
//! The sandbox has no state. State in a process would be lost when the process dies, and state in an entity would make
//! the gateway a part of the system under test.
//!
//! A payment is the sandbox's if it has the reference that the sandbox derives from its id. An order has no reference,
//! so it counts as the sandbox's if one of these cards has paid it. That needs no stored form.

use super::messages::{GatewayRequest, GatewayResponse, NextAction, Operation, key, operation_of};
use std::borrow::Cow;

/// The delay of `pm_card_slow`, in milliseconds.
pub const SLOW_MS: u64 = 2000;
/// The number of attempts that `pm_card_flaky` fails.
const FLAKY_FAILURES: u32 = 2;
const UNKNOWN_CARD: &str = "unknown_payment_method";

/// The result of an attempt. The async code around the sandbox carries it out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SandboxAnswer {
    /// Reply at once.
    Reply(GatewayResponse),
    /// The operation took place, but its answer is lost: end the attempt as a timeout.
    Lost,
    /// Reply after `ms` milliseconds.
    Slow {
        /// The delay, in milliseconds.
        ms: u64,
        /// The response to give after the delay.
        response: GatewayResponse,
    },
    /// Nothing took place: end the attempt as a failure that can be retried.
    Unavailable,
}

/// Answers attempt number `attempt` (1 for the first) at `request`.
pub fn answer(request: &GatewayRequest, attempt: u32) -> SandboxAnswer {
    let response = respond(request);
    let first_authorization = request.operation == Operation::Authorize;
    match &*card_of(request) {
        _ if request.operation == Operation::Query => SandboxAnswer::Reply(response),
        "pm_card_timeout" if attempt <= 1 => SandboxAnswer::Lost,
        "pm_card_slow" if first_authorization => SandboxAnswer::Slow { ms: SLOW_MS, response },
        "pm_card_flaky" if attempt <= FLAKY_FAILURES => SandboxAnswer::Unavailable,
        "pm_card_3ds" if first_authorization => SandboxAnswer::Reply(confirmation_required(&request.key)),
        _ => SandboxAnswer::Reply(response),
    }
}

/// True if the sandbox has authorized the payment.
pub(super) fn has_authorized(request: &GatewayRequest) -> bool {
    request
        .authorization
        .as_ref()
        .is_some_and(|authorization| is_own_authorization(request.payment_id(), authorization))
}

/// True if this is the reference that the sandbox gives to the authorization of this payment.
pub(crate) fn is_own_authorization(payment_id: &str, authorization: &str) -> bool {
    authorization == reference(Operation::Authorize, &key(payment_id, Operation::Authorize, 1))
}

/// True for the cards and confirmation tokens that the sandbox approves.
pub(crate) fn approves(payment_method: &str) -> bool {
    let name = payment_method.strip_prefix("pm_card_").or_else(|| payment_method.strip_prefix("ctoken_"));
    matches!(name, Some("ok" | "timeout" | "slow" | "flaky" | "3ds"))
}

/// True if another gateway has authorized the payment, or may have done so.
pub(super) fn is_foreign(request: &GatewayRequest, attempt: u32) -> bool {
    if request.authorization.is_some() {
        return !has_authorized(request);
    }
    // The sandbox declines an unknown card at once, so an earlier attempt without an answer went elsewhere.
    let is_repeated = attempt > 1 || request.operation == Operation::Query;
    is_repeated && matches!(respond(request), GatewayResponse::Declined { reason } if reason == UNKNOWN_CARD)
}

fn card_of(request: &GatewayRequest) -> Cow<'_, str> {
    let method = request.payment_method.as_str();
    method.strip_prefix("ctoken_").map_or(method.into(), |name| format!("pm_card_{name}").into())
}

fn respond(request: &GatewayRequest) -> GatewayResponse {
    // A query returns what the operation of that key returns: the sandbox stores no charges.
    let Some(operation) = operation_of(&request.key) else {
        return GatewayResponse::NotFound;
    };
    let decline = match &*card_of(request) {
        _ if operation != Operation::Authorize => None,
        card if approves(card) => None,
        "pm_card_declined" => Some("card_declined"),
        _ => Some(UNKNOWN_CARD),
    };
    match decline {
        Some(reason) => GatewayResponse::Declined { reason: reason.to_owned() },
        None => GatewayResponse::Approved { reference: reference(operation, &request.key) },
    }
}

fn confirmation_required(key: &str) -> GatewayResponse {
    let reference = reference(Operation::Authorize, key);
    let url = Some(format!("https://sandbox.invalid/3ds/{reference}"));
    GatewayResponse::ActionRequired {
        reference,
        next_action: NextAction { kind: "redirect_to_url".to_owned(), url, client_secret: None },
    }
}

/// The gateway's id for a charge: a prefix and 96 bits of the key's BLAKE3 hash.
fn reference(operation: Operation, key: &str) -> String {
    let prefix = match operation {
        Operation::Authorize => "auth",
        Operation::Capture => "cap",
        Operation::Void => "void",
        Operation::Refund | Operation::Query => "re",
    };
    let hash = blake3::hash(key.as_bytes()).to_hex();
    [prefix, "_", hash.get(..24).unwrap_or(&hash)].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Money, gateway::messages as gateway};

    fn request(operation: Operation, method: &str) -> GatewayRequest {
        GatewayRequest {
            operation,
            key: gateway::key("pay_1", operation, 1),
            payment_method: method.into(),
            amount: Money::new(100, "USD".parse().expect("known")).expect("in range"),
            capture: false,
            authorization: None,
            metadata: Default::default(),
        }
    }

    fn reply(answer: SandboxAnswer) -> GatewayResponse {
        match answer {
            SandboxAnswer::Reply(response) | SandboxAnswer::Slow { response, .. } => response,
            other => panic!("no reply: {other:?}"),
        }
    }

    #[test]
    fn the_same_key_is_always_the_same_charge() {
        for method in ["pm_card_ok", "pm_card_timeout", "pm_card_slow", "pm_card_flaky"] {
            let authorize = request(Operation::Authorize, method);
            let third = reply(answer(&authorize, 3));
            assert_eq!(third, reply(answer(&authorize, 9)), "{method}");
            let query = GatewayRequest { operation: Operation::Query, ..authorize };
            assert_eq!(third, reply(answer(&query, 1)), "{method}");
        }
    }

    #[test]
    fn different_keys_are_different_charges() {
        let authorized = reply(answer(&request(Operation::Authorize, "pm_card_ok"), 1));
        let captured = reply(answer(&request(Operation::Capture, "pm_card_ok"), 1));
        assert_ne!(authorized, captured);
    }

    #[test]
    fn each_card_has_the_temper_it_is_named_for() {
        let first = |method| answer(&request(Operation::Authorize, method), 1);
        let declined = |reason: &str| GatewayResponse::Declined { reason: reason.into() };
        assert!(matches!(first("pm_card_ok"), SandboxAnswer::Reply(GatewayResponse::Approved { .. })));
        assert_eq!(first("pm_card_declined"), SandboxAnswer::Reply(declined("card_declined")));
        assert_eq!([first("ctoken_ok"), first("ctoken_declined")], [first("pm_card_ok"), first("pm_card_declined")]);
        assert_eq!(first("pm_nobody"), SandboxAnswer::Reply(declined("unknown_payment_method")));
        assert_eq!(first("pm_card_timeout"), SandboxAnswer::Lost);
        assert!(matches!(first("pm_card_slow"), SandboxAnswer::Slow { ms: SLOW_MS, .. }));
        let flaky = |attempt| answer(&request(Operation::Authorize, "pm_card_flaky"), attempt);
        assert_eq!([flaky(1), flaky(2)], [SandboxAnswer::Unavailable, SandboxAnswer::Unavailable]);
        assert!(matches!(flaky(3), SandboxAnswer::Reply(GatewayResponse::Approved { .. })));
    }

    #[test]
    fn a_customer_confirms_between_the_authorization_and_the_query() {
        let authorize = request(Operation::Authorize, "pm_card_3ds");
        let GatewayResponse::ActionRequired { reference, next_action } = reply(answer(&authorize, 1)) else {
            panic!("not asked to confirm")
        };
        assert!(next_action.url.is_some_and(|url| url.ends_with(&reference)));
        let query = GatewayRequest { operation: Operation::Query, ..authorize };
        assert_eq!(reply(answer(&query, 1)), GatewayResponse::Approved { reference });
    }

    #[test]
    fn a_query_for_a_foreign_key_finds_nothing() {
        let query = GatewayRequest { key: "who".into(), ..request(Operation::Query, "pm_card_ok") };
        assert_eq!(answer(&query, 1), SandboxAnswer::Reply(GatewayResponse::NotFound));
    }
}
