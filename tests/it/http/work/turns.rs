//! The keys of a queue take turns.

use super::*;

/// Enqueues tasks whose payload is their key. `-` stands for none.
async fn enqueue_for(shop: &Shop, key: &str, priority: u8, count: usize) {
    let task =
        json!({"queue": "mail", "payload": key, "key": Some(key).filter(|key| *key != "-"), "priority": priority});
    enqueue_many(shop, task, count).await;
}

fn keys(tasks: &[Value]) -> String {
    payloads(tasks).into_iter().map(|key| key.as_str().expect("a key")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_take_turns_within_a_priority() {
    let shop = start(1).await;
    for (key, priority, count) in [("a", 0, 300), ("-", 0, 2), ("b", 0, 2), ("ü", 0, 1), ("z", 5, 2), ("-", 9, 1)] {
        enqueue_for(&shop, key, priority, count).await;
    }
    let mut leased = lease(&shop, 0, "mail", json!({"max": 5})).await;
    for _ in 0..7 {
        leased.extend(lease(&shop, 0, "mail", json!({})).await);
    }
    assert_eq!(keys(&leased), "-zzabü-ab-aa");
    report(&shop, 0, &leased[4], "release", json!({})).await.is(200);
    let again = lease(&shop, 0, "mail", json!({"max": 1000})).await;
    assert_eq!((again.len(), keys(&again).matches('b').count()), (297, 1), "all others, and the released one");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_key_keeps_to_its_concurrency_also_at_the_next_owner() {
    let network = Network::new();
    let mut shop = start_on(Cluster::in_memory_over(network.clone(), 3), 3).await;
    shop.send("PUT", "/v1/queues/mail").json(&json!({"concurrency_per_key": 2})).await_answer().await.is(200);
    for key in ["a", "b", "-"] {
        enqueue_for(&shop, key, 0, 4).await;
    }
    let ask = json!({"max": 2, "lease": "1h"});
    let asked = futures::future::join_all((0..6).map(|node| lease(&shop, node % 3, "mail", ask.clone()))).await;
    let mut leased = asked.concat();
    leased.sort_by_key(|task| task["payload"].to_string());
    assert_eq!(keys(&leased), "----aabb");
    isolate_owner(&mut shop, &network).await;
    shop.wait_until("/v1/queues/mail", "a new owner answers", |_| true).await;
    assert!(lease(&shop, 0, "mail", ask).await.is_empty());
    let waiting = lease(&shop, 0, "mail", json!({"max": 9, "wait": "20s"}));
    let (next, done) = tokio::join!(waiting, report(&shop, 0, &leased[7], "complete", json!({})));
    assert_eq!((keys(&next).as_str(), done.is(200).text("key")), ("b", "b"));
    network.heal_all();
    shop.stop().await;
}
