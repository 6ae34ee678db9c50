//! The payload of a job for the gateway, written straight from a payment's state.

use super::State;
use crate::{Money, gateway::messages::Operation};
use quorate_entity::{codec, wire};
use serde::{Serialize, Serializer, ser::SerializeMap as _};

/// Has the bytes of a [`crate::gateway::messages::GatewayRequest`].
#[derive(Serialize)]
pub(super) struct RequestRef<'a> {
    pub operation: Operation,
    pub key: String,
    pub payment_method: &'a str,
    pub amount: Money,
    pub capture: bool,
    pub authorization: Option<&'a str>,
    /// The payment whose metadata and order the gateway stores with the charge, for people who reconcile the accounts.
    #[serde(serialize_with = "write_metadata")]
    pub metadata: Option<&'a State>,
}

impl RequestRef<'_> {
    pub fn encode(&self) -> Result<Vec<u8>, codec::Error> {
        wire::encode("gateway request", self)
    }
}

fn write_metadata<S: Serializer>(payment: &Option<&State>, to: S) -> Result<S::Ok, S::Error> {
    let Some(State { metadata, order_id, .. }) = payment else { return to.serialize_map(Some(0))?.end() };
    let own = metadata.iter().map(|(key, value)| (key.as_str(), value));
    to.collect_map(own.chain(order_id.iter().map(|order_id| ("order_id", order_id))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gateway::messages::GatewayRequest;

    #[test]
    fn payload_has_the_bytes_of_the_request_that_the_job_reads() {
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let state =
            State { order_id: Some("ord_1".into()), metadata: [pair("gift", "yes")].into(), ..State::default() };
        let (operation, amount) = (Operation::Authorize, Money::new(1999, "USD".parse().unwrap()).unwrap());
        for (metadata, pairs) in [(None, vec![]), (Some(&state), vec![pair("gift", "yes"), pair("order_id", "ord_1")])]
        {
            let (key, payment_method, capture) = ("pay_1:authorize".to_owned(), "pm_1", true);
            let owned = GatewayRequest {
                operation,
                key: key.clone(),
                payment_method: payment_method.into(),
                amount,
                capture,
                authorization: Some("auth_1".into()),
                metadata: pairs.into_iter().collect(),
            };
            let borrowed =
                RequestRef { operation, key, payment_method, amount, capture, authorization: Some("auth_1"), metadata };
            assert_eq!(borrowed.encode().unwrap(), owned.encode().unwrap());
        }
    }
}
