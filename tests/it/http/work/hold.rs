//! Tasks in a held cluster.

use super::*;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn lease_outlasts_a_hold_and_no_task_is_leased_during_it() {
    let (shop, hand) = start_with_clock().await;
    let id = enqueue(&shop, json!({"queue": "mail", "payload": 1, "retry": {"attempts_max": 1}})).await;
    let leased = lease(&shop, 0, "mail", json!({"wait": "20s", "lease": "10m"})).await;
    enqueue(&shop, json!({"queue": "mail", "payload": 2})).await;
    shop.cluster.hold(Duration::ZERO).await.expect("it is held");
    let refused = shop.send("POST", "/v1/queues/mail/lease").json(&json!({"wait": "20s"})).await_answer().await;
    assert_eq!(refused.is(503).text("code"), "held");
    assert_eq!(report(&shop, 0, &leased[0], "complete", json!({})).await.is(503).text("code"), "held");

    hand.advance(Duration::from_secs(3600));
    let path = format!("/v1/tasks/{id}");
    let during = shop.get(&path).await_answer().await.is(200);
    assert_eq!(during.text("status"), "running");
    shop.cluster.end_hold().await.expect("the hold ends");
    let is_renewed = |task: &Value| task["status"] == "running" && task != &during.body;
    shop.wait_until(&path, "the lease begins again", is_renewed).await;
    assert_eq!(report(&shop, 0, &leased[0], "complete", json!({})).await.is(200).text("status"), "succeeded");
    assert_eq!(payloads(&lease(&shop, 0, "mail", json!({"wait": "20s"})).await), [&json!(2)]);
    shop.stop().await;
}
