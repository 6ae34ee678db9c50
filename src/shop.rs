//! The shop: orders, payments and stock as an app on the runtime. See [`quorate_shop`].

pub use quorate_shop::{
    AdjustStock, CancelOrder, CreatePayment, Currency, FieldError, FulfillOrder, Money, Options, Order, OrderView,
    Payment, PaymentView, PlaceOrder, PutStock, RefundOrder, Reservation, ReservationView, ReturnOrder, SagaView,
    Stock, StockView, UpdateOrder, app, gateway, in_progress, money, order, payment, reservation, retention, stock,
    webhooks,
};

// Internals that a release has exported.
#[doc(hidden)]
pub use quorate_shop::{erasure, openapi, tail, timeline};

use crate::cluster::{App, AppBuilder, Builder, StartError};
use gateway::PaymentGateway;
use quorate_client::outbound::{self, Trust};
use quorate_runtime::config::Invalid;

/// The shop as an app: its entities, webhooks and routes.
///
/// ```
/// use quorate::{prelude::*, shop::gateway::Sandbox};
///
/// let configured = Cluster::in_memory(1).app(Shop::new());
/// let with_own_gateway = Cluster::in_memory(1).app(Shop::new().gateway(Sandbox));
/// ```
pub enum Shop {}

impl Shop {
    /// The shop with the configuration sections `[gateway]` and `[outbound]`. The default gateway is the sandbox.
    #[expect(clippy::new_ret_no_self, reason = "see `ShopApp`")]
    pub fn new() -> Box<dyn ShopApp + Send> {
        Box::new(crate::cluster::app(|builder| {
            builder.at_start(|runtime, config| {
                quorate_shop::register_configured(runtime, &config.gateway, &config.outbound).map_err(refused)
            })
        }))
    }
}

/// The result of [`Shop::new`]. It is a trait object, because an [`App`] is a function, and only such an object can be
/// called and have methods.
pub trait ShopApp: App {}

impl<A: App> ShopApp for A {}

impl dyn ShopApp + Send {
    /// The shop with your own payment gateway in place of the configured one.
    pub fn gateway(self: Box<Self>, gateway: impl PaymentGateway) -> impl App {
        crate::cluster::app(move |builder| {
            builder.at_start(move |runtime, config| {
                let trust = Trust::of(&config.outbound);
                let trust = trust.map_err(|why| StartError::Config(format!("`outbound.ca_file`: {why}")))?;
                Ok(quorate_shop::register_trusting(runtime, gateway, trust))
            })
        })
    }
}

/// Registers the shop's entities, webhooks and the sandbox payment gateway.
pub fn register(builder: Builder) -> Builder {
    builder.app(quorate_shop::register)
}

/// Registers the shop's entities and webhooks with a custom payment gateway. Do the same on every node.
pub fn register_with(builder: Builder, gateway: impl PaymentGateway) -> Builder {
    builder.app(|runtime| quorate_shop::register_with(runtime, gateway))
}

/// Like [`register_with`], for webhook receivers whose certificates were issued by one of `trust`.
pub fn register_trusting(builder: Builder, gateway: impl PaymentGateway, trust: Trust) -> Builder {
    builder.app(|runtime| quorate_shop::register_trusting(runtime, gateway, trust))
}

/// Registers the shop's entities and webhooks, with the configuration sections `[gateway]` and `[outbound]`.
///
/// # Errors
/// The first contradiction in `gateway`, or a file in `outbound` that cannot be used.
pub fn register_configured(
    builder: Builder,
    gateway: &gateway::Options,
    outbound: &outbound::Options,
) -> Result<Builder, Invalid> {
    builder.try_app(|runtime| quorate_shop::register_configured(runtime, gateway, outbound))
}

/// True if one of the entities behind the shop's routes is registered.
pub(crate) fn is_registered(runtime: &AppBuilder) -> bool {
    runtime.has_entity::<Order>()
        || runtime.has_entity::<Payment>()
        || runtime.has_entity::<Stock>()
        || runtime.has_entity::<Reservation>()
        || runtime.has_entity::<webhooks::Endpoints>()
}

fn refused(invalid: Invalid) -> StartError {
    StartError::Config(invalid.to_string())
}

/// The routes of the scope `checkout`.
pub(crate) const SCOPED_ROUTES: &[quorate_http::__private::ScopedRoute] = &[
    ("POST /v1/orders", |rights, _| rights.require_checkout()),
    ("GET /v1/orders/{id}", |rights, _| rights.require_checkout()),
    // It has the `next_action` for 3-D Secure.
    ("GET /v1/payments/{id}", |rights, _| rights.require_checkout()),
];
