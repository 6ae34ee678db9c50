//! The end of services and jobs.

use super::*;
use quorate::cluster::{OwnedShard, OwnerService};
use std::future::pending;

/// The length of some work, which a stop must not cut short.
const WORK: Duration = Duration::from_millis(300);

struct Desk(Log);

impl OwnerService for Desk {
    const NAME: &'static str = "desk";
    type Request = usize;
    /// Its codec can write this, but cannot read it.
    type Reply = Option<Value>;

    async fn answer(self: Arc<Self>, bytes: usize) -> Option<Value> {
        (bytes > 0).then(|| "x".repeat(bytes).into())
    }
}

impl Drop for Desk {
    fn drop(&mut self) {
        self.0.add("closed");
    }
}

fn with_desk(builder: Builder, log: &Log) -> Builder {
    let log = log.clone();
    builder.extend(move |node| {
        let log = log.clone();
        node.owner_service(move |shard| {
            log.add("opened");
            let flushed = log.clone();
            shard.before_hand_over(move || work(flushed.clone(), "flushed"));
            Arc::new(Desk(log.clone()))
        });
    })
}

async fn work(log: Log, done: &str) {
    tokio::time::sleep(WORK).await;
    log.add(done);
}

#[tokio::test]
async fn services_end_without_a_majority_and_open_again_with_it() {
    let network = Network::new();
    let log = Log::default();
    let cluster = start_at_first(with_desk(three_nodes(&network), &log)).await;
    network.isolate("node-1");
    network.isolate("node-2");
    wait_until("no service is open", PATIENCE, || async { log.count("opened") == log.count("closed") }).await;
    assert!(matches!(cluster.ask_owner::<Desk>("a", &0, WORK).await, Err(Unavailable::NoQuorum { .. })));
    network.heal_all();
    assert_eq!(cluster.ask_owner::<Desk>("a", &0, PATIENCE).await, Ok(None));
    cluster.shutdown().await;
}

/// The first owner keeps each request waiting. Later owners reply with the request.
struct Waiter(OwnedShard, Log);

impl OwnerService for Waiter {
    const NAME: &'static str = "waiter";
    type Request = u64;
    type Reply = u64;

    async fn answer(self: Arc<Self>, wait_ms: u64) -> u64 {
        self.1.add("asked");
        if self.1.count("asked") == 1 {
            self.0.idle(pending::<()>()).await;
        }
        wait_ms
    }
}

#[tokio::test]
async fn wait_does_not_begin_again_at_the_next_owner() {
    let log = Log::default();
    let theirs = log.clone();
    let builder = three_nodes(&Network::new()).extend(move |node| {
        let log = theirs.clone();
        node.owner_service(move |shard| Arc::new(Waiter(shard, log.clone())));
    });
    let cluster = start_at_first(builder).await;
    let third = cluster.on_node(2);
    let hand_over = async {
        log.wait_for("asked").await;
        tokio::time::sleep(WORK).await;
        cluster.on_node(1).take_shards(HOUR).await.unwrap();
    };
    let (left_ms, ()) = tokio::join!(third.wait_at_owner::<Waiter>("a", 60_000, |ms| ms, PATIENCE), hand_over);
    assert!(Duration::from_millis(60_000 - left_ms.unwrap()) >= WORK);
    cluster.shutdown().await;
}

#[tokio::test]
async fn reply_that_cannot_be_read_or_sent_is_an_unknown_outcome() {
    let cluster = with_desk(Cluster::in_memory(1), &Log::default()).start().await.unwrap();
    for bytes in [1, 2 << 20] {
        let reply = cluster.ask_owner::<Desk>("a", &bytes, PATIENCE).await;
        assert!(matches!(reply, Err(Unavailable::OutcomeUnknown { .. })), "{reply:?}");
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn hand_over_and_stop_let_a_job_and_then_a_service_finish() {
    for nodes in [1, 3] {
        let log = Log::default();
        let jobs = log.clone();
        let builder = Cluster::in_memory(nodes).configure(|config| config.cluster.shards = 1).entity::<Pot>();
        let builder = builder.task_handler("report", move |_, ()| {
            jobs.add("began");
            let done = work(jobs.clone(), "reported");
            async {
                done.await;
                Ok(())
            }
        });
        let cluster = start_at_first(with_desk(builder, &log)).await;
        cluster.entity::<Pot>("a").ask(Command::Report).await.unwrap();
        log.wait_for("began").await;
        cluster.shutdown().await;
        let steps = log.lines().into_iter().skip_while(|line| line != "began");
        assert_eq!(steps.take(3).collect::<Vec<_>>(), ["began", "reported", "flushed"]);
        assert_eq!(log.count("began"), 1);
    }
}

#[tokio::test]
async fn service_that_hears_of_the_stop_can_still_write_but_not_forever() {
    let log = Log::default();
    let theirs = log.clone();
    let builder = Cluster::in_memory(1).entity::<Pot>().service(move |cluster| {
        let log = theirs.clone();
        async move {
            cluster.draining().await;
            tokio::time::sleep(WORK).await;
            log.add(format!("{:?}", cluster.entity::<Pot>("a").ask(Command::Add(7)).await));
            pending().await
        }
    });
    builder.start().await.unwrap().shutdown().await;
    assert_eq!(log.lines(), ["Ok(7)"]);
}
