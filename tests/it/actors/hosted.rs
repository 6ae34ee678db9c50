//! Hosted actors.

use super::*;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};

struct Clerk(Log);

#[derive(Serialize, Deserialize)]
enum Ask {
    /// The reply has the node and the fence.
    Where,
    Double(String),
    Panic,
    Fail,
    Quit,
    Hang,
}

struct Message(Ask, RpcReplyPort<(String, u64)>);

impl ractor::Message for Message {}

impl Actor for Clerk {
    type Msg = Message;
    type State = Placed;
    type Arguments = Placed;

    async fn pre_start(&self, _: ActorRef<Message>, at: Placed) -> Result<Placed, ActorProcessingErr> {
        if at.id == "broken" {
            return Err("no connection".into());
        }
        self.0.add("start");
        Ok(at)
    }

    async fn handle(
        &self,
        me: ActorRef<Message>,
        Message(ask, reply): Message,
        at: &mut Placed,
    ) -> Result<(), ActorProcessingErr> {
        match ask {
            Ask::Where => _ = reply.send((at.cluster.name().into(), at.fence)),
            Ask::Double(text) => _ = reply.send((text.repeat(2), 0)),
            Ask::Panic => panic!("on request"),
            Ask::Fail => return Err("failed on request".into()),
            Ask::Quit => me.stop(None),
            Ask::Hang => std::future::pending().await,
        }
        Ok(())
    }

    async fn post_stop(&self, _: ActorRef<Message>, _: &mut Placed) -> Result<(), ActorProcessingErr> {
        // A successor that did not wait would start in this time.
        tokio::time::sleep(Duration::from_millis(100)).await;
        self.0.add("stop");
        Ok(())
    }
}

impl Hosted for Clerk {
    const NAME: &'static str = "clerk";
    type Request = Ask;
    type Reply = (String, u64);

    fn message(ask: Ask, reply: RpcReplyPort<(String, u64)>) -> Message {
        Message(ask, reply)
    }
}

fn with_clerk(builder: Builder, hosting: Hosting, log: &Log) -> Builder {
    let log = log.clone();
    builder.actor(hosting, move |at| (Clerk(log.clone()), at))
}

async fn one_node(hosting: Hosting, log: &Log) -> Cluster {
    with_clerk(Cluster::in_memory(1), hosting, log).start().await.expect("it starts")
}

async fn place(cluster: &Cluster, id: &str) -> (String, u64) {
    cluster.actor::<Clerk>(id).timeout(PATIENCE).ask(Ask::Where).await.expect("it replies")
}

fn assert_one_at_a_time(log: &Log) {
    assert!(log.lines().chunks(2).all(|pair| pair == ["start", "stop"]), "{:?}", log.lines());
}

#[tokio::test]
async fn last_work_of_a_service_can_ask_an_actor_and_a_stop_waits_for_a_hand_over() {
    let log = Log::default();
    let theirs = log.clone();
    let builder = three_nodes(&Network::new()).extend(move |node| {
        let log = theirs.clone();
        let handle = node.node();
        node.owner_task(move |shard| {
            let log = log.clone();
            let cluster = Cluster::from(handle.cluster().unwrap());
            shard.before_hand_over(move || flush(cluster.clone(), log.clone()));
            async {}
        });
    });
    let cluster = start_at_first(with_clerk(builder, Hosting::always(["main"]).lease(HOUR), &log)).await;
    place(&cluster, "main").await;
    log.0.lock().clear();
    let second = cluster.on_node(1);
    let hand_over = tokio::spawn(async move { second.take_shards(HOUR).await });
    log.wait_for("flush").await;
    cluster.shutdown().await;
    hand_over.abort();
    assert_eq!(log.lines()[..3], ["flush", "node-1", "stop"]);
}

async fn flush(cluster: Cluster, log: Log) {
    log.add("flush");
    // The node begins to stop in this time.
    tokio::time::sleep(Duration::from_millis(300)).await;
    if let Ok((node, _)) = cluster.actor::<Clerk>("main").ask(Ask::Where).await {
        log.add(node);
    }
}

