//! `/v1/orders`.

use super::{
    batching,
    body::OrderBody,
    conflict::Conflict,
    events::Events,
    invoice_routes,
    resolve::Resolution,
    staff_requests::{CancelBody, ResolveOrder},
    stream,
};
use crate::{
    FieldError, Money, Order, OrderView, RefundOrder, UpdateOrder,
    dry_run::{self, DryRun},
    erasure,
    gateway::settings::require_gateway,
    history,
    openapi::{
        ConsistencyParam, CreateHeaders, PageParams, ProblemResponse, SettleHeaders, StreamHeaders, StreamedEvent,
        WriteHeaders,
    },
    order::{Action, Command, Rejection, Reply, Status},
    problem::invalid,
};
use axum::{
    Extension,
    extract::{Path, State},
    http::{HeaderMap, HeaderValue, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use futures::{
    TryFutureExt as _,
    future::{Either, ready},
};
use quorate_http::{
    Api, Draining, Routes,
    change::{Change, Form, OptionalChange},
    extract::{Params, entity_id},
    identity,
    problem::{Code, Problem},
    reply::{self, List},
    resource::{self, Get, add_location},
    routes, sse,
};
use quorate_runtime::__private::Feature;
use serde_json::json;

const ROUTE: &str = "/v1/orders";

pub fn routes() -> Routes {
    routes![place, cancel, resolve, refund, update, read, events].and(invoice_routes::routes())
}

/// Place an order.
///
/// Responds once the order is durable on a quorum. With `Prefer: wait=5`, responds once the order has
/// settled, or after 5 s with its current state.
#[utoipa::path(
    post, operation_id = "place_order", path = "/v1/orders", tag = "orders",
    params(CreateHeaders),
    request_body = OrderBody,
    responses(
        (status = 201, description = "The order", body = OrderView, headers(
            ("location" = String, description = "Path of the order"),
            ("etag" = String, description = "Its version"),
            ("idempotent-replayed" = Option<String>, description = "`true` when this is the first answer again"),
            ("preference-applied" = Option<String>, description = "The wait that was applied"),
        )),
        (status = 409, response = ProblemResponse),
    )
)]
pub(crate) async fn place(order: Form<Box<OrderBody>>) -> Result<Response, Problem> {
    let (id, change) = new_order(order)?;
    if names_card(&change.value) {
        require_gateway::<Order>(&change.api.cluster, &id).await?;
    }
    let mut response = write(&id, change, StatusCode::CREATED).await?;
    add_location(&mut response, ROUTE, &id);
    Ok(response)
}

/// The id and the command of a new order.
fn new_order(order: Form<Box<OrderBody>>) -> Result<(String, Change<Command>), Problem> {
    // The key determines the order's id, so a retry reaches the same order through any node.
    let id = identity::derived_id("ord_", ROUTE, order.conditions().required_key()?);
    Ok((id, order.check(|body| body.validate())?))
}

fn names_card(command: &Command) -> bool {
    match command {
        Command::Place(order) | Command::PlaceWith(order, _) | Command::PlaceOnTerms(order, ..) => {
            !order.payment_method.is_empty()
        }
        _ => false,
    }
}

