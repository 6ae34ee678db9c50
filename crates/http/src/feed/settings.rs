//! The routes that show and change the settings of the feed.

use crate::{
    api::{
        Api,
        change::Change,
        extract::Params,
        problem::{Code, Problem},
        schemas::ProblemResponse,
        time::duration_ms,
    },
    routes,
    routes::Routes,
};
use axum::{Json, extract::State, http::Uri};
use quorate_runtime::cluster::{FeedError, FeedPart, FeedSettings, FeedStatus};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::time::Duration;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![read_feed]
}

/// The routes below `/admin/v1/`.
pub fn admin_routes() -> Routes {
    routes![set_feed]
}

/// The settings of the feed.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"types": ["order", "payment", "stock"], "retention": "7d"}))]
pub struct SetFeed {
    /// The published types. An empty list turns the feed off, and deletes its stored changes.
    types: Vec<String>,
    /// The time for which changes are kept, from `"1s"` to `"366d"`.
    #[schema(default = "7d")]
    retention: Option<String>,
}

/// The settings and the parts of the feed.
#[derive(Serialize, ToSchema)]
#[schema(as = Feed)]
pub struct FeedView {
    /// The published types; empty if the feed is off.
    types: Vec<String>,
    #[schema(example = "7d")]
    retention: String,
    /// The types that can be published.
    publishable: Vec<String>,
    parts: Vec<FeedPartView>,
}

/// The feed of one shard.
#[derive(Serialize, ToSchema)]
#[schema(as = FeedPart)]
pub struct FeedPartView {
    part: u16,
    /// The cursor before the oldest change that is kept; `null` if the feed is off.
    #[schema(required)]
    oldest: Option<String>,
    /// The cursor after the last committed change; `null` if the feed is off.
    #[schema(required)]
    newest: Option<String>,
}

/// Read the settings and the parts of the feed of changes.
#[utoipa::path(
    get, operation_id = "read_feed", path = "/v1/feed", tag = "feed",
    responses((status = 200, description = "The feed", body = FeedView))
)]
pub async fn read_feed(State(api): State<Api>, uri: Uri) -> Result<Json<FeedView>, Problem> {
    Params::none(&uri)?;
    let status = api.cluster.feed_status().await?;
    Ok(Json(FeedView::of(&api, status)))
}

/// Choose the types in the feed of changes, or turn it off.
///
/// Every change that is committed after the response is in the feed. Repeating the request changes nothing. It is
/// refused with 409 while a member runs a build without the feed.
#[utoipa::path(
    put, operation_id = "set_feed", path = "/admin/v1/feed", tag = "feed",
    request_body = SetFeed,
    responses(
        (status = 200, description = "All shards have the settings", body = FeedView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn set_feed(change: Change<SetFeed>) -> Result<Json<FeedView>, Problem> {
    change.conditions.refuse_version("the settings of the feed have no version")?;
    let (api, SetFeed { types, retention }) = (change.api, change.value);
    let mut settings = FeedSettings::new(&types);
    if let Some(text) = retention {
        let unreadable = || Problem::field(Code::ValidationFailed, "retention", r#"must be a duration such as "7d""#);
        settings.retention = Duration::from_millis(duration_ms(&text).ok_or_else(unreadable)?);
    }
    let status = api.cluster.set_feed(settings).await.map_err(|error| match &error {
        FeedError::UnknownType { name, known } => {
            let field = format!("types[{}]", types.iter().position(|given| given == name).unwrap_or_default());
            Problem::field(Code::ValidationFailed, field, error.to_string()).with("publishable", json!(known))
        }
        _ => Problem::from(error),
    })?;
    Ok(Json(FeedView::of(&api, status)))
}

impl FeedView {
    fn of(api: &Api, status: FeedStatus) -> Self {
        let part = |part: FeedPart| FeedPartView {
            part: part.shard.0,
            oldest: part.oldest.map(|cursor| cursor.to_string()),
            newest: part.newest.map(|cursor| cursor.to_string()),
        };
        Self {
            retention: duration_text(status.settings.retention),
            types: status.settings.types,
            publishable: api.cluster.publishable_types(),
            parts: status.parts.into_iter().map(part).collect(),
        }
    }
}

/// Uses the largest unit that leaves no remainder.
fn duration_text(duration: Duration) -> String {
    let ms = duration.as_millis();
    let units: [(u128, &str); 4] = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
    let (size, unit) = units.into_iter().find(|(size, _)| ms.is_multiple_of(*size)).unwrap_or((1, "ms"));
    format!("{}{unit}", ms / size)
}
