//! `GET /v1/workflows/{kind}/{key}/output`: pages, or server-sent events.
//!
//! A reader waits at the owner for the events after its cursor, and keeps nothing else. So it goes on when the owner
//! changes, and a client can go on through any node. It holds the items of one read of the history in memory.

use super::{KindAndKey, PreferHeader, RunPath, checked_id, not_found};
use crate::{
    api::openapi::ProblemResponse,
    runs::{
        Run,
        id::RunType,
        view::output::{Cursor, OutputItem},
    },
};
use axum::{
    Extension, Json,
    extract::{Path, State},
    http::{HeaderMap, StatusCode, Uri},
    response::{IntoResponse, Response, sse::Event},
};
use quorate_http::{
    Api, Draining, Routes,
    extract::Params,
    headers::prefer_wait,
    lists::no_place,
    problem::{Code, Problem},
    resource::{OWNER_PAUSE, add_waited},
    routes, sse,
};
use quorate_runtime::cluster::{Consistency, EntityRef};
use serde::Serialize;
use std::{collections::VecDeque, time::Duration};
use tokio::time::Instant;
use utoipa::ToSchema;

/// Maximum number of items in a page.
const ITEMS_MAX: u64 = 1000;
/// Maximum number of events that are read at once.
const EVENTS_MAX: usize = 100;
/// A silent stream checks this often that its workflow still exists.
const STREAM_WAIT: Duration = Duration::from_secs(10);

pub fn routes() -> Routes {
    routes![read]
}

/// A page of a workflow's output.
#[derive(Serialize, ToSchema)]
struct OutputPage {
    data: Vec<OutputItem>,
    /// True if the next request may get more items at once.
    has_more: bool,
    /// The `starting_after` of the next request. It also moves in a page without items.
    #[schema(value_type = String)]
    cursor: Cursor,
    /// True if no item will follow.
    ended: bool,
}

/// An item of a workflow's output as a server-sent event.
#[derive(Serialize, ToSchema)]
#[allow(dead_code, reason = "it only describes")]
struct StreamedOutput {
    /// The item's `cursor`.
    id: String,
    /// The item's `type`.
    event: String,
    /// The item as JSON.
    data: String,
}

/// Read the output of a workflow.
///
/// With `Prefer: wait=30` the answer comes when there is an item. With `Accept: text/event-stream` the items are
/// server-sent events, until the workflow ends.
#[utoipa::path(
    get, operation_id = "read_workflow_output", path = "/v1/workflows/{kind}/{key}/output", tag = "workflows",
    params(
        RunPath, PreferHeader,
        ("starting_after" = Option<String>, Query, pattern = "^[0-9]{1,19}(-[0-9]{1,9})?$", description = "The cursor of the last item or page that the client has seen."),
        ("limit" = Option<u32>, Query, minimum = 1, maximum = 1000, description = "Maximum number of items in a page; 1000 if absent."),
        ("Last-Event-ID" = Option<String>, Header, pattern = "^([0-9]{1,19}(-[0-9]{1,9})?)?$", description = "A cursor, as a client of a stream sends it when it reconnects. It takes precedence over `starting_after`."),
    ),
    responses(
        (status = 200, description = "A page of items, or all of them as they come", content(
            (OutputPage = "application/json"),
            (StreamedOutput = "text/event-stream", example = json!("id: 1795449624000007\nevent: output\ndata: {}\n\n")),
        )),
        (status = 204, description = "For a stream: the client has seen the end"),
        (status = 422, response = ProblemResponse),
    )
)]
async fn read(
    State(api): State<Api>,
    Path((kind, key)): Path<KindAndKey>,
    uri: Uri,
    headers: HeaderMap,
    draining: Option<Extension<Draining>>,
) -> Result<Response, Problem> {
    let mut params = Params::of(&uri)?;
    let after = params.take("starting_after")?;
    let after = after.map(|text| Cursor::parse(&text).ok_or_else(|| no_place(&text, "cursor"))).transpose()?;
    let limit = params.number("limit", 1..=ITEMS_MAX)?.unwrap_or(ITEMS_MAX) as usize;
    params.finish()?;
    let id = checked_id(&api, RunType::Workflow, &kind, &key)?;
    let resumed = |text| Cursor::parse(text).ok_or_else(|| sse::no_such_event(text, "this output"));
    let after = sse::last_event_id(&headers).map(resumed).transpose()?.or(after);
    if !sse::is_wanted(&headers) {
        let wait = prefer_wait(&headers, api.options.prefer_wait_max);
        let page = Reader::open(&api, id, after).await?.page(limit, wait.unwrap_or_default()).await?;
        let mut response = Json(page).into_response();
        add_waited(&mut response, wait);
        return Ok(response);
    }
    let place = sse::admit(&api)?;
    let mut reader = Reader::open(&api, id, after).await?;
    reader.fill(Duration::ZERO).await?;
    Ok(match reader.is_over && reader.ready.is_empty() {
        // This status stops an `EventSource` from connecting again.
        true => StatusCode::NO_CONTENT.into_response(),
        false => sse::respond(&api, place, draining.map(|Extension(draining)| draining), reader),
    })
}

