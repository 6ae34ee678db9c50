//! `GET /admin/v1/events`: events of the cluster as this node sees them, as a page of the latest ones or
//! as server-sent events.
//!
//! ```text
//! no Last-Event-ID ──────▶ snapshot ─▶ events as they happen
//! Last-Event-ID, kept ───▶ the events after it
//! Last-Event-ID, gone ───▶ reset, snapshot ─▶ events as they happen
//! client too slow ───────▶ reset, end
//! ```
//!
//! A stream stores only the number of the last event that it sent. The events are in the node's [`Feed`],
//! which drops the oldest ones, even if a client has not read them yet.

use super::audit::ViolationView;
use crate::{
    api::{
        Api, Draining,
        extract::{Params, invalid},
        problem::Problem,
        reply::List,
        schemas::{self, ClusterStreamHeaders, PageParams, ProblemResponse},
        sse,
        time::rfc3339,
    },
    routes,
    routes::Routes,
};
use axum::{
    Extension, Json,
    extract::State,
    http::{HeaderMap, HeaderValue, Uri, header},
    response::{IntoResponse, Response, sse::Event as Sent},
};
use quorate_entity::ShardId;
use quorate_runtime::cluster::{
    Cluster, ClusterEvent, ClusterSnapshot, EventId, Fault, FaultChange, FaultStatus, Feed, LeaderChange, MemberChange,
    MemberSeen, MemberStatus, News, ShardSeen,
};
use serde::Serialize;
use std::{
    collections::VecDeque,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};
use utoipa::ToSchema;

const LIMIT_DEFAULT: u64 = 20;

pub fn routes() -> Routes {
    routes![events]
}

/// List the events of the cluster, as this node sees them: members, owners of shards, faults.
///
/// Returns a page of the latest events, oldest first. The node keeps 1,024 events until its process ends.
/// With `Accept: text/event-stream`, the response is a live stream. It starts with a `snapshot` of the
/// members, of the shards that this node holds, and of the current faults. A `membership`, `leadership`
/// or `fault` event then follows each change. `Last-Event-ID` (or `starting_after`) resumes after that
/// event, without a snapshot. If that is impossible, because the event is from another process or too
/// old, the stream starts with a `reset` and a snapshot. A client that reads more slowly than events
/// arrive gets a `reset`, and the stream ends. The client can then reconnect.
#[utoipa::path(
    get, operation_id = "list_cluster_events", path = "/admin/v1/events", tag = "administration",
    params(PageParams, ClusterStreamHeaders),
    responses(
        (status = 200, description = "A page of events, or a stream with the current state and every later event", content(
            (List<EventView> = "application/json"),
            (schemas::StreamedClusterEvent = "text/event-stream", example = json!("id: 8c3f1d5e9a7b2c44-17\nevent: leadership\ndata: {}\n\n")),
        )),
        (status = 429, response = ProblemResponse),
    )
)]
pub async fn events(
    State(api): State<Api>,
    uri: Uri,
    request: HeaderMap,
    draining: Option<Extension<Draining>>,
) -> Result<Response, Problem> {
    let vary = [(header::VARY, HeaderValue::from_static("accept"))];
    if sse::is_wanted(&request) {
        let opened = open(&api, &uri, &request, draining.map(|Extension(draining)| draining))?;
        return Ok((vary, opened).into_response());
    }
    Ok((vary, page(api.cluster.feed(), &uri)?).into_response())
}

fn page(feed: &Feed, uri: &Uri) -> Result<Json<List<EventView>>, Problem> {
    let mut params = Params::of(uri)?;
    let limit = params.number("limit", 1..=100)?.unwrap_or(LIMIT_DEFAULT);
    let after = starting_after(&mut params)?;
    params.finish()?;
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    // One more than the page holds, to know whether there are more.
    let found = match after {
        None => feed.oldest(limit + 1),
        Some(after) => kept_after(feed, after, limit + 1).ok_or_else(|| {
            let detail = format!(
                "this node does not keep the event `{after}`; leave the parameter out to begin with the oldest event"
            );
            invalid("starting_after", detail)
        })?,
    };
    let data = found.iter().take(limit).map(|event| EventView::of(event)).collect();
    Ok(Json(List { data, has_more: found.len() > limit }))
}

