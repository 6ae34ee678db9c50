//! `/v1/webhook_endpoints`.
//!
//! A change is answered once the nodes know it, so that events after the response follow the change. All
//! endpoints are one entity, so conditions on one of them are part of the command.

use crate::{
    Order, Payment, Reservation,
    openapi::{ConsistencyParam, DeliveryFilters, KeyHeader, ProblemResponse, WriteHeaders},
    problem::invalid,
    webhooks::{
        ALL, CreateEndpoint, DeletedEndpoint, DeliveryView, Endpoint, EndpointView, Endpoints, RotateSecret,
        SendEvents, UpdateEndpoint, copy,
        delivery::{self, Delivery},
        destination,
        endpoints::{Command, Rejection, Reply, What},
        secret::Secret,
        suspension::{self, Suspended},
        view::DeliveryStatus,
        waiting,
    },
};
use axum::{
    extract::{Path, State},
    http::{HeaderMap, HeaderValue, StatusCode, Uri},
    response::{IntoResponse, Response},
};
use quorate_entity::{Condition, Entity, newest_first};
use quorate_http::{
    Api, Routes,
    change::OptionalChange,
    conditions::Conditions,
    extract::{Json, Nothing, OptionalJson, Params, entity_id},
    headers::APPLIED_INDEX,
    identity::random_id,
    lists::{time, unavailable},
    problem::{Code, Problem},
    reply::{self, List, Read},
    resource::add_location,
    routes,
};
use quorate_runtime::{
    __private::Feature,
    cluster::{Answer, AskError, AskOptions, Consistency, Listing, Receipt, Unavailable},
};
use serde_json::json;

const NAMED: &str = "webhook endpoint";
const ROUTE: &str = "/v1/webhook_endpoints";
const LIMIT_DEFAULT: u64 = 20;
/// Maximum number of times that a condition is checked, if endpoints are changed in between.
const CONDITION_ATTEMPTS_MAX: usize = 32;

pub fn routes() -> Routes {
    routes![create, update, rotate_secret, send, deliveries, delete, read, list, resume]
}

/// Register an endpoint, which receives events from now on.
///
/// The response contains the endpoint's secret. Later responses do not show it.
#[utoipa::path(
    post, operation_id = "create_webhook_endpoint", path = "/v1/webhook_endpoints", tag = "webhooks",
    params(WriteHeaders), request_body = CreateEndpoint,
    responses(
        (status = 201, description = "The endpoint, with its secret", body = EndpointView),
        (status = 400, response = ProblemResponse), (status = 409, response = ProblemResponse),
        (status = 412, response = ProblemResponse), (status = 413, response = ProblemResponse),
        (status = 415, response = ProblemResponse), (status = 422, response = ProblemResponse),
        (status = 429, response = ProblemResponse), (status = 503, response = ProblemResponse),
        (status = 504, response = ProblemResponse),
    )
)]
pub async fn create(
    State(api): State<Api>,
    uri: Uri,
    conditions: Conditions,
    body: Json<CreateEndpoint>,
) -> Result<Response, Problem> {
    let settings = body.value.validate().map_err(invalid)?;
    destination::check(&api.cluster, &settings.url).await?;
    suspension::resume_free_slots(&api.cluster).await?;
    let secret = Secret::random();
    let what = if api.cluster.supports(Feature::GuardedWebhooks) {
        What::CreateGuarded { settings, secret }
    } else {
        What::Create { settings, secret }
    };
    let changed = change(&api, random_id("we_"), &uri, what, &conditions, &body.bytes).await?;
    let mut response = changed.written(StatusCode::CREATED, EndpointView::with_secret);
    add_location(&mut response, ROUTE, &changed.endpoint.id);
    Ok(response)
}

