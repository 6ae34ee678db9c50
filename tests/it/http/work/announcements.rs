//! A worker that waits gets its lease in the log entry that creates the task or the workflow.
//!
//! The tests that count entries have one thread, so that the order of the node's tokio tasks is always the same.

use super::*;

const ROUNDS: u64 = 20;

fn entries(shop: &Shop) -> u64 {
    shop.cluster.shards().iter().filter_map(|shard| shard.applied_index).sum()
}

/// Runs `then` when a worker has asked for the tasks of a queue.
async fn with_waiting_worker(shop: &Shop, queue: &str, then: impl Future<Output = ()>) -> Vec<Value> {
    let client = async {
        let path = format!("/v1/queues/{queue}");
        while !shop.get(&path).await_answer().await.text.contains("patient") {
            tokio::task::yield_now().await;
        }
        then.await;
    };
    let worker = lease(shop, 0, queue, json!({"worker": "patient", "wait": "20s"}));
    let both = Box::pin(futures::future::join(worker, client));
    tokio::time::timeout(std::time::Duration::from_secs(60), both).await.expect("the queue shows its worker").0
}

#[tokio::test]
async fn creation_and_lease_of_a_task_share_a_log_entry() {
    let shop = start(1).await;
    let before = entries(&shop);
    for number in 0..ROUNDS {
        let queue = format!("mail-{number}");
        let create = async { _ = enqueue(&shop, json!({"queue": queue, "payload": number})).await };
        assert_eq!(payloads(&with_waiting_worker(&shop, &queue, create).await), [number]);
    }
    // A shard may add entries for its upkeep.
    assert!(entries(&shop) - before < 2 * ROUNDS, "{} entries", entries(&shop) - before);
    shop.stop().await;
}

#[tokio::test]
async fn start_and_lease_of_a_workflow_share_a_log_entry() {
    let shop = start(1).await;
    let before = entries(&shop);
    for number in 0..ROUNDS {
        let request = json!({"kind": format!("flow-{number}"), "wait": "20s"});
        let worker = shop.send("POST", "/v1/runs/lease").json(&request).await_answer();
        let client = async {
            let path = format!("/v1/workflows/flow-{number}/a");
            shop.get(&path).await_answer().await.is(404);
            shop.send("PUT", &path).json(&json!({"input": number})).await_answer().await.is(201);
        };
        let (leased, ()) = tokio::join!(worker, client);
        assert_eq!(leased.is(200).body["runs"][0]["input"], number);
    }
    assert!(entries(&shop) - before < 2 * ROUNDS, "{} entries", entries(&shop) - before);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_task_keeps_to_the_limit_and_the_order_of_its_queue() {
    let shop = start(1).await;
    assert!(
        shop.send("PUT", "/v1/queues/mail").json(&json!({"concurrency": 1})).await_answer().await.status.is_success()
    );
    enqueue(&shop, json!({"queue": "mail", "payload": "running"})).await;
    let running = lease(&shop, 0, "mail", json!({"wait": "20s"})).await;
    let create = async {
        enqueue(&shop, json!({"queue": "mail", "payload": "low", "priority": 1})).await;
        enqueue(&shop, json!({"queue": "mail", "payload": "high", "priority": 9})).await;
        enqueue(&shop, json!({"queue": "mail", "payload": "last", "priority": 9})).await;
        report(&shop, 0, &running[0], "complete", json!({})).await.is(200);
    };
    assert_eq!(payloads(&with_waiting_worker(&shop, "mail", create).await), ["high"]);
    shop.stop().await;
}
