//! Routes for operators: the inspector of entities. Every registered type has it, without code in its app.

use super::jobs::TaskView;
use crate::{
    api::{
        Api,
        conditions::Conditions,
        extract::{AnyJson, Params, entity_id, invalid},
        problem::{Code, Problem},
        reply::{self, List},
        schemas::{PageParams, ProblemResponse, WriteHeaders},
        time::rfc3339,
    },
    routes,
    routes::Routes,
};
use axum::{
    Json,
    extract::{Path, State},
    http::{StatusCode, Uri},
    response::Response,
};
use quorate_entity::EntityKey;
use quorate_runtime::{
    __private::Feature,
    Cluster,
    cluster::{
        AskError, Unavailable,
        inspector::{Inspector, JsonEvent, PendingTell, PendingTimer, RejectedTell},
    },
};
use serde::{Serialize, de::IgnoredAny};
use serde_json::Value;
use utoipa::ToSchema;

const LIMIT_DEFAULT: u64 = 20;

/// The largest whole number that every JSON reader keeps exactly.
const SEQUENCE_MAX: u64 = (1 << 53) - 1;

pub fn routes() -> Routes {
    routes![types, ids, events, pending, send]
}

/// A registered entity type.
#[derive(Serialize, ToSchema)]
pub struct InspectedType {
    #[schema(example = "order")]
    name: &'static str,
    /// False for the types on which the cluster itself depends.
    takes_commands: bool,
}

/// An entity in the list of its type.
#[derive(Serialize, ToSchema)]
pub struct InspectedId {
    id: String,
    version: u64,
}

/// An event in an entity's history.
#[derive(Serialize, ToSchema)]
pub struct InspectedEvent {
    /// The entity's version after the event.
    sequence: u64,
    #[schema(format = DateTime)]
    at: String,
    /// The event, in the form that its Rust type has in serde.
    event: Value,
    /// The reason why this node cannot show the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// The unfinished work of an entity, and the reasons why commands to it have had no effect.
#[derive(Serialize, ToSchema)]
pub struct InspectedWork {
    /// True if its state violates an invariant. It then accepts no commands.
    frozen: bool,
    /// True if an operator has stopped it.
    stopped: bool,
    /// Its timers, earliest first.
    timers: Vec<InspectedTimer>,
    /// The tells from it and to it that wait for their delivery.
    tells: Vec<InspectedTell>,
    jobs: Vec<TaskView>,
    /// True if it has more than the 50 timers, tells or jobs that are shown.
    has_more: bool,
    /// The last 10 tells that it has rejected, newest first.
    rejected_tells: Vec<InspectedRejection>,
}

/// A timer that has not fired.
#[derive(Serialize, ToSchema)]
pub struct InspectedTimer {
    name: String,
    #[schema(format = DateTime)]
    due_at: String,
    /// `null` if the command is large or unreadable, or if the entity has no events.
    command: Value,
}

/// A tell that waits for its delivery.
#[derive(Serialize, ToSchema)]
pub struct InspectedTell {
    from: EntityKey,
    to: EntityKey,
    /// `null` if the command is large or unreadable, or if the sender has no events.
    command: Value,
}

/// A tell that the entity has rejected.
#[derive(Serialize, ToSchema)]
pub struct InspectedRejection {
    #[schema(format = DateTime)]
    at: String,
    /// The name of the command. Its data is not kept.
    command: Option<String>,
    reason: String,
}

/// The answer to an accepted command.
#[derive(Serialize, ToSchema)]
pub struct InspectedReply {
    /// The entity's reply; `null` if it has none, or if this node cannot show it.
    reply: Value,
    /// The entity's version after the command.
    version: u64,
}

impl From<JsonEvent> for InspectedEvent {
    fn from(JsonEvent { sequence, at_ms, event }: JsonEvent) -> Self {
        let error = event.as_ref().err().map(ToString::to_string);
        Self { sequence, at: rfc3339(at_ms), event: event.unwrap_or_default(), error }
    }
}

impl From<PendingTimer<Value>> for InspectedTimer {
    fn from(timer: PendingTimer<Value>) -> Self {
        Self { name: timer.name, due_at: rfc3339(timer.at_ms), command: timer.command.unwrap_or_default() }
    }
}

impl From<PendingTell<Value>> for InspectedTell {
    fn from(tell: PendingTell<Value>) -> Self {
        Self { from: tell.from, to: tell.to, command: tell.command.unwrap_or_default() }
    }
}

impl From<RejectedTell> for InspectedRejection {
    fn from(tell: RejectedTell) -> Self {
        Self { at: rfc3339(tell.at_ms), command: tell.command, reason: tell.reason }
    }
}

/// List the entity types that this node has registered.
#[utoipa::path(
    get, operation_id = "list_entity_types", path = "/admin/v1/entities", tag = "administration",
    responses((status = 200, description = "The types", body = List<InspectedType>))
)]
pub async fn types(State(api): State<Api>, uri: Uri) -> Result<Json<List<InspectedType>>, Problem> {
    Params::none(&uri)?;
    let show = |(name, takes_commands)| InspectedType { name, takes_commands };
    Ok(Json(List { data: api.cluster.entity_types().into_iter().map(show).collect(), has_more: false }))
}

