//! Turns, replies, timers and the deletion of actors.

use super::*;

/// The turn that takes all messages of a lease.
fn turn(run: &Leased<'_>, state: Value) -> Value {
    json!({"op": "turn", "through": items(&run.run["messages"]).last().expect("a message")["number"], "state": state})
}

async fn reply(shop: &Shop, number: u64) -> Answer {
    shop.get(&format!("{CART}/replies/{number}")).await_answer().await
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_take_effect_in_order_and_once() {
    let (shop, hand) = start_with_clock().await;
    shop.get(CART).await_answer().await.is(404);
    for sku in ["mug", "cup", "pot"] {
        call(&shop, json!([sku])).await;
    }
    let mut lost = take(&shop, "cart").await;
    hand.advance(HOUR);
    let run = take(&shop, "cart").await;
    assert_eq!(run.run["messages"], lost.run["messages"]);
    assert_eq!(each(&run.run["messages"], "args"), json!([["mug"], ["cup"], ["pot"]]));
    assert!(lost.refusal(json!([{"op": "turn", "through": 1, "state": "lost"}])).await.starts_with("lease-lost"));
    let replies = json!([{"number": 1, "result": 1}, {"number": 2, "error": {"message": "no cups"}}]);
    let commit = run.body(json!([{"op": "turn", "through": 2, "state": ["mug"], "replies": replies}]), json!("park"));
    for _repeat in 0..2 {
        assert_eq!(send_commit(&shop, &commit).await["status"], "queued");
    }
    let actor = read(&shop, CART).await;
    assert_eq!((&actor["state"], &actor["waiting"]), (&json!(["mug"]), &json!(1)));
    assert_eq!(reply(&shop, 1).await.is(200).body["result"], 1);
    let rejected = reply(&shop, 2).await.is(422);
    assert_eq!((rejected.text("code"), &rejected.body["error"]["message"]), ("actor-rejected", &json!("no cups")));
    reply(&shop, 3).await.is(202);
    reply(&shop, 4).await.is(404);

    let mut run = take(&shop, "cart").await;
    assert_eq!((&run.run["state"], each(&run.run["messages"], "number")), (&json!(["mug"]), json!([3])));
    assert!(run.refusal(json!([{"op": "turn", "through": 2}])).await.starts_with("conflict"));
    assert_eq!(run.park(json!([turn(&run, json!(null))])).await, "waiting");
    assert_eq!(read(&shop, CART).await["state"], json!(null));
    hand.advance(HOUR);
    assert_eq!(reply(&shop, 1).await.is(410).text("code"), "reply-forgotten");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn call_waits_for_its_reply_and_a_repeat_gets_the_same() {
    let shop = start(1).await;
    let path = format!("{CART}/calls/add");
    let ask = || shop.send("POST", &path).key("once").header("prefer", "wait=20").json(&json!({})).await_answer();
    let work = async {
        let turn = json!({"op": "turn", "through": 1, "state": 1, "replies": [{"number": 1, "result": "added"}]});
        take(&shop, "cart").await.park(json!([turn])).await
    };
    let (first, _) = tokio::join!(ask(), work);
    assert_eq!(first.is(200).text("result"), "added");
    assert_eq!(ask().await.is(200).text("result"), "added");
    assert_eq!(read(&shop, CART).await["waiting"], 0);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sends_keep_their_order_and_the_end_of_a_child_is_a_message() {
    let shop = start(1).await;
    call(&shop, json!([])).await;
    let mut run = take(&shop, "cart").await;
    let send =
        |n: u64| json!({"op": "send", "to": {"actor": {"kind": "log", "key": "1"}, "method": "add", "args": [n]}});
    let child = json!({"op": "child", "task": {"queue": "mail", "payload": 1}, "notify": "sent"});
    run.park(json!([turn(&run, json!(1)), send(1), send(2), send(3), child])).await;
    shop.wait_until("/v1/actors/log/1", "all have arrived", |log| log["waiting"] == 3).await;
    assert_eq!(each(&take(&shop, "log").await.run["messages"], "args"), json!([[1], [2], [3]]));
    let task = lease(&shop, 0, "mail", json!({"wait": "20s"})).await.remove(0);
    report(&shop, 0, &task, "complete", json!({"result": "ok"})).await.is(200);
    let message = take(&shop, "cart").await.run["messages"][0].clone();
    assert_eq!(message["method"], "sent");
    assert_eq!(message["args"], json!([{"id": task["id"], "status": "succeeded", "value": "ok"}]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn timer_is_replaced_by_its_name_and_ends_with_the_actor() {
    let (shop, hand) = start_with_clock().await;
    call(&shop, json!([])).await;
    let timer = |name: &str, after: &str| json!({"op": "timer", "name": name, "after": after, "method": name});
    let removal = json!({"op": "timer", "name": "removed", "at": null});
    let timers = [timer("remind", "9d"), timer("removed", "1s"), timer("remind", "1h"), timer("late", "5h"), removal];
    let mut run = take(&shop, "cart").await;
    run.record(json!([turn(&run, json!(1))])).await;
    run.park(json!(timers)).await;
    assert_eq!(each(&read(&shop, CART).await["timers"], "name"), json!(["remind", "late"]));
    hand.advance(HOUR);
    let mut run = take(&shop, "cart").await;
    assert_eq!(each(&run.run["messages"], "method"), json!(["remind"]));
    run.park(json!([{"op": "turn", "through": 2, "expires": "1h"}])).await;
    assert_eq!(read(&shop, CART).await["state"], 1);
    hand.advance(10 * HOUR);
    shop.wait_until("/v1/actors/cart", "it expires", |page| items(&page["data"]).is_empty()).await;
    assert!(lease_runs(&shop, json!({"kind": "cart"})).await.is_empty());
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_message_of_a_removed_or_replaced_timer_is_dropped() {
    let (shop, hand) = start_with_clock().await;
    let timer = |name: &str, after: &str| json!({"op": "timer", "name": name, "after": after, "method": name});
    call(&shop, json!([])).await;
    let mut run = take(&shop, "cart").await;
    run.park(json!([turn(&run, json!(1)), timer("removed", "1h"), timer("replaced", "2h"), timer("kept", "3h")])).await;
    call(&shop, json!([])).await;
    hand.advance(3 * HOUR);
    shop.wait_until(CART, "the timers fire", |actor| actor["waiting"] == 4).await;

    let mut run = take(&shop, "cart").await;
    assert_eq!(each(&run.run["messages"], "method"), json!(["add"]));
    run.park(json!([turn(&run, json!(2)), {"op": "timer", "name": "removed"}, timer("replaced", "1h")])).await;
    let mut run = take(&shop, "cart").await;
    assert_eq!((each(&run.run["messages"], "method"), &run.run["state"]), (json!(["kept"]), &json!(2)));
    run.park(json!([turn(&run, json!(3))])).await;
    hand.advance(HOUR);
    assert_eq!(each(&take(&shop, "cart").await.run["messages"], "method"), json!(["replaced"]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn timer_that_fires_during_the_deleting_turn_does_not_bring_the_actor_back() {
    let shop = start(1).await;
    call(&shop, json!([])).await;
    let mut run = take(&shop, "cart").await;
    run.record(json!([turn(&run, json!(1)), {"op": "timer", "name": "t", "after": "0s", "method": "t"}])).await;
    assert_eq!(run.commit(json!([]), json!("delete")).await["status"], "queued");
    assert!(lease_runs(&shop, json!({"kind": "cart", "wait": "200ms"})).await.is_empty());
    shop.wait_until("/v1/actors/cart", "it is deleted", |page| items(&page["data"]).is_empty()).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_actor_keeps_its_inbox_and_can_skip_a_message() {
    let shop = start(1).await;
    call(&shop, json!(["poison"])).await;
    let retry = json!({"retry": {"error": "bug", "attempts_max": 1}});
    assert_eq!(take(&shop, "cart").await.commit(json!([]), retry).await["status"], "blocked");
    call(&shop, json!(["mug"])).await;
    let blocked = read(&shop, "/v1/actors?status=blocked").await["data"][0].clone();
    assert_eq!((&blocked["waiting"], &blocked["last_error"]), (&json!(2), &json!("bug")));
    post(&shop, &format!("{CART}/resume"), json!({"skip": true})).await.is(200);
    reply(&shop, 1).await.is(422);
    assert_eq!(each(&take(&shop, "cart").await.run["messages"], "args"), json!([["mug"]]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_actor_leaves_no_state_and_no_number_comes_twice() {
    let (shop, hand) = start_with_clock().await;
    call(&shop, json!([])).await;
    let mut run = take(&shop, "cart").await;
    call(&shop, json!([])).await;
    assert_eq!(run.commit(json!([turn(&run, json!("old"))]), json!("delete")).await["status"], "queued");
    let mut run = take(&shop, "cart").await;
    assert_eq!((&run.run["state"], &run.run["code_version"]), (&json!(null), &json!(null)));
    run.commit(json!([{"op": "turn", "through": 2, "replies": [{"number": 2, "result": 2}]}]), json!("delete")).await;
    shop.get(CART).await_answer().await.is(404);
    assert_eq!(reply(&shop, 2).await.is(200).body["result"], 2);

    hand.advance(24 * HOUR);
    quorate_work::settle_runs(&shop.cluster, Duration::from_secs(20)).await.expect("all that is due is woken");
    assert_eq!(call(&shop, json!([])).await, 3);
    let mut run = take(&shop, "cart").await;
    shop.send("DELETE", CART).await_answer().await.is(200);
    assert!(run.refusal(json!([turn(&run, json!(1))])).await.starts_with("lease-lost"));
    reply(&shop, 3).await.is(410);
    assert_eq!(events(&shop, "a:cart:alice").await, 1);
    shop.send("DELETE", CART).await_answer().await.is(404);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_replaces_a_long_history() {
    let shop = start(1).await;
    for _turn in 0..9 {
        call(&shop, json!([])).await;
        let mut run = take(&shop, "cart").await;
        run.park(json!([turn(&run, text_of(120_000))])).await;
    }
    assert_eq!(events(&shop, "a:cart:alice").await, 1);
    call(&shop, json!(["after"])).await;
    let run = take(&shop, "cart").await;
    assert_eq!((&run.run["state"], each(&run.run["messages"], "number")), (&text_of(120_000), json!([10])));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejection_has_the_error_exactly_as_the_actor_sent_it() {
    let shop = start(1).await;
    let deep = format!("{}{}", "[".repeat(128), "]".repeat(128));
    for error in [r#"{"message":"no caf\ud83d"}"#, "[1e999]", "[123456789012345678901234567890]", &deep] {
        let number = call(&shop, json!([])).await;
        let turn = json!({"op": "turn", "through": number, "replies": [{"number": number, "error": "ERROR"}]});
        let commit = json!({"commits": [take(&shop, "cart").await.body(json!([turn]), json!("park"))]});
        let commit = commit.to_string().replace(r#""ERROR""#, error);
        shop.send("POST", "/v1/runs/commit").text(&commit).await_answer().await.is(200);
        let rejected = reply(&shop, number).await.is(422);
        let others = rejected.text.replace(&format!(r#""error":{error}"#), r#""error":"ERROR""#);
        let others: Value = serde_json::from_str(&others).expect("JSON");
        assert_eq!((&others["error"], &others["code"]), (&json!("ERROR"), &json!("actor-rejected")));
        assert!(others["message"] == number && others["trace_id"].is_string(), "{others}");
    }
    shop.stop().await;
}
