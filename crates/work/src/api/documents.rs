//! `/v1/documents`. The body of a document's route is the document itself.

mod batch;
mod find;
mod indexes;
mod names;
mod parameters;
mod patch;

use super::openapi::{ConsistencyParam, PageParams, ProblemResponse, TtlParam, WriteHeaders};
use crate::{
    documents::{COLLECTION, Command, DOCUMENT_BYTES_MAX, Document, Rejection, Reply, State as Stored, collections},
    duration::HumanDuration,
    json::JsonText,
    tasks::id::{checked, is_queue},
};
use axum::{
    Json as JsonBody,
    extract::{Path, State},
    http::{StatusCode, Uri},
    response::Response,
};
use quorate_entity::{EntityKey, Place};
use quorate_http::{
    Api, Routes,
    conditions::Conditions,
    extract::{AnyJson, Json, Params, invalid},
    lists::{Asked, no_place, page},
    problem::{Code, Problem},
    reply::{self, List},
    resource::{Get, Shown},
    routes,
    time::rfc3339,
};
use quorate_runtime::cluster::{Answer, Listing};
use serde::{Serialize, de::IntoDeserializer};
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![put, read, delete, list, list_collections].and(patch::routes()).and(batch::routes()).and(indexes::routes())
}

/// The longest `ttl`.
const TTL_MAX: HumanDuration = HumanDuration::of_s(10 * 366 * 24 * 3600);

/// A document in a list.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Document)]
pub struct DocumentView {
    #[schema(example = "ada")]
    pub id: String,
    #[schema(value_type = Value)]
    pub document: JsonText,
    pub version: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime, nullable = false)]
    pub expires_at: Option<String>,
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub updated_at: String,
    /// In the answer to a query: a value for `starting_after` that stays valid if the document changes or is deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cursor: Option<String>,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct DeletedDocument {
    #[schema(example = "users")]
    pub collection: String,
    #[schema(example = "ada")]
    pub id: String,
    /// Always true.
    pub deleted: bool,
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Collection)]
pub struct CollectionView {
    #[schema(example = "users")]
    pub name: String,
    /// Number of its documents. An expired one counts until it is deleted.
    pub documents: u64,
}

/// The response to `count=true`.
#[derive(Debug, Serialize, ToSchema)]
pub struct DocumentCount {
    /// Number of documents on all pages.
    pub count: u64,
}

/// A page of documents, or their number with `count=true`.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
pub enum FoundDocuments {
    Page(List<DocumentView>),
    Count(DocumentCount),
}

/// The path of a document.
struct Name {
    collection: String,
    id: String,
}

impl Name {
    fn of((collection, id): (String, String)) -> Result<Self, Problem> {
        // Collections are named like queues.
        let name = Self { collection: checked("collection", collection)?, id };
        match EntityKey::check_id(&name.key()) {
            Ok(()) => Ok(name),
            Err(error) => Err(Problem::field(Code::ValidationFailed, "id", error.to_string())),
        }
    }

    fn key(&self) -> String {
        format!("{}:{}", self.collection, self.id)
    }

    fn not_found(&self) -> Problem {
        Problem::not_found("document", &format!("{}/{}", self.collection, self.id))
    }
}

/// Store a document.
///
/// The body is any JSON up to 256 KiB. It replaces the whole document and its expiry. `If-None-Match: *` only creates,
/// `If-Match` only replaces one of its versions, or any with `*`.
#[utoipa::path(
    put, operation_id = "put_document", path = "/v1/documents/{collection}/{id}", tag = "documents",
    params(
        ("collection" = String, Path, example = "users"), ("id" = String, Path, example = "ada"), TtlParam, WriteHeaders,
    ),
    request_body(content = Value, example = json!({"name": "Ada"})),
    responses(
        (status = 200, description = "The document was replaced", body = Value),
        (status = 201, description = "The document was created", body = Value),
    )
)]
pub async fn put(
    State(api): State<Api>,
    Path(path): Path<(String, String)>,
    uri: Uri,
    conditions: Conditions,
    AnyJson(Json { value, bytes }): AnyJson<JsonText>,
) -> Result<Response, Problem> {
    let mut params = Params::of(&uri)?;
    let ttl_ms = ttl(&mut params)?;
    params.finish()?;
    let name = Name::of(path)?;
    check_size(&value)?;
    let command = Command::Put { json: value.clone(), ttl_ms };
    let answer = write(&api, &name, command, &conditions, &bytes).await?;
    let status = if answer.reply == Reply::Created { StatusCode::CREATED } else { StatusCode::OK };
    Ok(respond(status, &value, &answer))
}