#[tokio::test]
async fn singleton_runs_once_through_a_hand_over_a_hold_a_move_and_a_partition() {
    let network = Network::new();
    let log = Log::default();
    let cluster = start_at_first(with_clerk(three_nodes(&network), Hosting::always(["main"]), &log)).await;
    let first = place(&cluster, "main").await;
    assert_eq!(place(&cluster.on_node(2), "main").await, first);
    cluster.on_node(1).take_shards(HOUR).await.unwrap();
    let handed_over = place(&cluster, "main").await;
    assert_eq!([&first.0, &handed_over.0], ["node-1", "node-2"]);

    cluster.hold(Duration::ZERO).await.unwrap();
    assert_eq!(cluster.actor::<Clerk>("main").ask(Ask::Where).await, Err(Unavailable::Held));
    cluster.end_hold().await.unwrap();
    let after_hold = place(&cluster, "main").await;
    grow(&cluster, 2).await;
    cluster.take_shards(HOUR).await.unwrap();
    let moved = place(&cluster, "main").await;

    let starts = log.count("start");
    network.isolate("node-1");
    wait_until("a successor runs", PATIENCE, || async { log.count("start") > starts }).await;
    let successor = place(&cluster.on_node(1), "main").await;
    assert_ne!(successor.0, "node-1");
    let fences = [first, handed_over, after_hold, moved, successor].map(|(_, fence)| fence);
    assert!(fences.is_sorted_by(|a, b| a < b), "{fences:?}");
    cluster.shutdown().await;
    assert_one_at_a_time(&log);
}

#[tokio::test]
async fn new_cluster_with_a_running_singleton_takes_a_backup_and_the_fence_grows() {
    let hosting = Hosting::always(["main"]);
    let original = one_node(hosting.clone(), &Log::default()).await;
    let before = place(&original, "main").await.1;
    let log = Log::default();
    let restored = one_node(hosting, &log).await;
    let empty = place(&restored, "main").await.1;
    restored.restore(Box::pin(original.backup().await.unwrap().into_stream())).await.unwrap();
    let after = place(&restored, "main").await.1;
    assert!(before < empty && empty < after, "{before}, {empty}, {after}");
    tokio::join!(original.shutdown(), restored.shutdown());
    assert_one_at_a_time(&log);
}

#[tokio::test]
async fn failed_actor_restarts_alone_and_operators_see_why() {
    let cluster = one_node(Hosting::always(["a", "b"]).lease(HOUR), &Log::default()).await;
    let other = place(&cluster, "b").await;
    let causes =
        [(Ask::Panic, "on request"), (Ask::Fail, "failed on request"), (Ask::Quit, "it has stopped by itself")];
    for (restarts, (ask, error)) in (1..).zip(causes) {
        let before = place(&cluster, "a").await.1;
        let has_failed = !matches!(ask, Ask::Quit);
        let why = cluster.actor::<Clerk>("a").ask(ask).await.unwrap_err();
        assert!(why.is_outcome_unknown(), "{why}");
        assert_eq!(why == Unavailable::ActorFailed { key: "clerk/a".into(), cause: error.into() }, has_failed, "{why}");
        let fence = place(&cluster, "a").await.1;
        assert!(fence > before);
        let failed = listed(&cluster, "failed").await;
        let shown = ["key", "state", "fence", "restarts", "last_error"].map(|field| &failed["data"][0][field]);
        assert_eq!(json!(shown), json!(["clerk/a", "running", fence, restarts, error]));
        assert!(failed["data"][1].is_null());
    }
    assert_eq!(place(&cluster, "b").await, other);
    assert_eq!(listed(&cluster, "limit=1").await["has_more"], true);
    assert_eq!(listed(&cluster, "starting_after=clerk/a").await["data"][0]["id"], "b");
    assert!(matches!(cluster.actor::<Clerk>("c").ask(Ask::Where).await, Err(Unavailable::Invalid { .. })));
    cluster.shutdown().await;
}

