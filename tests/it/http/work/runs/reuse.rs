//! Some workflow gets the signal of a start with `reuse`.

use super::*;

async fn offer(shop: &Shop, input: u64, item: &str) -> Answer {
    put(shop, FLOW, json!({"input": input, "signal": {"name": "item", "data": item}, "reuse": true})).await
}

/// Takes the next signal, which must be there.
async fn next_item(run: &mut Leased<'_>) -> Value {
    let name = format!("item {}", run.number);
    run.record(json!([wait(&name, json!([{"signal": "item"}]))])).await["news"][0]["value"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn ended_workflow_is_replaced_with_its_history() {
    let shop = start(1).await;
    let mut first = begin(&shop).await;
    first.commit(json!([step("a", json!(1))]), json!({"succeed": 1})).await;
    assert_eq!(offer(&shop, 2, "x").await.is(201).text("status"), "queued");
    assert_eq!(events(&shop, "w:flow:1").await, 4);
    let mut run = take(&shop, "flow").await;
    assert_eq!((&run.run["input"], &run.run["journal"]), (&json!(2), &json!([])));
    assert_ne!(run.run["instance"], first.run["instance"]);
    assert_eq!(next_item(&mut run).await, "x");
    assert_eq!(run.commit(json!([]), json!({"succeed": 2})).await["status"], "succeeded");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn held_signals_that_the_worker_has_not_got_go_to_a_new_workflow_in_order() {
    let shop = start(1).await;
    let mut first = begin(&shop).await;
    first.record(json!([wait("open", json!([{"signal": "item"}]))])).await;
    offer(&shop, 2, "taken").await.is(200);
    signal(&shop, "item", json!("ordinary")).await;
    offer(&shop, 3, "unread").await.is(200);
    let end = first.body(json!([]), json!({"succeed": 1}));
    for _ in 0..2 {
        assert_eq!(send_commit(&shop, &end).await["status"], "queued");
    }
    assert_eq!(read(&shop, FLOW).await["unread_signals"], 2);
    for item in ["taken", "unread"] {
        let mut run = take(&shop, "flow").await;
        assert_eq!((&next_item(&mut run).await, &run.run["input"]), (&json!(item), &json!(3)));
        run.commit(json!([]), json!({"succeed": item})).await;
    }
    assert_eq!(read(&shop, FLOW).await["result"], "unread");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workflow_that_began_for_a_signal_and_never_reads_it_does_not_repeat() {
    let shop = start(1).await;
    let mut first = begin(&shop).await;
    offer(&shop, 2, "x").await.is(200);
    first.commit(json!([]), json!({"fail": "no"})).await;
    take(&shop, "flow").await.commit(json!([]), json!({"fail": "no"})).await;
    let ended = read(&shop, FLOW).await;
    assert_eq!((&ended["status"], &ended["unread_signals"]), (&json!("failed"), &json!(1)));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn history_of_a_workflow_with_a_backlog_does_not_grow() {
    let shop = start(1).await;
    offer(&shop, 1, "0").await.is(201);
    let mut sizes = Vec::new();
    for (number, end) in ["restart", "succeed"].repeat(3).into_iter().enumerate() {
        let mut run = take(&shop, "flow").await;
        assert_eq!(next_item(&mut run).await, number.to_string());
        // The worker never learns that this wait has taken the signal.
        run.record(json!([wait("unseen", json!([{"signal": "item"}]))])).await;
        offer(&shop, 1, &(number + 1).to_string()).await.is(200);
        run.commit(json!([]), json!({end: 1})).await;
        sizes.push(events(&shop, "w:flow:1").await);
    }
    assert_eq!(sizes, [2, 6].repeat(3));
    shop.stop().await;
}