/// The events after one of this process, if all of them are still kept.
fn kept_after(feed: &Feed, after: EventId, limit: usize) -> Option<Vec<Arc<ClusterEvent>>> {
    let (_, last) = feed.span();
    if after.boot == feed.boot() && after.number <= last { feed.after(after.number, limit) } else { None }
}

fn starting_after(params: &mut Params) -> Result<Option<EventId>, Problem> {
    let Some(text) = params.take("starting_after")? else { return Ok(None) };
    let shown: String = text.chars().take(64).collect();
    let bad = |error| invalid("starting_after", format!("`{shown}`: {error}"));
    text.parse().map(Some).map_err(bad)
}

fn open(api: &Api, uri: &Uri, request: &HeaderMap, draining: Option<Draining>) -> Result<Response, Problem> {
    let mut params = Params::of(uri)?;
    let starting_after = starting_after(&mut params)?;
    params.finish()?;
    // A client that reconnects uses its original URL and adds the header, so the header takes precedence.
    let named = match sse::last_event_id(request) {
        Some(event) => Some(event.parse().map_err(|_| sse::no_such_event(event, "this node"))?),
        None => starting_after,
    };
    let place = sse::admit(api)?;
    let follower = Follower::begin(api.cluster.clone(), named)?;
    Ok(sse::respond(api, place, draining, follower))
}

/// The position of one client in the events.
struct Follower {
    cluster: Cluster,
    /// The number of the last event that was sent, or that `first` includes.
    after: u64,
    /// The messages at the start of the stream.
    first: VecDeque<Sent>,
    is_cut: bool,
}

impl Follower {
    fn begin(cluster: Cluster, named: Option<EventId>) -> Result<Self, Problem> {
        let feed = cluster.feed();
        let (gone, last) = feed.span();
        let reset = match named {
            None => None,
            Some(id) if id.boot != feed.boot() => Some(Reset::new(ResetReason::AnotherProcess, id)),
            Some(id) if id.number > last => return Err(sse::no_such_event(&id.to_string(), "this node")),
            Some(id) if id.number < gone => Some(Reset::new(ResetReason::TooOld, id)),
            Some(EventId { number, .. }) => {
                return Ok(Self { cluster, after: number, first: VecDeque::new(), is_cut: false });
            }
        };
        let snapshot = feed.snapshot();
        let after = snapshot.id.number;
        let mut first: VecDeque<Sent> = reset.into_iter().map(Reset::sent).collect();
        first.push_back(EventView::snapshot(snapshot).sent());
        Ok(Self { cluster, after, first, is_cut: false })
    }
}

impl sse::Source for Follower {
    async fn next(&mut self) -> Option<Sent> {
        if let Some(first) = self.first.pop_front() {
            return Some(first);
        }
        if self.is_cut {
            return None;
        }
        let feed = self.cluster.feed();
        feed.later_than(self.after).await;
        let Some(events) = feed.after(self.after, 1) else {
            self.is_cut = true;
            return Some(Reset::new(ResetReason::TooSlow, EventId { boot: feed.boot(), number: self.after }).sent());
        };
        let event = events.first()?;
        self.after = event.id.number;
        Some(EventView::of(event).sent())
    }
}

/// An event of the cluster, as the node that responds sees it.
#[derive(Serialize, ToSchema)]
#[schema(as = ClusterEvent)]
struct EventView {
    /// The boot id of the node's process, and a number without gaps.
    #[schema(example = "8c3f1d5e9a7b2c44-17")]
    id: String,
    #[serde(rename = "type")]
    #[schema(value_type = schemas::ClusterEventType)]
    kind: &'static str,
    #[schema(format = DateTime)]
    at: String,
    #[schema(value_type = ClusterNews)]
    data: Data,
}

impl EventView {
    fn of(event: &ClusterEvent) -> Self {
        let (kind, news) = match event.news.clone() {
            News::Membership { change, member } => {
                ("membership", ClusterNews::Membership(MembershipNews { change, member: member.into() }))
            }
            News::Leadership { change, shard } => {
                ("leadership", ClusterNews::Leadership(LeadershipNews { change, shard: shard.into() }))
            }
            News::Fault { change, fault } => ("fault", ClusterNews::Fault(FaultNews { change, fault: fault.into() })),
        };
        Self { id: event.id.to_string(), kind, at: rfc3339(event.at_ms), data: Data::News(news) }
    }

