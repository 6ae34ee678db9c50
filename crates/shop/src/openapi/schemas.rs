//! Parameters of the shop's routes, and of server-sent events. These types are never constructed. The
//! schemas of bodies are derived from the real types, beside the entities.
#![allow(dead_code)]

use super::exact::SagaStatus;
use crate::{order::Status, payment, reservation};
use serde::Serialize;
use utoipa::{IntoParams, ToSchema};

/// Headers of a request that creates an order or a payment.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
pub struct CreateHeaders {
    /// 1 to 255 visible ASCII characters. Requests with the same key create only one resource.
    #[param(rename = "Idempotency-Key", example = "6f1f2f0e-5d4e-4b8f-9a54-0f5f6f1d2c3b")]
    idempotency_key: String,
    /// Wait up to this many seconds (at most 30) until nothing is in progress.
    #[param(rename = "Prefer", example = "wait=5")]
    prefer: Option<String>,
}

/// Headers of a change whose response can wait until nothing is in progress.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
pub struct SettleHeaders {
    /// 1 to 255 visible ASCII characters. Requests with the same key make the change only once.
    #[param(rename = "Idempotency-Key", example = "6f1f2f0e-5d4e-4b8f-9a54-0f5f6f1d2c3b")]
    idempotency_key: Option<String>,
    /// `ETag`s of which the resource must have one, or `*` if it only must exist.
    #[param(rename = "If-Match")]
    if_match: Option<String>,
    /// Wait up to this many seconds (at most 30) until nothing is in progress.
    #[param(rename = "Prefer", example = "wait=5")]
    prefer: Option<String>,
}

/// Filters of the list and the export of orders.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct OrderFilters {
    /// Only orders of this customer.
    #[param(min_length = 1, max_length = 128, example = "cus_1")]
    customer_id: Option<String>,
    /// Only orders that currently have one of these statuses, with commas between them.
    #[param(inline, style = Form, explode = false, min_items = 1)]
    status: Option<Vec<Status>>,
    /// Only the order with this number.
    #[param(min_length = 1, max_length = 32, example = "6H303-VAZ91")]
    number: Option<String>,
    /// Only orders that contain this SKU.
    #[param(min_length = 1, max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$", example = "mug-blue")]
    sku: Option<String>,
    /// Only orders with this e-mail address, in any letter case.
    #[param(min_length = 1, max_length = 254, example = "ada@example.com")]
    email: Option<String>,
    /// Only orders that have this whole text as their number, customer, e-mail address, or one of their SKUs.
    #[param(min_length = 1, max_length = 254, example = "ada@example.com")]
    search: Option<String>,
    /// Only orders whose metadata has this member, as `key=value`.
    #[param(min_length = 1, max_length = 600, pattern = "=", example = "channel=web")]
    metadata: Option<String>,
    /// Only orders placed at this time or later.
    #[param(format = DateTime, example = "2026-11-23T00:00:00Z")]
    created_after: Option<String>,
    /// Only orders placed before this time.
    #[param(format = DateTime, example = "2026-11-24T00:00:00Z")]
    created_before: Option<String>,
}

/// Filters of the list and the export of stock.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct StockFilters {
    /// Only SKUs of which at most this many units are available.
    #[param(minimum = -1_000_000_000_000_i64, maximum = 1_000_000_000_000_i64)]
    available_max: Option<i64>,
    /// Only SKUs that contain this text, in any letter case.
    #[param(min_length = 1, max_length = 64, pattern = r"^[^\u0000-\u001f\u007f-\u009f]+$", example = "mug")]
    search: Option<String>,
}

/// Filters of the list of payments.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct PaymentFilters {
    /// Only payments that currently have this status.
    #[param(inline)]
    status: Option<payment::Status>,
}

/// Filters of the list of reservations.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ReservationFilters {
    /// Only reservations that currently have this status.
    #[param(inline)]
    status: Option<reservation::Status>,
}

/// The file format of an export.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum ExportFormat {
    /// Comma-separated values, with a header line.
    Csv,
    /// One JSON object per line.
    Jsonl,
    /// CSV in which Excel keeps all letters and leading zeros.
    Excel,
}

/// Query parameters of an export, besides its filters.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ExportParams {
    /// `csv` (the default), `jsonl`, or `excel`: CSV in which Excel keeps all letters and leading zeros.
    #[param(inline)]
    format: Option<ExportFormat>,
}

/// Filters of the list of work in progress.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SagaFilters {
    /// Only entries that currently have this status.
    #[param(inline)]
    status: Option<SagaStatus>,
}

/// Query parameters of the list of webhook deliveries.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DeliveryFilters {
    /// Maximum number of entries.
    #[param(minimum = 1, maximum = 100, default = 20)]
    limit: Option<u32>,
    /// Only entries whose last change was before this time.
    #[param(format = DateTime)]
    updated_before: Option<String>,
}

/// Headers that request a history as a live stream.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
pub struct StreamHeaders {
    /// `text/event-stream` for a live stream of events.
    #[param(rename = "Accept", example = "text/event-stream")]
    accept: Option<String>,
    /// For a stream: the id of the last event that the client received. Takes precedence over `starting_after`.
    #[param(rename = "Last-Event-ID", example = "evt_6h303vaz912sekgbtnhkqjstc6_2")]
    last_event_id: Option<String>,
}

/// One entry of a history as a server-sent event.
#[derive(Serialize, ToSchema)]
pub struct StreamedEvent {
    #[schema(example = "evt_01h2xcejqtf2nbrexx3vqjhp41_1")]
    id: String,
    /// The entry's `type`.
    #[schema(example = "order.created")]
    event: String,
    /// The entry as JSON.
    data: String,
}
