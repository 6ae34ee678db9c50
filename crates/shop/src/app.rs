//! The shop as an app: what it registers with a cluster, and its part of the HTTP interface.

pub use crate::{payment::routes::AuthorizationValidity, problem::invalid};

use crate::{
    Order, Payment, Reservation, Stock, console,
    gateway::{self, HttpGateway, PaymentGateway, Sandbox, StripeGateway},
    in_progress, openapi,
    order::api::hooks::Hooks,
    payment, routes,
    stored::reserving::batch::Batch,
    webhooks,
};
use quorate_client::outbound::{self, Trust};
use quorate_http::App;
use quorate_runtime::{__private::Choice, Builder, config::Invalid};

/// Registers the shop's entities and webhooks with this payment gateway. Use the same gateway on every node.
///
/// `trust` has the authorities that sign the certificates of webhook receivers.
pub fn register(builder: Builder, gateway: impl PaymentGateway, trust: Trust) -> Builder {
    let kind = gateway::settings::kind_of(&gateway);
    register_as(builder, kind, gateway, trust)
}

fn register_as(builder: Builder, kind: Choice, gateway: impl PaymentGateway, trust: Trust) -> Builder {
    let builder = gateway::settings::share_kind(builder, kind)
        .publish::<Order>()
        .publish::<Payment>()
        .publish::<Stock>()
        .publish::<Reservation>()
        .entity::<Batch>()
        .extend(|node| {
            node.owner_task(in_progress::metrics::measure);
            let handle = node.node();
            node.owner_task(move |shard| payment::letters::discard_outdated(shard, handle.clone()));
        });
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
    serves_network: bool,
) -> Result<Builder, Invalid> {
    let trust = Trust::of(outbound)
        .map_err(|what| Invalid::new(&["outbound.ca_file"], what, "name a PEM file that this user can read"))?;
    let builder = gateway::settings::share_options(builder, gateway);
    Ok(match gateway.kind {
        // The gateway's jobs wait while the kind is `none`, so they never reach this sandbox.
        gateway::Kind::None => register_as(builder, gateway::settings::NO_GATEWAY, Sandbox, trust),
        gateway::Kind::Auto => register_as(builder, gateway::settings::default_kind(serves_network), Sandbox, trust),
        gateway::Kind::Sandbox => register(builder, Sandbox, trust),
        gateway::Kind::Http => register(builder, HttpGateway::new(gateway, trust.clone())?, trust),
        gateway::Kind::Stripe => register(builder, StripeGateway::new(gateway, trust.clone())?, trust),
    })
}

/// The shop's part of the HTTP interface.
pub fn app(gateway: &gateway::Options) -> App {
    app_with(gateway, &Hooks::default())
}

/// Like [`app`], with hooks for new orders.
pub fn app_with(gateway: &gateway::Options, hooks: &Hooks) -> App {
    App { console: console::scripts(), ..routes::all(gateway, hooks).into_app(openapi::front()) }
}
