//! The routes that show hosted actors, consumers and the entities that have failed, and that restart an actor.

use crate::{
    api::{
        Api,
        change::OptionalChange,
        extract::{Nothing, Params, invalid},
        problem::Problem,
        reply::List,
        schemas::{KeyHeader, PageParams, ProblemResponse},
        time::rfc3339,
    },
    routes,
    routes::Routes,
};
use axum::{
    Json,
    extract::{Path, State},
    http::Uri,
};
use quorate_runtime::{
    __private::{ActorKind, ActorLine, ActorQuery, ActorState, ActorStatus},
    cluster::MemberStatus,
};
use serde::Serialize;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![actors, restart]
}

/// A hosted actor, a consumer in one shard, or an entity that has failed.
#[derive(Serialize, ToSchema)]
#[schema(as = SupervisedActor)]
pub struct ActorView {
    /// The name and the id, for `starting_after`.
    #[schema(example = "market/main")]
    key: String,
    /// The name of its type.
    name: String,
    /// For a consumer, the number of the shard.
    id: String,
    #[schema(inline)]
    kind: ActorKind,
    /// An actor is also `starting` while it waits for its lease, or for the end of its last instance.
    #[schema(inline)]
    state: ActorState,
    /// The name of the node that runs it.
    node: String,
    shard: u16,
    /// The fence of a running actor with a lease.
    fence: Option<u64>,
    /// Number of its failures at the present owner of its shard. It returns to 0 an hour after the last one.
    restarts: u64,
    /// Its last failure. It also says if the actor hangs, or has blocked its thread.
    last_error: Option<String>,
    #[schema(format = DateTime)]
    failed_at: Option<String>,
    /// The age of a hosted actor's oldest request that has not ended, in milliseconds.
    oldest_request_ms: Option<u64>,
    /// The age of the oldest change that a consumer has not handled, in milliseconds.
    lag_ms: Option<u64>,
}

/// A hosted actor whose instance was killed.
#[derive(Serialize, ToSchema)]
pub struct RestartedActor {
    /// The name and the id.
    #[schema(example = "market/main")]
    key: String,
}

/// List the hosted actors, the consumers, and the entities that have failed in the last hour.
///
/// Sorted by name and id, from the owners of all shards.
#[utoipa::path(
    get, operation_id = "list_supervised_actors", path = "/admin/v1/actors", tag = "administration",
    params(PageParams, ("failed" = Option<bool>, Query, description = "Lists only those that have failed")),
    responses(
        (status = 200, description = "A page of actors", body = List<ActorView>),
        (status = 429, response = ProblemResponse),
    )
)]
pub async fn actors(State(api): State<Api>, uri: Uri) -> Result<Json<List<ActorView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let limit = params.number("limit", 1..=100)?.unwrap_or(20) as usize;
    let after = params.take("starting_after")?;
    let only_failed = params.flag("failed")?;
    params.finish()?;
    let (name, id) = match &after {
        Some(key) => key.split_once('/').ok_or_else(|| invalid("starting_after", "must be the `key` of an entry"))?,
        None => ("", ""),
    };
    let page = api
        .cluster
        .all_actors()
        .await?
        .list(ActorQuery { after: (name.into(), id.into()), only_failed, limit })
        .await?;
    let members = api.cluster.members();
    let data = page.data.into_iter().map(|actor| view(actor, &members)).collect();
    Ok(Json(List { data, has_more: page.has_more }))
}

/// Restart a hosted actor.
///
/// Its instance is killed without `post_stop`, so the requests that it has begun get no reply. The others go to the next
/// instance, which starts without a pause. Only the present owner of its shard remembers the idempotency key.
#[utoipa::path(
    post, operation_id = "restart_supervised_actor", path = "/admin/v1/actors/{name}/{id}/restart", tag = "administration",
    params(
        ("name" = String, Path, description = "The name of the actor's type", example = "market"),
        ("id" = String, Path, description = "The actor's id", example = "main"),
        KeyHeader,
    ),
    request_body(content = Option<Nothing>, example = json!({})),
    responses(
        (status = 200, description = "The instance is killed", body = RestartedActor),
        (status = 404, response = ProblemResponse),
    )
)]
pub async fn restart(
    Path((name, id)): Path<(String, String)>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Json<RestartedActor>, Problem> {
    change.conditions.refuse_version("an actor has no version")?;
    let key = format!("{name}/{id}");
    if !change.api.cluster.all_actors().await?.restart(&name, &id, change.ask_options().idempotency).await? {
        return Err(Problem::not_found("hosted actor", &key));
    }
    Ok(Json(RestartedActor { key }))
}

fn view(line: ActorLine, members: &[MemberStatus]) -> ActorView {
    let ActorStatus { key, kind, state, node, shard, fence, failure } = line.status;
    let member = members.iter().find(|member| member.node == node);
    ActorView {
        key: key.to_string(),
        name: key.entity_type.to_string(),
        id: key.id.to_string(),
        kind,
        state,
        node: member.map_or_else(|| node.to_string(), |member| member.name.clone()),
        shard: shard.0,
        fence,
        restarts: failure.as_ref().map_or(0, |failure| failure.count),
        failed_at: failure.as_ref().map(|failure| rfc3339(failure.at_ms)),
        last_error: failure.map(|failure| failure.error),
        oldest_request_ms: line.oldest_request_ms,
        lag_ms: line.lag_ms,
    }
}
