//! An app's own entity type in the feed, read in Rust.

use super::super::router;
use axum::{Router, routing::get};
use quorate::{
    Cluster, Context, Decision, Effect, Entity, Published,
    cluster::{ChangeKind, FeedChange, FeedCursor, FeedError, FeedOptions, FeedSettings},
    entity::ShardId,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Its state is its last text.
struct Note;

#[derive(Serialize, Deserialize)]
enum Command {
    Write(String),
    Redact,
    Delete,
}

impl Entity for Note {
    const TYPE: &'static str = "note";
    type State = String;
    type Command = Command;
    type Event = String;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &String, command: Command, _: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Write(text) => Decision::accept(vec![text], ()),
            Command::Redact => Decision::accept(vec!["redacted".to_owned()], ()).with(Effect::forget_history()),
            Command::Delete => Decision::reply(()).with(Effect::erase()),
        }
    }

    fn evolve(state: &mut String, text: &String) {
        state.clone_from(text);
    }
}

impl Published for Note {
    fn view(_: &str, text: &String, _: u64) -> Option<Value> {
        match text.as_str() {
            "hidden" => None,
            "huge" => Some(json!("x".repeat(2 << 20))),
            "broken" => panic!("a defect of the app"),
            _ => Some(json!(text)),
        }
    }

    fn event(text: &String) -> Option<(String, Value)> {
        (text != "hidden").then(|| ("written".to_owned(), json!(text)))
    }
}

/// Counts its commands. A build with another `STATE_VERSION` must rebuild its states.
struct Tally<const STATE_VERSION: u16>;

impl<const VERSION: u16> Entity for Tally<VERSION> {
    const TYPE: &'static str = "tally";
    const STATE_VERSION: u16 = VERSION;
    type State = u64;
    /// The number of events to add.
    type Command = u16;
    type Event = u8;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, events: u16, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![1; usize::from(events)], ())
    }

    fn evolve(count: &mut u64, add: &u8) {
        *count += u64::from(*add);
    }
}

impl<const VERSION: u16> Published for Tally<VERSION> {
    fn view(_: &str, count: &u64, _: u64) -> Option<Value> {
        Some(json!(count))
    }
}

async fn start() -> Cluster {
    crate::logs();
    let builder = Cluster::in_memory(1).configure(|config| config.cluster.shards = 1).publish::<Note>();
    let cluster = builder.start().await.expect("it starts");
    assert_eq!(
        cluster.shard_feed(ShardId(0)).read(&FeedCursor::now(), FeedOptions::default()).await,
        Err(FeedError::Off)
    );
    cluster.set_feed(FeedSettings::new(["note"])).await.expect("the feed is on");
    cluster
}

async fn ask(cluster: &Cluster, id: &str, command: Command) {
    cluster.entity::<Note>(id).ask(command).await.expect("it is accepted");
}

async fn read(cluster: &Cluster, mut cursor: FeedCursor) -> Vec<FeedChange> {
    let (feed, mut changes) = (cluster.shard_feed(ShardId(0)), Vec::new());
    loop {
        let options = FeedOptions { events: true, state: true, ..FeedOptions::default() };
        let page = feed.read(&cursor, options).await.expect("a page");
        changes.extend(page.data);
        cursor = page.cursor.to_string().parse().expect("a stored cursor");
        if !page.has_more {
            return changes;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn forgotten_history_is_rewritten_and_its_events_are_missing() {
    let cluster = start().await;
    ask(&cluster, "a", Command::Write("secret".into())).await;
    assert_eq!(read(&cluster, FeedCursor::oldest()).await[0].events[0].data.as_str(), r#""secret""#);
    ask(&cluster, "a", Command::Redact).await;
    let changes = read(&cluster, FeedCursor::oldest()).await;
    let found: Vec<_> = changes.iter().map(|it| (it.kind, it.version, it.events.len(), it.events_missing)).collect();
    assert_eq!(found, [(ChangeKind::Updated, 1, 0, true), (ChangeKind::Rewritten, 2, 1, false)]);
    assert!(!format!("{changes:?}").contains("secret"));

    ask(&cluster, "a", Command::Delete).await;
    let erased = read(&cluster, FeedCursor::oldest()).await.pop().expect("a change");
    assert_eq!((erased.kind, erased.version, erased.state), (ChangeKind::Erased, 2, None));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn state_that_cannot_be_shown_does_not_halt_the_feed() {
    let cluster = start().await;
    for (id, text) in [("a", "huge"), ("b", "broken"), ("c", "hidden"), ("d", "fine")] {
        ask(&cluster, id, Command::Write(text.into())).await;
    }
    let states = |changes: Vec<FeedChange>| -> Vec<(bool, Option<u64>, bool)> {
        changes.iter().map(|it| (it.state.is_some(), it.state_version, it.state_missing)).collect()
    };
    let (missing, absent, shown) = ((false, Some(1), true), (false, None, false), (true, Some(1), false));
    assert_eq!(states(read(&cluster, FeedCursor::oldest()).await), [missing, missing, absent, shown]);
    assert_eq!(states(read(&cluster, FeedCursor::snapshot()).await), [missing, missing, shown]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cursor_outlasts_a_restart_with_a_build_that_rebuilds_the_states() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = || Cluster::single_node(dir.path()).configure(|config| config.cluster.shards = 1);
    let cluster = node().publish::<Tally<1>>().start().await.expect("it starts");
    let mut status = cluster.set_feed(FeedSettings::new(["tally"])).await.expect("the feed is on");
    for (id, events) in [("a", 3_u16), ("b", 500)] {
        cluster.entity::<Tally<1>>(id).ask(events).await.expect("it is accepted");
    }
    cluster.shutdown().await;

    let cluster = node().publish::<Tally<2>>().start().await.expect("it starts again");
    for cursor in [FeedCursor::snapshot(), status.parts.remove(0).newest.expect("a cursor")] {
        let changes = read(&cluster, cursor).await;
        let states: Vec<_> = changes.iter().map(|it| it.state.as_ref().expect("a state").as_str()).collect();
        assert_eq!(states, ["3", "500"]);
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn app_that_publishes_nothing_keeps_the_path_for_itself() {
    use tower::ServiceExt as _;
    let cluster = Cluster::in_memory(1).entity::<Note>().start().await.expect("it starts");
    let refused = cluster.set_feed(FeedSettings::new(["note"])).await;
    assert_eq!(refused, Err(FeedError::UnknownType { name: "note".into(), known: Vec::new() }));
    let app = router(cluster.clone()).merge(Router::new().route("/v1/feed", get(|| async { "posts" })));
    let request = axum::http::Request::get("/v1/feed").body(axum::body::Body::empty()).expect("a request");
    let body = app.oneshot(request).await.expect("infallible").into_body();
    assert_eq!(axum::body::to_bytes(body, 100).await.expect("a body"), "posts");
    cluster.shutdown().await;
}
