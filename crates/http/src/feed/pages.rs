//! The route that reads a page of the feed.

use crate::{
    api::{
        Api, Draining,
        extract::{Params, invalid},
        problem::{Code, Problem},
        schemas::ProblemResponse,
        sse::stopping,
        time::{duration_ms, rfc3339},
    },
    routes,
    routes::Routes,
};
use axum::{
    Extension, Json,
    extract::{Path, State},
    http::Uri,
};
use quorate_entity::ShardId;
use quorate_runtime::cluster::{
    ChangeKind, FEED_LIMIT_MAX, FEED_WAIT_MAX, FeedChange, FeedCursor, FeedError, FeedEvent, FeedJson, FeedOptions,
};
use serde::Serialize;
use serde_json::json;
use std::time::Duration;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![read_changes]
}

/// A page of one part of the feed.
#[derive(Serialize, ToSchema)]
#[schema(as = FeedPage)]
pub struct PageView {
    /// The changes, in the order of their commits. It can be empty even if `has_more` is true.
    data: Vec<ChangeView>,
    /// The next request begins here. Store it after an empty page, too.
    cursor: String,
    has_more: bool,
    /// The age of the next change; 0 at the end of the feed. In a snapshot, the time since it began.
    behind_ms: u64,
    /// True until `cursor` has passed the last item of a snapshot.
    in_snapshot: bool,
}

/// One committed change, or one item of a snapshot.
#[derive(Serialize, ToSchema)]
#[schema(as = FeedChange)]
pub struct ChangeView {
    #[serde(rename = "type")]
    #[schema(example = "order")]
    entity_type: String,
    #[schema(example = "ord_01h2xcejqtf2nbrexx3vqjhp41")]
    id: String,
    change: ChangeKind,
    /// The version after the change.
    version: u64,
    #[schema(format = DateTime)]
    at: String,
    /// With `include=events`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    events: Option<Vec<EventView>>,
    /// With `include=events`: true if some events are not delivered, usually because they were deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    events_missing: Option<bool>,
    /// With `include=state`: the state when the page was read. It may be newer than `version`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Value)]
    state: Option<Option<FeedJson>>,
    /// With `include=state`: the version of `state`, or `null` if the resource does not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    state_version: Option<Option<u64>>,
    /// Present if the resource exists, but its state is too large for a page, or the app cannot show it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    state_missing: Option<bool>,
}

/// One event of a change.
#[derive(Serialize, ToSchema)]
#[schema(as = FeedEvent)]
pub struct EventView {
    sequence: u64,
    #[serde(rename = "type")]
    #[schema(example = "payment_captured")]
    event_type: String,
    #[schema(value_type = Value)]
    data: FeedJson,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Include {
    Events,
    State,
}

/// Read the committed changes of one part of the feed.
///
/// Begin with `cursor=snapshot`, and continue with the cursor of each page, at any node. After a 410, go on with its
/// `successors`, or begin again if it has none.
#[utoipa::path(
    get, operation_id = "read_changes", path = "/v1/feed/{part}", tag = "feed",
    params(
        ("part" = u16, Path, minimum = 0, maximum = 1023, example = 0),
        ("cursor" = Option<String>, Query, example = "snapshot",
            description = "The `cursor` of the last page, `snapshot`, `now`, or by default `oldest`."),
        ("types" = Option<String>, Query, example = "order",
            description = "Published types, with commas between them. By default all."),
        ("include" = Option<String>, Query, pattern = "^(events|state)(,(events|state))*$", example = "events,state"),
        ("limit" = Option<u64>, Query, minimum = 1, maximum = 1000,
            description = "By default 100. A page also ends at 1 MiB, or after 500 ms of reading."),
        ("wait" = Option<String>, Query, example = "100ms",
            description = "The time to wait for a first change, up to `60s`. A number means seconds. \
                A request does not wait during a snapshot, or while its node is stopping."),
    ),
    responses(
        (status = 200, description = "A page of changes", body = PageView),
        (status = 409, response = ProblemResponse),
        (status = 410, response = ProblemResponse),
        (status = 422, response = ProblemResponse),
    )
)]
pub async fn read_changes(
    State(api): State<Api>,
    Path(part): Path<String>,
    uri: Uri,
    draining: Option<Extension<Draining>>,
) -> Result<Json<PageView>, Problem> {
    let unknown = |_| Problem::not_found("part of the feed", &part.chars().take(64).collect::<String>());
    let feed = api.cluster.shard_feed(ShardId(part.parse::<u16>().map_err(unknown)?));
    let (cursor, options) = request(&uri)?;
    let (has_events, has_state) = (options.events, options.state);
    let stop = stopping(&api, draining.map(|Extension(draining)| draining));
    let page = match feed.read_until(&cursor, options, stop).await {
        Err(FeedError::Reset) => return Err(reset(&feed.successors(&cursor).await?)),
        page => page?,
    };
    Ok(Json(PageView {
        cursor: page.cursor.to_string(),
        has_more: page.has_more,
        behind_ms: u64::try_from(page.behind.as_millis()).unwrap_or(u64::MAX),
        in_snapshot: page.cursor.is_in_snapshot(),
        data: page.data.into_iter().map(|change| ChangeView::of(change, has_events, has_state)).collect(),
    }))
}

