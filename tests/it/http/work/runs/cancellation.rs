//! A cancellation enters the journal once.

use super::*;

async fn cancel(shop: &Shop) -> Answer {
    post(shop, &format!("{FLOW}/cancel"), json!({})).await
}

#[tokio::test(flavor = "multi_thread")]
async fn cancellation_ends_the_open_waits_and_later_operations_work() {
    let shop = start(1).await;
    begin(&shop).await.park(json!([wait("a", json!([{"signal": "go"}])), wait("b", json!([{"after": "1d"}]))])).await;
    cancel(&shop).await.is(202);
    cancel(&shop).await.is(200);
    let mut run = take(&shop, "flow").await;
    assert_eq!(each(&run.run["journal"], "status"), json!(["cancelled", "cancelled"]));
    assert_eq!((&run.run["cancel_requested"], &run.run["cancel_pending"]), (&json!(true), &json!(false)));
    assert_eq!(run.park(json!([step("undo", json!(1)), wait("c", json!([{"signal": "go"}]))])).await, "waiting");
    signal(&shop, "go", json!(1)).await;
    take(&shop, "flow").await.commit(json!([]), json!("cancelled")).await;
    assert_eq!(cancel(&shop).await.is(200).text("status"), "cancelled");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn running_step_is_recorded_and_the_next_operation_meets_the_cancellation() {
    let shop = start(1).await;
    for next in [wait("next", json!([{"after": "0s"}])), json!({"op": "step", "name": "next", "cancelled": true})] {
        let mut run = begin(&shop).await;
        cancel(&shop).await.is(202);
        assert_eq!(run.record(json!([step("running", json!(1))])).await["cancel_pending"], true);
        assert_eq!(run.record(json!([next])).await["cancel_pending"], false);
        assert_eq!(
            each(&read(&shop, &format!("{FLOW}/journal")).await["data"], "status"),
            json!(["done", "cancelled"])
        );
        assert_eq!(run.commit(json!([]), json!({"succeed": 1})).await["status"], "succeeded");
        cancel(&shop).await.is(409);
        shop.send("DELETE", FLOW).await_answer().await.is(200);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workflow_that_is_parked_for_children_meets_the_cancellation_in_them() {
    let shop = start(1).await;
    let mut run = begin(&shop).await;
    cancel(&shop).await.is(202);
    assert_eq!(run.park(json!([task_child("a")])).await, "queued");
    shop.wait_until("/v1/tasks", "the child is cancelled", |page| page["data"][0]["status"] == "cancelled").await;
    let run = take(&shop, "flow").await;
    assert_eq!((&run.entry("a")["status"], run.entry("a").get("error")), (&json!("cancelled"), None));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deadline_cancels_and_force_needs_no_worker() {
    let (shop, hand) = start_with_clock().await;
    put(&shop, FLOW, json!({"deadline": "1h"})).await.is(201);
    take(&shop, "flow").await.park(json!([wait("a", json!([{"after": "2h"}]))])).await;
    hand.advance(3 * HOUR);
    let mut run = take(&shop, "flow").await;
    assert_eq!(run.entry("a")["status"], "cancelled", "the deadline came first");
    let forced = post(&shop, &format!("{FLOW}/cancel"), json!({"force": true})).await.is(200);
    assert_eq!(forced.text("status"), "cancelled");
    assert!(run.refusal(json!([])).await.starts_with("lease-lost"));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cancellation_that_the_worker_has_not_seen_outlasts_a_restart() {
    let shop = start(1).await;
    let waits = json!([wait("a", json!([{"signal": "go"}]))]);
    let mut run = begin(&shop).await;
    run.record(waits.clone()).await;
    cancel(&shop).await.is(202);
    run.commit(json!([]), json!({"restart": 2})).await;
    assert_eq!(take(&shop, "flow").await.record(waits).await["news"][0]["status"], "cancelled");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workflow_that_goes_on_after_a_cancellation_meets_a_later_one() {
    let shop = start(1).await;
    let mut run = begin(&shop).await;
    for name in ["a", "b"] {
        run.park(json!([wait(name, json!([{"signal": "go"}]))])).await;
        cancel(&shop).await.is(202);
        run = take(&shop, "flow").await;
        assert_eq!(run.entry(name)["status"], "cancelled");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn running_child_task_outlasts_the_cancellation_but_not_the_workflow() {
    let shop = start(1).await;
    begin(&shop).await.park(json!([task_child("a"), task_child("b")])).await;
    let running = lease(&shop, 0, "mail", json!({"wait": "20s", "lease": "1h"})).await.pop().expect("a task");
    let path = format!("/v1/tasks/{}", running["id"].as_str().expect("an id"));
    cancel(&shop).await.is(202);
    shop.wait_until("/v1/tasks?status=cancelled", "the waiting child is cancelled", |page| page["data"][0].is_object())
        .await;
    assert_eq!(read(&shop, &path).await["status"], "running");
    take(&shop, "flow").await.commit(json!([]), json!("cancelled")).await;
    until_status(&shop, &path, "cancelled").await;
    shop.stop().await;
}
