//! `/admin/v1/erasures`.

use crate::{
    Delays, Kinds, Mode, Reader,
    entity::{self, Command, Erasure, LIST, Rejection, Search, Status},
    job,
    request::{CreateErasure, NAMED_MAX, Request},
    view::{AcceptedErasure, AffectedEntity, ErasureView},
};
use axum::{
    Extension, Json,
    extract::{Path, State},
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
};
use quorate_entity::newest_first;
use quorate_http::{
    Api, Routes,
    change::Change,
    extract::{Params, entity_id},
    identity,
    lists::{Asked, Part, no_place, place_by, time},
    openapi::{ConsistencyParam, KeyHeader, PageParams, ProblemResponse},
    problem::{Code, Problem},
    reply::{self, List},
    routes,
};
use quorate_runtime::{
    __private::Feature,
    Cluster,
    cluster::{AskOptions, Consistency, Listing},
};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The settings from which the [`Delays`] follow.
const DELAY_SETTINGS: [&str; 4] = ["shard.idempotency_retention", "storage.purge_after", "backup.every", "backup.keep"];

pub const ROUTE: &str = "/admin/v1/erasures";

/// The fields of a request depend on the kinds.
type Body = Map<String, Value>;

/// The ids of some entities that an erasure has changed, as the store of backups has them.
#[derive(serde::Serialize, utoipa::ToSchema)]
#[schema(value_type = Object)]
pub struct ErasureRecord(Value);

pub fn routes() -> Routes {
    routes![create, read, list, records]
}

/// List the records of erasures in this node's `backup.to`.
///
/// `quorate restore` reads them before it restores a file, and then repeats the erasures that the file lacks. One page
/// has them all. It is empty if the node has no `backup.to`. 409 if the store cannot be read.
#[utoipa::path(
    get, operation_id = "list_erasure_records", path = "/admin/v1/restore/erasures", tag = "administration",
    responses((status = 200, description = "The records", body = List<ErasureRecord>), (status = 409, response = ProblemResponse))
)]
pub async fn records(
    Extension(reader): Extension<Option<Reader>>,
    uri: Uri,
) -> Result<Json<List<ErasureRecord>>, Problem> {
    Params::none(&uri)?;
    let found = match reader {
        Some(read) => read().await.map_err(|why| Problem::new(Code::Conflict, format!("`backup.to`: {why}")))?,
        None => Vec::new(),
    };
    Ok(Json(List { data: found.into_iter().map(ErasureRecord).collect(), has_more: false }))
}

/// Erase a person.
///
/// Orders and payments are redacted: their amounts stay. All other entities are deleted. An order that is in progress is
/// redacted when it has settled, and one with units left to ship when they have left. A dry run lists the named entities,
/// and up to 1,000 of the person's with their payments.
///
/// A named entity that does not exist is skipped. The dead letters of the entities are discarded, except for those of
/// the shop that contain only ids. An `Idempotency-Key` names its erasure for ever, so a repeated request never erases
/// a second time.
#[utoipa::path(
    post, operation_id = "create_erasure", path = "/admin/v1/erasures", tag = "administration",
    params(KeyHeader),
    request_body = CreateErasure,
    responses(
        (status = 202, description = "The erasure is durable, and has begun", body = AcceptedErasure),
        (status = 200, description = "The result of a dry run", body = List<AffectedEntity>),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn create(Extension(kinds): Extension<Kinds>, change: Change<Body>) -> Result<Response, Problem> {
    change.conditions.refuse_version("a new erasure has no version")?;
    let options = AskOptions { if_version: None, ..change.ask_options() };
    let (cluster, request) = (&change.api.cluster, Request::read(change.value, &kinds)?);
    if request.is_dry_run {
        return Ok(Json(Box::pin(dry_run(cluster, &kinds, request)).await?).into_response());
    }
    if request.unshipped {
        cluster.require(Feature::UnshippedErasure)?;
    }
    // The key determines the id, so a retry reaches the same erasure through any node, and at any later time.
    let (id, checksum) = match &options.idempotency {
        Some(given) => {
            let checksum = u16::from_be_bytes([given.fingerprint[0], given.fingerprint[1]]);
            (identity::derived_id("era_", ROUTE, &given.key), checksum)
        }
        None => (identity::random_id("era_"), 0),
    };
    let Request { customer_id, email, entities, unshipped, .. } = request;
    let begin = Command::Begin { customer_id, entities, checksum, email, unshipped };
    let asked = cluster.entity::<Erasure>(id.as_str()).ask_with(begin, options).await;
    let answer = asked.map_err(|error| Problem::of_ask(error, |_: Rejection| Problem::key_reused()))?;
    let mut response = (StatusCode::ACCEPTED, Json(AcceptedErasure { id, status: Status::Running })).into_response();
    if answer.replayed {
        reply::mark_replayed(&mut response);
    }
    Ok(response)
}

/// Read an erasure.
#[utoipa::path(
    get, operation_id = "read_erasure", path = "/admin/v1/erasures/{id}", tag = "administration",
    params(("id" = String, Path, example = "era_6h303vaz912sekgbtnhkqjstc6")),
    responses((status = 200, description = "The erasure", body = ErasureView))
)]
pub async fn read(
    State(api): State<Api>,
    Extension(delays): Extension<Delays>,
    Path(id): Path<String>,
    uri: Uri,
) -> Result<Json<ErasureView>, Problem> {
    Params::none(&uri)?;
    let id = entity_id("erasure", id)?;
    api.cluster.check_settings(&DELAY_SETTINGS)?;
    let found = api.cluster.entity::<Erasure>(id.as_str()).state(Consistency::Linearizable).await?;
    let view = ErasureView::of(&id, &found.state, delays, do_backups_fail(&api.cluster));
    view.map(Json).ok_or_else(|| Problem::not_found("erasure", &id))
}

