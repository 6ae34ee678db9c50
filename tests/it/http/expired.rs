//! Documents and reservations after their time, while their timers have not taken effect.

use super::Shop;
use quorate::{Cluster, cluster::Clock};
use serde_json::{Value, json};
use std::time::Duration;

const TWO_HOURS: Duration = Duration::from_secs(2 * 3600);

async fn page(shop: &Shop, path: &str) -> (Vec<String>, Value) {
    let page = shop.get(path).await_answer().await.is(200).body;
    let ids = page["data"].as_array().expect("a list").iter().filter_map(|entry| entry["id"].as_str());
    (ids.map(str::to_owned).collect(), page["has_more"].clone())
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_documents_are_absent_from_reads_and_pages() {
    let (clock, hand) = Clock::movable();
    let shop = Shop::start_with_work(Cluster::in_memory(3).clock(clock), 3).await;
    for id in ["a", "b", "c", "d", "e", "f"] {
        let ttl = if id == "b" || id == "e" { "24h" } else { "1h" };
        shop.send("PUT", &format!("/v1/documents/users/{id}?ttl={ttl}")).text("{}").await_answer().await.is(201);
        // A stopped entity does not get the command of its timer.
        shop.cluster.stop_entity("document", &format!("users:{id}"), None).await.expect("it stops");
    }
    hand.advance(TWO_HOURS);
    shop.get("/v1/documents/users/a").header("if-none-match", "*").await_answer().await.is(404);
    assert_eq!(page(&shop, "/v1/documents/users?limit=1").await, (vec!["b".into()], json!(true)));
    assert_eq!(page(&shop, "/v1/documents/users?limit=2").await, (vec!["b".into(), "e".into()], json!(false)));
    assert_eq!(page(&shop, "/v1/documents/users?starting_after=e").await, (vec![], json!(false)));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_document_is_absent_from_conditions() {
    let (clock, hand) = Clock::movable();
    let builder = Cluster::in_memory(1).clock(clock).configure(|config| {
        (config.shard.refusals_max, config.shard.refusals_for) = (1, Duration::from_millis(1));
    });
    let shop = Shop::start_with_work(builder, 1).await;
    let path = "/v1/documents/locks/a";
    let created = shop.send("PUT", &format!("{path}?ttl=1h")).text("1").await_answer().await.is(201);
    // The timer's command is refused until it is a dead letter, so it never takes effect.
    shop.cluster.stop_entity("document", "locks:a", None).await.expect("it stops");
    hand.advance(TWO_HOURS);
    let began = std::time::Instant::now();
    while shop.cluster.dead_letters(None, 1).await.expect("a list").data.is_empty() {
        assert!(began.elapsed() < super::PATIENCE, "the timer's command is given up");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    shop.cluster.resume_entity("document", "locks:a", None).await.expect("it resumes");

    let put = |name: &str, tags: &str| shop.send("PUT", path).header(name, tags).text("2").await_answer();
    for tags in [created.header("etag"), "*"] {
        assert_eq!(put("if-match", tags).await.is(412).body["version"], 0, "{tags}");
    }
    let again = put("if-none-match", "*").await.is(201);
    assert_ne!(again.header("etag"), created.header("etag"));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reservation_is_not_shown_as_held_after_its_deadline() {
    let (clock, hand) = Clock::movable();
    let shop = Shop::start_with_work(Cluster::in_memory(1).clock(clock), 1).await;
    shop.stock("mug", 1).await;
    let wanted = json!({"items": [{"sku": "mug", "quantity": 1}], "ttl": "1h"});
    let held = shop.send("POST", "/v1/reservations").json(&wanted).await_answer().await.is(201);
    shop.cluster.stop_entity("reservation", held.text("id"), None).await.expect("it stops");
    hand.advance(TWO_HOURS);
    let read = shop.get(held.header("location")).header("if-none-match", held.header("etag"));
    assert_eq!(read.await_answer().await.is(200).text("status"), "expired");
    assert_eq!(page(&shop, "/v1/reservations?status=held").await, (vec![], json!(false)));
    assert_eq!(shop.get("/v1/reservations").await_answer().await.body["data"][0]["status"], "expired");
    shop.stop().await;
}