struct Reader {
    run: EntityRef<Run>,
    /// The items up to here were given out, or are in `ready`.
    cursor: Cursor,
    ready: VecDeque<OutputItem>,
    /// True if the workflow had ended when the reader was opened.
    had_ended: bool,
    /// True if the last read may have left events out.
    is_behind: bool,
    /// True if no item follows those in `ready`.
    is_over: bool,
}

impl Reader {
    async fn open(api: &Api, id: String, after: Option<Cursor>) -> Result<Self, Problem> {
        let run = api.cluster.entity::<Run>(id);
        let state = run.state(Consistency::Linearizable).await?.state;
        let workflow = state.workflow.as_ref().ok_or_else(|| not_found(run.id()))?;
        let cursor = after.unwrap_or(Cursor::after(workflow.output.as_ref().map_or(0, |output| output.after)));
        let had_ended = state.status().has_ended();
        Ok(Self { run, cursor, ready: VecDeque::new(), had_ended, is_behind: false, is_over: false })
    }

    async fn page(mut self, limit: usize, wait: Duration) -> Result<OutputPage, Problem> {
        self.fill(wait).await?;
        let data: Vec<OutputItem> = self.ready.drain(..limit.min(self.ready.len())).collect();
        let is_cut = !self.ready.is_empty();
        let cursor = data.last().filter(|_| is_cut).map_or(self.cursor, |item| item.cursor);
        let has_more = is_cut || (self.is_behind && !self.is_over);
        Ok(OutputPage { data, has_more, cursor, ended: self.is_over && !is_cut })
    }

    /// Reads until there is an item, the output is over, or the time is up. Dropping the future loses nothing.
    async fn fill(&mut self, wait: Duration) -> Result<(), Problem> {
        let deadline = Instant::now() + if self.had_ended { Duration::ZERO } else { wait };
        while self.ready.is_empty() && !self.is_over {
            let (after, left) = (self.cursor.last_whole_event(), deadline.saturating_duration_since(Instant::now()));
            let events = Box::pin(self.run.new_events(after, EVENTS_MAX, left)).await?;
            self.is_behind = events.len() == EVENTS_MAX;
            if events.is_empty() {
                self.is_over = self.had_ended;
                break;
            }
            for recorded in events {
                let seen = self.cursor;
                let items = OutputItem::of(recorded.sequence, &recorded.event.fact, seen == Cursor::after(0));
                self.ready.extend(items.into_iter().filter(|item| item.cursor > seen));
                self.cursor = Cursor::after(recorded.sequence);
                self.is_over = self.ready.back().is_some_and(OutputItem::is_end);
                if self.is_over {
                    break;
                }
            }
        }
        Ok(())
    }

    async fn follow(&mut self) -> Result<(), Problem> {
        self.fill(STREAM_WAIT).await?;
        if self.ready.is_empty() && !self.is_over {
            self.is_over = !self.run.state(Consistency::Linearizable).await?.state.exists();
        }
        Ok(())
    }
}

impl sse::Source for Reader {
    async fn next(&mut self) -> Option<Event> {
        while self.ready.is_empty() && !self.is_over {
            match self.follow().await {
                Ok(()) => {}
                Err(problem) if matches!(problem.code, Code::NoQuorum | Code::OutcomeUnknown | Code::Overloaded) => {
                    tokio::time::sleep(OWNER_PAUSE).await;
                }
                Err(problem) => {
                    tracing::warn!(run = self.run.id(), problem.detail, "a stream of output ends");
                    return None;
                }
            }
        }
        let item = self.ready.pop_front()?;
        // JSON has line breaks only as white space, and an event ends at a carriage return.
        let data = serde_json::to_string(&item).ok()?.replace(['\r', '\n'], " ");
        Some(Event::default().id(item.cursor.to_string()).event(item.r#type).data(data))
    }
}