/// Change, disable or enable an endpoint.
///
/// Fields that are absent keep their value. A disabled endpoint receives no events, and the events from
/// that time are not sent later.
///
/// A change applies to every order that is placed after the response. Only a node without a connection to the
/// responding node may use the old endpoints, for another 10 seconds.
#[utoipa::path(
    post, operation_id = "update_webhook_endpoint", path = "/v1/webhook_endpoints/{id}", tag = "webhooks",
    params(("id" = String, Path), WriteHeaders), request_body = UpdateEndpoint,
    responses(
        (status = 200, description = "The endpoint after it", body = EndpointView),
        (status = 400, response = ProblemResponse), (status = 404, response = ProblemResponse),
        (status = 412, response = ProblemResponse), (status = 413, response = ProblemResponse),
        (status = 415, response = ProblemResponse), (status = 422, response = ProblemResponse),
        (status = 429, response = ProblemResponse), (status = 503, response = ProblemResponse),
        (status = 504, response = ProblemResponse),
    )
)]
pub async fn update(
    State(api): State<Api>,
    Path(id): Path<String>,
    uri: Uri,
    conditions: Conditions,
    body: Json<UpdateEndpoint>,
) -> Result<Response, Problem> {
    let (mut changes, id) = (body.value.validate().map_err(invalid)?, entity_id(NAMED, id)?);
    if changes.enabled == Some(true) || changes.url.is_some() {
        let endpoints = api.cluster.entity::<Endpoints>(ALL).state(Consistency::Linearizable).await?.state;
        let known = endpoints.find(&id);
        // The same URL is no change, so it stays exempt from the rule on addresses if it was.
        if let Some(url) = changes.url.take()
            && known.is_none_or(|endpoint| endpoint.url != url)
        {
            destination::check(&api.cluster, &url).await?;
            changes.url = Some(url);
        }
        if changes.enabled == Some(true) && known.is_some_and(|endpoint| !endpoint.enabled) {
            waiting::drop_all(&api.cluster, &id).await?;
        }
    }
    let guards = changes.url.is_some() && api.cluster.supports(Feature::GuardedWebhooks);
    let what = if guards { What::UpdateGuarded(changes) } else { What::Update(changes) };
    let changed = change(&api, id, &uri, what, &conditions, &body.bytes).await?;
    Ok(changed.written(StatusCode::OK, EndpointView::of))
}

/// Give an endpoint a new secret.
///
/// The old secret signs beside the new one for the grace period, so that receivers can switch to the new one. At most 3
/// old secrets sign at once.
#[utoipa::path(
    post, operation_id = "rotate_webhook_secret", path = "/v1/webhook_endpoints/{id}/rotate-secret", tag = "webhooks",
    params(("id" = String, Path), WriteHeaders), request_body = RotateSecret,
    responses(
        (status = 200, description = "The endpoint, with its new secret", body = EndpointView),
        (status = 400, response = ProblemResponse), (status = 404, response = ProblemResponse),
        (status = 409, response = ProblemResponse), (status = 412, response = ProblemResponse),
        (status = 413, response = ProblemResponse), (status = 415, response = ProblemResponse),
        (status = 422, response = ProblemResponse), (status = 429, response = ProblemResponse),
        (status = 503, response = ProblemResponse), (status = 504, response = ProblemResponse),
    )
)]
pub async fn rotate_secret(
    State(api): State<Api>,
    Path(id): Path<String>,
    uri: Uri,
    conditions: Conditions,
    OptionalJson(body): OptionalJson<RotateSecret>,
) -> Result<Response, Problem> {
    let grace_ms = body.value.validate().map_err(invalid)?;
    let what = What::RotateSecret { secret: Secret::random(), grace_ms };
    let changed = change(&api, entity_id(NAMED, id)?, &uri, what, &conditions, &body.bytes).await?;
    Ok(changed.written(StatusCode::OK, EndpointView::with_secret))
}

/// Send a test event, or the events of an order, payment or reservation again.
///
/// The response does not wait for the endpoint: `GET /v1/webhook_endpoints/{id}/deliveries` shows the result. A
/// test event has the type `webhook.test` and is sent once. Events that are sent again have the same ids as
/// before. While some are being sent or wait for their next attempt, nothing is sent in addition. A
/// delivery that has `failed` starts again.
#[utoipa::path(
    post, operation_id = "send_webhook_events", path = "/v1/webhook_endpoints/{id}/send", tag = "webhooks",
    params(("id" = String, Path), WriteHeaders), request_body = SendEvents,
    responses(
        (status = 200, description = "The endpoint", body = EndpointView),
        (status = 400, response = ProblemResponse), (status = 404, response = ProblemResponse),
        (status = 409, response = ProblemResponse), (status = 412, response = ProblemResponse),
        (status = 413, response = ProblemResponse), (status = 415, response = ProblemResponse),
        (status = 422, response = ProblemResponse), (status = 429, response = ProblemResponse),
        (status = 503, response = ProblemResponse), (status = 504, response = ProblemResponse),
    )
)]
pub async fn send(
    State(api): State<Api>,
    Path(id): Path<String>,
    uri: Uri,
    conditions: Conditions,
    OptionalJson(body): OptionalJson<SendEvents>,
) -> Result<Response, Problem> {
    let subject = body.value.validate().map_err(invalid)?;
    if let Some((kind, of)) = &subject
        && !exists(&api, kind, of).await?
    {
        return Err(Problem::not_found(kind, of));
    }
    let changed = change(&api, entity_id(NAMED, id)?, &uri, What::Send { subject }, &conditions, &body.bytes).await?;
    Ok(changed.written(StatusCode::OK, EndpointView::of))
}

