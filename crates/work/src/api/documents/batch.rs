//! `PATCH /v1/documents/{collection}`: many documents in one request.

use crate::{
    api::{
        batches::parts,
        openapi::{KeyHeader, ProblemResponse},
    },
    documents::{
        Command, DOCUMENT_BYTES_MAX,
        batch::{BATCH_TIME_MAX, Batch, BatchWriter, Failed, Tally, may_have_stored},
    },
    json::{self, JsonText},
    tasks::id::checked,
};
use axum::{
    Json,
    extract::Path,
    response::{IntoResponse, Response},
};
use futures::future::join_all;
use quorate_entity::{EntityKey, ShardId};
use quorate_http::{
    Routes,
    change::Change,
    problem::{Code, Problem},
    reply, routes,
    time::parse_rfc3339,
};
use quorate_runtime::{
    __private::add_change,
    cluster::{Cluster, Idempotency},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};
use utoipa::ToSchema;

/// Maximum number of documents in one request.
const DOCUMENTS_MAX: usize = 1000;
/// Maximum size of an encoded command without its id and its JSON.
const OTHER_BYTES_MAX: usize = 32;
/// Time for the way to an owner and back.
const MARGIN: Duration = Duration::from_secs(1);

pub fn routes() -> Routes {
    routes![put_many]
}

/// Documents of one collection.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"documents": [{"id": "grace", "document": {"name": "Grace"}}]}))]
pub struct PutDocuments {
    #[schema(value_type = Vec<PutDocument>, min_items = 1, max_items = 1000)]
    documents: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(transparent)]
struct Entry(#[serde(deserialize_with = "json::object")] PutDocument);

/// A document with its id.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PutDocument {
    #[schema(min_length = 1, max_length = 253, pattern = "^[!-.0-~]+$", example = "grace")]
    id: String,
    /// Any JSON up to 256 KiB.
    #[schema(value_type = Value)]
    document: JsonText,
    /// The time at which the document expires. Without it, the document stays.
    #[serde(default)]
    #[schema(format = DateTime)]
    expires_at: Option<String>,
}

/// The numbers of the stored documents.
#[derive(Serialize, ToSchema)]
pub struct StoredDocuments {
    /// The collection had no document with their id.
    created: usize,
    /// They took the place of a document, which may be an earlier one of the same request.
    replaced: usize,
}

/// Store up to 1,000 documents.
///
/// Each one is stored as by `PUT`, and the other documents of the collection stay. If an id is repeated, its last
/// document counts. If one document is invalid, none is stored. They are not one transaction: after any other error,
/// some may be stored, and the same request stores the rest. A shard has 7 s to store its documents. After that, the
/// status is 504 if some may be stored, and otherwise 429 or 503.
#[utoipa::path(
    patch, operation_id = "put_documents", path = "/v1/documents/{collection}", tag = "documents",
    params(("collection" = String, Path, example = "users"), KeyHeader),
    request_body = PutDocuments,
    responses(
        (status = 200, description = "All documents are stored", body = StoredDocuments),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn put_many(Path(collection): Path<String>, change: Change<PutDocuments>) -> Result<Response, Problem> {
    change.conditions.refuse_version("several documents have no common version")?;
    let (collection, idempotency) = (checked("collection", collection)?, change.ask_options().idempotency);
    let Change { api, value: PutDocuments { documents }, .. } = change;
    let given = documents.len();
    let puts = commands(&collection, documents)?;
    let _step = api.cluster.begin_service_step("document", None).await?;
    let Tally { created, replayed } = store(&api.cluster, puts, idempotency).await.map_err(problem)?;
    let mut response = Json(StoredDocuments { created, replaced: given - created }).into_response();
    if replayed > 0 {
        reply::mark_replayed(&mut response);
    }
    Ok(response)
}

/// The last command for each entity, sorted by id.
fn commands(collection: &str, documents: Vec<Entry>) -> Result<Vec<(String, Command)>, Problem> {
    if !(1..=DOCUMENTS_MAX).contains(&documents.len()) {
        let detail = format!("must have 1 to {DOCUMENTS_MAX} entries, has {}", documents.len());
        return Err(Problem::field(Code::ValidationFailed, "documents", detail));
    }
    let mut puts = Vec::with_capacity(documents.len());
    for (number, Entry(PutDocument { id, document: json, expires_at })) in documents.into_iter().enumerate() {
        let wrong =
            |code, field: &str, detail: String| Problem::field(code, format!("documents[{number}].{field}"), detail);
        let key = [collection, ":", &id].concat();
        let is_valid = EntityKey::check_id(&id).and(EntityKey::check_id(&key));
        is_valid.map_err(|error| wrong(Code::ValidationFailed, "id", error.to_string()))?;
        if json.len() > DOCUMENT_BYTES_MAX {
            let detail = format!("takes {} bytes; the limit is {DOCUMENT_BYTES_MAX}", json.len());
            return Err(wrong(Code::PayloadTooLarge, "document", detail));
        }
        let command = match expires_at.as_deref().map(parse_rfc3339) {
            None => Command::Put { json, ttl_ms: None },
            Some(Some(expires_at_ms)) => Command::PutUntil { json, expires_at_ms },
            Some(None) => return Err(wrong(Code::ValidationFailed, "expires_at", "must be an RFC 3339 time".into())),
        };
        puts.push((key, command));
    }
    // The sort is stable, and `dedup_by` keeps the first of equal ones.
    puts.reverse();
    puts.sort_by(|(one, _), (other, _)| one.cmp(other));
    puts.dedup_by(|(one, _), (other, _)| one == other);
    Ok(puts)
}

/// Sends each owner its documents.
async fn store(
    cluster: &Cluster,
    puts: Vec<(String, Command)>,
    idempotency: Option<Idempotency>,
) -> Result<Tally, Failed> {
    // With a wrong number, an owner would only have to pass documents on.
    let shards = cluster.shard_count().unwrap_or(1);
    let mut by_shard = BTreeMap::<ShardId, Vec<(String, Command)>>::new();
    for (id, command) in puts {
        by_shard.entry(ShardId::of(&id, shards)).or_default().push((id, command));
    }
    let bytes = |(id, command): &(String, Command)| match command {
        Command::Put { json, .. } | Command::PutUntil { json, .. } => id.len() + json.len() + OTHER_BYTES_MAX,
        _ => 0,
    };
    let batches = by_shard.into_values().flat_map(|puts| parts(puts, bytes));
    let sent: Vec<_> = batches.map(|puts| send(cluster, Batch { puts, idempotency: idempotency.clone() })).collect();
    let results = join_all(sent).await;
    if results.iter().any(may_have_stored) {
        add_change();
    }
    let mut tally = Tally::default();
    for stored in results {
        tally += stored?;
    }
    Ok(tally)
}

async fn send(cluster: &Cluster, batch: Batch) -> Result<Tally, Failed> {
    let placement = batch.puts.first().map_or("", |(id, _)| id);
    cluster.ask_owner::<BatchWriter>(placement, &batch, BATCH_TIME_MAX + MARGIN).await.map_err(Failed::Unavailable)?
}

fn problem(failed: Failed) -> Problem {
    match failed {
        Failed::KeyReused => Problem::key_reused(),
        Failed::Unavailable(unavailable) => {
            let problem = Problem::from(unavailable);
            Problem { detail: problem.detail.replace("nothing happened", "some documents may be stored"), ..problem }
        }
    }
}
