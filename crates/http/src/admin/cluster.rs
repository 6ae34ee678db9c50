//! Routes for operators: the state of this node and its cluster.

use super::{
    backup::Difference,
    hold::SeenHold,
    inspector::{self, InspectedRejection},
    upkeep::{BackupOutcomes, MemberCertificate, certificate_warnings},
};
use crate::{
    api::{
        Api,
        change::{Change, OptionalChange},
        extract::{Nothing, Params, entity_id},
        problem::{Code, Problem},
        reply::{self, List, consistency},
        schemas::{self, KeyHeader, ProblemResponse},
    },
    routes,
    routes::Routes,
};
use axum::{
    Json,
    extract::{Path, State},
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
};
use quorate_entity::{EntityKey, GroupId, NodeId, ShardId};
use quorate_runtime::{
    Cluster,
    cluster::{
        Consistency, CutLink, EntityStatus, MemberStatus, NodeStatus, RemoveError, ShardStatus,
        rollout::{self, Rollout, Unreadable, UnreadablePart},
    },
};
use quorate_telemetry::__private::program;
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![status, members, leave, shards, entity, stop, resume, config]
}

/// A node's own summary, as `quorate status` shows it.
#[derive(Serialize, ToSchema)]
#[schema(as = NodeStatus)]
pub struct StatusWithLinks {
    #[serde(flatten)]
    #[schema(inline)]
    node: NodeStatus,
    /// The cut links of this node, and of the members that it is linked with.
    cut_links: Vec<CutLink>,
    /// An operator's hold. No value if the cluster takes writes.
    #[schema(inline)]
    hold: Option<SeenHold>,
    /// The number of shards after the resharding in progress. No value if there is none.
    growing_to: Option<u16>,
    /// Advice about the cluster that is no failure, for people.
    warnings: Vec<String>,
    /// Facts about this node's settings that nobody may overlook, such as a gateway that moves no money.
    notices: Vec<String>,
    /// The settings in which members differ from the cluster.
    differing_settings: Vec<DifferingSetting>,
    /// The settings that differ from those of the restored backup, and for which work waits.
    unaccepted_settings: Vec<Difference>,
    /// The certificates of all members.
    certificates: Vec<MemberCertificate>,
    backups: BackupOutcomes,
    /// With `?lag=true`: the replicas that lag, on all nodes that this node reaches.
    #[serde(skip_serializing_if = "Option::is_none")]
    lagging_replicas: Option<Vec<LaggingReplica>>,
    /// No value if all members run the same build of the app.
    rollout: Option<Rollout>,
    /// With `?lag=true`: some of the events, timers and tells that owners have needed, and cannot read.
    #[serde(skip_serializing_if = "Option::is_none")]
    unreadable: Option<Vec<UnreadableValue>>,
}

/// A stored value that the build of an owner cannot read.
#[derive(Serialize, ToSchema)]
pub struct UnreadableValue {
    /// The entity with the event, or the receiver of the timer or tell.
    #[schema(example = "seller/ada")]
    entity: String,
    #[schema(inline)]
    what: UnreadablePart,
    error: String,
}

impl From<Unreadable> for UnreadableValue {
    fn from(Unreadable { entity, what, error }: Unreadable) -> Self {
        Self { entity: entity.to_string(), what, error }
    }
}

/// A voting replica that needs more than a second to apply what another replica of its shard has applied.
#[derive(Serialize, ToSchema)]
pub struct LaggingReplica {
    /// The catalog has the number 65535.
    #[schema(value_type = u16)]
    shard: ShardId,
    #[schema(example = "berlin-4")]
    node: String,
    /// The number of log entries that it still lacked after that second. No value if it did not answer.
    entries_behind: Option<u64>,
}

/// A member serves nothing that depends on this setting.
#[derive(Serialize, ToSchema)]
pub struct DifferingSetting {
    #[schema(example = "berlin-4")]
    node: String,
    #[schema(example = "gateway.kind")]
    key: String,
}