async fn exists(api: &Api, kind: &str, id: &str) -> Result<bool, Problem> {
    async fn version<E: Entity>(api: &Api, id: &str) -> Result<u64, Problem> {
        Ok(api.cluster.entity::<E>(id).state(Consistency::Linearizable).await?.version)
    }
    let version = match kind {
        Order::TYPE => version::<Order>(api, id).await?,
        Payment::TYPE => version::<Payment>(api, id).await?,
        _ => version::<Reservation>(api, id).await?,
    };
    Ok(version > 0)
}

/// List what an endpoint received or did not accept, the latest first.
///
/// There is one entry for each order, payment and reservation with events for the endpoint, and for each test
/// event. An entry moves to the top with each further event. For older entries, send the last `updated_at` as
/// `updated_before`.
///
/// While the cluster has more than 2,000 jobs, an entry may omit the error of an event that will be retried.
#[utoipa::path(
    get, operation_id = "list_webhook_deliveries", path = "/v1/webhook_endpoints/{id}/deliveries", tag = "webhooks",
    params(("id" = String, Path), DeliveryFilters, ConsistencyParam),
    responses(
        (status = 200, description = "The latest deliveries", body = List<DeliveryView>),
        (status = 400, response = ProblemResponse), (status = 429, response = ProblemResponse),
        (status = 503, response = ProblemResponse),
    )
)]
pub async fn deliveries(
    State(api): State<Api>,
    Path(id): Path<String>,
    uri: Uri,
) -> Result<axum::Json<List<DeliveryView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let limit = params.number("limit", 1..=100)?.unwrap_or(LIMIT_DEFAULT);
    let before = time(&mut params, "updated_before")?;
    let consistency = reply::consistency(&mut params)?;
    params.finish()?;
    let id = entity_id(NAMED, id)?;
    let endpoints = api.cluster.entity::<Endpoints>(ALL).state(consistency).await?.state;
    endpoints.find(&id).ok_or_else(|| Problem::not_found(NAMED, &id))?;
    let newest = before.map_or(0, |at_ms| newest_first(at_ms).saturating_add(1));
    let listing = Listing::of(delivery::LIST, id.clone()).orders(newest..=u64::MAX);
    let listing = listing.limit(usize::try_from(limit).unwrap_or(usize::MAX)).consistency(consistency);
    let found = api.cluster.list::<Delivery>(&listing).await.map_err(|error| unavailable(error, consistency))?;
    let mut data: Vec<_> = found.data.into_iter().map(|item| DeliveryView::of(item.place.id, &item.state)).collect();
    let mut sending: Vec<_> = data.iter_mut().filter(|view| view.status == DeliveryStatus::Sending).collect();
    // Only the owners know the errors of jobs.
    if !sending.is_empty() && consistency == Consistency::Linearizable {
        let mut errors = waiting::errors(&api.cluster, &id).await?;
        sending.iter_mut().for_each(|view| view.error = errors.remove(&view.id));
    }
    Ok(axum::Json(List { data, has_more: found.has_more }))
}

