//! Stripe as the card gateway: PaymentIntents, refunds, and signed webhooks. docs/shop/stripe.md is the reference.
//!
//! ```text
//! authorize ─▶ create the intent ─▶ `Prepared`: the payment stores its id ─▶ confirm it
//! capture, void ─▶ change the intent by its id
//! refund ─▶ search the intent's refunds for our key ─▶ create the refund
//! Stripe ─▶ POST /v1/gateway/stripe ─▶ signature ─▶ event ─▶ payment
//! reconcile ─▶ Stripe's lists ─▶ differences ─▶ payments
//! ```
//!
//! Stripe repeats the first answer to a key, also a 500, and forgets the key after a day. So NO-SECOND-CHARGE does not
//! rely on keys here. A new intent moves no money, a payment confirms only the intent that it has stored, and an intent
//! succeeds at most once. A refund carries its key in its metadata, and is searched for before it is sent.

mod amount;
mod api;
pub(crate) mod event;
pub(crate) mod intent;
pub(crate) mod list;
mod localstripe;
pub(crate) mod reconcile;
pub(crate) mod records;
mod refund;
pub(crate) mod routes;
mod signature;

use super::{
    Error, Options, PaymentGateway, Progress,
    messages::{GatewayRequest, GatewayResponse, Operation, operation_of},
};
use api::Api;
use quorate_client::outbound::Trust;
use quorate_runtime::{
    cluster::{Cluster, Extension},
    config::Invalid,
};
use std::{
    any::Any,
    sync::{Arc, OnceLock},
    time::Duration,
};

/// The address of Stripe's API.
pub(super) const BASE_URL: &str = "https://api.stripe.com";

/// The name of the shop's id in the metadata of an intent.
const SHOP: &str = "quorate_shop";

/// The client for one Stripe account. Pass it to [`crate::register`].
pub struct StripeGateway {
    api: Api,
    key_lifetime: Duration,
}

impl StripeGateway {
    /// The version of Stripe's API that every request asks for.
    pub const API_VERSION: &'static str = "2026-12-16.endive";

    /// Connects when the first request is sent.
    ///
    /// # Errors
    /// The first of [`Options::problems`].
    pub fn new(options: &Options, trust: Trust) -> Result<Self, Invalid> {
        Ok(Self { api: Api::new(options, trust)?, key_lifetime: options.key_lifetime })
    }
}

impl PaymentGateway for StripeGateway {
    async fn attempt(&self, _: &GatewayRequest, _: u32) -> Result<GatewayResponse, Error> {
        Err(Error::Fatal("the Stripe gateway needs the progress of an operation: call `attempt_with`".into()))
    }

    fn needs_progress(&self) -> bool {
        true
    }

    async fn attempt_with(&self, request: &GatewayRequest, progress: &Progress) -> Result<GatewayResponse, Error> {
        super::sandbox::refuse_sandbox_payment(request)?;
        let operation = operation_of(&request.key);
        let operation = operation.ok_or_else(|| Error::Fatal(format!("{} is the key of no operation", request.key)))?;
        let attempt = Attempt { api: &self.api, request, progress, operation };
        match (operation, progress.authorization.as_deref()) {
            (Operation::Authorize, None) => attempt.create_intent().await,
            (Operation::Refund, Some(intent)) => attempt.refund(intent, self.key_lifetime).await,
            (_, Some(intent)) => attempt.change_intent(intent).await,
            (_, None) => Err(Error::Fatal(format!("{operation} has no authorization to refer to"))),
        }
    }
}

/// The node's gateway, for the routes that read from Stripe.
#[derive(Default)]
struct Shared(OnceLock<Arc<StripeGateway>>);

/// Gives the gateway to the routes, if it is Stripe.
pub(super) fn share(extension: &mut Extension<'_>, gateway: Arc<dyn Any + Send + Sync>) {
    if let Ok(gateway) = gateway.downcast::<StripeGateway>() {
        extension.service(async move |cluster: Cluster| _ = cluster.local::<Shared>().0.set(gateway));
    }
}

/// `None` if the node has another gateway.
fn shared(cluster: &Cluster) -> Option<Arc<StripeGateway>> {
    cluster.local::<Shared>().0.get().cloned()
}

/// One attempt at an operation, or at a query about it.
struct Attempt<'a> {
    api: &'a Api,
    request: &'a GatewayRequest,
    progress: &'a Progress,
    /// The operation that the request's key belongs to.
    operation: Operation,
}

impl Attempt<'_> {
    fn is_query(&self) -> bool {
        self.request.operation == Operation::Query
    }

    /// The idempotency key of the operation. Stripe's keys hold for the whole account, which other shops may use, too.
    fn scoped_key(&self) -> String {
        match &self.progress.shop {
            Some(shop) => format!("{shop}:{}", self.request.key),
            None => self.request.key.clone(),
        }
    }

    /// The amount of the request in Stripe's unit.
    fn amount(&self) -> Result<i64, Error> {
        let amount = self.request.amount;
        amount::to_stripe(amount).ok_or_else(|| Error::Fatal(format!("{amount} is no whole number of Stripe's unit")))
    }
}
