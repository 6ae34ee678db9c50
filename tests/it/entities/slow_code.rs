//! APP-CODE-NEVER-STALLS-RAFT: three nodes share two worker threads, and all entities share one shard.

use super::{
    latch::{self, Latch},
    nodes::{ELECTION_MAX, Nodes, PATIENCE, until},
};
use futures::future::join_all;
use parking_lot::Mutex;
use quorate::{
    Builder, Cluster, Context, Decision, Effect, Entity,
    cluster::{Answer, AskOptions, Consistency, Listing, Tap, Tapped, TaskContext, TaskError},
    entity::{Row, TaskOutcome},
};
use quorate_work::{
    documents::{self, Document},
    json::JsonText,
};
use serde::{Deserialize, Serialize};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{task::JoinHandle, time::Instant};

/// More calls than the runtime watches with extra care when code is new.
const FAST_CALLS: usize = 150;
/// More timers than an owner fires at once.
const TIMERS: u64 = 150;

/// Counts its events. A build with `STATE` 2 rebuilds the states of one with 1. `NODE` is a part of its latches' names.
struct Probe<const STATE: u16 = 1, const NODE: usize = 0>;

#[derive(Clone, Serialize, Deserialize)]
enum Command {
    Count,
    /// Passes this latch.
    Decide(String),
    Job(String),
    /// Adds an event that passes this latch when it is rebuilt.
    Rebuild(String),
    /// Sets this number of timers, which are due at once.
    Timers(u64, Box<Command>),
    Sleep(Duration),
}

impl<const STATE: u16, const NODE: usize> Entity for Probe<STATE, NODE> {
    const TYPE: &'static str = "probe";
    const STATE_VERSION: u16 = STATE;
    const LISTS_VERSION: u16 = 1;
    type State = u64;
    type Command = Command;
    type Event = Option<String>;
    type Reply = u64;
    type Rejection = String;

    fn decide(count: &u64, command: Command, context: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Count => {}
            Command::Decide(name) => latch::pass(&name),
            Command::Sleep(time) => std::thread::sleep(time),
            Command::Job(name) => return Decision::reply(*count).with(Effect::task("pass", "job", name)),
            Command::Rebuild(name) => return Decision::accept(vec![Some(name)], count + 1),
            Command::Timers(timers, command) => {
                let timer = |name: u64| Effect::schedule::<Self>(name.to_string(), context.now_ms, &command);
                return Decision::reply(*count).with_all((0..timers).map(timer));
            }
        }
        Decision::accept(vec![None], count + 1)
    }

    fn evolve(count: &mut u64, event: &Option<String>) {
        if let (2, Some(name)) = (STATE, event) {
            latch::pass(&format!("{name} {NODE}"));
        }
        *count += 1;
    }

    fn rows(count: &u64) -> Vec<Row> {
        vec![Row::new("count", count.to_string(), 0)]
    }

    fn task_finished(_: TaskOutcome) -> Option<Command> {
        Some(Command::Count)
    }
}

fn app(builder: Builder) -> Builder {
    builder.entity::<Probe>().task_handler("pass", |_: TaskContext, name: String| async move {
        latch::pass(&name);
        Ok::<_, TaskError>(())
    })
}

fn ask(node: &Cluster, id: impl Into<String>, command: Command) -> JoinHandle<Answer<u64>> {
    let (entity, patient) = (node.entity::<Probe>(id), AskOptions { timeout: Some(PATIENCE), ..AskOptions::default() });
    tokio::spawn(async move { entity.ask_with(command, patient).await.expect("it is answered") })
}

async fn reply(asked: JoinHandle<Answer<u64>>) -> u64 {
    asked.await.expect("no panic").reply
}

async fn reaches(node: &Cluster, id: &str, count: u64) {
    let entity = node.entity::<Probe>(id);
    let holds = async || entity.state(Consistency::Linearizable).await.is_ok_and(|read| read.state == count);
    until(&format!("{id} to reach {count}"), holds).await;
}

/// Asks other entities through every node, for longer than replicas wait for a heartbeat.
async fn others_are_answered(nodes: &Nodes) {
    let end = Instant::now() + ELECTION_MAX;
    let round = async || {
        let asked = (0..3).map(|node| reply(ask(nodes.node(node), format!("other-{node}"), Command::Count)));
        join_all(asked).await;
        Instant::now() > end
    };
    until("the end of the election timeout", round).await;
}