/// Delete an endpoint. It receives no more events.
///
/// Its waiting events are dropped. Its dead letters stay until you retry or discard them, and the records of its
/// deliveries stay in storage.
#[utoipa::path(
    delete, operation_id = "delete_webhook_endpoint", path = "/v1/webhook_endpoints/{id}", tag = "webhooks",
    params(("id" = String, Path), WriteHeaders),
    responses(
        (status = 200, description = "It is gone", body = DeletedEndpoint),
        (status = 400, response = ProblemResponse), (status = 404, response = ProblemResponse),
        (status = 412, response = ProblemResponse), (status = 413, response = ProblemResponse),
        (status = 415, response = ProblemResponse), (status = 422, response = ProblemResponse),
        (status = 429, response = ProblemResponse), (status = 503, response = ProblemResponse),
        (status = 504, response = ProblemResponse),
    )
)]
pub async fn delete(
    State(api): State<Api>,
    Path(id): Path<String>,
    uri: Uri,
    conditions: Conditions,
    OptionalJson(body): OptionalJson<Nothing>,
) -> Result<Response, Problem> {
    let id = entity_id(NAMED, id)?;
    let answer = write(&api, &id, &uri, What::Delete, &conditions, &body.bytes).await?;
    // The endpoint is deleted in any case. The next new endpoint tries this again.
    if let Err(error) = suspension::resume_free_slots(&api.cluster).await {
        tracing::warn!(%id, %error, "the jobs of a deleted webhook endpoint stay suspended");
    }
    Ok(reply::deleted(&DeletedEndpoint { id, deleted: true }, answer.replayed, answer.receipt))
}

/// Read an endpoint. The response does not contain its secret.
#[utoipa::path(
    get, operation_id = "read_webhook_endpoint", path = "/v1/webhook_endpoints/{id}", tag = "webhooks",
    params(("id" = String, Path), ConsistencyParam),
    responses(
        (status = 200, description = "The endpoint", body = EndpointView),
        (status = 304, description = "The client has this version"),
        (status = 400, response = ProblemResponse), (status = 404, response = ProblemResponse),
        (status = 429, response = ProblemResponse), (status = 503, response = ProblemResponse),
    )
)]
pub async fn read(
    State(api): State<Api>,
    Path(id): Path<String>,
    uri: Uri,
    request: HeaderMap,
) -> Result<Response, Problem> {
    let consistency = only_consistency(&uri)?;
    let id = entity_id(NAMED, id)?;
    let found = api.cluster.entity::<Endpoints>(ALL).state(consistency).await?;
    let endpoint = found.state.find(&id).ok_or_else(|| Problem::not_found(NAMED, &id))?;
    let (version, applied_index) = (endpoint.version, found.applied_index);
    let view = Suspended::read(&api.cluster, consistency).await.view(endpoint).with_reason(&found.state);
    Ok(Read { request: &request, consistency, version, applied_index }.respond(&view))
}

/// List all endpoints, oldest first. There are few, so one page holds them.
#[utoipa::path(
    get, operation_id = "list_webhook_endpoints", path = "/v1/webhook_endpoints", tag = "webhooks",
    params(ConsistencyParam),
    responses(
        (status = 200, description = "The endpoints", body = List<EndpointView>),
        (status = 400, response = ProblemResponse), (status = 429, response = ProblemResponse),
        (status = 503, response = ProblemResponse),
    )
)]
pub async fn list(State(api): State<Api>, uri: Uri) -> Result<Response, Problem> {
    let consistency = only_consistency(&uri)?;
    let found = api.cluster.entity::<Endpoints>(ALL).state(consistency).await?;
    let suspended = Suspended::read(&api.cluster, consistency).await;
    let data =
        found.state.endpoints.iter().map(|endpoint| suspended.view(endpoint).with_reason(&found.state)).collect();
    let mut response = axum::Json(List { data, has_more: false }).into_response();
    if consistency == Consistency::Local {
        response.headers_mut().insert(APPLIED_INDEX, HeaderValue::from(found.applied_index));
    }
    Ok(response)
}

/// Resume a webhook endpoint that a restore has suspended.
///
/// It then gets the events that have waited, in order. Resuming an endpoint that is not suspended changes nothing.
#[utoipa::path(
    delete, operation_id = "resume_webhook_endpoint", path = "/admin/v1/webhook_endpoints/{id}/suspension",
    tag = "administration", params(("id" = String, Path), KeyHeader),
    responses(
        (status = 200, description = "The endpoint", body = EndpointView),
        (status = 404, response = ProblemResponse), (status = 503, response = ProblemResponse),
    )
)]
pub async fn resume(
    State(api): State<Api>,
    Path(id): Path<String>,
    _change: OptionalChange<Nothing>,
) -> Result<axum::Json<EndpointView>, Problem> {
    let id = entity_id(NAMED, id)?;
    let endpoints = api.cluster.entity::<Endpoints>(ALL).state(Consistency::Linearizable).await?.state;
    let endpoint = endpoints.find(&id).ok_or_else(|| Problem::not_found(NAMED, &id))?;
    api.cluster.resume_handler(&delivery::handler(endpoint.slot)).await?;
    Ok(axum::Json(EndpointView::of(endpoint).with_reason(&endpoints)))
}

