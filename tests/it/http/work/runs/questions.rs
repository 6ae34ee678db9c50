//! A caller asks a workflow, and gets its reply.

use super::*;

async fn ask(shop: &Shop, data: Value) -> u64 {
    post(shop, &format!("{FLOW}/calls/approve"), data).await.is(202).body["message"].as_u64().expect("a number")
}

async fn reply_to(shop: &Shop, number: u64) -> Answer {
    shop.get(&format!("{FLOW}/replies/{number}")).await_answer().await
}

fn reply(name: &str, number: u64, member: &str, value: Value) -> Value {
    json!({"op": "reply", "name": name, "question": number, member: value})
}

#[tokio::test(flavor = "multi_thread")]
async fn replies_outlast_a_restart_and_a_question_without_one_is_409() {
    let shop = start(1).await;
    let mut run = begin(&shop).await;
    for number in 1..=4 {
        assert_eq!(ask(&shop, json!({"by": number})).await, number);
    }
    let waits = ["a", "b", "c"].map(|name| wait(name, json!([{"signal": "approve"}])));
    let news = run.record(json!(waits)).await["news"].clone();
    assert_eq!(news[0]["value"], json!({"$quorate": "question", "number": 1, "data": {"by": 1}}));
    let twice = reply("again", 1, "value", json!("late"));
    let replies = json!([reply("yes", 1, "value", json!(true)), reply("no", 2, "error", json!("too dear")), twice]);
    run.commit(replies, json!({"restart": 2})).await;
    assert_eq!(reply_to(&shop, 1).await.is(200).body["result"], true);
    assert_eq!(reply_to(&shop, 2).await.is(422).body["error"], "too dear");
    reply_to(&shop, 3).await.is(409);
    reply_to(&shop, 4).await.is(202);
    reply_to(&shop, 5).await.is(404);
    take(&shop, "flow").await.commit(json!([]), json!({"succeed": 1})).await;
    reply_to(&shop, 4).await.is(409);
    post(&shop, &format!("{FLOW}/calls/approve"), json!(1)).await.is(409);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workflow_keeps_only_its_latest_replies() {
    let shop = start(1).await;
    let mut run = begin(&shop).await;
    let (first, second) = (ask(&shop, json!(1)).await, ask(&shop, json!(2)).await);
    let too_large = json!([reply("a", first, "value", text_of((32 << 10) + 1))]);
    assert!(run.refusal(too_large).await.starts_with("payload-too-large"));
    run.record(json!([reply("a", first, "value", json!(1)), reply("b", second, "value", text_of(32 << 10))])).await;
    reply_to(&shop, first).await.is(410);
    reply_to(&shop, second).await.is(200);
    shop.stop().await;
}
