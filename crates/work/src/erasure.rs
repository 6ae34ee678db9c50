//! The entity types of this app that erasures reach. A request names each such entity, except the children of a
//! workflow.

use crate::{
    documents::{self, Document},
    runs::{Run, id::RunType, messages, state::State},
    tasks::{self, Task, id},
};
use futures::future::BoxFuture;
use quorate_entity::{Entity, EntityKey};
use quorate_erasure::{Field, Kind, Mode, Outcome};
use quorate_http::problem::Problem;
use quorate_runtime::{Cluster, cluster::Consistency};
use serde::Deserialize;
use serde_json::Value;
use std::{sync::Arc, time::Duration};
use utoipa::{PartialSchema, ToSchema};

/// Longest wait of one attempt for the tells of an erased workflow.
const TELLS_WAIT: Duration = Duration::from_secs(5);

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
        description: "Workflows to delete in any status, with their journals and the tasks and workflows in these.",
        schema: RunName::schema,
        id_of: |item| run_id(RunType::Workflow, item),
    };
    let actors = Field {
        name: "actors",
        description: "Actors to delete with their states, messages, replies and timers.",
        schema: RunName::schema,
        id_of: |item| run_id(RunType::Actor, item),
    };
    vec![
        Arc::new(Named::<Document> { fields: vec![documents], delete: || documents::Command::Delete }),
        Arc::new(Named::<Task> { fields: vec![tasks], delete: || tasks::Command::Erase }),
        Arc::new(Runs { fields: vec![workflows, actors] }),
    ]
}

/// An entity type that one command deletes.
struct Named<E: Entity> {
    fields: Vec<Field>,
    /// The entity may reject the command only if it does not exist.
    delete: fn() -> E::Command,
}

/// Workflows with their children, and actors.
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

impl<E: Entity> Kind for Named<E> {
    fn entity_type(&self) -> &'static str {
        E::TYPE
    }

    fn erase<'a>(
        &'a self,
        cluster: &'a Cluster,
        id: &'a str,
        mode: Mode<'a>,
    ) -> BoxFuture<'a, Result<Outcome, Problem>> {
        Box::pin(delete::<E>(cluster, id, (self.delete)(), mode))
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

/// A workflow goes before its children, so that it neither reacts to their ends nor starts more. Its reply names them,
/// and a repeated job gets that reply again.
async fn delete_run(cluster: &Cluster, id: &str, mode: Mode<'_>) -> Result<Outcome, Problem> {
    // A program may have its own type with the name of `Run`.
    if !cluster.has_entity::<Run>() {
        return Ok(Outcome::Absent);
    }
    let run = cluster.entity::<Run>(id);
    let Some(once) = mode.once() else {
        let state = run.state(Consistency::Linearizable).await?.state;
        if !state.exists() {
            return Ok(Outcome::Absent);
        }
        let started = children_in_journal(&state);
        return Ok(Outcome::Erased { children: own_children(cluster, id, &started).await? });
    };
    let started = match run.ask_with(messages::Command::Erase, once).await.map(|answer| answer.reply) {
        Ok(messages::Reply::Erased(started)) => started,
        Ok(_) => Vec::new(),
        Err(error) if error.rejection().is_some() => return Ok(Outcome::Absent),
        Err(error) => return Err(error.into()),
    };
    // The erasure of a child must not overtake the tell that creates it.
    for receivers in [Task::TYPE, Run::TYPE] {
        if !started.is_empty() && !run.until_told(0, receivers, TELLS_WAIT).await {
            return Ok(Outcome::Waiting("its commands to its children are not delivered yet".to_owned()));
        }
    }
    Ok(Outcome::Erased { children: own_children(cluster, id, &started).await? })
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