/// List erasures, newest first.
#[utoipa::path(
    get, operation_id = "list_erasures", path = "/admin/v1/erasures", tag = "administration",
    params(
        ("since" = Option<String>, Query, format = DateTime, description = "Only those requested at this time or later"),
        PageParams, ConsistencyParam,
    ),
    responses((status = 200, description = "A page of erasures", body = List<ErasureView>))
)]
pub async fn list(
    State(api): State<Api>,
    Extension(delays): Extension<Delays>,
    uri: Uri,
) -> Result<Json<List<ErasureView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let Asked { limit, starting_after, consistency } = Asked::of(&mut params)?;
    let since_ms = time(&mut params, "since")?.unwrap_or(0);
    params.finish()?;
    api.cluster.check_settings(&DELAY_SETTINGS)?;
    let after = match starting_after {
        Some(id) => {
            let id = entity_id("erasure", id.clone()).map_err(|_| no_place(&id, "erasure"))?;
            let place = place_by::<Erasure>(&api, &id, consistency, |state| state.created_at_ms).await?;
            Some(place.ok_or_else(|| no_place(&id, "erasure"))?)
        }
        None => None,
    };
    let listing = Listing::of(LIST, "").orders(0..=newest_first(since_ms)).after(after).limit(limit);
    let do_backups_fail = do_backups_fail(&api.cluster);
    let view = move |id: &str, state: &entity::State, _: u64| ErasureView::of(id, state, delays, do_backups_fail);
    Ok(Part::read::<Erasure>(&api, &listing, consistency, view).await?.into())
}

/// True while old backups may stay for longer than `backup.keep`.
fn do_backups_fail(cluster: &Cluster) -> bool {
    cluster.upkeep().status().backups.failure.is_some()
}

async fn dry_run(cluster: &Cluster, kinds: &Kinds, request: Request) -> Result<List<AffectedEntity>, Problem> {
    let mut customers: BTreeMap<_, _> = request.entities.into_iter().map(|key| (key, None)).collect();
    let (mut search, limit) = (Search::of(request.customer_id, request.email), customers.len() + NAMED_MAX);
    while let Some(step) = search.take_if(|_| customers.len() < limit) {
        let (found, rest) = kinds.search(cluster, step.person(), step.after.as_ref()).await?;
        customers.extend(found);
        search = step.continued(rest);
    }
    let entities: Vec<_> = customers.keys().cloned().collect();
    let groups = job::outcomes(kinds, cluster, &entities, Mode::DryRun { unshipped: request.unshipped }).await?;
    let outcomes: BTreeMap<_, _> = groups.into_iter().flatten().collect();
    let view = |(key, outcome)| AffectedEntity::of(&key, outcome, customers.remove(&key).flatten());
    Ok(List { data: outcomes.into_iter().filter_map(view).collect(), has_more: search.is_some() })
}
