//! The API's description (`/openapi.json`) and the page on which people can try the API (`/docs`).
//!
//! Both work offline: the page's scripts are part of this binary. Schemas are derived from the types that
//! are sent, and collected from [`Routes`]. `complete` adds what all routes have in common.

mod complete;
mod flatten;
mod own;
mod problems;

pub use crate::api::schemas::{
    ConsistencyParam, ConsistencyWord, KeyHeader, PageParams, ProblemResponse, WriteHeaders,
};

// The included apps share these.
#[doc(hidden)]
pub use crate::api::schemas::either_way;
#[doc(hidden)]
pub use complete::WEBHOOKS;

use crate::{
    admin::{self, events},
    api::{
        Api,
        extract::Params,
        problem::{FieldError, Problem},
    },
    console, feed, routes,
    routes::Routes,
};
use axum::{
    Router,
    extract::{Path, State},
    http::{Uri, header},
    response::{IntoResponse, Redirect, Response},
};
use std::sync::{Arc, LazyLock};
use utoipa::OpenApi;

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Quorate",
        description = "Every node answers every request. An acknowledged write is durable on a quorum. \
            Errors are RFC 9457 problems; their codes are in docs/reference/errors.md.",
        license(name = "MIT OR Apache-2.0", identifier = "MIT OR Apache-2.0"),
    ),
    tags(
        (name = "operations", description = "Probes and metrics"),
        (name = "administration", description = "State and administration of the cluster"),
        (name = "feed", description = "The feed of committed changes"),
        (name = "documentation", description = "This description, and problem codes"),
    ),
    components(schemas(ProblemResponse, FieldError, events::SnapshotView, events::Missed)),
)]
struct Description;

/// The routes `/openapi.json` and `/docs`.
pub fn routes() -> Router<Api> {
    pages().into_router()
}

/// The routes of [`crate::RouteGroup::Docs`].
pub(crate) fn documentation() -> Routes {
    pages().and(problems::routes())
}

fn pages() -> Routes {
    routes![openapi_json, docs, docs_page, docs_file]
}

/// The description as JSON: that of the app, if there is one, with the routes of the node.
pub fn document(app: Option<utoipa::openapi::OpenApi>) -> String {
    document_of(app, Vec::new(), true)
}

/// Like [`document`], also for a program's own apps. The first of them with a title gives it to the whole. A node whose app
/// publishes no type has no routes that read the feed.
pub(crate) fn document_of(
    app: Option<utoipa::openapi::OpenApi>,
    own: Vec<utoipa::openapi::OpenApi>,
    has_feed: bool,
) -> String {
    let feed = if has_feed { feed::admin_routes().and(feed::routes()) } else { feed::admin_routes() };
    let operations =
        admin::probes::routes().and(admin::probes::metrics()).and(console::redirect()).and(console::page());
    let node = operations.and(admin::routes()).and(feed).and(documentation()).describe(Description::openapi());
    let mut whole = match app {
        Some(app) => app.merge_from(node),
        None => node,
    };
    if let Some(titled) = own.iter().find(|own| !own.info.title.is_empty()) {
        whole.info = titled.info.clone();
    }
    let mut whole = serde_json::to_value(whole).unwrap_or_default();
    own.iter().for_each(|description| own::add(&mut whole, serde_json::to_value(description).unwrap_or_default()));
    complete::complete(whole).to_string()
}

/// Read the OpenAPI description of this API.
#[utoipa::path(
    get, operation_id = "read_openapi", path = "/openapi.json", tag = "documentation",
    responses((status = 200, description = "OpenAPI 3.1", body = Object))
)]
pub async fn openapi_json(State(api): State<Api>, uri: Uri) -> Result<Response, Problem> {
    Params::none(&uri)?;
    Ok(([(header::CONTENT_TYPE, "application/json")], api.texts.description.to_string()).into_response())
}