/// Read the status of this node.
#[utoipa::path(
    get, operation_id = "read_status", path = "/admin/v1/status", tag = "administration",
    params(("lag" = Option<bool>, Query, description = "Also find the replicas that lag and the values that owners cannot read, and read the latest outcomes of backups, which can take a few seconds")),
    responses((status = 200, description = "This node", body = StatusWithLinks))
)]
pub async fn status(State(api): State<Api>, uri: Uri) -> Result<Json<StatusWithLinks>, Problem> {
    let mut params = Params::of(&uri)?;
    let wants_lag = params.flag("lag")?;
    params.finish()?;
    let cluster = &api.cluster;
    let (lagging_replicas, unreadable, upkeep) = if wants_lag {
        let upkeep = cluster.upkeep();
        let (lagging, unreadable, upkeep) =
            tokio::join!(lagging_replicas(cluster), rollout::unreadable(cluster), upkeep.latest_status());
        (Some(lagging), Some(unreadable.into_iter().map(UnreadableValue::from).collect()), upkeep)
    } else {
        (None, None, cluster.upkeep().status())
    };
    let now_ms = cluster.now_ms();
    let certificates: Vec<_> = upkeep.certificates.iter().map(|one| MemberCertificate::of(one, now_ms)).collect();
    let backups = BackupOutcomes::of(upkeep.backups, now_ms);
    let hold = cluster.hold_status().await.map(SeenHold::from);
    let nodes = cluster.members().iter().filter(|member| !member.leaving).count();
    let growing_to = cluster.growing_to();
    let mut warnings = cluster.warnings();
    warnings.extend(too_many_nodes(nodes, &cluster.shards()).filter(|_| growing_to.is_none()));
    warnings.extend(certificate_warnings(&certificates));
    warnings.extend(backups.warning());
    let notices = cluster.notices().iter().map(ToString::to_string).collect();
    let differences = cluster.setting_differences().into_iter();
    let differing_settings = differences.map(|(node, key)| DifferingSetting { node, key }).collect();
    Ok(Json(StatusWithLinks {
        node: cluster.status(),
        cut_links: cluster.cut_links(),
        hold,
        growing_to,
        warnings,
        notices,
        differing_settings,
        unaccepted_settings: upkeep.unaccepted_settings.into_iter().map(Difference::from).collect(),
        certificates,
        backups,
        lagging_replicas,
        rollout: rollout::rollout(cluster),
        unreadable,
    }))
}

async fn lagging_replicas(cluster: &Cluster) -> Vec<LaggingReplica> {
    let lagging = cluster.lagging_replicas().await;
    let members = cluster.members();
    let name = |node: NodeId| match members.iter().find(|member| member.node == node) {
        Some(member) => member.name.clone(),
        None => node.to_string(),
    };
    let named = |(shard, node, entries_behind)| LaggingReplica { shard, node: name(node), entries_behind };
    lagging.into_iter().map(named).collect()
}

/// A warning if some nodes can own no shard, and are not needed for the replicas of one.
fn too_many_nodes(nodes: usize, shards: &[ShardStatus]) -> Option<String> {
    let replicas = shards.iter().map(|shard| shard.replicas.len()).max()?;
    (nodes > shards.len().max(replicas)).then(|| {
        let warning = format!("the cluster has {nodes} nodes, but its shards can have only {} owners", shards.len());
        match suggested_shards(nodes, shards.len()) {
            Some(more) => {
                format!("{warning}; to use all nodes, reshard the cluster: `{} grow --shards {more}`", program::name())
            }
            None => warning,
        }
    })
}

/// The smallest multiple of `present` that gives each node two shards, or the largest one that is allowed.
fn suggested_shards(nodes: usize, present: usize) -> Option<usize> {
    let factor = (2 * nodes).div_ceil(present).min(usize::from(GroupId::SHARDS_MAX) / present);
    (factor > 1).then_some(factor * present)
}

/// A member, as `quorate members` shows it.
#[derive(Serialize, ToSchema)]
pub struct Member {
    #[serde(flatten)]
    #[schema(inline)]
    status: MemberStatus,
    /// The version of the app that it runs. A member that is down has the one that it ran last. No value if the app gives
    /// none, or if this node has not reached the member yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "1.4.0")]
    app_version: Option<String>,
}