/// List the entities of a type.
///
/// Sorted by the length of the id, and then by the id, from the owners of all shards.
#[utoipa::path(
    get, operation_id = "list_entities", path = "/admin/v1/entities/{type}", tag = "administration",
    params(("type" = String, Path, description = "Entity type", example = "order"), PageParams),
    responses(
        (status = 200, description = "A page of entities", body = List<InspectedId>),
        (status = 429, response = ProblemResponse),
    )
)]
pub async fn ids(
    State(api): State<Api>,
    Path(entity_type): Path<String>,
    uri: Uri,
) -> Result<Json<List<InspectedId>>, Problem> {
    let mut params = Params::of(&uri)?;
    let limit = limit(&mut params)?;
    let after = params.take("starting_after")?;
    params.finish()?;
    if let Some(Err(error)) = after.as_deref().map(EntityKey::check_id) {
        return Err(invalid("starting_after", format!("is no id of this list; {error}")));
    }
    let page = upgraded_inspector(&api.cluster, &entity_type).await?.ids(after.as_deref(), limit).await?;
    let data = page.data.into_iter().map(|listed| InspectedId { id: listed.id, version: listed.version }).collect();
    Ok(Json(List { data, has_more: page.has_more }))
}

/// List the events of an entity, oldest first.
///
/// Events that an erasure or a compaction has deleted are absent. A page of large events has fewer than `limit`.
#[utoipa::path(
    get, operation_id = "list_entity_events", path = "/admin/v1/entities/{type}/{id}/events", tag = "administration",
    params(
        ("type" = String, Path, description = "Entity type", example = "order"),
        ("id" = String, Path, description = "Entity id"),
        ("limit" = Option<u32>, Query, description = "Maximum number of events", minimum = 1, maximum = 100),
        (
            "starting_after" = Option<u64>, Query, minimum = 0, maximum = 9_007_199_254_740_991i64,
            description = "The `sequence` of the last event that the client has seen"
        ),
    ),
    responses(
        (status = 200, description = "A page of events", body = List<InspectedEvent>),
        (status = 429, response = ProblemResponse),
    )
)]
pub async fn events(
    State(api): State<Api>,
    Path((entity_type, id)): Path<(String, String)>,
    uri: Uri,
) -> Result<Json<List<InspectedEvent>>, Problem> {
    let mut params = Params::of(&uri)?;
    let limit = limit(&mut params)?;
    let after = params.number("starting_after", 0..=SEQUENCE_MAX)?.unwrap_or(0);
    params.finish()?;
    let id = entity_id(&entity_type, id)?;
    let page = api.cluster.inspector(&entity_type).await?.events(&id, after, limit).await?;
    if after == 0 && page.data.is_empty() {
        return Err(Problem::not_found(&entity_type, &id));
    }
    Ok(Json(List { data: page.data.into_iter().map(InspectedEvent::from).collect(), has_more: page.has_more }))
}