fn reset(successors: &[(ShardId, FeedCursor)]) -> Problem {
    if successors.is_empty() {
        return FeedError::Reset.into();
    }
    let shown = successors.iter().map(|(shard, cursor)| json!({"part": shard.0, "cursor": cursor.to_string()}));
    Problem::new(Code::FeedReset, "the cluster has been resharded since; go on with each cursor in `successors`")
        .with("successors", shown.collect())
}

fn request(uri: &Uri) -> Result<(FeedCursor, FeedOptions), Problem> {
    let mut params = Params::of(uri)?;
    let cursor = params.take("cursor")?;
    let types = params.take("types")?;
    let include = params.choices("include", &[("events", Include::Events), ("state", Include::State)])?;
    let limit = params.number("limit", 1..=FEED_LIMIT_MAX as u64)?;
    let wait = params.take("wait")?;
    params.finish()?;
    let options = FeedOptions {
        limit: limit.map_or(FeedOptions::default().limit, |limit| limit as usize),
        wait: wait.as_deref().map_or(Ok(Duration::ZERO), parse_wait)?,
        types: types.iter().flat_map(|types| types.split(',')).map(str::to_owned).collect(),
        events: include.contains(&Include::Events),
        state: include.contains(&Include::State),
    };
    let cursor = cursor.map_or(Ok(FeedCursor::oldest()), |text| text.parse::<FeedCursor>())?;
    Ok((cursor, options))
}

fn parse_wait(text: &str) -> Result<Duration, Problem> {
    let seconds = text.parse::<u64>().ok().map(Duration::from_secs);
    let wait = seconds.or_else(|| duration_ms(text).map(Duration::from_millis)).filter(|wait| *wait <= FEED_WAIT_MAX);
    wait.ok_or_else(|| invalid("wait", "must be a duration from 0s to 60s"))
}

impl ChangeView {
    fn of(change: FeedChange, has_events: bool, has_state: bool) -> Self {
        let event =
            |event: FeedEvent| EventView { sequence: event.sequence, event_type: event.event_type, data: event.data };
        let events: Vec<EventView> = change.events.into_iter().map(event).collect();
        Self {
            entity_type: change.entity_type,
            id: change.id,
            change: change.kind,
            version: change.version,
            at: rfc3339(change.at_ms),
            events: has_events.then_some(events),
            events_missing: has_events.then_some(change.events_missing),
            state: has_state.then_some(change.state),
            state_version: has_state.then_some(change.state_version),
            state_missing: change.state_missing.then_some(true),
        }
    }
}