/// List the members of the cluster, as this node sees them.
#[utoipa::path(
    get, operation_id = "list_members", path = "/admin/v1/members", tag = "administration",
    responses((status = 200, description = "The members", body = List<Member>))
)]
pub async fn members(State(api): State<Api>, uri: Uri) -> Result<Json<List<Member>>, Problem> {
    let mut versions = api.cluster.app_versions();
    let with_version = |status: MemberStatus| Member { app_version: versions.remove(&status.name).flatten(), status };
    list(&uri, api.cluster.members().into_iter().map(with_version).collect())
}

#[derive(Serialize, ToSchema)]
pub struct LeavingMember {
    #[schema(example = "berlin-4")]
    name: String,
    leaving: bool,
}

/// Remove a member from the cluster permanently.
///
/// Its replicas are first moved to other nodes, as far as there are any. Then the member is removed from
/// the roster and, if it runs, stops by itself. It can be down. Responds once the removal is decided:
/// `GET /admin/v1/members` lists the member as `leaving` until it has left. Repeating the request in the
/// meantime changes nothing.
#[utoipa::path(
    post, operation_id = "remove_member", path = "/admin/v1/members/{name}/leave", tag = "administration",
    params(("name" = String, Path, description = "As in `node.name`", example = "berlin-4"), KeyHeader),
    request_body(content = Option<Nothing>, example = json!({})),
    responses(
        (status = 202, description = "The member is leaving", body = LeavingMember),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn leave(
    Path(name): Path<String>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    change.conditions.refuse_version("a member has no version")?;
    let removal = change.api.cluster.remove(&name, change.ask_options().idempotency).await?;
    let mut response = (StatusCode::ACCEPTED, Json(LeavingMember { name, leaving: true })).into_response();
    if removal.replayed {
        reply::mark_replayed(&mut response);
    }
    Ok(response)
}

impl From<RemoveError> for Problem {
    fn from(error: RemoveError) -> Self {
        match error {
            RemoveError::NotFound(name) => Self::not_found("member", &name.chars().take(64).collect::<String>()),
            RemoveError::LastMember(_) => Self::new(Code::Conflict, error.to_string()),
            RemoveError::IdempotencyKeyReused => Self::key_reused(),
            RemoveError::Unavailable(unavailable) => unavailable.into(),
            other => Self::unmapped(&other),
        }
    }
}

/// List the shards, as this node sees them.
///
/// During resharding, the list has only the shards that serve requests.
#[utoipa::path(
    get, operation_id = "list_shards", path = "/admin/v1/shards", tag = "administration",
    responses((status = 200, description = "The shards", body = List<ShardStatus>))
)]
pub async fn shards(State(api): State<Api>, uri: Uri) -> Result<Json<List<ShardStatus>>, Problem> {
    list(&uri, api.cluster.shards())
}

fn list<T>(uri: &Uri, data: Vec<T>) -> Result<Json<List<T>>, Problem> {
    Params::none(uri)?;
    Ok(Json(List { data, has_more: false }))
}

#[derive(Serialize, ToSchema)]
struct StoppedEntity {
    key: EntityKey,
    stopped: bool,
}

#[derive(Serialize, ToSchema)]
#[schema(as = Entity)]
pub struct Inspected {
    #[serde(flatten)]
    status: EntityStatus,
    state: Value,
    /// The last tells that it has rejected, newest first. No value if there are none, and in a local read.
    #[serde(skip_serializing_if = "Option::is_none")]
    rejected_tells: Option<Vec<InspectedRejection>>,
}