/// Cancel an order, or what was not shipped of it: its stock and money are returned.
///
/// With `items`, only these units of a confirmed order are cancelled. A cancel of a whole order that needs attention
/// gets 409: use `…/resolve`, or send `"strict": true` to cancel it nevertheless.
#[utoipa::path(
    post, operation_id = "cancel_order", path = "/v1/orders/{id}/cancel", tag = "orders",
    params(("id" = String, Path), DryRun, SettleHeaders),
    request_body(content = Option<CancelBody>, example = json!({"reason": "changed my mind"})),
    responses(
        (status = 200, description = "The order, on its way back", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
pub(crate) async fn cancel(
    Path(id): Path<String>,
    dry_run: DryRun,
    OptionalChange(order): OptionalChange<CancelBody>,
) -> Result<Response, Problem> {
    change_or_preview(id, dry_run, order, CancelBody::validate).await
}

/// Resolve an order that needs attention, with one of its `actions`.
///
/// `retry` asks the gateway again for the money that the customer is owed, and `refunded_outside` records that you have
/// paid it in another way. `acknowledge` lets the order be shipped in spite of an open dispute or a full refund. `close`
/// cancels the unshipped units of an order whose money has gone back.
#[utoipa::path(
    post, operation_id = "resolve_order", path = "/v1/orders/{id}/resolve", tag = "orders",
    params(("id" = String, Path), DryRun, SettleHeaders),
    request_body = ResolveOrder,
    responses(
        (status = 200, description = "The order after it", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
pub(crate) async fn resolve(
    Path(id): Path<String>,
    dry_run: DryRun,
    order: Change<ResolveOrder>,
) -> Result<Response, Problem> {
    let can_record = order.api.cluster.supports(Feature::AcknowledgedRefunds);
    let command = move |body: ResolveOrder| match body.validate()? {
        Command::Resolve(Resolution::Acknowledge) if can_record => Ok(Command::Acknowledge),
        command => Ok(command),
    };
    change_or_preview(id, dry_run, order, command).await
}

/// Refund money without a return: a part of what was paid, or all of it.
///
/// The order must have been confirmed. With `Prefer: wait=5`, responds once the refund is made, or after 5 s with the
/// current state.
#[utoipa::path(
    post, operation_id = "refund_order", path = "/v1/orders/{id}/refunds", tag = "orders",
    params(("id" = String, Path), SettleHeaders),
    request_body(content = Option<RefundOrder>, example = json!({"amount": {"amount": 500, "currency": "USD"}})),
    responses(
        (status = 200, description = "The order, with the refund as the last of its list", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn refund(
    Path(id): Path<String>,
    OptionalChange(order): OptionalChange<RefundOrder>,
) -> Result<Response, Problem> {
    change(id, order, RefundOrder::validate).await
}

/// Change the e-mail address, the addresses or the metadata of an order.
#[utoipa::path(
    patch, operation_id = "update_order", path = "/v1/orders/{id}", tag = "orders",
    params(("id" = String, Path), WriteHeaders),
    request_body = UpdateOrder,
    responses(
        (status = 200, description = "The order after it", body = OrderView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn update(Path(id): Path<String>, order: Change<UpdateOrder>) -> Result<Response, Problem> {
    change(id, order, UpdateOrder::validate).await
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
pub async fn read(Path(id): Path<String>, get: Get) -> Result<Response, Problem> {
    get.entity::<Order>(id).await
}

/// List the events of an order, oldest first.
///
/// With `Accept: text/event-stream`, the response is a live stream of server-sent events: first the past
/// events, then new ones as they happen. Each has its id, its type and the same JSON as an entry of a
/// page. `Last-Event-ID` (or `starting_after`) resumes after that event, through any node. A stream
/// accepts neither `limit` nor `consistency`: it misses no event and shows only what is durable on a
/// quorum.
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
pub async fn events(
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

/// Changes an order that exists.
pub(super) async fn change<T>(
    id: String,
    change: Change<T>,
    command: impl FnOnce(T) -> Result<Command, Vec<FieldError>>,
) -> Result<Response, Problem> {
    let id = entity_id("order", id)?;
    write(&id, change.try_map(command).map_err(invalid)?, StatusCode::OK).await
}

/// Like [`change`]. A dry run answers with the order as it would be, at its present version.
pub(super) async fn change_or_preview<T>(
    id: String,
    DryRun { dry_run }: DryRun,
    request: Change<T>,
    command: impl FnOnce(T) -> Result<Command, Vec<FieldError>>,
) -> Result<Response, Problem> {
    if !dry_run {
        return change(id, request, command).await;
    }
    let (id, command) = (entity_id("order", id)?, command(request.value).map_err(invalid)?);
    let is_retry = command == Command::Resolve(Resolution::Retry);
    let decided = dry_run::reply::<Order>(&request.api.cluster, &id, command).await;
    let (before, reply) = decided.map_err(|error| Problem::of_ask(error, |reason| rejected(&id, &reason)))?;
    if !request.conditions.condition().holds(before.version) {
        return Err(Problem::version_mismatch(before.version));
    }
    let Reply::Order(after) = reply else { return Err(resource::no_answer::<Order>(&id)) };
    let mut view = OrderView::of(&id, &after, before.version).ok_or_else(|| resource::no_answer::<Order>(&id))?;
    let refund = before.state.refund_until(&after, is_retry);
    view.would_refund = Money::new(refund, view.currency).ok();
    Ok(reply::written(StatusCode::OK, &view, before.version, false))
}

/// As an `async fn`, its future would contain the request twice.
fn write(id: &str, change: Change<Command>, status: StatusCode) -> impl Future<Output = Result<Response, Problem>> {
    let cluster = change.api.cluster.clone();
    let shown = move |reply| match reply {
        Reply::Order(state) => Some((status, *state)),
        Reply::Ack => None,
    };
    let written = match change.try_map(|command| batching::choose(&cluster, command)) {
        Ok(change) => Either::Left(resource::write::<Order>(id, change, shown, rejected)),
        Err(problem) => Either::Right(ready(Err(problem))),
    };
    written.and_then(move |response| async move { Ok(erasure::redact_replay::<Order>(&cluster, id, response).await) })
}

fn rejected(id: &str, reason: &Rejection) -> Problem {
    match reason {
        Rejection::NotFound => Problem::not_found("order", id),
        // Only after the stored reply for the key has expired. Until then, a retry gets that reply.
        Rejection::AlreadyExists => {
            let detail = "an order was placed with this Idempotency-Key before, too long ago to answer it again";
            Problem::new(Code::Conflict, detail).with("order_id", json!(id))
        }
        Rejection::IllegalTransition { action, from, allowed } => {
            let allowed: Vec<_> = allowed.iter().map(|status| status.name()).collect();
            let mut problem = Problem::illegal_transition(&format!("{action} the order"), from.name(), &allowed);
            if (*action, *from) == (Action::Cancel, Status::NeedsAttention) {
                problem.detail = format!(
                    "cannot cancel the order: it needs attention; send one of its `actions` to {ROUTE}/{id}/resolve, or \
                     cancel the units that are left to ship with `\"strict\": true`"
                );
            }
            problem
        }
        Rejection::Invalid { detail } => match Conflict::of(reason) {
            Some(conflict) => conflict.problem(detail),
            None => Problem::new(Code::ValidationFailed, detail.as_str()),
        },
        Rejection::NotInOrder { .. } => Problem::field(Code::ValidationFailed, "items", reason.to_string()),
        Rejection::MoreThanLeft { sku, left, .. } => conflict(reason).with("sku", json!(sku)).with("left", json!(left)),
        Rejection::TooManyFulfillments { .. }
        | Rejection::TooManyReturns { .. }
        | Rejection::ItemsNotCancellable { .. } => conflict(reason),
        Rejection::MoreThanPaid { left, .. } => conflict(reason).with("left", json!(left)),
    }
}

fn conflict(reason: &Rejection) -> Problem {
    Problem::new(Code::Conflict, reason.to_string()).with("reason", json!(reason.code()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_transition_names_the_state_and_where_it_can_go() {
        let allowed = Status::Fulfilled.allowed().to_vec();
        let reason = Rejection::IllegalTransition { action: Action::Cancel, from: Status::Fulfilled, allowed };
        let body = rejected("ord_1", &reason).render("t");
        assert_eq!((&body["status"], &body["code"]), (&json!(409), &json!("illegal-transition")));
        assert_eq!(
            (&body["state"], &body["allowed"]),
            (&json!("fulfilled"), &json!(["partially_returned", "returned", "needs_attention"]))
        );
        assert!(body["detail"].as_str().is_some_and(|detail| detail.contains("fulfilled")));
    }
}