    fn snapshot(snapshot: ClusterSnapshot) -> Self {
        let ClusterSnapshot { id, at_ms, members, shards, faults } = snapshot;
        let view = SnapshotView {
            members: members.into_iter().map(MemberView::from).collect(),
            shards: shards.into_iter().map(ShardView::from).collect(),
            faults: faults.into_iter().map(FaultView::from).collect(),
        };
        Self { id: id.to_string(), kind: "snapshot", at: rfc3339(at_ms), data: Data::Snapshot(view) }
    }

    fn sent(&self) -> Sent {
        let data = serde_json::to_string(self).unwrap_or_default();
        Sent::default().id(&self.id).event(self.kind).data(data)
    }
}

#[derive(Serialize)]
#[serde(untagged)]
enum Data {
    News(ClusterNews),
    Snapshot(SnapshotView),
}

/// The data of a `membership`, `leadership` or `fault` event.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
enum ClusterNews {
    Membership(MembershipNews),
    Leadership(LeadershipNews),
    Fault(FaultNews),
}

/// A member has changed.
#[derive(Serialize, ToSchema)]
struct MembershipNews {
    #[schema(inline)]
    change: MemberChange,
    #[serde(flatten)]
    member: MemberView,
}

/// A shard of which this node holds a replica got an owner or lost it, or the replica was closed.
#[derive(Serialize, ToSchema)]
struct LeadershipNews {
    #[schema(inline)]
    change: LeaderChange,
    #[serde(flatten)]
    shard: ShardView,
}

/// A fault of this node, or one that it found, began or ended.
#[derive(Serialize, ToSchema)]
struct FaultNews {
    #[schema(inline)]
    change: FaultChange,
    #[serde(flatten)]
    fault: FaultView,
}

/// The `data` of a `snapshot`: the current state, which includes all events up to its id.
#[derive(Serialize, ToSchema)]
#[schema(as = ClusterSnapshot)]
pub(crate) struct SnapshotView {
    members: Vec<MemberView>,
    /// The shards of which this node holds a replica.
    shards: Vec<ShardView>,
    /// Includes at most 256 broken invariants.
    faults: Vec<FaultView>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = MemberNow)]
struct MemberView {
    #[serde(flatten)]
    #[schema(inline)]
    status: MemberStatus,
    /// Random number of its process, 16 hexadecimal digits; `null` until this node has heard from it.
    boot_id: Option<String>,
}

impl From<MemberSeen> for MemberView {
    fn from(MemberSeen { status, boot_id }: MemberSeen) -> Self {
        Self { status, boot_id: boot_id.map(|boot_id| format!("{boot_id:016x}")) }
    }
}

#[derive(Serialize, ToSchema)]
#[schema(as = ShardNow)]
struct ShardView {
    #[schema(value_type = u16)]
    shard: ShardId,
    owner: Option<u64>,
    owner_name: Option<String>,
    term: u64,
}

impl From<ShardSeen> for ShardView {
    fn from(ShardSeen { shard, owner, term }: ShardSeen) -> Self {
        let (owner, owner_name) = owner.map(|(node, name)| (node.0, name)).unzip();
        Self { shard, owner, owner_name, term }
    }
}

#[derive(Serialize, ToSchema)]
#[schema(as = FaultNow)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum FaultView {
    Injected { injected: FaultStatus },
    Violation { violation: ViolationView },
    NodeFailed { reason: String },
}

impl From<Fault> for FaultView {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Injected(injected) => Self::Injected { injected },
            Fault::Violation(finding) => Self::Violation { violation: finding.into() },
            Fault::NodeFailed(reason) => Self::NodeFailed { reason },
        }
    }
}

/// Reports that events are missing between the client's last event and the next one. It has no id of its
/// own, so a client that reconnects after it names the same event as before.
#[derive(Serialize)]
struct Reset {
    #[serde(rename = "type")]
    kind: &'static str,
    at: String,
    data: Missed,
}

/// The `data` of a `reset`: events after the client's last one are missing. A `snapshot` follows, or, for
/// `too_slow`, the end of the stream.
#[derive(Serialize, ToSchema)]
#[schema(as = StreamReset)]
pub(crate) struct Missed {
    #[schema(inline)]
    reason: ResetReason,
    /// The last event that the client named or was sent.
    last_event_id: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum ResetReason {
    /// The node was restarted, or the event is from another node.
    AnotherProcess,
    /// The node no longer keeps the events after that one.
    TooOld,
    /// Events came faster than the client read them.
    TooSlow,
}

impl Reset {
    fn new(reason: ResetReason, last: EventId) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let at = rfc3339(u64::try_from(now.as_millis()).unwrap_or(u64::MAX));
        Self { kind: "reset", at, data: Missed { reason, last_event_id: last.to_string() } }
    }