fn check_size(json: &JsonText) -> Result<(), Problem> {
    match json.len() {
        0..=DOCUMENT_BYTES_MAX => Ok(()),
        bytes => Err(too_large(bytes)),
    }
}

fn too_large(bytes: usize) -> Problem {
    let detail = format!("the document takes {bytes} bytes; the limit is {DOCUMENT_BYTES_MAX}");
    Problem::new(Code::PayloadTooLarge, detail)
}

fn ttl(params: &mut Params) -> Result<Option<u64>, Problem> {
    let Some(text) = params.take("ttl")? else { return Ok(None) };
    let read: Result<HumanDuration, serde::de::value::Error> =
        serde::Deserialize::deserialize(text.into_deserializer());
    match read {
        Ok(ttl) if ttl.ms > 0 && ttl <= TTL_MAX => Ok(Some(ttl.ms)),
        Ok(_) => Err(invalid("ttl", format!("must be from 1ms to {TTL_MAX}"))),
        Err(error) => Err(invalid("ttl", error.to_string())),
    }
}

async fn write(
    api: &Api,
    name: &Name,
    command: Command,
    conditions: &Conditions,
    body: &[u8],
) -> Result<Answer<Reply>, Problem> {
    let options = conditions.ask_options(body, &api.options);
    let asked = api.cluster.entity::<Document>(name.key()).ask_if(command, options, &conditions.condition()).await;
    asked.map_err(|error| {
        Problem::of_ask(error, |reason| match reason {
            Rejection::NotFound => name.not_found(),
            Rejection::TooLarge { bytes } => too_large(bytes),
        })
    })
}

fn respond<T: Serialize>(status: StatusCode, body: &T, answer: &Answer<Reply>) -> Response {
    reply::with_receipt(reply::written(status, body, answer.version, answer.replayed), answer.receipt)
}

/// Read a document.
#[utoipa::path(
    get, operation_id = "read_document", path = "/v1/documents/{collection}/{id}", tag = "documents",
    params(("collection" = String, Path, example = "users"), ("id" = String, Path, example = "ada"), ConsistencyParam),
    responses(
        (status = 200, description = "The document", body = Value),
        (status = 304, description = "The client has this version"),
        (status = 422, response = ProblemResponse),
    )
)]
pub async fn read(Path(path): Path<(String, String)>, get: Get) -> Result<Response, Problem> {
    let name = Name::of(path)?;
    let found = get.api.cluster.entity::<Document>(name.key()).state(get.consistency).await?;
    let json = found.state.json.as_ref().filter(|_| found.state.exists_at(get.api.cluster.now_ms()));
    Ok(get.respond(json.ok_or_else(|| name.not_found())?, found.version, found.applied_index))
}

/// Delete a document.
#[utoipa::path(
    delete, operation_id = "delete_document", path = "/v1/documents/{collection}/{id}", tag = "documents",
    params(("collection" = String, Path, example = "users"), ("id" = String, Path, example = "ada"), WriteHeaders),
    responses((status = 200, description = "It is gone", body = DeletedDocument)),
)]
pub async fn delete(
    State(api): State<Api>,
    Path(path): Path<(String, String)>,
    uri: Uri,
    conditions: Conditions,
) -> Result<Response, Problem> {
    Params::none(&uri)?;
    let name = Name::of(path)?;
    let answer = write(&api, &name, Command::Delete, &conditions, b"{}").await?;
    let deleted = DeletedDocument { collection: name.collection, id: name.id, deleted: true };
    Ok(reply::deleted(&deleted, answer.replayed, answer.receipt))
}