/// Read an entity of any registered type, with its state as JSON.
#[utoipa::path(
    get, operation_id = "read_entity", path = "/admin/v1/entities/{type}/{id}", tag = "administration",
    params(
        ("type" = String, Path, description = "Entity type", example = "order"),
        ("id" = String, Path, description = "Entity id"),
        schemas::ConsistencyParam,
    ),
    responses(
        (status = 200, description = "The entity", body = Inspected),
        (status = 429, response = ProblemResponse),
    )
)]
pub async fn entity(
    State(api): State<Api>,
    Path((entity_type, id)): Path<(String, String)>,
    uri: Uri,
) -> Result<Json<Inspected>, Problem> {
    let mut params = Params::of(&uri)?;
    let consistency = consistency(&mut params)?;
    params.finish()?;
    let id = entity_id(&entity_type, id)?;
    let (status, state) = api.cluster.inspect(&entity_type, &id, consistency).await?;
    let rejected_tells = match consistency {
        Consistency::Linearizable => inspector::rejected_tells(&api.cluster, &entity_type, &id).await,
        Consistency::Local => None,
    };
    if status.version > 0 {
        return Ok(Json(Inspected { status, state, rejected_tells }));
    }
    // A rejected tell may be the reason why the entity is missing.
    let mut missing = Problem::not_found(&entity_type, &id);
    if let Some(tells) = rejected_tells {
        missing.detail.push_str("; it has rejected tells, which `--pending` and the route `pending` show");
        missing = missing.with("rejected_tells", json!(tells));
    }
    Err(missing)
}

/// Stop an entity: it accepts no commands until it is resumed.
///
/// Use it for an entity that overloads the others, or whose commands must wait. The entity can still be
/// read, and its commands are refused with 409 `stopped`. Messages from other entities, timers and jobs
/// wait, and become dead letters after `shard.refusals_for`. The entity stays stopped when its shard gets
/// another owner.
#[utoipa::path(
    post, operation_id = "stop_entity", path = "/admin/v1/entities/{type}/{id}/stop", tag = "administration",
    params(
        ("type" = String, Path, description = "Entity type", example = "order"),
        ("id" = String, Path, description = "Entity id"),
        KeyHeader,
    ),
    request_body(content = Option<Nothing>, example = json!({})),
    responses((status = 200, description = "It is stopped", body = StoppedEntity))
)]
pub async fn stop(
    Path(key): Path<(String, String)>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    set_stopped(key, true, change).await
}

/// Resume a stopped entity.
#[utoipa::path(
    post, operation_id = "resume_entity", path = "/admin/v1/entities/{type}/{id}/resume", tag = "administration",
    params(
        ("type" = String, Path, description = "Entity type", example = "order"),
        ("id" = String, Path, description = "Entity id"),
        KeyHeader,
    ),
    request_body(content = Option<Nothing>, example = json!({})),
    responses((status = 200, description = "It takes commands", body = StoppedEntity))
)]
pub async fn resume(
    Path(key): Path<(String, String)>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Response, Problem> {
    set_stopped(key, false, change).await
}

async fn set_stopped(
    (entity_type, id): (String, String),
    stopped: bool,
    change: Change<Nothing>,
) -> Result<Response, Problem> {
    change.conditions.refuse_version("an entity is stopped and resumed at any version")?;
    let id = entity_id(&entity_type, id)?;
    let idempotency = change.ask_options().idempotency;
    let inspector = change.api.cluster.inspector(&entity_type).await?;
    let changed = inspector.set_stopped(&id, stopped, idempotency).await;
    let resolved = changed.map_err(|error| Problem::of_ask(error, |never| match never {}))?;
    let key = EntityKey { entity_type: entity_type.into(), id: id.into() };
    let mut response = Json(StoppedEntity { key, stopped }).into_response();
    if resolved.replayed {
        reply::mark_replayed(&mut response);
    }
    Ok(response)
}

/// Read the configuration in effect on this node, by `section.key`. Secrets are never shown.
#[utoipa::path(
    get, operation_id = "read_config", path = "/admin/v1/config", tag = "administration",
    responses((status = 200, description = "The configuration", body = Object))
)]
pub async fn config(State(api): State<Api>, uri: Uri) -> Result<Json<Value>, Problem> {
    Params::none(&uri)?;
    Ok(Json(api.texts.config.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggestion_gives_each_node_two_shards_within_the_limit() {
        for (nodes, present, suggested) in [
            (3, 2, Some(6)),
            (7, 6, Some(18)),
            (24, 6, Some(48)),
            (100, 6, Some(204)),
            (600, 6, Some(1020)),
            (700, 600, None),
        ] {
            assert_eq!(suggested_shards(nodes, present), suggested, "{nodes} nodes, {present} shards");
        }
    }
}
