//! `GET /v1/orders/{id}` and `/events`.

use super::{events::Events, stream, view::OrderView};
use crate::{
    history,
    openapi::{ConsistencyParam, PageParams, StreamHeaders, StreamedEvent},
    order::saga::Order,
};
use axum::{
    Extension,
    extract::{Path, State},
    http::{HeaderMap, HeaderValue, Uri, header},
    response::{IntoResponse, Response},
};
use quorate_http::{
    Api, Draining, Routes,
    extract::{Params, entity_id},
    problem::Problem,
    reply::{self, List},
    resource::Get,
    routes, sse,
};

pub(super) fn routes() -> Routes {
    routes![read, events]
}

/// Read an order.
#[utoipa::path(
    get, operation_id = "read_order", path = "/v1/orders/{id}", tag = "orders",
    params(("id" = String, Path), ConsistencyParam),
    responses(
        (status = 200, description = "The order", body = OrderView),
        (status = 304, description = "The client has this version"),
    )
)]
async fn read(Path(id): Path<String>, get: Get) -> Result<Response, Problem> {
    get.entity::<Order>(id).await
}

/// List the events of an order, oldest first.
///
/// With `Accept: text/event-stream`, the response is a live stream of server-sent events: first the past
/// events, then new ones as they happen. Each has its id, its type and the same JSON as an entry of a
/// page. `Last-Event-ID` (or `starting_after`) resumes after that event, through any node. A stream
/// accepts neither `limit` nor `consistency`: it misses no event and shows only what is durable on a
/// quorum.
///
/// The history also has steps that are not sent as webhooks. It lists the webhook `order.updated` of cancelled items as
/// `order.rest_cancelled`, and `order.paid` as `order.payment_recorded`, `order.credited` or `order.due_lowered`.
#[utoipa::path(
    get, operation_id = "list_order_events", path = "/v1/orders/{id}/events", tag = "orders",
    params(("id" = String, Path), PageParams, ConsistencyParam, StreamHeaders),
    responses(
        (status = 200, description = "A page of its history, or all of it as it happens", content(
            (List<history::Event> = "application/json"),
            (StreamedEvent = "text/event-stream", example = json!("id: evt_6h303vaz912sekgbtnhkqjstc6_2\nevent: order.reserved\ndata: {}\n\n")),
        )),
    )
)]
async fn events(
    State(api): State<Api>,
    Path(id): Path<String>,
    uri: Uri,
    request: HeaderMap,
    draining: Option<Extension<Draining>>,
) -> Result<Response, Problem> {
    let vary = [(header::VARY, HeaderValue::from_static("accept"))];
    if sse::is_wanted(&request) {
        let opened = stream::open(&api, id, &uri, &request, draining.map(|Extension(draining)| draining)).await?;
        return Ok((vary, opened).into_response());
    }
    let page = page_of_events(&api, id, &uri).await?;
    Ok((vary, axum::Json(page)).into_response())
}

async fn page_of_events(api: &Api, id: String, uri: &Uri) -> Result<List<history::Event>, Problem> {
    let mut params = Params::of(uri)?;
    let consistency = reply::consistency(&mut params)?;
    let asked = history::Asked::of(&mut params, &id)?;
    params.finish()?;
    let id = entity_id("order", id)?;
    let events = Events::of(api.cluster.entity::<Order>(id.as_str()));
    // One more than the page holds shows that there are more.
    let found = events.after(asked.after, asked.limit + 1, consistency).await?;
    found.map(|found| asked.page(found)).ok_or_else(|| Problem::not_found("order", &id))
}
