//! The OpenAPI description of the shop's routes, with their schemas.

mod exact;
mod schemas;
#[cfg(test)]
mod tests;

pub(crate) use exact::{SagaStatus, delta, metadata, metadata_changes};
pub(crate) use quorate_http::openapi::{ConsistencyParam, KeyHeader, PageParams, ProblemResponse, WriteHeaders};
pub use schemas::{
    CreateHeaders, DeliveryFilters, ExportFormat, ExportParams, OrderFilters, PaymentFilters, ReservationFilters,
    SagaFilters, SettleHeaders, StockFilters, StreamHeaders, StreamedEvent,
};

use crate::{gateway, order::api::hooks::Hooks, webhooks as webhook_endpoints};
use quorate_http::openapi::WEBHOOKS;
use std::sync::LazyLock;
use utoipa::{OpenApi, openapi::extensions::Extensions};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Quorate",
        description = "Orders, payments and stock on a replicated cluster. Every node answers every request. \
            An acknowledged write is durable on a quorum. Errors are RFC 9457 problems; their codes are in docs/reference/errors.md.",
        license(name = "MIT OR Apache-2.0", identifier = "MIT OR Apache-2.0"),
    ),
    tags(
        (name = "orders", description = "Placed once, carried to an end by the cluster"),
        (name = "payments", description = "One charge each: an order's, or one of its own"),
        (name = "inventory", description = "What there is of each SKU"),
        (name = "reservations", description = "Units held for a time, without an order"),
        (name = "webhooks", description = "Notifications to other systems"),
    ),
)]
struct Description;

/// The description of the shop's routes.
pub fn description() -> utoipa::openapi::OpenApi {
    crate::routes::all(&gateway::Options::default(), &Hooks::default()).describe(front())
}

/// The description without the routes: the title, the tags and the webhooks.
pub(crate) fn front() -> utoipa::openapi::OpenApi {
    let mut description = Description::openapi();
    let webhooks = Extensions::from_iter([(WEBHOOKS, webhook_endpoints::events::description())]);
    description.extensions.get_or_insert_default().merge(webhooks);
    description
}

/// The OpenAPI document of a node with the shop, as JSON. Built once.
pub fn whole() -> &'static str {
    static WHOLE: LazyLock<String> = LazyLock::new(|| quorate_http::openapi::document(Some(description())));
    &WHOLE
}
