//! `/v1/collections`: the indexes of collections.

use super::find::of_read;
use crate::{
    api::openapi::{PageParams, ProblemResponse, WriteHeaders},
    documents::collections::{
        builder,
        declaration::{ALL, Declaration, Declared},
        field::{self, OwnField},
        index::{self, FIELDS_MAX},
    },
    tasks::id::{checked, is_queue},
};
use axum::{
    Json,
    extract::{Path, State},
    http::{StatusCode, Uri},
    response::Response,
};
use quorate_entity::Place;
use quorate_http::{
    Api, Routes,
    change::Change,
    extract::Params,
    lists::no_place,
    problem::{Code, FieldError, Problem},
    reply::{self, List},
    routes,
};
use quorate_runtime::{
    __private::Feature,
    cluster::{Cluster, Consistency, Listing},
};
use serde::{Deserialize, Serialize};
use utoipa::{
    ToSchema,
    openapi::schema::{ArrayBuilder, ObjectBuilder, Type},
};

/// Maximum number of indexes of one collection.
const INDEXES_MAX: usize = 16;
/// Maximum number of collections that have indexes. Every replica keeps their definitions in memory.
const COLLECTIONS_MAX: usize = 1000;

pub fn routes() -> Routes {
    routes![put, read, list]
}

/// All indexes that a collection is to have.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"indexes": [["email"], ["status", "total"]]}))]
pub struct PutIndexes {
    #[schema(schema_with = indexes_schema)]
    indexes: Vec<Vec<String>>,
}

/// A collection with its indexes.
#[derive(Debug, Serialize, ToSchema)]
pub struct IndexedCollection {
    #[schema(example = "users")]
    name: String,
    indexes: Vec<IndexView>,
    /// The version of the declaration, for `If-Match`.
    version: u64,
}

/// An index of a collection.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = DocumentIndex)]
pub struct IndexView {
    #[schema(example = json!(["status", "total"]))]
    fields: Vec<String>,
    #[schema(inline)]
    status: IndexStatus,
}

/// An index answers queries when it is `ready`.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum IndexStatus {
    Building,
    Ready,
}

/// Declare the indexes of a collection.
///
/// The body replaces the declaration: indexes that stay are kept, new ones are built in the background, and the others
/// are dropped. No document changes.
#[utoipa::path(
    put, operation_id = "put_indexes", path = "/v1/collections/{collection}", tag = "documents",
    params(("collection" = String, Path, example = "users"), WriteHeaders),
    request_body = PutIndexes,
    responses(
        (status = 200, description = "The collection with its indexes", body = IndexedCollection),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn put(Path(name): Path<String>, change: Change<PutIndexes>) -> Result<Response, Problem> {
    let name = checked("collection", name)?;
    let change = change.try_map(declared)?;
    let options = change.ask_options();
    let Change { api, conditions, value: declared, .. } = change;
    let declared = with_stored_names(&api.cluster, declared)?;
    if !declared.indexes.is_empty() {
        Box::pin(check_room(&api, &name)).await?;
    }
    let (declaration, condition) = (api.cluster.entity::<Declaration>(name.as_str()), conditions.condition());
    let answer = declaration.ask_if(declared, options, &condition).await?;
    // The owner of the declaration announces it until it succeeds. This attempt only makes a small index ready at once.
    let ready = match Box::pin(builder::announce(&api.cluster, &name, &answer.reply, answer.version)).await {
        Ok(()) => Box::pin(ready(&api, vec![name.clone()])).await.unwrap_or_default(),
        Err(_) => Vec::new(),
    };
    let view = IndexedCollection::new(name, answer.reply, answer.version, &ready.concat());
    Ok(reply::with_receipt(reply::written(StatusCode::OK, &view, answer.version, answer.replayed), answer.receipt))
}

/// Read the indexes of a collection.
///
/// The owners of all shards must answer.
#[utoipa::path(
    get, operation_id = "read_indexes", path = "/v1/collections/{collection}", tag = "documents",
    params(("collection" = String, Path, example = "users")),
    responses(
        (status = 200, description = "The collection with its indexes", body = IndexedCollection, headers(("etag" = String))),
        (status = 422, response = ProblemResponse),
    )
)]
pub async fn read(State(api): State<Api>, Path(name): Path<String>, uri: Uri) -> Result<Response, Problem> {
    Params::none(&uri)?;
    let name = checked("collection", name)?;
    let found = api.cluster.entity::<Declaration>(name.as_str()).state(Consistency::Linearizable).await?;
    if found.version == 0 {
        return Err(Problem::new(Code::NotFound, format!("the collection `{name}` has declared no indexes")));
    }
    let ready = ready(&api, vec![name.clone()]).await?.concat();
    let view = IndexedCollection::new(name, found.state, found.version, &ready);
    Ok(reply::written(StatusCode::OK, &view, found.version, false))
}

