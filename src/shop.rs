//! The shop: orders, payments and stock as an app on the runtime.

pub use quorate_shop::{Currency, Money, Options, Order, Payment, Reservation, Stock, app::app, retention::Retention};

use crate::{
    cluster::{App, AppBuilder, Builder, StartError},
    outbound::Trust,
};
use gateway::PaymentGateway;
use quorate_http::__private::{Scope, ScopedRoute};

/// Card gateways. Implement [`PaymentGateway`] for a payment provider of your own.
pub mod gateway {
    pub use quorate_shop::gateway::{Error, HttpGateway, Kind, Options, PaymentGateway, Progress, Sandbox};

    /// Requests to a card gateway, and its responses.
    pub mod messages {
        pub use quorate_shop::gateway::messages::{GatewayRequest, GatewayResponse, NextAction, Operation};
    }
}

/// The shop as an app: its entities, webhooks and routes.
///
/// ```
/// use quorate::{prelude::*, shop::gateway::Sandbox};
///
/// let configured = Cluster::in_memory(1).app(Shop::new());
/// let with_own_gateway = Cluster::in_memory(1).app(Shop::new().gateway(Sandbox));
/// ```
#[derive(Default)]
#[must_use = "pass it to `Builder::app`"]
pub struct Shop {
    /// `None` if the configuration chooses the gateway.
    own_gateway: Option<RegisterWithGateway>,
}

/// `PaymentGateway` cannot be a trait object, so a function holds the gateway.
type RegisterWithGateway = Box<dyn FnOnce(AppBuilder, Trust) -> AppBuilder + Send + Sync>;

impl Shop {
    /// The shop with the configuration sections `[gateway]` and `[outbound]`. Unless `gateway.kind` is set,
    /// a new cluster has the sandbox on a loopback address, and refuses card payments on any other.
    pub fn new() -> Self {
        Self::default()
    }

    /// Uses your own payment gateway in place of the configured one. Use the same gateway on every node.
    pub fn gateway(mut self, gateway: impl PaymentGateway) -> Self {
        self.own_gateway = Some(Box::new(|runtime, trust| quorate_shop::register(runtime, gateway, trust)));
        self
    }
}

impl App for Shop {
    fn register(self, builder: Builder) -> Builder {
        builder.at_start(move |runtime, config| match self.own_gateway {
            Some(register) => {
                let trust = Trust::of(&config.outbound);
                let trust = trust.map_err(|why| StartError::Config(format!("`outbound.ca_file`: {why}")))?;
                Ok(register(runtime, trust))
            }
            None => {
                let serves_network = config.node.serves_others();
                quorate_shop::register_configured(runtime, &config.gateway, &config.outbound, serves_network)
                    .map_err(|invalid| StartError::Config(invalid.to_string()))
            }
        })
    }
}

/// True if one of the entities behind the shop's routes is registered.
pub(crate) fn is_registered(runtime: &AppBuilder) -> bool {
    runtime.has_entity::<Order>()
        || runtime.has_entity::<Payment>()
        || runtime.has_entity::<Stock>()
        || runtime.has_entity::<Reservation>()
        || runtime.has_entity::<quorate_shop::webhooks::Endpoints>()
}

/// The routes of the scope `checkout`.
pub(crate) const SCOPED_ROUTES: &[ScopedRoute] = &[
    ("POST /v1/orders", Scope::Checkout),
    ("GET /v1/orders/{id}", Scope::Checkout),
    // It has the `next_action` for 3-D Secure.
    ("GET /v1/payments/{id}", Scope::Checkout),
];
