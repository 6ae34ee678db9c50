//! A worker that disconnects before it has its answer holds no lease.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn task_goes_back_uncounted_if_its_answer_is_ready_and_never_sent() {
    let shop = start(1).await;
    let request = shop.send("POST", "/v1/queues/mail/lease").json(&json!({"wait": "20s", "lease": "1h"}));
    let mut waiting = Box::pin(request.await_answer());
    assert!(futures::poll!(&mut waiting).is_pending());
    let path = format!("/v1/tasks/{}", enqueue(&shop, json!({"queue": "mail", "payload": 1})).await);
    shop.wait_until(&path, "it is leased", |task| task["status"] == "running").await;
    drop(waiting);
    shop.wait_until(&path, "it is back", |task| task["status"] == "queued" && task["attempts"] == 0).await;
    shop.stop().await;
}
