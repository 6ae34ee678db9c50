//! The requests that a payment sends to a card gateway, and the responses.
//!
//! A [`GatewayRequest`] is the payload of a durable job for the handler [`HANDLER`]; its
//! [`GatewayResponse`] comes back through `Payment::task_finished`. Both travel in
//! bincode (`wire`).
//!
//! ONE-KEY-PER-CHARGE: [`GatewayRequest::key`] is `payment_id:step` and stays the same over retries,
//! failovers and queries. A new attempt gets a new key, such as `payment_id:refund-2`, only after the
//! gateway has *definitely* refused the step, so that no money moved.

use crate::Money;
use quorate_entity::{codec, wire};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt};
use utoipa::ToSchema;

/// The name of the job handler that calls the gateway, and of its queue.
pub const HANDLER: &str = "payment-gateway";

/// An operation that a payment requests from the gateway.
///
/// The enum is exhaustive: a gateway must carry out every operation, so a `_` arm could not be right.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Hold the amount on the card.
    Authorize,
    /// Capture the authorized amount.
    Capture,
    /// Release the authorized amount.
    Void,
    /// Refund the captured amount.
    Refund,
    /// Ask for the outcome of the operation with this key. Changes nothing.
    Query,
}

/// A request to the gateway: the payload of a payment's job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GatewayRequest {
    /// The operation to perform.
    pub operation: Operation,
    /// The idempotency key. For a query, the key of the operation in question.
    pub key: String,
    /// The gateway's id of the card, or a confirmation token (`ctoken_…`).
    pub payment_method: String,
    /// The amount of this operation. It can be a part of the payment's amount.
    pub amount: Money,
    /// Only for an authorization, and a query about one: the operation also captures the amount. `Approved` then means
    /// that it is captured.
    pub capture: bool,
    /// The gateway's reference of the authorization; absent while there is none.
    pub authorization: Option<String>,
    /// Only for an authorization: the payment's metadata, and the id of the order it belongs to.
    pub metadata: BTreeMap<String, String>,
}

/// The gateway's answer to a request: the result of a payment's job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum GatewayResponse {
    /// Done, and only once even if the key is sent again. `reference` is the gateway's id for it.
    Approved {
        /// The gateway's id of the operation.
        reference: String,
    },
    /// Refused permanently; no money moved. `reason` is a stable code like `card_declined`.
    Declined {
        /// A stable code, such as `card_declined`.
        reason: String,
    },
    /// Only to a query: the gateway never saw this key. Sending the operation again is safe.
    NotFound,
    /// Only to an authorization: the customer must confirm the payment first, for example with 3-D
    /// Secure. `reference` is the gateway's id of the authorization.
    ActionRequired {
        /// The gateway's id of the authorization.
        reference: String,
        /// The data that the customer needs to confirm the payment.
        next_action: NextAction,
    },
    /// Only to an authorization: the gateway has created it under this id, and no money has moved. The payment stores
    /// the id and sends the operation again.
    Prepared {
        /// The gateway's id of the authorization.
        reference: String,
    },
    /// The gateway has accepted the operation under this id, and decides later. The payment queries until it has.
    Pending {
        /// The gateway's id of the operation.
        reference: String,
    },
    /// Only to an authorization that [is unwanted](super::Progress::is_unwanted): the card was not charged, and cannot
    /// be charged any more. `reference` is the id from `Prepared`, if there was one.
    Abandoned {
        /// The gateway's id of the authorization; `None` if none was prepared.
        reference: Option<String>,
    },
}

/// The result of a payment's job.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum JobResult {
    /// The bytes of the response, which every format reads.
    Plain(GatewayResponse),
    /// The response, and the id of the shop under which the request was sent. It also tells the payment that every member
    /// reads format 4.
    Format4(GatewayResponse, Option<String>),
}

/// The data that a customer needs to confirm a payment, for example with 3-D Secure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NextAction {
    /// The gateway's name for the action.
    #[serde(rename = "type")]
    #[schema(example = "redirect_to_url")]
    pub kind: String,
    /// The URL to open in the customer's browser.
    pub url: Option<String>,
    /// A secret for the gateway's script in the customer's browser.
    pub client_secret: Option<String>,
}

impl GatewayRequest {
    /// The id of the payment.
    pub fn payment_id(&self) -> &str {
        self.key.rsplit_once(':').map_or(&self.key, |(payment_id, _)| payment_id)
    }