fn only_consistency(uri: &Uri) -> Result<Consistency, Problem> {
    let mut params = Params::of(uri)?;
    let consistency = reply::consistency(&mut params)?;
    params.finish()?;
    Ok(consistency)
}

/// The result of a change.
struct Changed {
    endpoint: Endpoint,
    suspended: bool,
    disabled_reason: Option<String>,
    /// True if the change had already been made.
    replayed: bool,
    receipt: Option<Receipt>,
}

impl Changed {
    fn written(&self, status: StatusCode, view: impl Fn(&Endpoint) -> EndpointView) -> Response {
        let disabled_reason = self.disabled_reason.clone();
        let view = EndpointView { suspended: self.suspended, disabled_reason, ..view(&self.endpoint) };
        let written = reply::written(status, &view, self.endpoint.version, self.replayed);
        reply::with_receipt(written, self.receipt)
    }
}

/// Makes a change after which the endpoint still exists.
async fn change(
    api: &Api,
    id: String,
    uri: &Uri,
    what: What,
    conditions: &Conditions,
    body: &[u8],
) -> Result<Changed, Problem> {
    let Answer { reply, replayed, receipt, .. } = write(api, &id, uri, what, conditions, body).await?;
    match reply {
        Reply::Endpoint(endpoint) => {
            let suspended = Suspended::read(&api.cluster, Consistency::Linearizable).await.has(&endpoint);
            // The change is made, so a failed read must not fail the request.
            let found = api.cluster.entity::<Endpoints>(ALL).state(Consistency::Linearizable).await.ok();
            let disabled_reason =
                found.and_then(|found| EndpointView::of(&endpoint).with_reason(&found.state).disabled_reason);
            Ok(Changed { endpoint: *endpoint, suspended, disabled_reason, replayed, receipt })
        }
        Reply::Deleted => {
            tracing::error!(%id, "the endpoints answered a change without the endpoint");
            Err(Problem::new(Code::Internal, "the webhook endpoint gave no answer"))
        }
    }
}

async fn write(
    api: &Api,
    id: &str,
    uri: &Uri,
    what: What,
    conditions: &Conditions,
    body: &[u8],
) -> Result<Answer<Reply>, Problem> {
    Params::none(uri)?;
    let asked = ask(api, id, what, conditions.ask_options(body, &api.options), &conditions.condition()).await;
    let answer = asked.map_err(|error| Problem::of_ask(error, |reason| rejected(id, &reason)))?;
    copy::spread(&api.cluster, answer.version).await;
    Ok(answer)
}

/// The condition is about the version of the endpoint, not that of the entity. So it is checked here, and the command
/// is sent for the state that it was checked on.
async fn ask(
    api: &Api,
    id: &str,
    what: What,
    options: AskOptions,
    condition: &Condition,
) -> Result<Answer<Reply>, AskError<Rejection>> {
    let endpoints = api.cluster.entity::<Endpoints>(ALL);
    let command = |if_version| Command { id: id.to_owned(), if_version, what: what.clone() };
    let options = |if_version| AskOptions { if_version, ..options.clone() };
    if *condition == Condition::default() {
        return endpoints.ask_with(command(None), options(None)).await;
    }
    for _ in 0..CONDITION_ATTEMPTS_MAX {
        let found = endpoints.state(Consistency::Linearizable).await?;
        let version = found.state.find(id).map_or(0, |endpoint| endpoint.version);
        let expected = if condition.holds(version) { version } else { Condition::NEVER };
        match endpoints.ask_with(command(Some(expected)), options(Some(found.version))).await {
            Err(AskError::VersionMismatch { .. }) => {}
            asked => return asked,
        }
    }
    Err(Unavailable::Overloaded { limit: "the number of concurrent changes of webhook endpoints".into() }.into())
}

fn rejected(id: &str, reason: &Rejection) -> Problem {
    let conflict = |word: &str| Problem::new(Code::Conflict, reason.to_string()).with("reason", json!(word));
    match reason {
        Rejection::NotFound => Problem::not_found(NAMED, id),
        Rejection::VersionMismatch { actual } => Problem::version_mismatch(*actual),
        Rejection::TooManyEndpoints => conflict("too-many-endpoints"),
        Rejection::TooManySecrets => conflict("too-many-secrets"),
        Rejection::Disabled => conflict("disabled"),
    }
}