/// Read an entity's timers, waiting tells and jobs, and the last tells that it has rejected.
///
/// The entity need not have events. The request needs the owners of all shards.
#[utoipa::path(
    get, operation_id = "read_entity_pending", path = "/admin/v1/entities/{type}/{id}/pending", tag = "administration",
    params(
        ("type" = String, Path, description = "Entity type", example = "order"),
        ("id" = String, Path, description = "Entity id"),
    ),
    responses(
        (status = 200, description = "Its unfinished work", body = InspectedWork),
        (status = 429, response = ProblemResponse),
    )
)]
pub async fn pending(
    State(api): State<Api>,
    Path((entity_type, id)): Path<(String, String)>,
    uri: Uri,
) -> Result<Json<InspectedWork>, Problem> {
    Params::none(&uri)?;
    let id = entity_id(&entity_type, id)?;
    let inspector = upgraded_inspector(&api.cluster, &entity_type).await?;
    // A tell that is rejected between the two reads is then in both lists, and not in none.
    let pending = inspector.pending(&id).await?;
    let refusals = inspector.refusals(&id).await?;
    Ok(Json(InspectedWork {
        frozen: refusals.is_frozen,
        stopped: refusals.is_stopped,
        timers: pending.timers.into_iter().map(Into::into).collect(),
        tells: pending.tells.into_iter().map(Into::into).collect(),
        jobs: pending.jobs.into_iter().map(Into::into).collect(),
        has_more: pending.has_more,
        rejected_tells: refusals.rejected_tells.into_iter().map(Into::into).collect(),
    }))
}

/// Send a command to an entity.
///
/// The body is the command, in the form that its Rust type has in serde. The entity decides it like any other, but the
/// checks of the app's own routes do not run. A rejection gets 409 `conflict` with the `reason` `rejected`. The types on
/// which the cluster itself depends take no commands.
#[utoipa::path(
    post, operation_id = "send_entity_command", path = "/admin/v1/entities/{type}/{id}/commands", tag = "administration",
    params(
        ("type" = String, Path, description = "Entity type", example = "stock"),
        ("id" = String, Path, description = "Entity id"),
        WriteHeaders,
    ),
    request_body(content = Value, example = json!({"adjust": {"delta": 5, "reason": "found"}})),
    responses(
        (status = 200, description = "The entity has accepted the command", body = InspectedReply),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn send(
    State(api): State<Api>,
    Path((entity_type, id)): Path<(String, String)>,
    uri: Uri,
    conditions: Conditions,
    AnyJson(body): AnyJson<IgnoredAny>,
) -> Result<Response, Problem> {
    Params::none(&uri)?;
    let id = entity_id(&entity_type, id)?;
    // A command in JSON can have any variant, also one that the last release cannot read.
    let inspector = upgraded_inspector(&api.cluster, &entity_type).await?;
    let sent = inspector.send(&id, &body.bytes, conditions.ask_options(&body.bytes, &api.options)).await;
    let answer = sent.map_err(|error| match error {
        AskError::Unavailable(Unavailable::Invalid { detail }) => {
            Problem::field(Code::ValidationFailed, if inspector.takes_commands() { "body" } else { "type" }, detail)
        }
        error => Problem::of_ask(error, |text| Problem::new(Code::Conflict, text).with("reason", "rejected".into())),
    })?;
    let shown = InspectedReply { reply: answer.reply, version: answer.version };
    Ok(reply::with_receipt(reply::written(StatusCode::OK, &shown, answer.version, answer.replayed), answer.receipt))
}

/// The rejected tells for the response with an entity's state. `None` if it has none, or if they cannot be read now.
pub(super) async fn rejected_tells(cluster: &Cluster, entity_type: &str, id: &str) -> Option<Vec<InspectedRejection>> {
    let tells = upgraded_inspector(cluster, entity_type).await.ok()?.refusals(id).await.ok()?.rejected_tells;
    (!tells.is_empty()).then(|| tells.into_iter().map(Into::into).collect())
}

async fn upgraded_inspector(cluster: &Cluster, entity_type: &str) -> Result<Inspector, Problem> {
    let inspector = cluster.inspector(entity_type).await?;
    cluster.require(Feature::Inspector)?;
    Ok(inspector)
}

fn limit(params: &mut Params) -> Result<usize, Problem> {
    let limit = params.number("limit", 1..=100)?.unwrap_or(LIMIT_DEFAULT);
    Ok(usize::try_from(limit).unwrap_or(usize::MAX))
}