/// List the collections that have declared indexes, sorted by name.
///
/// The owners of all shards must answer.
#[utoipa::path(
    get, operation_id = "list_indexes", path = "/v1/collections", tag = "documents",
    params(PageParams),
    responses((status = 200, description = "A page of collections", body = List<IndexedCollection>)),
)]
pub async fn list(State(api): State<Api>, uri: Uri) -> Result<Json<List<IndexedCollection>>, Problem> {
    let mut params = Params::of(&uri)?;
    let (limit, after) = (params.number("limit", 1..=100)?, params.take("starting_after")?);
    params.finish()?;
    if let Some(name) = after.as_ref().filter(|name| !is_queue(name)) {
        return Err(no_place(name, "collection"));
    }
    let mut listing = Listing::of(ALL, "").after(after.map(|id| Place { order: 0, id }));
    if let Some(limit) = limit {
        listing = listing.limit(usize::try_from(limit).unwrap_or(usize::MAX));
    }
    let page = api.cluster.list::<Declaration>(&listing).await?;
    let ready = ready(&api, page.data.iter().map(|listed| listed.place.id.clone()).collect()).await?;
    let data = page.data.into_iter().zip(ready);
    let data =
        data.map(|(listed, ready)| IndexedCollection::new(listed.place.id, listed.state, listed.version, &ready));
    Ok(Json(List { data: data.collect(), has_more: page.has_more }))
}

impl IndexedCollection {
    fn new(name: String, declared: Declared, version: u64, ready: &[String]) -> Self {
        let view = |fields: Vec<String>| {
            let status =
                if ready.contains(&index::definition(&fields)) { IndexStatus::Ready } else { IndexStatus::Building };
            IndexView { fields: field::all_shown(&fields), status }
        };
        Self { name, indexes: declared.indexes.into_iter().map(view).collect(), version }
    }
}

/// For each collection, the definitions of its ready indexes.
async fn ready(api: &Api, names: Vec<String>) -> Result<Vec<Vec<String>>, Problem> {
    Ok(builder::built(&api.cluster, names, api.options.write_timeout).await.map_err(of_read)?.ready)
}

/// Refuses the first indexes of a collection if too many others have some.
async fn check_room(api: &Api, name: &str) -> Result<(), Problem> {
    let present = api.cluster.entity::<Declaration>(name).state(Consistency::Linearizable).await?;
    if !present.state.indexes.is_empty() {
        return Ok(());
    }
    let built = builder::built(&api.cluster, Vec::new(), api.options.write_timeout).await.map_err(of_read)?;
    if built.collections < COLLECTIONS_MAX {
        return Ok(());
    }
    Err(Problem::new(
        Code::Conflict,
        format!("at most {COLLECTIONS_MAX} collections can have indexes; drop some first"),
    ))
}

/// Checks the indexes, and leaves out those that are repeated.
fn declared(body: PutIndexes) -> Result<Declared, Problem> {
    if body.indexes.len() > INDEXES_MAX {
        let detail = format!("must have at most {INDEXES_MAX} indexes");
        return Err(Problem::field(Code::ValidationFailed, "indexes", detail));
    }
    let (mut indexes, mut errors) = (Vec::new(), Vec::new());
    for (number, fields) in body.indexes.into_iter().enumerate() {
        let is_repeated = |at: usize| fields[..at].contains(&fields[at]);
        if !(1..=FIELDS_MAX).contains(&fields.len()) || (0..fields.len()).any(is_repeated) {
            let detail = format!("must have 1 to {FIELDS_MAX} different fields");
            errors.push(FieldError { field: format!("indexes[{number}]"), detail });
            continue;
        }
        for (at, field) in fields.iter().enumerate() {
            if let Err(detail) = field::check_name(field) {
                errors.push(FieldError { field: format!("indexes[{number}][{at}]"), detail });
            }
        }
        if !indexes.contains(&fields) {
            indexes.push(fields);
        }
    }
    if errors.is_empty() { Ok(Declared { indexes }) } else { Err(Problem::validation(errors)) }
}

/// Until all nodes know the fields of an entry, a name such as `id` means only the field of the documents.
fn with_stored_names(cluster: &Cluster, mut declared: Declared) -> Result<Declared, Problem> {
    for name in declared.indexes.iter_mut().flatten() {
        if field::is_qualified(name) {
            cluster.require(Feature::EntryFields)?;
        } else if let Some(own) = OwnField::named(name)
            && cluster.supports(Feature::EntryFields)
        {
            *name = own.in_either();
        }
    }
    Ok(declared)
}

fn indexes_schema() -> ArrayBuilder {
    let field = ObjectBuilder::new().schema_type(Type::String).min_length(Some(1)).max_length(Some(128));
    let index = ArrayBuilder::new().items(field).min_items(Some(1)).max_items(Some(FIELDS_MAX));
    let description = "The fields of each index. Dots name nested fields, and each element of an array counts. `id`, \
                       `created_at` and `updated_at` are the entry's own, unless the documents have such a field. \
                       `.id` is always the entry's, and `.document.id` always the document's.";
    ArrayBuilder::new().items(index).max_items(Some(INDEXES_MAX)).description(Some(description))
}
