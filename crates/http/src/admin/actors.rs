//! The route that shows hosted actors, and the entities that have failed.

use crate::{
    api::{
        Api,
        extract::{Params, invalid},
        problem::Problem,
        reply::List,
        schemas::{PageParams, ProblemResponse},
        time::rfc3339,
    },
    routes,
    routes::Routes,
};
use axum::{Json, extract::State, http::Uri};
use quorate_runtime::{
    __private::{ActorKind, ActorQuery, ActorState, ActorStatus},
    cluster::MemberStatus,
};
use serde::Serialize;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![actors]
}

/// A hosted actor, or an entity that has failed.
#[derive(Serialize, ToSchema)]
#[schema(as = SupervisedActor)]
pub struct ActorView {
    /// The name and the id, for `starting_after`.
    #[schema(example = "market/main")]
    key: String,
    /// The name of its type.
    name: String,
    id: String,
    #[schema(inline)]
    kind: ActorKind,
    /// An actor is also `starting` while it waits for its lease.
    #[schema(inline)]
    state: ActorState,
    /// The name of the node that runs it.
    node: String,
    shard: u16,
    /// The fence of a running actor with a lease.
    fence: Option<u64>,
    /// Number of its failures at the present owner of its shard. It returns to 0 an hour after the last one.
    restarts: u64,
    last_error: Option<String>,
    #[schema(format = DateTime)]
    failed_at: Option<String>,
}

/// List the hosted actors, and the entities that have failed in the last hour.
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
    let page = api.cluster.list_actors(ActorQuery { after: (name.into(), id.into()), only_failed, limit }).await?;
    let members = api.cluster.members();
    let data = page.data.into_iter().map(|actor| view(actor, &members)).collect();
    Ok(Json(List { data, has_more: page.has_more }))
}

fn view(actor: ActorStatus, members: &[MemberStatus]) -> ActorView {
    let ActorStatus { key, kind, state, node, shard, fence, failure } = actor;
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
    }
}
