//! The shop as an app: what it registers with a cluster, and its routes.
//!
//! Each handler reads the request, sends a command to the entity, translates a rejection, and returns the
//! entity's view.

use crate::{
    FieldError, Order, Payment, Reservation, Stock, exports,
    gateway::{self, HttpGateway, PaymentGateway, Sandbox, StripeGateway, stripe},
    in_progress, lists, openapi, order, payment, reservation, stock, webhooks,
};
use axum::{
    Extension, Router,
    routing::{get, post, put},
};
use quorate_client::outbound::{self, Trust};
use quorate_http::{
    Api, App,
    problem::{self, Problem},
};
use quorate_runtime::{Builder, config::Invalid};
use std::time::Duration;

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
    let builder = builder
        .entity::<Order>()
        .entity::<Payment>()
        .entity::<Stock>()
        .entity::<Reservation>()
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
    Ok(match gateway.kind {
        gateway::Kind::Sandbox => register_trusting(builder, Sandbox, trust),
        gateway::Kind::Http => register_trusting(builder, HttpGateway::new(gateway, trust.clone())?, trust),
        gateway::Kind::Stripe => register_trusting(builder, StripeGateway::new(gateway, trust.clone())?, trust),
    })
}

/// Time after its creation in which a standalone payment can be captured.
#[derive(Clone, Copy)]
pub struct AuthorizationValidity(pub Duration);

/// The shop's part of the HTTP interface.
pub fn app(gateway: &gateway::Options) -> App {
    App {
        routes: routes()
            .merge(stripe::routes::routes(gateway))
            .layer(Extension(AuthorizationValidity(gateway.authorization_validity))),
        admin_routes: Router::new()
            .route("/admin/v1/sagas", get(in_progress::routes::sagas))
            .route("/admin/v1/payments/{id}/settle", post(payment::routes::settle)),
        description: Some(openapi::description()),
        console: crate::console::scripts(),
    }
}

fn routes() -> Router<Api> {
    Router::new()
        .route("/v1/orders", post(order::routes::place).get(lists::orders))
        .route("/v1/orders/export", get(exports::orders))
        .route("/v1/orders/{id}", get(order::routes::read).patch(order::routes::update))
        .route("/v1/orders/{id}/cancel", post(order::routes::cancel))
        .route("/v1/orders/{id}/events", get(order::routes::events))
        .route("/v1/orders/{id}/fulfillments", post(order::parcel_routes::fulfill))
        .route("/v1/orders/{id}/returns", post(order::parcel_routes::take_back))
        .route("/v1/orders/{id}/refunds", post(order::routes::refund))
        .route("/v1/payments", post(payment::routes::create).get(lists::payments))
        .route("/v1/payments/{id}", get(payment::routes::read))
        .route("/v1/payments/{id}/capture", post(payment::routes::capture))
        .route("/v1/payments/{id}/void", post(payment::routes::void))
        .route("/v1/payments/{id}/refunds", post(payment::routes::refund))
        .route("/v1/inventory", get(lists::inventory))
        .route("/v1/inventory/export", get(exports::inventory))
        .route("/v1/inventory/import", post(stock::import::import))
        .route("/v1/inventory/{sku}", put(stock::routes::put).patch(stock::routes::update).get(stock::routes::read))
        .route("/v1/inventory/{sku}/adjustments", post(stock::routes::adjust).get(stock::routes::adjustments))
        .route("/v1/reservations", post(reservation::routes::make).get(lists::reservations))
        .route("/v1/reservations/{id}", get(reservation::routes::read))
        .route("/v1/reservations/{id}/commit", post(reservation::routes::commit))
        .route("/v1/reservations/{id}/release", post(reservation::routes::release))
        .route("/v1/reservations/{id}/extend", post(reservation::routes::extend))
        .merge(webhooks::routes::routes())
}

impl From<FieldError> for problem::FieldError {
    fn from(error: FieldError) -> Self {
        Self { field: error.field, detail: error.detail }
    }
}

/// A 422 problem that lists the fields that an entity found invalid.
pub fn invalid(errors: Vec<FieldError>) -> Problem {
    Problem::validation(errors.into_iter().map(Into::into).collect())
}