#[tokio::test]
async fn actor_that_cannot_start_waits_for_its_backoff() {
    let cluster = one_node(Hosting::on_demand().backoff(HOUR, HOUR), &Log::default()).await;
    let broken = cluster.actor::<Clerk>("broken").timeout(Duration::from_millis(200));
    wait_until("a request is refused", PATIENCE, || async {
        broken.ask(Ask::Where).await.unwrap_err().is_actor_down()
    })
    .await;
    let line = &listed(&cluster, "").await["data"][0];
    let shown = ["state", "restarts", "last_error"].map(|field| &line[field]);
    assert_eq!(json!(shown), json!(["restarting", 1, "it cannot start: no connection"]));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn request_after_a_panic_reaches_the_next_instance() {
    let pause = Duration::from_millis(1);
    let cluster = one_node(Hosting::on_demand().backoff(pause, pause), &Log::default()).await;
    for _ in 0..5 {
        cluster.actor::<Clerk>("a").ask(Ask::Panic).await.unwrap_err();
        place(&cluster, "a").await;
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn idle_actor_stops_and_starts_again_on_demand() {
    let log = Log::default();
    let cluster = one_node(Hosting::on_demand().idle(Duration::from_millis(50)).actors_max(1), &log).await;
    assert!(log.lines().is_empty());
    assert_eq!(place(&cluster, "a").await.1, 0);
    log.wait_for("stop").await;
    place(&cluster, "a").await;
    cluster.shutdown().await;
    assert_eq!(log.lines(), ["start", "stop", "start", "stop"]);
}

#[tokio::test]
async fn limits_refuse_requests_and_a_stuck_actor_is_killed() {
    let log = Log::default();
    let cluster = one_node(Hosting::on_demand().actors_max(1).waiting_max(1), &log).await;
    let clerk = cluster.actor::<Clerk>("a");
    let double = |bytes| clerk.ask(Ask::Double("x".repeat(bytes)));
    assert_eq!(double(499_000).await.unwrap().0.len(), 998_000);
    assert!(matches!(double(501_000).await, Err(Unavailable::OutcomeUnknown { .. })));
    assert!(double(3 << 20).await.unwrap_err().to_string().ends_with("the limit is 1000000"));
    let refusal = async |id| cluster.actor::<Clerk>(id).ask(Ask::Where).await.unwrap_err().to_string();
    assert_eq!(refusal("b").await, "overloaded: `actors_max` of the actor `clerk` is at its limit");
    let given_up = clerk.clone().timeout(Duration::from_millis(20)).ask(Ask::Hang).await;
    assert!(matches!(given_up, Err(Unavailable::OutcomeUnknown { .. })));
    assert_eq!(refusal("a").await, "overloaded: `waiting_max` of the actor `clerk` is at its limit");
    cluster.shutdown().await;
    assert_eq!(log.lines(), ["start"]);
}

#[tokio::test]
async fn bad_options_prevent_the_start() {
    let log = Log::default();
    let with = |hosting| with_clerk(Cluster::in_memory(1), hosting, &log);
    for (builder, cause) in [
        (with(Hosting::always(["a b"])), r#"the id "a b""#),
        (with(Hosting::always((0..1025).map(|id| id.to_string()))), "at most 1024"),
        (with(Hosting::always(["a"]).lease(Duration::ZERO)), "the lease"),
        (with(Hosting::on_demand().backoff(HOUR, Duration::ZERO)), "the backoff"),
        (with(Hosting::on_demand().stop_timeout(HOUR * 2)), "`stop_timeout`"),
        (with_clerk(with(Hosting::on_demand()), Hosting::on_demand(), &log), "twice"),
    ] {
        let error = builder.start().await.err().unwrap().to_string();
        assert!(error.starts_with("the actor `clerk`: ") && error.contains(cause), "{error}");
    }
}
