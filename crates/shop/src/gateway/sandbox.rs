//! The embedded sandbox as a gateway. It waits, loses answers and fails as [`crate::gateway::cards`] decides.

use super::{Error, PaymentGateway};
use crate::gateway::{
    cards as sandbox,
    cards::SandboxAnswer,
    messages::{GatewayRequest, GatewayResponse},
};
use std::time::Duration;

/// Moves no money and needs no network; [`crate::gateway::cards`] lists its cards.
pub struct Sandbox;

impl PaymentGateway for Sandbox {
    async fn attempt(&self, request: &GatewayRequest, attempt: u32) -> Result<GatewayResponse, Error> {
        let (response, delay) = respond(request, attempt)?;
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        Ok(response)
    }
}

/// The response of the sandbox, and the time that it takes.
pub(super) fn respond(request: &GatewayRequest, attempt: u32) -> Result<(GatewayResponse, Duration), Error> {
    if sandbox::is_foreign(request, attempt) {
        return Err(Error::Fatal("the payment belongs to another gateway, and this node has the sandbox".into()));
    }
    match sandbox::answer(request, attempt) {
        SandboxAnswer::Reply(response) => Ok((response, Duration::ZERO)),
        SandboxAnswer::Slow { ms, response } => Ok((response, Duration::from_millis(ms))),
        // The charge was made. Only the key prevents the next attempt from making it again.
        SandboxAnswer::Lost => Err(Error::Unanswered("the gateway's answer was lost".into())),
        SandboxAnswer::Unavailable => Err(Error::Unanswered("the gateway is unavailable".into())),
    }
}

/// Keeps a gateway that moves money from answering for a payment of the sandbox.
pub(super) fn refuse_sandbox_payment(request: &GatewayRequest) -> Result<(), Error> {
    if sandbox::has_authorized(request) {
        return Err(Error::Fatal("the payment was made in the sandbox, and this node has another gateway".into()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Money,
        gateway::{handler, messages::Operation},
    };
    use futures::FutureExt;
    use quorate_runtime::cluster::{TaskContext, TaskError};

    fn request(operation: Operation, method: &str) -> Vec<u8> {
        let amount = Money::new(1999, "USD".parse().expect("known")).expect("in range");
        let request = GatewayRequest {
            operation,
            key: crate::gateway::messages::key("pay_1", operation, 1),
            payment_method: method.into(),
            amount,
            capture: false,
            authorization: None,
            metadata: Default::default(),
        };
        request.encode().expect("encodes")
    }

    async fn attempt(method: &str, attempt: u32) -> Result<GatewayResponse, TaskError> {
        let context = TaskContext {
            idempotency_key: "k".into(),
            attempt,
            entity_type: "payment".into(),
            entity_id: "pay_1".into(),
        };
        let payload = request(Operation::Authorize, method);
        handler(Sandbox)(context, payload).await.map(|bytes| GatewayResponse::decode(&bytes).expect("decodes"))
    }

    #[tokio::test]
    async fn a_lost_answer_is_tried_again_and_is_the_same_charge() {
        assert!(matches!(attempt("pm_card_timeout", 1).await, Err(TaskError::Retry(_))));
        let second = attempt("pm_card_timeout", 2).await.expect("answered");
        assert!(matches!(second, GatewayResponse::Approved { .. }));
        assert_eq!(second, attempt("pm_card_timeout", 3).await.expect("answered"));
    }

    #[tokio::test]
    async fn sandbox_and_other_gateways_do_not_answer_for_each_other() {
        let Ok(GatewayResponse::Approved { reference }) = attempt("pm_card_ok", 1).await else { panic!("declined") };
        for operation in [Operation::Capture, Operation::Void, Operation::Refund] {
            let request = GatewayRequest::decode(&request(operation, "pm_card_ok")).expect("decodes");
            let own = GatewayRequest { authorization: Some(reference.clone()), ..request.clone() };
            let foreign = GatewayRequest { authorization: Some("pi_1".into()), ..request };
            assert!(Sandbox.attempt(&own, 1).await.is_ok() && refuse_sandbox_payment(&foreign).is_ok());
            assert!(matches!(Sandbox.attempt(&foreign, 1).await, Err(Error::Fatal(_))));
            assert!(matches!(refuse_sandbox_payment(&own), Err(Error::Fatal(_))));
        }
        assert!(matches!(attempt("pm_real", 1).await, Ok(GatewayResponse::Declined { .. })));
        assert!(matches!(attempt("pm_real", 2).await, Err(TaskError::Fatal(_))), "the card may be charged");
    }

    #[tokio::test]
    async fn an_unavailable_gateway_is_tried_again() {
        assert!(matches!(attempt("pm_card_flaky", 1).await, Err(TaskError::Retry(_))));
        assert!(attempt("pm_card_flaky", 3).await.is_ok());
    }

    #[tokio::test]
    async fn a_slow_gateway_does_not_answer_at_once() {
        assert!(attempt("pm_card_ok", 1).now_or_never().is_some());
        assert!(attempt("pm_card_slow", 1).now_or_never().is_none());
    }

    #[tokio::test]
    async fn a_decline_is_an_answer_and_a_broken_payload_is_the_end() {
        assert!(matches!(attempt("pm_card_declined", 1).await, Ok(GatewayResponse::Declined { .. })));
        let context = TaskContext {
            idempotency_key: "k".into(),
            attempt: 1,
            entity_type: "payment".into(),
            entity_id: "pay_1".into(),
        };
        assert!(matches!(handler(Sandbox)(context, vec![255; 3]).await, Err(TaskError::Fatal(_))));
    }
}