/// List the documents of a collection by id, or find some by an index.
///
/// A query has a parameter `eq.<field>=<value>` for each leading field of an index, such as `eq.status=open`. A value
/// is JSON if it parses as JSON, and otherwise text. In its place, `in.<field>` takes a JSON array of up to 100 values,
/// such as `in.status=["open","paid"]`. `order` names the last field of the index, and `prefix` and the bounds apply to
/// that field. A field can also be the entry's own `id`, `created_at` or `updated_at`. The owners of all shards must
/// answer a query or a count, whatever `consistency` is.
///
/// Several fields can have `in`, if their values have at most 1,000 combinations. Without `order`, the fields of the
/// index that have no value in the query sort the result, and then the ids. Bounds and `prefix` need `order`, unless
/// all indexes of the collection end in one field, or in one that has a value in the query. Both bounds must be of the
/// same kind, and a number may have 96 significant digits. A prefix or a text bound also finds times by their spelling,
/// but reads up to two days of further documents for that.
///
/// `fields` takes up to 100 fields, which need no index. In an array of objects, `lines.sku` keeps the `sku` of each
/// element, and an element without it becomes `{}`.
///
/// A count ignores `limit` and `fields`, and refuses `starting_after`. It counts a document once if the document
/// matches throughout. It gets 429 if a shard needs more than 5 s, or has more than 1.5 million matches or 20,000 due
/// timers.
///
/// `starting_after` takes an entry's `cursor` or its `id`. An id stands for the present position of its document, so it
/// can get 400 after a deletion. A cursor has only the first 1,000 bytes of a text. So after its document has changed,
/// the next page can repeat documents whose texts share those bytes.
#[utoipa::path(
    get, operation_id = "list_documents", path = "/v1/documents/{collection}", tag = "documents",
    params(("collection" = String, Path, example = "users"), parameters::QueryParams, PageParams, ConsistencyParam),
    responses(
        (status = 200, description = "A page of documents, or their number", body = FoundDocuments),
        (status = 409, response = ProblemResponse),
        (status = 422, response = ProblemResponse),
    )
)]
pub async fn list(
    State(api): State<Api>,
    Path(collection): Path<String>,
    uri: Uri,
) -> Result<JsonBody<FoundDocuments>, Problem> {
    let mut params = Params::of(&uri)?;
    let asked = Asked::of(&mut params)?;
    let query = parameters::Conditions::take(&mut params)?;
    let projection = parameters::projection(&mut params)?;
    let is_count = params.flag("count")?;
    params.finish()?;
    let collection = checked("collection", collection)?;
    if is_count {
        if asked.starting_after.is_some() {
            return Err(invalid("starting_after", "cannot be combined with `count`, which counts all pages"));
        }
        let count = Box::pin(find::count(&api, &collection, query.as_ref())).await?;
        return Ok(JsonBody(FoundDocuments::Count(DocumentCount { count })));
    }
    let mut page = match query {
        Some(query) => Box::pin(find::page(&api, &collection, &query, &asked)).await?,
        None => by_id(&api, collection, &asked).await?,
    };
    if let Some(projection) = projection {
        page.data.iter_mut().for_each(|view| view.document = projection.apply(&view.document));
    }
    Ok(JsonBody(FoundDocuments::Page(page)))
}

async fn by_id(api: &Api, collection: String, asked: &Asked) -> Result<List<DocumentView>, Problem> {
    let after = asked.starting_after.as_ref().map(|id| format!("{collection}:{id}"));
    if after.as_ref().is_some_and(|id| EntityKey::check_id(id).is_err()) {
        return Err(no_place(asked.starting_after.as_deref().unwrap_or_default(), "document"));
    }
    // The list is sorted by name, so any name marks a position, even without a document.
    let listing = Listing::of(COLLECTION, collection).after(after.map(|id| Place { order: 0, id }));
    Ok(page::<Document>(api, asked, listing).await?.0)
}

/// List the collections that have documents, sorted by name.
///
/// The owners of all shards must answer, whatever `consistency` is.
#[utoipa::path(
    get, operation_id = "list_collections", path = "/v1/documents", tag = "documents",
    params(PageParams, ConsistencyParam),
    responses((status = 200, description = "A page of collections", body = List<CollectionView>)),
)]
pub async fn list_collections(State(api): State<Api>, uri: Uri) -> Result<JsonBody<List<CollectionView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let Asked { limit, starting_after, .. } = Asked::of(&mut params)?;
    params.finish()?;
    if let Some(name) = starting_after.as_ref().filter(|name| !is_queue(name)) {
        return Err(no_place(name, "collection"));
    }
    let found = collections::list(&api.cluster, starting_after, limit + 1, api.options.write_timeout).await?;
    let has_more = found.len() > limit;
    let data = found.into_iter().take(limit).map(|(name, documents)| CollectionView { name, documents }).collect();
    Ok(JsonBody(List { data, has_more }))
}

impl Shown for Document {
    type View = DocumentView;
    const NAMED: &'static str = "document";

    fn view(key: &str, state: &Stored, version: u64) -> Option<DocumentView> {
        let (_, id) = key.split_once(':')?;
        Some(DocumentView {
            id: id.to_owned(),
            document: state.json.clone()?,
            version,
            expires_at: state.expires_at_ms.map(rfc3339),
            created_at: rfc3339(state.created_at_ms),
            updated_at: rfc3339(state.updated_at_ms),
            cursor: None,
        })
    }
}
