//! Card gateways: they carry out the operations of a payment.
//!
//! ```text
//! payment ─▶ durable job "payment-gateway" ──▶ handler ─▶ PaymentGateway::attempt ─┬─▶ Sandbox (in this process)
//!    ▲                                            │                                ├─▶ HttpGateway ─▶ HTTP/1.1
//!    │                                            │                                ├─▶ StripeGateway ─▶ HTTP/1.1
//!    └─── GatewayAnswered, under the same key ────┘                                └─▶ one of your own
//! ```
//!
//! - [`PaymentGateway`] is one attempt at one operation. The runtime repeats attempts, even if the node
//!   dies between them. If none of them got an answer, the payment queries the gateway later.
//! - An attempt that meets the gateway's [rate limit](Error::RateLimited) does not count, and the runtime slows down.
//! - [`Sandbox`] runs the pure [`crate::gateway::cards`]. [`HttpGateway`] calls a generic gateway, and
//!   [`StripeGateway`] calls Stripe. [`Options`] selects one of them for a node. An app with its own gateway
//!   passes it to [`crate::register`].
//!
//! Invariants: ONE-KEY-PER-CHARGE (a request that could move money twice carries [`GatewayRequest::key`], after
//! [`Progress::shop`] if there is one, and no key made here); NO-SECOND-CHARGE (it is sent again only while the gateway
//! still knows that key); an unknown outcome is never reported as declined. This module keeps no state except idle
//! connections and the shop's id.
//!
//! A gateway makes only one attempt, so an implementation cannot get the retries wrong. Only the gateway's own error
//! code declines a payment: a bare 400 may come from a proxy, and a 401 says nothing about earlier attempts.

pub mod cards;
pub(crate) mod connection;
pub(crate) mod http;
pub mod messages;
mod options;
mod progress;
mod sandbox;
pub(crate) mod settings;
mod shop_id;
pub(crate) mod stripe;
pub(crate) mod task;

pub use http::{Call, HttpGateway, attempt_through};
pub use options::{Kind, Options};
pub use progress::Progress;
pub use sandbox::Sandbox;
pub use settings::{NO_GATEWAY_NOTICE, SANDBOX_NOTICE};
pub use stripe::StripeGateway;
pub use task::{handler, instant_sandbox};

use crate::gateway::messages::{GatewayRequest, GatewayResponse};
use std::time::Duration;

/// A card gateway.
///
/// ```
/// use quorate_shop::gateway::{
///     Error, PaymentGateway,
///     messages::{GatewayRequest, GatewayResponse},
/// };
///
/// /// Approves every request and stores nothing.
/// struct ApproveAll;
///
/// impl PaymentGateway for ApproveAll {
///     async fn attempt(&self, request: &GatewayRequest, _: u32) -> Result<GatewayResponse, Error> {
///         Ok(GatewayResponse::Approved { reference: format!("ref_{}", request.key) })
///     }
/// }
/// ```
pub trait PaymentGateway: Send + Sync + 'static {
    /// Makes attempt number `attempt` (1 for the first) at `request`.
    ///
    /// All attempts at one operation have the same [`GatewayRequest::key`], from any node, and also after
    /// an answer was lost. The gateway must treat them as one operation and repeat its first answer. A
    /// `Query` asks for that answer and changes nothing. An attempt that takes longer than
    /// [`crate::payment::ATTEMPT_TIMEOUT_MS`] is cancelled and made again.
    ///
    /// # Errors
    /// Any result that is not the gateway's own answer about the operation.
    fn attempt(
        &self,
        request: &GatewayRequest,
        attempt: u32,
    ) -> impl Future<Output = Result<GatewayResponse, Error>> + Send;

    /// True if [`Self::attempt_with`] is to be called in place of [`Self::attempt`]. Each attempt then reads the
    /// payment's history.
    fn needs_progress(&self) -> bool {
        false
    }

    /// Like [`Self::attempt`], with the age of the operation, the payer, and the ids that the gateway has reported. Only
    /// this method can answer `Prepared`, `Pending` and `Abandoned`.
    ///
    /// # Errors
    /// Any result that is not the gateway's own answer about the operation.
    fn attempt_with(
        &self,
        request: &GatewayRequest,
        progress: &Progress,
    ) -> impl Future<Output = Result<GatewayResponse, Error>> + Send {
        self.attempt(request, progress.attempt)
    }
}

/// The reason why an attempt has no answer. In every case, the operation may have taken place, in this attempt or in
/// an earlier one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The answer was lost, late or broken, or the gateway has failed: retry under the same key.
    #[error("{0}")]
    Unanswered(String),
    /// The gateway refuses the request itself, for example because of a wrong API key or address. An
    /// immediate retry is useless. The payment stays `unknown` and queries again later, when an operator
    /// may have fixed the cause. It is logged as an error, and counted for an alert.
    #[error("{0}")]
    Fatal(String),
    /// The gateway has done nothing, because it gets too many requests. In HTTP, this is the status 429. The attempt is
    /// repeated under the same number for as long as it takes, and the node sends such requests more slowly.
    #[error("the gateway's rate limit is reached")]
    RateLimited {
        /// The pause that the gateway asks for, if it names one.
        retry_after: Option<Duration>,
    },
    /// The gateway has done nothing, because another request has locked this payment. The attempt is repeated as after
    /// [`Self::RateLimited`], but other payments do not slow down.
    #[error("another request has locked the payment at the gateway")]
    Locked,
}
