//! A generic card gateway over HTTP/1.1: requests are forms, responses are JSON, and every change has an
//! idempotency key, by which the gateway can also be queried.
//!
//! ```text
//! request ─▶ call (path and form) ─▶ connection (timeouts) ─▶ answer (its meaning)
//! ```
//!
//! It sends each request once ([`quorate_client::outbound`]). The runtime makes the retries, under the same key.
//!
//! NO-SECOND-CHARGE: after [`Options::key_lifetime`], an operation is only queried. If the gateway does not know
//! its key then, an operator settles it.

pub(super) mod answer;
pub(crate) mod call;

pub use call::Call;

use super::{
    Error, Options, PaymentGateway, Progress,
    connection::Connection,
    messages::{GatewayRequest, GatewayResponse, Operation},
};
use bytes::Bytes;
use hyper::StatusCode;
use quorate_client::outbound::Trust;
use quorate_runtime::config::Invalid;
use std::time::Duration;

/// The client for one gateway. Requests run concurrently.
pub struct HttpGateway {
    connection: Connection,
    key_lifetime: Duration,
}

impl HttpGateway {
    /// Connects when the first request is sent. An `https` gateway needs a certificate signed by an
    /// authority in `trust`.
    ///
    /// # Errors
    /// The first of [`Options::problems`].
    pub fn new(options: &Options, trust: Trust) -> Result<Self, Invalid> {
        Ok(Self { connection: Connection::new(options, trust, &[])?, key_lifetime: options.key_lifetime })
    }

    /// Makes the calls one after the other, until one finds the operation.
    async fn find(&self, request: &GatewayRequest, calls: Vec<Call>) -> Result<GatewayResponse, Error> {
        for call in calls {
            let (status, body) = self.connection.exchange(&request.key, call).await?;
            let answer = match answer::pending(status, &body) {
                Some(pending) => Ok(pending),
                None => answer::classify(request, status, &body),
            };
            let is_refusal = matches!(answer, Err(Error::Fatal(_)) | Ok(GatewayResponse::Declined { .. }));
            if is_refusal && !status.is_success() && status != StatusCode::PAYMENT_REQUIRED {
                let body = self.connection.for_the_log(&String::from_utf8_lossy(&body));
                tracing::warn!(key = %request.key, status = status.as_u16(), %body, "the gateway refused a request");
            }
            if answer != Ok(GatewayResponse::NotFound) {
                return answer;
            }
        }
        Ok(GatewayResponse::NotFound)
    }
}

impl PaymentGateway for HttpGateway {
    async fn attempt(&self, request: &GatewayRequest, _: u32) -> Result<GatewayResponse, Error> {
        match self.find(request, Call::all(request)?.collect()).await? {
            GatewayResponse::Pending { .. } => Err(Error::Unanswered("at the gateway it is still pending".into())),
            answer => Ok(answer),
        }
    }

    fn needs_progress(&self) -> bool {
        true
    }

    async fn attempt_with(&self, request: &GatewayRequest, progress: &Progress) -> Result<GatewayResponse, Error> {
        super::sandbox::refuse_sandbox_payment(request)?;
        let may_send = progress.reference.is_none() && progress.key_is_known(self.key_lifetime);
        if may_send && request.operation != Operation::Query {
            return self.find(request, vec![Call::for_payer(request, &progress.payer)?]).await;
        }
        let query = GatewayRequest { operation: Operation::Query, ..request.clone() };
        let by_id = progress.reference.as_deref().map(|reference| Call::for_reference(&query, reference));
        match self.find(&query, by_id.into_iter().chain(Call::all(&query)?).collect()).await? {
            GatewayResponse::NotFound if !may_send => Err(Error::Fatal(
                "the gateway may have forgotten this operation, so it is not sent again: an operator must settle it"
                    .into(),
            )),
            answer => Ok(answer),
        }
    }
}

/// Makes the calls of [`HttpGateway`] without a network, for simulated gateways. `send` carries out a call and returns
/// the status and the body.
///
/// # Errors
/// As [`PaymentGateway::attempt`].
pub fn attempt_through(
    request: &GatewayRequest,
    mut send: impl FnMut(Call) -> (u16, Bytes),
) -> Result<GatewayResponse, Error> {
    let mut answer = Ok(GatewayResponse::NotFound);
    for call in Call::all(request)? {
        let (status, body) = send(call);
        let status = StatusCode::from_u16(status).map_err(|error| Error::Unanswered(error.to_string()))?;
        answer = answer::classify(request, status, &body);
        if answer != Ok(GatewayResponse::NotFound) {
            break;
        }
    }
    answer
}
