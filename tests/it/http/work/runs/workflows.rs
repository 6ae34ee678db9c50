//! Steps, waits, signals and leases of workflows.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn workflow_is_started_once_per_key_and_kept_for_its_retention() {
    let (shop, hand) = start_with_clock().await;
    put(&shop, "/v1/queues/flow", json!({"retention": "1h"})).await.is(200);
    let started = put(&shop, FLOW, json!({"input": {"a": 1, "b": 2}})).await.is(201);
    assert_eq!((started.header("location"), started.text("status")), (FLOW, "queued"));
    shop.send("PUT", FLOW).text(r#"{"input": {"b": 2, "a": 1}}"#).await_answer().await.is(200);
    assert_eq!(put(&shop, FLOW, json!({"input": 2})).await.is(409).text("code"), "conflict");
    shop.send("DELETE", FLOW).await_answer().await.is(409);

    let mut run = take(&shop, "flow").await;
    assert_eq!((&run.run["input"], &run.run["attempt"]), (&json!({"a": 1, "b": 2}), &json!(1)));
    let progress = json!([{"op": "progress", "value": 50}]);
    let waited = shop.get(FLOW).header("prefer", "wait=20").await_answer();
    let (ended, _) = tokio::join!(waited, run.commit(progress, json!({"succeed": "label"})));
    assert_eq!((ended.text("result"), &ended.body["progress"]), ("label", &json!(50)));
    assert_eq!(post(&shop, &format!("{FLOW}/signals/late"), json!(1)).await.is(409).text("code"), "illegal-transition");

    hand.advance(HOUR);
    shop.wait_until("/v1/workflows", "it is deleted", |page| items(&page["data"]).is_empty()).await;
    shop.send("PUT", FLOW).text(r#"{"input": 100000000000000000000001}"#).await_answer().await.is(201);
    shop.send("PUT", FLOW).text(r#"{"input": 100000000000000000000002}"#).await_answer().await.is(409);
    assert_ne!(take(&shop, "flow").await.run["instance"], run.run["instance"]);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recorded_steps_outlast_a_lost_lease_whose_worker_records_nothing() {
    let (shop, hand) = start_with_clock().await;
    let mut first = begin(&shop).await;
    let mut commit =
        first.body(json!([{"op": "step", "name": "a", "position": 0, "hash": "h", "value": [1]}]), json!("continue"));
    commit["code_version"] = 3.into();
    for _repeat in 0..2 {
        assert_eq!(send_commit(&shop, &commit).await["status"], "running");
    }
    first.number = 5;
    assert!(first.refusal(json!([])).await.starts_with("conflict: the next commit of this lease is number 2"));
    first.number = 1;
    let unnumbered = json!({"id": "w:flow:1", "lease_token": first.run["lease_token"]});
    assert_eq!(send_commit(&shop, &unnumbered).await["status"], "running");
    first.record(json!([])).await;

    hand.advance(HOUR);
    let mut second = take(&shop, "flow").await;
    assert!(first.refusal(json!([step("b", json!(2))])).await.starts_with("lease-lost"));
    assert_eq!((&second.run["attempt"], &second.run["code_version"]), (&json!(2), &json!(3)));
    assert_eq!(each(&second.run["journal"], "value"), json!([[1]]));
    assert_eq!((&second.entry("a")["position"], &second.entry("a")["hash"]), (&json!(0), &json!("h")));
    assert!(second.refusal(json!([step("a", json!(9))])).await.starts_with("conflict"));
    let last = second.body(json!([]), json!({"fail": {"message": "no"}}));
    for _repeat in 0..2 {
        assert_eq!(send_commit(&shop, &last).await["status"], "failed");
    }
    let failed = read(&shop, FLOW).await;
    assert_eq!((&failed["error"]["message"], &failed["code_version"]), (&json!("no"), &json!(3)));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn early_signals_are_kept_in_order_and_unread_ones_are_counted() {
    let shop = start(1).await;
    post(&shop, &format!("{FLOW}/signals/a"), json!(0)).await.is(404);
    put(&shop, FLOW, json!({"signal": {"name": "b", "data": 1}})).await.is(201);
    put(&shop, FLOW, json!({"signal": {"name": "a", "data": 2}})).await.is(200);
    signal(&shop, "a", json!(3)).await;
    shop.send("POST", &format!("{FLOW}/signals/c")).await_answer().await.is(202);
    let mut run = take(&shop, "flow").await;
    let either = json!([{"signal": "a"}, {"signal": "b"}, {"after": "0s"}]);
    let news = run.record(json!([wait("1", either.clone()), wait("2", either.clone()), wait("3", either)])).await;
    assert_eq!((each(&news["news"], "value"), each(&news["news"], "winner")), (json!([1, 2, 3]), json!([1, 0, 0])));
    assert_eq!(run.commit(json!([]), json!({"succeed": null})).await["news"], json!([]));
    assert_eq!(read(&shop, FLOW).await["unread_signals"], 1);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn signal_between_the_last_commit_and_the_park_is_no_lost_wake_up() {
    let shop = start(1).await;
    let mut run = begin(&shop).await;
    assert_eq!(run.try_commit(json!([]), json!("park")).await["code"], "validation-failed", "nothing could wake it");
    let ops = json!([step("before", json!(0)), wait("first", json!([{"signal": "go"}]))]);
    let commit = run.body(ops.clone(), json!("continue"));
    let answer = run.record(ops).await;
    signal(&shop, "go", json!(1)).await;
    assert_eq!(send_commit(&shop, &commit).await, answer, "a repeat has no later news");
    let parked = run.commit(json!([]), json!("park")).await;
    assert_eq!((&parked["status"], each(&parked["news"], "name")), (&json!("queued"), json!(["first"])));

    let mut run = take(&shop, "flow").await;
    assert_eq!(run.park(json!([wait("second", json!([{"signal": "go"}]))])).await, "waiting");
    assert_eq!(read(&shop, FLOW).await["waiting_for"], json!([{"type": "signal", "name": "go"}]));
    assert!(lease_runs(&shop, json!({"kind": "flow"})).await.is_empty());
    signal(&shop, "go", json!(2)).await;
    assert_eq!(each(&take(&shop, "flow").await.run["journal"], "value"), json!([0, 1, 2]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn race_is_decided_once_and_its_loser_takes_nothing() {
    let (shop, hand) = start_with_clock().await;
    let waits =
        json!([wait("race", json!([{"signal": "go"}, {"after": "1h"}])), wait("sleep", json!([{"after": "1h"}]))]);
    begin(&shop).await.park(waits).await;
    hand.advance(HOUR);
    signal(&shop, "go", json!("late")).await;
    let mut run = take(&shop, "flow").await;
    assert_eq!(each(&run.run["journal"], "status"), json!(["timeout", "done"]));
    assert_eq!(run.entry("race")["winner"], 1);
    assert_eq!(run.record(json!([wait("next", json!([{"signal": "go"}]))])).await["news"][0]["value"], "late");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn step_pauses_between_attempts_without_a_worker() {
    let (shop, hand) = start_with_clock().await;
    let failed = json!([{"op": "step", "name": "pay", "error": "busy", "retry_in": "1h"}]);
    assert_eq!(begin(&shop).await.park(failed).await, "waiting");
    assert!(read(&shop, &format!("{FLOW}/journal")).await["data"][0]["retry_at"].is_string());
    hand.advance(HOUR);
    let mut run = take(&shop, "flow").await;
    let entry = run.entry("pay");
    assert_eq!((&entry["status"], &entry["error"], entry.get("retry_at")), (&json!("open"), &json!("busy"), None));
    run.record(json!([step("pay", json!("paid"))])).await;
    let entry = read(&shop, &format!("{FLOW}/journal")).await["data"][0].clone();
    assert_eq!((&entry["value"], &entry["attempts"], entry.get("error")), (&json!("paid"), &json!(2), None));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_attempts_without_progress_block_a_workflow_until_it_is_resumed() {
    let shop = start(1).await;
    let retry = json!({"retry": {"error": "bug", "delay": "0s"}});
    begin(&shop).await.commit(json!([]), retry.clone()).await;
    take(&shop, "flow").await.commit(json!([]), json!({"release": {}})).await;
    post(&shop, &format!("{FLOW}/resume"), json!({})).await.is(409);
    let mut run = take(&shop, "flow").await;
    assert_eq!(run.run["attempt"], 2, "a release does not count");
    run.commit(json!([step("progress", json!(1))]), retry.clone()).await;
    for attempt in 2..=10 {
        let mut run = take(&shop, "flow").await;
        assert_eq!(run.run["attempt"], attempt);
        let status = run.commit(json!([]), retry.clone()).await["status"].clone();
        assert_eq!(status, if attempt < 10 { "queued" } else { "blocked" });
    }
    assert_eq!(read(&shop, "/v1/workflows?status=blocked").await["data"][0]["error"], "bug");
    assert_eq!(post(&shop, &format!("{FLOW}/resume"), json!({})).await.is(200).text("status"), "queued");
    assert_eq!(take(&shop, "flow").await.run["attempt"], 1);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_empties_the_journal_and_keeps_unread_signals() {
    let shop = start(1).await;
    let mut first = begin(&shop).await;
    signal(&shop, "go", json!("kept")).await;
    first.commit(json!([step("a", json!(1))]), json!({"restart": 2})).await;
    let mut second = take(&shop, "flow").await;
    assert_eq!((&second.run["input"], &second.run["journal"]), (&json!(2), &json!([])));
    assert_ne!(second.run["instance"], first.run["instance"]);
    assert_eq!(second.record(json!([wait("a", json!([{"signal": "go"}]))])).await["news"][0]["value"], "kept");
    second.commit(json!([]), json!({"restart": 3})).await;
    assert_eq!(events(&shop, "w:flow:1").await, 1, "without unread signals, a snapshot replaces the history");
    take(&shop, "flow").await.record(json!([step("a", json!(4))])).await;
    assert_eq!(each(&read(&shop, &format!("{FLOW}/journal")).await["data"], "value"), json!([4]));
    put(&shop, FLOW, json!({"input": {"order": 1}})).await.is(200);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kind_takes_the_settings_of_its_queue_and_counts_runs_apart_from_tasks() {
    let shop = start(1).await;
    put(&shop, "/v1/queues/flow", json!({"concurrency": 1})).await.is(200);
    enqueue(&shop, json!({"queue": "flow", "payload": 1})).await;
    assert_eq!(lease(&shop, 0, "flow", json!({"wait": "20s"})).await.len(), 1);
    put(&shop, "/v1/workflows/flow/low", json!({})).await.is(201);
    put(&shop, "/v1/workflows/flow/high", json!({"priority": 5})).await.is(201);
    let request = json!({"kind": "flow", "max": 10, "wait": "20s"});
    let lease_once = || shop.send("POST", "/v1/runs/lease").key("once").json(&request).await_answer();
    let (first, again) = (lease_once().await.is(200), lease_once().await.is(200));
    assert_eq!(each(&first.body["runs"], "id"), json!(["w:flow:high"]));
    assert_eq!(each(&again.body["runs"], "lease_token"), each(&first.body["runs"], "lease_token"));
    assert!(lease_runs(&shop, json!({"kind": "flow"})).await.is_empty());
    post(&shop, "/v1/workflows/flow/high/cancel", json!({"force": true})).await.is(200);
    assert_eq!(take(&shop, "flow").await.run["id"], "w:flow:low");
    shop.stop().await;
}
