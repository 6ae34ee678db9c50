//! The failures that operators see, and their restart of an actor.

use super::{desk::*, *};
use quorate::cluster::FeedSettings;

/// Waits until the first failed entry has this error, and returns it.
async fn failed_with(cluster: &Cluster, error: &str) -> Value {
    let first = async || listed(cluster, "failed").await["data"][0].clone();
    let has_error = async || first().await["last_error"].as_str().is_some_and(|shown| shown.starts_with(error));
    wait_until(error, PATIENCE, has_error).await;
    first().await
}

async fn restart(cluster: &Cluster, id: &str) -> u16 {
    let request = Request::post(format!("/admin/v1/actors/desk/{id}/restart")).header("idempotency-key", id);
    let request = request.body(Body::empty()).expect("a request");
    crate::http::router(cluster.clone()).oneshot(request).await.expect("a response").status().as_u16()
}

#[tokio::test]
async fn end_because_of_a_child_is_shown() {
    let cluster = one_desk_node(Hosting::on_demand(), &Log::default()).await;
    desk(&cluster, "front").ask(vec![Step::BreakChild]).await.unwrap();
    assert_eq!(failed_with(&cluster, "its child has failed: out of paper").await["restarts"], 1);
    cluster.shutdown().await;
}

#[tokio::test]
async fn actor_that_hangs_is_shown_and_an_operator_restarts_it_once() {
    let log = Log::default();
    let cluster = one_desk_node(Hosting::always(["front"]).backoff(HOUR, HOUR), &log).await;
    let front = desk(&cluster, "front");
    front.ask(vec![]).await.unwrap();
    front.clone().timeout(Duration::from_secs(1)).tell(vec![Step::Await("nothing".into())]).await.unwrap();
    front.tell(vec![note("told")]).await.unwrap();
    let line = failed_with(&cluster, "it hangs").await;
    assert!(line["oldest_request_ms"].as_u64() >= Some(10_000) && line["restarts"] == 0, "{line}");
    for _ in 0..2 {
        assert_eq!(restart(&cluster, "front").await, 200);
        front.ask(vec![]).await.unwrap();
    }
    assert_eq!(log.lines(), ["front starts", "waits for nothing", "front starts", "told"]);
    assert_eq!(failed_with(&cluster, "an operator has restarted it").await["restarts"], 1);
    assert_eq!(restart(&cluster, "other").await, 404);
    cluster.shutdown().await;
}

#[tokio::test]
async fn failing_consumer_is_shown_with_its_lag() {
    let log = Log::default();
    let theirs = log.clone();
    let builder = Cluster::in_memory(1).configure(|config| config.cluster.shards = 1).publish::<Pot>();
    let builder = builder.consumer("search", ["pot"], move |_, _| {
        assert!(theirs.count("panic") <= theirs.count("mend"), "a defect");
        std::future::ready(if theirs.count("mend") == 0 { Err("the index is down") } else { Ok(()) })
    });
    let cluster = builder.start().await.unwrap();
    cluster.set_feed(FeedSettings::new(["pot"])).await.unwrap();
    cluster.entity::<Pot>("a").ask(Command::Add(1)).await.unwrap();
    failed_with(&cluster, "the index is down").await;
    log.add("panic");
    let line = failed_with(&cluster, "a defect").await;
    assert!(line["key"] == "search/0" && line["kind"] == "consumer" && line["lag_ms"].as_u64() > Some(0), "{line}");
    log.add("mend");
    wait_until("it catches up", PATIENCE, || async { listed(&cluster, "").await["data"][0]["lag_ms"] == 0 }).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn actors_that_block_their_threads_stop_no_replication_and_are_shown() {
    let log = Log::default();
    let cluster = start_at_first(with_desk(three_nodes(&Network::new()), Hosting::on_demand(), &log)).await;
    // Code that was fast runs on the runtime's own workers.
    for _ in 0..300 {
        desk(&cluster, "a").ask(vec![]).await.unwrap();
    }
    for id in ["a", "b", "c"] {
        desk(&cluster, id).tell(vec![Step::Block("go".into())]).await.unwrap();
    }
    wait_until("all have blocked for a second", PATIENCE, || async {
        cluster.entity::<Pot>("a").ask(Command::Add(1)).await.unwrap();
        let age_ms = listed(&cluster, "").await["data"][0]["oldest_request_ms"].as_u64();
        log.count("waits for go") == 3 && age_ms > Some(2_000)
    })
    .await;
    log.add("go");
    failed_with(&cluster, "it has blocked its thread").await;
    assert_eq!(log.count("a starts"), 1);
    cluster.shutdown().await;
}
