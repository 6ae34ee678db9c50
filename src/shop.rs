//! The shop: orders, payments and stock as an app on the runtime. docs/rust/shop.md is the guide.

mod undeliverable;
mod world;

pub use quorate_shop::{
    Currency, Money, Options, Order, OrderView, Payment, Reservation, ReservationView, Stock, StockView,
    app::app,
    library::{
        AdjustmentDraft, CancelOrder, CreditOrder, Error, FulfillOrder, ItemDraft, OrderChange, OrderDraft, OrderRef,
        OrderRequest, RecordPayment, RefundOrder, ReservationRef, ReturnOrder, ShopRef, StockRef, UndoPayment,
        entity_id,
    },
    order::{Address, Resolution, Status as OrderStatus},
    reservation::Status as ReservationStatus,
    retention::Retention,
    stock::Leg as HeldItem,
};
pub use world::ShopWorld;

use crate::{
    Effect,
    cluster::{App, AppBuilder, Builder, Cluster, StartError, Tap},
    http::problem::Problem,
    outbound::Trust,
};
use gateway::PaymentGateway;
use quorate_http::__private::{Scope, ScopedRoute};
use quorate_shop::library::{Hook, reaction};
use std::sync::Arc;

/// The types of the fields of an [`OrderView`] and an [`OrderDraft`].
pub mod order {
    pub use quorate_shop::order::{
        AdjustmentKind, AdjustmentView, CreditView, FulfillmentStatus, FulfillmentView, ItemView, On, ParcelItem,
        PaymentKind, PaymentStatus, PaymentTrack, Reason, ReceiptView, Refund as RefundStatus, RefundView,
        ReservationStatus, ReservationView, ReturnView,
    };
}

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
    hooks: Vec<Hook>,
    reactions: Vec<Arc<dyn Tap<Order>>>,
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

    /// Calls `hook` before each new order, from HTTP, gRPC or [`ShopRef::place`]. It returns the draft with its changes, such
    /// as prices, or refuses it. Several calls add up. Register the same hooks on every node.
    ///
    /// The draft has all that the client sent, including its currency, its discounts and its way to pay. A repeated request
    /// gets its first order, whatever the hook then returns.
    ///
    /// ```
    /// use quorate::prelude::*;
    ///
    /// let shop = Shop::new().before_order(async |_cluster, mut order| {
    ///     if order.currency != "EUR" || order.payment.is_some() || !order.adjustments.is_empty() {
    ///         return Err(Problem::new(Code::ValidationFailed, "pay the list price in EUR, and by card"));
    ///     }
    ///     for item in &mut order.items {
    ///         item.unit_price = Some(100);
    ///         item.stocked = None;
    ///     }
    ///     Ok(order)
    /// });
    /// ```
    pub fn before_order<Fut>(mut self, hook: impl Fn(Cluster, OrderDraft) -> Fut + Send + Sync + 'static) -> Self
    where
        Fut: Future<Output = Result<OrderDraft, Problem>> + Send + 'static,
    {
        self.hooks.push(Arc::new(move |handle, draft| Box::pin(hook(Cluster::from(handle), draft))));
        self
    }

    /// Calls `react` for each change of an order. Its tells and jobs are committed together with the change, and its other
    /// effects are dropped. It must not block or panic. Several calls add up. Register the same functions on every node.
    ///
    /// ```
    /// use quorate::{prelude::*, shop::OrderStatus};
    ///
    /// let shop = Shop::new().on_order(|change| {
    ///     let receipt = || Effect::job("send-receipt", "receipt", change.after.id.clone());
    ///     Vec::from_iter(change.reached(OrderStatus::Confirmed).then(receipt))
    /// });
    /// ```
    pub fn on_order(mut self, react: impl Fn(&OrderChange) -> Vec<Effect> + Send + Sync + 'static) -> Self {
        self.reactions.push(reaction(react));
        self
    }
}

impl Cluster {
    /// The orders, reservations and stock of the app [`Shop`].
    ///
    /// ```
    /// use quorate::{prelude::*, shop::{Error, OrderDraft, OrderView}};
    ///
    /// async fn buy_mug(cluster: &Cluster, key: &str) -> Result<OrderView, Error> {
    ///     cluster.shop().place(key, OrderDraft::new("ada", "EUR").item(("mug", 1, 1999)).card("pm_card_ok")).await
    /// }
    /// ```
    pub fn shop(&self) -> ShopRef {
        ShopRef::new(self.clone().into(), self.order_hooks().clone())
    }
}

impl App for Shop {
    fn register(self, mut builder: Builder) -> Builder {
        builder.order_hooks().0.extend(self.hooks);
        let builder = undeliverable::register(builder, self.reactions);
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

/// Runs the Rust blocks of the page about the shop.
#[cfg(doctest)]
#[doc = include_str!("../docs/rust/shop.md")]
struct Guide;