async fn is_counted(metrics: &quorate_telemetry::Metrics, kind: &str) {
    let series = format!(r#"quorate_slow_calls_total{{kind="{kind}",type="probe"}}"#);
    until(&series, async || metrics.render().contains(&series)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blocking_decisions_delay_only_their_own_entities() {
    let (metrics, nodes) = (quorate_telemetry::metrics(), Nodes::start(3, app).await);
    join_all((0..FAST_CALLS).map(|_| reply(ask(nodes.node(0), "fast", Command::Count)))).await;
    let (terms, latch) = (nodes.terms(), Latch::close("decide"));
    let block = || Command::Decide("decide".into());
    let blocked: Vec<_> = (0..6).map(|slow| ask(nodes.node(slow % 3), format!("slow-{slow}"), block())).collect();
    latch.blocks(6).await;
    reply(ask(nodes.node(0), "slow-timer", Command::Timers(TIMERS, Box::new(block())))).await;
    latch.blocks(7).await;
    reply(ask(nodes.node(0), "fast-timer", Command::Timers(1, Box::new(Command::Count)))).await;
    reaches(nodes.node(0), "fast-timer", 1).await;
    others_are_answered(&nodes).await;
    is_counted(&metrics, "decide").await;
    assert_eq!(nodes.terms(), terms);
    assert!(blocked.iter().all(|asked| !asked.is_finished()));
    drop(latch);
    assert_eq!(join_all(blocked.into_iter().map(reply)).await, [1; 6]);
    reaches(nodes.node(0), "slow-timer", TIMERS).await;
    nodes.shutdown().await;
}

struct BlockingTap;

impl Tap<Document> for BlockingTap {
    fn effects(&self, _: &Tapped<'_, Document>) -> Vec<Effect> {
        latch::pass("tap");
        Vec::new()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blocking_tap_on_new_documents_delays_only_those_documents() {
    let nodes = Nodes::start(3, |builder| app(builder).extend(|node| node.tap(Arc::new(BlockingTap)))).await;
    let (terms, latch) = (nodes.terms(), Latch::close("tap"));
    let put = |number: usize| {
        let document = nodes.node(0).entity::<Document>(format!("notes:{number}"));
        let command = documents::Command::Put { json: JsonText::from_checked("{}"), ttl_ms: None };
        let patient = AskOptions { timeout: Some(PATIENCE), ..AskOptions::default() };
        tokio::spawn(async move { document.ask_with(command, patient).await.expect("it is answered").reply })
    };
    let blocked: Vec<_> = (0..4).map(put).collect();
    latch.blocks(4).await;
    others_are_answered(&nodes).await;
    assert_eq!(nodes.terms(), terms);
    drop(latch);
    for put in blocked {
        assert_eq!(put.await.expect("no panic"), documents::Reply::Created);
    }
    nodes.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blocking_handlers_delay_only_their_own_jobs() {
    let (metrics, nodes) = (quorate_telemetry::metrics(), Nodes::start(3, app).await);
    join_all((0..FAST_CALLS).map(|_| reply(ask(nodes.node(0), "fast", Command::Job("open".into()))))).await;
    reaches(nodes.node(0), "fast", FAST_CALLS as u64).await;
    let (terms, latch) = (nodes.terms(), Latch::close("job"));
    join_all((0..6).map(|_| reply(ask(nodes.node(0), "slow", Command::Job("job".into()))))).await;
    latch.blocks(6).await;
    reply(ask(nodes.node(0), "fast", Command::Job("open".into()))).await;
    reaches(nodes.node(0), "fast", FAST_CALLS as u64 + 1).await;
    others_are_answered(&nodes).await;
    is_counted(&metrics, "job").await;
    assert_eq!(nodes.terms(), terms);
    drop(latch);
    reaches(nodes.node(0), "slow", 6).await;
    nodes.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_rebuild_delays_only_its_own_entity_on_owner_and_replicas() {
    let (metrics, mut nodes) = (quorate_telemetry::metrics(), Nodes::start(3, app).await);
    let written = ask(nodes.node(0), "long", Command::Rebuild("rebuild".into())).await.expect("no panic");
    nodes.checkpointed(written.receipt.expect("it was written").index).await;
    let owner = nodes.owner().expect("an owner");
    let mut latches: Vec<_> = (0..3).map(|node| Latch::close(format!("rebuild {node}"))).collect();
    let builds: [fn(Builder) -> Builder; 3] =
        [Builder::entity::<Probe<2, 0>>, Builder::entity::<Probe<2, 1>>, Builder::entity::<Probe<2, 2>>];
    for node in [owner, (owner + 1) % 3, (owner + 2) % 3] {
        nodes.restart(node, builds[node]).await;
    }
    until("the shard to return to its owner", async || nodes.owner() == Some(owner)).await;
    reply(ask(nodes.node(0), "first", Command::Rebuild("open".into()))).await;
    until("one term on all nodes", async || nodes.terms().windows(2).all(|pair| pair[0] == pair[1])).await;
    let terms = nodes.terms();

    let blocked = ask(nodes.node(0), "long", Command::Count);
    latches[owner].blocks(1).await;
    others_are_answered(&nodes).await;
    is_counted(&metrics, "rebuild").await;
    assert!(!blocked.is_finished());
    drop(latches.remove(owner));
    assert_eq!(reply(blocked).await, 2);

    // The other replicas apply that change, and later ones, while their own rebuilds are blocked.
    join_all(latches.iter().map(|latch| latch.blocks(1))).await;
    let later = ask(nodes.node(0), "first", Command::Count).await.expect("no panic").receipt.expect("it was written");
    nodes.checkpointed(later.index).await;
    assert_eq!(nodes.terms(), terms);
    drop(latches);
    for node in (0..3).map(|node| nodes.node(node)) {
        let listed = async |count: &str| {
            let page = node.list::<Probe<2>>(&Listing::of("count", count).consistency(Consistency::Local)).await;
            page.expect("a list").data.iter().find(|listed| listed.place.id == "long").map(|listed| listed.state)
        };
        assert_eq!((listed("1").await, listed("2").await), (None, Some(2)));
    }
    nodes.shutdown().await;
}

/// Its state is the name of a latch, which the function of that name passes.
struct Sticky;

impl Entity for Sticky {
    const TYPE: &'static str = "sticky";
    const LISTS_VERSION: u16 = 1;
    type State = String;
    type Command = String;
    type Event = String;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &String, name: String, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![name], ())
    }

    fn evolve(state: &mut String, name: &String) {
        state.clone_from(name);
        // The owner's own call comes first.
        static OWNER_HAS_EVOLVED: AtomicBool = AtomicBool::new(false);
        if name == "evolve" && OWNER_HAS_EVOLVED.swap(true, Ordering::Relaxed) {
            latch::pass(name);
        }
    }

    fn rows(state: &String) -> Vec<Row> {
        if state == "rows" {
            latch::pass(state);
        }
        Vec::new()
    }

    fn check(state: &String) -> Result<(), String> {
        if state == "check" {
            latch::pass(state);
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blocking_evolve_rows_and_check_are_counted_by_type() {
    let metrics = quorate_telemetry::metrics();
    for kind in ["evolve", "rows", "check"] {
        let (nodes, latch) = (Nodes::start(1, Builder::entity::<Sticky>).await, Latch::close(kind));
        let sticky = nodes.node(0).entity::<Sticky>("a");
        let patient = AskOptions { timeout: Some(PATIENCE), ..AskOptions::default() };
        let asked = tokio::spawn(async move { sticky.ask_with(kind.to_owned(), patient).await });
        let series = format!(r#"quorate_slow_calls_total{{kind="{kind}",type="sticky"}}"#);
        until(&series, async || metrics.render().contains(&series)).await;
        drop(latch);
        asked.await.expect("no panic").expect("it is answered");
        nodes.shutdown().await;
    }
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The runtime has one thread, so the subscriber of this thread sees everything.
#[tokio::test]
async fn log_names_the_slow_entity() {
    crate::logs();
    let log = Log::default();
    let writer = log.clone();
    let lines = tracing_subscriber::fmt().with_ansi(false).with_writer(move || writer.clone());
    let _guard = tracing::subscriber::set_default(lines.with_max_level(tracing::Level::WARN).finish());
    let cluster = app(Cluster::in_memory(1)).start().await.expect("it starts");
    reply(ask(&cluster, "sleepy", Command::Sleep(Duration::from_millis(260)))).await;
    let text = String::from_utf8_lossy(&log.0.lock()).into_owned();
    assert!(
        text.lines().any(|line| line.contains("an entity is slow") && line.contains("entity=probe/sleepy")),
        "{text}"
    );
    cluster.shutdown().await;
}
