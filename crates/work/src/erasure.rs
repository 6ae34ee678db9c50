//! The entity types of this app that erasures reach. A request names each such entity, except the children of a
//! run.

use crate::{
    api::erased,
    documents::{self, Document},
    runs::{Run, id::RunType, messages, state::State},
    tasks::{self, Task, id, rows::PARENT},
};
use futures::future::BoxFuture;
use quorate_entity::{Entity, EntityKey, Place};
use quorate_erasure::{Field, Kind, Mode, Outcome};
use quorate_http::problem::Problem;
use quorate_runtime::{
    __private::Feature,
    Cluster,
    cluster::{Consistency, Listing, Unavailable},
};
use serde::Deserialize;
use serde_json::Value;
use std::{sync::Arc, time::Duration};
use utoipa::{PartialSchema, ToSchema};

/// Longest wait of one attempt for the tells of an erased run.
const TELLS_WAIT: Duration = Duration::from_secs(5);
/// Number of children that are listed at a time.
const CHILDREN_PAGE: usize = 100;

/// This app's entity types that erasures reach.
pub fn kinds() -> Vec<Arc<dyn Kind>> {
    let documents = Field {
        name: "documents",
        description: "Documents to delete.",
        schema: DocumentName::schema,
        id_of: document_id,
    };
    let tasks = Field {
        name: "tasks",
        description: "The ids of tasks to delete, in any status. A running task loses its lease.",
        schema: String::schema,
        id_of: task_id,
    };
    let workflows = Field {
        name: "workflows",
        description: "Workflows to delete in any status, with their journals and the tasks and workflows that they have started.",
        schema: RunName::schema,
        id_of: |item| run_id(RunType::Workflow, item),
    };
    let actors = Field {
        name: "actors",
        description: "Actors to delete with all their data, and with the tasks and workflows that they have started.",
        schema: RunName::schema,
        id_of: |item| run_id(RunType::Actor, item),
    };
    vec![
        Arc::new(Documents { fields: vec![documents] }),
        Arc::new(Tasks { fields: vec![tasks] }),
        Arc::new(Runs { fields: vec![workflows, actors] }),
    ]
}

struct Documents {
    fields: Vec<Field>,
}

struct Tasks {
    fields: Vec<Field>,
}

/// Workflows and actors, with their children.
struct Runs {
    fields: Vec<Field>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct DocumentName {
    #[schema(example = "carts")]
    collection: String,
    #[schema(example = "alice")]
    id: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RunName {
    #[schema(min_length = 1, max_length = 64, pattern = "^[A-Za-z0-9_.-]+$", example = "cart")]
    kind: String,
    #[schema(min_length = 1, max_length = 180, pattern = "^[!-.0-~]+$", example = "alice")]
    key: String,
}

impl Kind for Documents {
    fn entity_type(&self) -> &'static str {
        Document::TYPE
    }

    fn erase<'a>(
        &'a self,
        cluster: &'a Cluster,
        id: &'a str,
        mode: Mode<'a>,
    ) -> BoxFuture<'a, Result<Outcome, Problem>> {
        Box::pin(delete::<Document>(cluster, id, documents::Command::Delete, mode))
    }

    fn fields(&self) -> Vec<Field> {
        self.fields.clone()
    }
}

impl Kind for Tasks {
    fn entity_type(&self) -> &'static str {
        Task::TYPE
    }

    fn erase<'a>(
        &'a self,
        cluster: &'a Cluster,
        id: &'a str,
        mode: Mode<'a>,
    ) -> BoxFuture<'a, Result<Outcome, Problem>> {
        Box::pin(delete_task(cluster, id, mode))
    }

    fn fields(&self) -> Vec<Field> {
        self.fields.clone()
    }
}

impl Kind for Runs {
    fn entity_type(&self) -> &'static str {
        Run::TYPE
    }

    fn erase<'a>(
        &'a self,
        cluster: &'a Cluster,
        id: &'a str,
        mode: Mode<'a>,
    ) -> BoxFuture<'a, Result<Outcome, Problem>> {
        Box::pin(delete_run(cluster, id, mode))
    }

    fn fields(&self) -> Vec<Field> {
        self.fields.clone()
    }
}

/// The entity may reject the command only if it does not exist.
async fn delete<E: Entity>(
    cluster: &Cluster,
    id: &str,
    command: E::Command,
    mode: Mode<'_>,
) -> Result<Outcome, Problem> {
    let entity = cluster.entity::<E>(id);
    let Some(once) = mode.once() else {
        let found = entity.state(Consistency::Linearizable).await?;
        let exists = found.version > 0 && E::exists(&found.state, cluster.now_ms());
        return Ok(if exists { Outcome::Erased { children: Vec::new() } } else { Outcome::Absent });
    };
    match entity.ask_with(command, once).await {
        Ok(_) => Ok(Outcome::Erased { children: Vec::new() }),
        Err(error) if error.rejection().is_some() => Ok(Outcome::Absent),
        Err(error) => Err(error.into()),
    }
}

async fn delete_task(cluster: &Cluster, id: &str, mode: Mode<'_>) -> Result<Outcome, Problem> {
    let outcome = delete::<Task>(cluster, id, tasks::Command::Erase, mode).await?;
    // The replies about a task that is already gone have its data, too.
    if matches!(mode, Mode::Apply { .. }) {
        erased::mark_task(cluster, id).await?;
    }
    Ok(outcome)
}

