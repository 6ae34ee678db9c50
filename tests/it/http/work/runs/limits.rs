//! Each limit of workflows and actors has its own error.

use super::*;

const VALUE_MAX: usize = 64 << 10;

fn many(count: usize, op: impl Fn(usize) -> Value) -> Value {
    (0..count).map(op).collect()
}

/// Lets a workflow send `count` times.
async fn tell(shop: &Shop, count: usize, to: impl Fn(usize) -> Value) {
    put(shop, "/v1/workflows/sender/1", json!({})).await.is(201);
    take(shop, "sender").await.record(many(count, |n| json!({"op": "send", "to": to(n)}))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn names_and_values_of_clients_are_limited() {
    let shop = start(1).await;
    let (long_key, long_name) = (format!("/v1/workflows/flow/{}", "k".repeat(181)), "n".repeat(129));
    let large = text_of(VALUE_MAX + 1);
    for (method, path, body, status, field) in [
        ("PUT", long_key, json!({}), 422, "key"),
        ("PUT", "/v1/workflows/a:b/1".into(), json!({}), 422, "kind"),
        ("PUT", FLOW.into(), json!({"input": large}), 413, "input"),
        ("PUT", FLOW.into(), json!({"priority": 10}), 422, "priority"),
        ("PUT", FLOW.into(), json!({"delay": "3661d"}), 422, "delay"),
        ("PUT", FLOW.into(), json!({"delay": "2h", "deadline": "1h"}), 422, "deadline"),
        ("POST", format!("{FLOW}/signals/go"), large.clone(), 413, "data"),
        ("POST", format!("{FLOW}/signals/{long_name}"), json!(1), 422, "name"),
        ("POST", format!("{CART}/calls/add"), json!({"args": [large]}), 413, "args"),
        ("POST", format!("{CART}/calls/add"), json!({"args": {}}), 422, "args"),
        (
            "POST",
            "/v1/runs/commit".into(),
            json!({"commits": many(1001, |_| json!({"id": "", "lease_token": ""}))}),
            422,
            "commits",
        ),
    ] {
        let (found, _, named) = shop.send(method, &path).json(&body).problem().await;
        assert_eq!((found, named.as_str()), (status, field), "{path}");
    }
    put(&shop, &format!("/v1/workflows/{}/{}", "q".repeat(64), "k".repeat(180)), json!({"input": text_of(VALUE_MAX)}))
        .await
        .is(201);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commit_beyond_a_limit_is_refused_and_keeps_its_lease() {
    let shop = start(1).await;
    call(&shop, json!([])).await;
    let (mut workflow, mut actor) = (begin(&shop).await, take(&shop, "cart").await);
    for (ops, refusal) in [
        (json!([step("a", text_of(VALUE_MAX + 1))]), "payload-too-large: ops[0].value: takes 65537 bytes"),
        (json!([{"op": "progress", "value": text_of(4097)}]), "payload-too-large: ops[0].value: takes 4097 bytes"),
        (many(9, |n| step(&n.to_string(), text_of(VALUE_MAX))), "payload-too-large: commit: takes"),
        (many(501, |n| task_child(&n.to_string())), "validation-failed: ops: has 501 children"),
        (many(2001, |_| json!({"op": "progress"})), "validation-failed: ops: has 2001 ops"),
        (json!([wait("a", many(1001, |_| json!({"signal": "a"})))]), "validation-failed: ops[0].any: must have"),
        (json!([wait("a", json!([{"after": "3661d"}]))]), "validation-failed: ops[0].any.after: must be at most"),
        (json!([step(&"n".repeat(129), json!(1))]), "validation-failed: ops[0].name: must have 1 to 128"),
        (json!([{"op": "step", "name": "a", "hash": "h".repeat(65)}]), "validation-failed: ops[0].hash: must have"),
        (json!([{"op": "step", "name": "a", "error": text_of(VALUE_MAX + 1)}]), "payload-too-large: ops[0].error"),
        (json!([wait("a", json!([{"child": "none"}]))]), "validation-failed: the journal has no child `none`"),
        (json!([{"op": "turn", "through": 1}]), "validation-failed: only an actor has"),
    ] {
        let found = workflow.refusal(ops).await;
        assert!(found.starts_with(refusal), "{found}");
    }
    let too_large = json!({"succeed": text_of(VALUE_MAX + 1)});
    assert_eq!(workflow.try_commit(json!([]), too_large).await["code"], "payload-too-large");
    workflow.record(many(500, |n| task_child(&n.to_string()))).await;

    let timer = |n: usize, args: Value| json!({"op": "timer", "name": n.to_string(), "after": "1h", "method": "m", "args": [args]});
    let large_reply = json!([{"number": 1, "result": text_of(VALUE_MAX + 1)}]);
    for (ops, refusal) in [
        (json!([{"op": "turn", "through": 1, "state": text_of((128 << 10) + 1)}]), "payload-too-large: ops[0].state"),
        (json!([{"op": "turn", "through": 1, "replies": large_reply}]), "payload-too-large: ops[0].replies"),
        (many(65, |n| timer(n, json!(1))), "validation-failed: the actor would have 65 timers"),
        (many(2, |n| timer(n, text_of(17 << 10))), "payload-too-large: the timers would take"),
        (json!([step("a", json!(1))]), "validation-failed: an actor has only"),
    ] {
        let found = actor.refusal(ops).await;
        assert!(found.starts_with(refusal), "{found}");
    }
    actor.record(many(64, |n| timer(n, json!(1)))).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn journal_with_too_many_entries_blocks_its_workflow() {
    let shop = start(1).await;
    let mut run = begin(&shop).await;
    let longest = |n: usize| json!({"op": "step", "name": format!("{n:0128}"), "position": n, "hash": "h".repeat(64)});
    run.record(many(1000, longest)).await;
    for _repeat in 0..2 {
        assert!(run.refusal(json!([step("more", json!(1))])).await.starts_with("journal-full"));
    }
    let blocked = read(&shop, FLOW).await;
    assert_eq!((&blocked["status"], &blocked["entries"]), (&json!("blocked"), &json!(1000)));
    post(&shop, &format!("{FLOW}/resume"), json!({})).await.is(200);
    take(&shop, "flow").await.commit(json!([]), json!({"restart": 1})).await;
    let sources = many(1000, |n| json!({"signal": format!("{n:0128}")}));
    let mut run = take(&shop, "flow").await;
    run.record(many(3, |n| wait(&n.to_string(), sources.clone()))).await;
    assert!(run.refusal(json!([wait("more", sources)])).await.starts_with("journal-full"));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_journal_takes_the_reserved_steps_and_no_cancellation_closes_them() {
    let shop = start(1).await;
    let mut run = begin(&shop).await;
    assert!(run.run.get("journal_full").is_none());
    run.record(many(1000, |n| step(&n.to_string(), json!(1)))).await;
    assert!(run.refusal(json!([step("quorate:other", json!(1))])).await.starts_with("journal-full"));
    post(&shop, &format!("{FLOW}/resume"), json!({})).await.is(200);
    let mut run = take(&shop, "flow").await;
    assert_eq!(run.run["journal_full"], true);
    run.record(json!([step("quorate:journal full", json!(1)), step("quorate:wait for children", json!(1))])).await;
    let undo = json!({"op": "step", "name": "quorate:undo", "error": "down", "retry_in": "1h"});
    assert_eq!(run.park(json!([{"op": "emit", "name": "quorate:undo", "values": [1]}, undo])).await, "waiting");
    assert_eq!(post(&shop, &format!("{FLOW}/cancel"), json!({})).await.is(202).body["status"], "waiting");
    assert_eq!(read(&shop, FLOW).await["entries"], 1003);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn child_with_the_longest_id_ends_with_a_journal_full_of_open_children() {
    let (shop, kind) = (start(1).await, "k".repeat(64));
    let longest = json!({"op": "child", "name": "a", "workflow": {"kind": kind, "key": "k".repeat(180)}});
    begin(&shop).await.park(json!([longest])).await;
    let mut run = take(&shop, &kind).await;
    let child = |n: usize| json!({"op": "child", "name": format!("{n:0128}"), "workflow": {"kind": "part", "key": format!("{n:0120}")}});
    for first in [0, 250, 500, 750] {
        run.record(many(250, |n| child(first + n))).await;
    }
    assert_eq!(run.commit(json!([]), json!({"succeed": text_of(VALUE_MAX)})).await["status"], "succeeded");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_journal_is_read_in_pages_and_ends_at_8_mib() {
    let shop = start(1).await;
    let mut run = begin(&shop).await;
    for commit in 0..32 {
        run.record(many(4, |n| step(&format!("{commit}-{n}"), text_of(VALUE_MAX)))).await;
    }
    assert!(run.refusal(json!([step("more", json!(1))])).await.starts_with("journal-full"));
    post(&shop, &format!("{FLOW}/resume"), json!({})).await.is(200);
    let run = take(&shop, "flow").await.run;
    assert!(run.to_string().len() <= 512 << 10 && run["has_more"] == true);
    assert_eq!(each(&run["journal"], "name"), json!(["0-0", "0-1", "0-2", "0-3", "1-0", "1-1"]));
    let page = read(&shop, &format!("{FLOW}/journal?starting_after=1-1&limit=2")).await;
    assert_eq!((each(&page["data"], "name"), &page["has_more"]), (json!(["1-2", "1-3"]), &json!(true)));
    assert_eq!(read(&shop, &format!("{FLOW}/journal?starting_after=31-2")).await["has_more"], false);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_news_come_in_parts() {
    let shop = start(1).await;
    let mut run = begin(&shop).await;
    for _signal in 0..8 {
        signal(&shop, "go", text_of(VALUE_MAX)).await;
    }
    let first = run.record(many(8, |n| wait(&n.to_string(), json!([{"signal": "go"}])))).await;
    assert_eq!((items(&first["news"]).len(), &first["has_more"]), (6, &json!(true)));
    let rest = run.record(json!([])).await;
    assert_eq!((each(&rest["news"], "name"), &rest["has_more"]), (json!(["6", "7"]), &json!(false)));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_inbox_of_a_workflow_refuses_clients_and_makes_a_tell_a_dead_letter() {
    let shop = start(1).await;
    let mut run = begin(&shop).await;
    tell(&shop, 1001, |n| json!({"workflow": {"kind": "flow", "key": "1"}, "signal": "go", "data": n})).await;
    let letters = shop.wait_until("/admin/v1/dead-letters", "one is too many", |page| page["data"] != json!([])).await;
    let path = format!("{FLOW}/signals/go");
    let send = || shop.send("POST", &path).key("same").json(&json!("client")).await_answer();
    for _repeat in 0..2 {
        assert_eq!(send().await.is(429).text("code"), "inbox-full");
    }
    let taken = run.record(many(2, |n| wait(&n.to_string(), json!([{"signal": "go"}])))).await;
    assert_eq!(each(&taken["news"], "value"), json!([0, 1]));
    for _repeat in 0..2 {
        send().await.is(202);
    }
    assert_eq!(read(&shop, FLOW).await["unread_signals"], 999);
    let retry = format!("/admin/v1/dead-letters/{}/retry", letters["data"][0]["id"].as_str().expect("an id"));
    assert!(post(&shop, &retry, json!({})).await.status.is_success());
    shop.wait_until(FLOW, "the dead letter is delivered", |run| run["unread_signals"] == 1000).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_inbox_of_an_actor_refuses_only_clients() {
    let shop = start(1).await;
    tell(&shop, 1150, |n| json!({"actor": {"kind": "cart", "key": "alice"}, "method": "add", "args": [n]})).await;
    shop.wait_until(CART, "no tell is refused", |actor| actor["waiting"] == 1150).await;
    assert_eq!(post(&shop, &format!("{CART}/calls/add"), json!({})).await.is(429).text("code"), "inbox-full");
    for first in (0..1150_usize).step_by(100) {
        let (mut run, count) = (take(&shop, "cart").await, (1150 - first).min(100));
        assert_eq!(each(&run.run["messages"], "args"), many(count, |n| json!([first + n])));
        run.park(json!([{"op": "turn", "through": first + count}])).await;
    }
    assert_eq!(call(&shop, json!([])).await, 1151);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn actor_keeps_the_latest_128_kib_of_replies() {
    let shop = start(1).await;
    for _message in 0..3 {
        call(&shop, json!([])).await;
    }
    let replies = many(3, |n| json!({"number": n + 1, "result": text_of(60_000)}));
    take(&shop, "cart").await.park(json!([{"op": "turn", "through": 3, "replies": replies}])).await;
    for (number, status) in [(1, 410), (2, 200), (3, 200)] {
        shop.get(&format!("{CART}/replies/{number}")).await_answer().await.is(status);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn returned_run_counts_against_the_rate_only_after_a_commit() {
    let shop = start(1).await;
    put(&shop, "/v1/queues/flow", json!({"rate_per_second": 0.002})).await.is(200);
    begin(&shop).await.commit(json!([]), json!({"release": {}})).await;
    let mut flow = take(&shop, "flow").await;
    flow.record(json!([step("pack", json!(1))])).await;
    flow.commit(json!([]), json!({"release": {}})).await;
    assert!(lease_runs(&shop, json!({"kind": "flow", "wait": "50ms"})).await.is_empty());
    shop.stop().await;
}
