//! The shop as an app: what it registers with a cluster, and its part of the HTTP interface.

pub use crate::{payment::routes::AuthorizationValidity, problem::invalid};

use crate::{
    Order, Payment, Reservation, Stock, console,
    gateway::{self, HttpGateway, PaymentGateway, Sandbox, StripeGateway},
    in_progress, openapi, routes,
    stock::batch::Batch,
    webhooks,
};
use quorate_client::outbound::{self, Trust};
use quorate_http::App;
use quorate_runtime::{Builder, config::Invalid};

/// Registers the shop's entities, webhooks and the sandbox payment gateway.
pub fn register(builder: Builder) -> Builder {
    register_with(builder, Sandbox)
}

/// Registers the shop's entities and webhooks with your own payment gateway. Use the same gateway on every node.
pub fn register_with(builder: Builder, gateway: impl PaymentGateway) -> Builder {
    register_trusting(builder, gateway, Trust::system())
}

/// Like [`register_with`], for webhook receivers whose certificate is signed by an authority in `trust`.
pub fn register_trusting(builder: Builder, gateway: impl PaymentGateway, trust: Trust) -> Builder {
    let builder = gateway::settings::share_kind(builder, &gateway)
        .publish::<Order>()
        .publish::<Payment>()
        .publish::<Stock>()
        .publish::<Reservation>()
        .entity::<Batch>()
        .extend(|node| node.owner_task(in_progress::metrics::measure));
    webhooks::register(gateway::task::register(builder, gateway), trust)
}

/// Registers the shop's entities and webhooks as configured in the sections `[gateway]` and `[outbound]`.
///
/// # Errors
/// The first invalid setting of the gateway, or a file in `outbound` that cannot be used.
pub fn register_configured(
    builder: Builder,
    gateway: &gateway::Options,
    outbound: &outbound::Options,
) -> Result<Builder, Invalid> {
    let trust = Trust::of(outbound)
        .map_err(|what| Invalid::new(&["outbound.ca_file"], what, "name a PEM file that this user can read"))?;
    let builder = gateway::settings::share_options(builder, gateway);
    Ok(match gateway.kind {
        gateway::Kind::Sandbox => register_trusting(builder, Sandbox, trust),
        gateway::Kind::Http => register_trusting(builder, HttpGateway::new(gateway, trust.clone())?, trust),
        gateway::Kind::Stripe => register_trusting(builder, StripeGateway::new(gateway, trust.clone())?, trust),
    })
}

/// The shop's part of the HTTP interface.
pub fn app(gateway: &gateway::Options) -> App {
    App { console: console::scripts(), ..routes::all(gateway).into_app(openapi::front()) }
}
