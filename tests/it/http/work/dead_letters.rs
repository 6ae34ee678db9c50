//! The dead letters of tasks.

use super::*;
use std::time::Duration;

const LETTERS: &str = "/admin/v1/dead-letters";

async fn retry(shop: &Shop, letter: &Value) {
    let path = format!("{LETTERS}/{}/retry", letter["id"].as_str().expect("an id"));
    shop.send("POST", &path).await_answer().await.is(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_keeps_to_the_unique_key_also_after_the_task_is_deleted() {
    for days in [0, 2] {
        let (shop, hand) = start_with_clock().await;
        let task = json!({"queue": "mail", "payload": 1, "unique_key": "invoice-7"});
        let failed = fail(&shop, &task).await;
        hand.advance(Duration::from_secs(days * 24 * 3600));
        let other = enqueue(&shop, task.clone()).await;
        let letters = shop.get(LETTERS).await_answer().await.is(200).body;
        assert_eq!(letters["data"][0]["tag"], failed);
        retry(&shop, &letters["data"][0]).await;
        let names_other = |page: &Value| page["data"][0]["error"].as_str().is_some_and(|error| error.contains(&other));
        let letters = shop.wait_until(LETTERS, "the letter returns with the reason", names_other).await;
        let leased = lease(&shop, 0, "mail", json!({"max": 10})).await;
        assert_eq!(leased.iter().map(|task| &task["id"]).collect::<Vec<_>>(), [&json!(other)]);
        report(&shop, 0, &leased[0], "complete", json!({})).await.is(200);
        retry(&shop, &letters["data"][0]).await;
        let retried = lease(&shop, 0, "mail", json!({"wait": "20s"})).await;
        let again = shop.send("POST", "/v1/tasks").json(&task).await_answer().await.is(200);
        assert_eq!(again.body["id"], retried[0]["id"], "the retried task has the key");
        shop.stop().await;
    }
}

/// Leaves as many dead letters as its command says.
struct Filler;

impl Entity for Filler {
    const TYPE: &'static str = "filler";
    type State = ();
    type Command = usize;
    type Event = ();
    type Reply = ();
    type Rejection = String;

    fn decide((): &(), count: usize, _: &Context<'_>) -> Decision<Self> {
        let task = quorate::entity::Task::new("filler", "", Vec::<u8>::new());
        let letter = Effect::dead_letter(task, 1, "no");
        Decision::reply(()).with_all(vec![letter; count])
    }

    fn evolve((): &mut (), (): &()) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn shard_keeps_every_letter_also_those_of_expired_tasks() {
    let (clock, hand) = Clock::movable();
    let shop = start_on(Cluster::in_memory(1).clock(clock).entity::<Filler>(), 1).await;
    let expire = async || {
        let id = enqueue(&shop, json!({"queue": "mail", "payload": 0, "deadline": "10m"})).await;
        hand.advance(Duration::from_secs(3600));
        let woken = shop.cluster.entity::<quorate_work::tasks::Task>(id).changed(1, Duration::from_secs(20)).await;
        assert_eq!(woken.expect("a healthy cluster answers").version, 2);
    };
    let failed = fail(&shop, &json!({"queue": "mail", "payload": "real"})).await;
    expire().await;
    // The entity with the name of the queue is in its shard, which then has more letters than 0.1.5 kept.
    for count in [5000_usize, 5000] {
        shop.cluster.entity::<Filler>("mail").ask(count).await.expect("a healthy cluster answers");
    }
    expire().await;
    let letters = shop.get(LETTERS).await_answer().await.is(200).body;
    assert_eq!(letters["data"][0]["tag"], failed);
    assert_eq!(letters["data"][1]["error"], "its deadline passed before its first attempt");
    let mut count = 0;
    let mut after = None;
    loop {
        let page = shop.cluster.dead_letters(after, 100).await.expect("a page");
        count += page.data.len();
        after = page.data.last().map(|letter| letter.id);
        if !page.has_more {
            break;
        }
    }
    assert_eq!(count, 10_003);
    retry(&shop, &letters["data"][0]).await;
    assert_eq!(payloads(&lease(&shop, 0, "mail", json!({"wait": "20s"})).await), [&json!("real")]);
    shop.stop().await;
}