    fn sent(self) -> Sent {
        Sent::default().event(self.kind).data(serde_json::to_string(&self).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::openapi::describes;
    use quorate_runtime::cluster::{FaultKind, Finding, Violation};
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    /// A value of a type that this module has no name for.
    fn read<T: DeserializeOwned>(json: Value) -> T {
        serde_json::from_value(json).expect("its JSON")
    }

    fn shown(news: News) -> Value {
        let event = ClusterEvent { id: EventId { boot: 7, number: 3 }, at_ms: 1, news };
        let shown = serde_json::to_value(EventView::of(&event)).expect("JSON");
        assert_eq!((&shown["id"], &shown["at"]), (&json!("0000000000000007-3"), &json!("1970-01-01T00:00:00.001Z")));
        shown
    }

    fn member() -> MemberSeen {
        let status = json!({
            "node": 2, "name": "b", "address": "b:1", "http": "b:2", "zone": null, "gossip": "down", "linked": false,
            "is_self": false, "leaving": false, "away": false, "incarnation": 1,
        });
        MemberSeen { status: read(status), boot_id: Some(0xab) }
    }

    fn shard() -> ShardSeen {
        ShardSeen { shard: ShardId(3), owner: Some((read(json!(2)), "b".into())), term: 4 }
    }

    fn faults() -> [Fault; 3] {
        let injected = FaultStatus { id: 1, kind: FaultKind::SlowDisk { delay_ms: 5 }, duration_ms: 7 };
        let violation = Violation::StateHash { peer: read(json!(2)), index: 64 };
        let finding = Finding { shard: ShardId(3), violation, found_at_ms: 1 };
        [Fault::Injected(injected), Fault::Violation(finding), Fault::NodeFailed("no disk".into())]
    }

    #[test]
    fn what_happens_is_shown_as_it_is_described() {
        let shown_member = shown(News::Membership { change: MemberChange::Down, member: member() });
        assert_eq!(shown_member["type"], "membership");
        assert_eq!((&shown_member["data"]["change"], &shown_member["data"]["name"]), (&json!("down"), &json!("b")));
        assert_eq!(shown_member["data"]["boot_id"], "00000000000000ab");
        describes("MembershipNews", &shown_member["data"]);
        let shown_shard = shown(News::Leadership { change: LeaderChange::Elected, shard: shard() });
        let expected = json!({"change": "elected", "shard": 3, "owner": 2, "owner_name": "b", "term": 4});
        assert_eq!(shown_shard["data"], expected);
        describes("LeadershipNews", &shown_shard["data"]);
        for (fault, kind) in faults().into_iter().zip(["injected", "violation", "node_failed"]) {
            let shown_fault = shown(News::Fault { change: FaultChange::Began, fault });
            assert_eq!((&shown_fault["data"]["change"], &shown_fault["data"]["kind"]), (&json!("began"), &json!(kind)));
            describes("FaultNews", &shown_fault["data"]);
        }
    }

    #[test]
    fn what_stands_and_what_is_missing_is_shown_as_it_is_described() {
        let id = EventId { boot: 7, number: 0 };
        let (members, shards) = (vec![member()], vec![shard()]);
        let snapshot = ClusterSnapshot { id, at_ms: 1, members, shards, faults: faults().into() };
        let data = serde_json::to_value(EventView::snapshot(snapshot)).expect("JSON")["data"].clone();
        describes("ClusterSnapshot", &data);
        describes("MemberNow", &data["members"][0]);
        for fault in data["faults"].as_array().expect("faults") {
            describes("FaultNow", fault);
        }
        let reset = serde_json::to_value(Reset::new(ResetReason::TooOld, id)).expect("JSON");
        assert_eq!(reset["data"], json!({"reason": "too_old", "last_event_id": "0000000000000007-0"}));
    }

    #[test]
    fn a_place_to_go_on_from_that_is_none_is_named() {
        let mut params = Params::of(&Uri::from_static("/x?starting_after=evt_a_7")).expect("well-formed");
        let problem = starting_after(&mut params).expect_err("refused");
        assert_eq!(problem.errors[0].field, "starting_after");
    }
}