    /// Encodes the payload of the job.
    pub fn encode(&self) -> Result<Vec<u8>, codec::Error> {
        wire::encode("gateway request", self)
    }

    /// Decodes the payload of the job.
    pub fn decode(payload: &[u8]) -> Result<Self, codec::Error> {
        wire::decode("gateway request", payload)
    }
}

impl GatewayResponse {
    /// True for the responses that only [`super::PaymentGateway::attempt_with`] can give.
    pub(super) fn needs_progress(&self) -> bool {
        matches!(self, Self::Prepared { .. } | Self::Pending { .. } | Self::Abandoned { .. })
    }

    /// Encodes the result of the job.
    pub fn encode(&self) -> Result<Vec<u8>, codec::Error> {
        wire::encode("gateway response", self)
    }

    /// Decodes the result of the job.
    pub fn decode(result: &[u8]) -> Result<Self, codec::Error> {
        wire::decode("gateway response", result)
    }
}

impl JobResult {
    /// The first byte of `Format4`. A plain response begins with the number of its variant.
    const MARK: u8 = 0xf4;

    pub fn encode(&self) -> Result<Vec<u8>, codec::Error> {
        match self {
            Self::Plain(response) => response.encode(),
            Self::Format4(response, shop) => wire::encode("gateway response", &(Self::MARK, response, shop)),
        }
    }

    pub fn decode(result: &[u8]) -> Result<Self, codec::Error> {
        match result {
            [Self::MARK, rest @ ..] => {
                wire::decode("gateway response", rest).map(|(response, shop)| Self::Format4(response, shop))
            }
            _ => GatewayResponse::decode(result).map(Self::Plain),
        }
    }
}

impl Operation {
    /// The name in gateway keys and in JSON, such as `authorize`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Authorize => "authorize",
            Self::Capture => "capture",
            Self::Void => "void",
            Self::Refund => "refund",
            Self::Query => "query",
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The key of attempt `number` (1 for the first) at `operation` on a payment.
pub fn key(payment_id: &str, operation: Operation, number: u16) -> String {
    match number {
        0 | 1 => [payment_id, ":", operation.name()].concat(),
        _ => format!("{payment_id}:{operation}-{number}"),
    }
}

/// The operation that a key belongs to; `None` if the key was not made by [`key`].
pub fn operation_of(key: &str) -> Option<Operation> {
    let step = key.rsplit_once(':')?.1;
    let name = step.split_once('-').map_or(step, |(name, _)| name);
    use Operation::{Authorize, Capture, Refund, Void};
    [Authorize, Capture, Void, Refund].into_iter().find(|operation| operation.name() == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_names_its_operation() {
        assert_eq!(key("pay_1", Operation::Capture, 1), "pay_1:capture");
        assert_eq!(key("pay_1", Operation::Refund, 2), "pay_1:refund-2");
        for operation in [Operation::Authorize, Operation::Capture, Operation::Void, Operation::Refund] {
            assert_eq!(operation_of(&key("pay_a:b-c", operation, 3)), Some(operation));
        }
        assert_eq!(operation_of("pay_1:query"), None);
        assert_eq!(operation_of("nonsense"), None);
    }

    #[test]
    fn requests_and_responses_survive_encoding() {
        let amount = Money::new(5, "EUR".parse().expect("known")).expect("in range");
        let request = GatewayRequest {
            operation: Operation::Void,
            key: "pay_1:void".into(),
            payment_method: "pm_card_ok".into(),
            amount,
            capture: false,
            authorization: Some("auth_1".into()),
            metadata: [("cart".to_owned(), "7".to_owned())].into(),
        };
        assert_eq!(GatewayRequest::decode(&request.encode().expect("encodes")), Ok(request));
        let response = GatewayResponse::Declined { reason: "card_declined".into() };
        assert_eq!(GatewayResponse::decode(&response.encode().expect("encodes")), Ok(response.clone()));
        assert_eq!(JobResult::Plain(response.clone()).encode(), response.encode());
        for result in [JobResult::Plain(response.clone()), JobResult::Format4(response, Some("shop".into()))] {
            assert_eq!(JobResult::decode(&result.encode().expect("encodes")), Ok(result));
        }
        assert!(GatewayResponse::decode(&[9, 9, 9]).is_err());
    }
}
