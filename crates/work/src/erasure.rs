//! The entity types of this app that erasures reach. A request names each such entity.

use crate::{
    documents::{self, Document},
    tasks::{self, Task, id},
};
use futures::future::BoxFuture;
use quorate_entity::Entity;
use quorate_erasure::{Field, Kind, Mode, Outcome};
use quorate_http::problem::Problem;
use quorate_runtime::{Cluster, cluster::Consistency};
use serde::Deserialize;
use serde_json::Value;
use std::sync::Arc;
use utoipa::{PartialSchema, ToSchema};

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
    vec![
        Arc::new(Named::<Document> { fields: vec![documents], delete: || documents::Command::Delete }),
        Arc::new(Named::<Task> { fields: vec![tasks], delete: || tasks::Command::Erase }),
    ]
}

/// An entity type that one command deletes.
struct Named<E: Entity> {
    fields: Vec<Field>,
    /// The entity may reject the command only if it does not exist.
    delete: fn() -> E::Command,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct DocumentName {
    #[schema(example = "carts")]
    collection: String,
    #[schema(example = "alice")]
    id: String,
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