/// A run goes before its children, so that it neither reacts to their ends nor starts more. The children of earlier runs
/// with its id go, too, even if no run has that id now.
async fn delete_run(cluster: &Cluster, id: &str, mode: Mode<'_>) -> Result<Outcome, Problem> {
    // A program may have its own type with the name of `Run`.
    if !cluster.has_entity::<Run>() {
        return Ok(Outcome::Absent);
    }
    let in_journal = delete_run_alone(cluster, id, mode).await?;
    // The erasure of a child must not overtake the tell that creates it.
    for receivers in [Task::TYPE, Run::TYPE] {
        if matches!(mode, Mode::Apply { .. }) && !cluster.entity::<Run>(id).until_told(0, receivers, TELLS_WAIT).await {
            return Ok(Outcome::Waiting("its commands to its children are not delivered yet".to_owned()));
        }
    }
    // The journal also names children that have expired. Their dead letters and their own children may be left.
    let mut children = own_children(cluster, id, in_journal.as_deref().unwrap_or_default()).await?;
    if cluster.supports(Feature::ChildLists) {
        children.extend(listed_children::<Task>(cluster, id, mode).await?);
        children.extend(listed_children::<Run>(cluster, id, mode).await?);
    }
    if in_journal.is_none() && children.is_empty() {
        return Ok(Outcome::Absent);
    }
    Ok(Outcome::Erased { children })
}

/// Returns the children in the run's journal; `None` if there is no such run. A repeated job gets the same reply.
async fn delete_run_alone(cluster: &Cluster, id: &str, mode: Mode<'_>) -> Result<Option<Vec<Arc<str>>>, Problem> {
    let run = cluster.entity::<Run>(id);
    let Some(once) = mode.once() else {
        let state = run.state(Consistency::Linearizable).await?.state;
        return Ok(state.exists().then(|| children_in_journal(&state)));
    };
    match run.ask_with(messages::Command::Erase, once).await.map(|answer| answer.reply) {
        Ok(messages::Reply::Erased(started)) => Ok(Some(started)),
        Ok(_) => Ok(Some(Vec::new())),
        Err(error) if error.rejection().is_some() => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The entities of one type that name this parent.
///
/// An erased child leaves the list, but a repeated job must still find its children and its dead letter. So each page is
/// kept under an idempotency key, and the first attempt's page counts.
async fn listed_children<E: Entity>(
    cluster: &Cluster,
    parent: &str,
    mode: Mode<'_>,
) -> Result<Vec<EntityKey>, Problem> {
    let mut children: Vec<Arc<str>> = Vec::new();
    loop {
        let after = children.last().map(|id| Place { order: 0, id: id.to_string() });
        let page = cluster.list::<E>(&Listing::of(PARENT, parent).after(after).limit(CHILDREN_PAGE)).await?;
        let mut ids: Vec<Arc<str>> = page.data.into_iter().map(|child| child.place.id.into()).collect();
        if let Some(mut once) = mode.once() {
            if let Some(idempotency) = &mut once.idempotency {
                idempotency.key = format!("{}/{}/{}", idempotency.key, E::TYPE, children.len());
            }
            let kept = cluster.entity::<Run>(parent).ask_with(messages::Command::KeepChildren(ids), once).await?;
            let messages::Reply::Erased(kept) = kept.reply else { return Err(Unavailable::unexpected_reply().into()) };
            ids = kept;
        }
        if ids.is_empty() {
            return Ok(children.iter().flat_map(|id| EntityKey::new(E::TYPE, &**id)).collect());
        }
        children.extend(ids);
    }
}

fn children_in_journal(state: &State) -> Vec<Arc<str>> {
    let entries = state.workflow.iter().flat_map(|workflow| &workflow.entries);
    entries.filter_map(|entry| entry.child.clone()).collect()
}

/// Leaves out the workflows that others have started under the key of a child. An absent child counts: an earlier
/// attempt may have erased it, but not its children.
async fn own_children(cluster: &Cluster, parent: &str, started: &[Arc<str>]) -> Result<Vec<EntityKey>, Problem> {
    let mut children = Vec::new();
    for child in started {
        let child: &str = child;
        if id::queue_of(child).is_some() {
            children.extend(EntityKey::new(Task::TYPE, child));
            continue;
        }
        let state = cluster.entity::<Run>(child).state(Consistency::Linearizable).await?.state;
        if state.workflow.as_ref().is_none_or(|workflow| workflow.parent.as_ref().is_some_and(|by| &*by.id == parent)) {
            children.extend(EntityKey::new(Run::TYPE, child));
        }
    }
    Ok(children)
}

fn document_id(item: &Value) -> Result<String, String> {
    let name = Some(item).filter(|item| item.is_object()).and_then(|item| DocumentName::deserialize(item).ok());
    match name {
        // Collections are named like queues.
        Some(DocumentName { collection, id }) if id::is_queue(&collection) && !id.is_empty() => {
            Ok(format!("{collection}:{id}"))
        }
        _ => Err(r#"must name a document, as in {"collection": "carts", "id": "alice"}"#.to_owned()),
    }
}

fn task_id(item: &Value) -> Result<String, String> {
    let task = item.as_str().filter(|task| id::queue_of(task).is_some());
    task.map(str::to_owned).ok_or_else(|| "must be the id of a task".to_owned())
}

fn run_id(of: RunType, item: &Value) -> Result<String, String> {
    let name = Some(item).filter(|item| item.is_object()).and_then(|item| RunName::deserialize(item).ok());
    let RunName { kind, key } = name.ok_or(r#"must have a kind and a key, as in {"kind": "cart", "key": "alice"}"#)?;
    of.checked_id("", &kind, &key).map_err(|problem| problem.detail)
}