/// Redirect to the interactive page.
#[utoipa::path(
    get, operation_id = "open_docs", path = "/docs", tag = "documentation",
    responses((status = 308, description = "The page is at `/docs/`", headers(("location" = String))))
)]
pub async fn docs(uri: Uri) -> Result<Redirect, Problem> {
    Params::none(&uri)?;
    // Relative, like the links of the page: the router may be mounted at any path.
    Ok(Redirect::permanent("docs/"))
}

/// Open a page on which you can try this API.
#[utoipa::path(
    get, operation_id = "open_docs_page", path = "/docs/", tag = "documentation",
    responses((status = 200, description = "The page", body = String, content_type = "text/html"))
)]
pub async fn docs_page(uri: Uri) -> Result<Response, Problem> {
    Params::none(&uri)?;
    page("")
}

/// Read a script or a style of that page.
#[utoipa::path(
    get, operation_id = "read_docs_file", path = "/docs/{file}", tag = "documentation",
    params(("file" = String, Path, example = "swagger-ui.css")),
    responses((status = 200, description = "The file", content(
        (String = "text/css"), (String = "text/javascript"), (String = "text/html"), (String = "image/png"),
    )))
)]
pub async fn docs_file(Path(file): Path<String>) -> Result<Response, Problem> {
    page(&file)
}

fn page(file: &str) -> Result<Response, Problem> {
    let own = match file {
        "" => Some(("text/html; charset=utf-8", include_str!("docs.html"))),
        "docs.css" => Some(("text/css", include_str!("docs.css"))),
        "docs.js" => Some(("text/javascript", include_str!("docs.js"))),
        _ => None,
    };
    if let Some((content_type, text)) = own {
        return Ok(([(header::CONTENT_TYPE, content_type)], text).into_response());
    }
    static CONFIG: LazyLock<Arc<utoipa_swagger_ui::Config<'static>>> = LazyLock::new(|| {
        // Relative, so that it works wherever the router is mounted. No validator, because that is a
        // service on the internet.
        let config = utoipa_swagger_ui::Config::new(["../openapi.json"]);
        Arc::new(config.validator_url("none").try_it_out_enabled(true).display_request_duration(true))
    });
    match utoipa_swagger_ui::serve(file, CONFIG.clone()) {
        Ok(Some(found)) => Ok(([(header::CONTENT_TYPE, found.content_type)], found.bytes).into_response()),
        _ => Err(Problem::not_found("file", &file.chars().take(64).collect::<String>())),
    }
}

/// Compares a schema with what is really sent: every member must be described, and every member that the
/// schema requires must be there.
#[cfg(test)]
pub fn describes(schema: &str, sent: impl serde::Serialize) {
    let document: serde_json::Value = serde_json::from_str(&document(None)).expect("JSON");
    let schemas = &document["components"]["schemas"];
    let schema = flatten::as_object(&schemas[schema], schemas);
    let properties = schema["properties"].as_object().expect("an object schema");
    let sent = serde_json::to_value(sent).expect("JSON");
    let sent = sent.as_object().expect("an object");
    for member in sent.keys() {
        assert!(properties.contains_key(member), "{member} is not described");
    }
    for required in schema["required"].as_array().expect("required members") {
        assert!(sent.contains_key(required.as_str().expect("a name")), "{required} is not sent");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_page_and_its_scripts_come_from_this_binary() {
        for file in ["", "docs.css", "docs.js", "swagger-ui.css", "swagger-ui-bundle.js", "swagger-initializer.js"] {
            assert!(page(file).is_ok(), "{file}");
        }
        let initializer = page("swagger-initializer.js").expect("there");
        let body = axum::body::to_bytes(initializer.into_body(), 1 << 20).await.expect("in memory");
        let text = String::from_utf8_lossy(&body);
        assert!(text.contains("../openapi.json") && !text.contains("https://"), "{text}");
        assert!(page("no-such-file").is_err());
    }
}
