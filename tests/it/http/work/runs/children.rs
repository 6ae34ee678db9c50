//! Tasks and workflows that a workflow starts.

use super::*;

async fn until_resolved(shop: &Shop, count: usize) -> Value {
    let resolved =
        |page: &Value| items(&page["data"]).iter().filter(|entry| entry["status"] != "open").count() == count;
    shop.wait_until(&format!("{FLOW}/journal"), "the children have ended", resolved).await["data"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn child_tasks_are_created_once_and_report_each_kind_of_end() {
    let shop = start(1).await;
    put(&shop, "/v1/queues/mail", json!({"retry": {"attempts_max": 7}})).await.is(200);
    let run = begin(&shop).await;
    let any = wait("any", json!([{"child": "b#%"}, {"child": "a"}]));
    let commit = run.body(json!([task_child("a"), task_child("b#%"), task_child("c"), any]), json!("park"));
    for _repeat in 0..2 {
        assert_eq!(send_commit(&shop, &commit).await["status"], "waiting");
    }
    shop.wait_until("/v1/queues/mail", "the tasks exist", |queue| queue["counts"]["queued"] == 3).await;
    let mut tasks = Vec::new();
    for _task in 0..3 {
        tasks.extend(lease(&shop, 0, "mail", json!({"wait": "20s"})).await);
    }
    assert_eq!(payloads(&tasks), [&json!("a"), &json!("b#%"), &json!("c")]);
    assert_eq!(tasks[0]["attempts_max"], 7);

    report(&shop, 0, &tasks[0], "complete", json!({"result": 1})).await.is(200);
    until_status(&shop, FLOW, "queued").await;
    report(&shop, 0, &tasks[1], "fail", json!({"error": "no", "retry": false})).await.is(200);
    post(&shop, &format!("/v1/tasks/{}/cancel", tasks[2]["id"].as_str().expect("an id")), json!({})).await.is(200);
    let journal = until_resolved(&shop, 4).await;
    assert_eq!(each(&journal, "status"), json!(["done", "failed", "cancelled", "done"]));
    assert_eq!(each(&journal, "error"), json!([null, "no", "the task was cancelled", null]));
    assert_eq!((&journal[3]["winner"], &journal[3]["value"]), (&json!(1), &json!(1)));
    assert_eq!(journal[0]["child"]["task"], tasks[0]["id"]);
    assert_eq!(read(&shop, "/admin/v1/dead-letters").await["data"], json!([]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn child_workflow_reports_its_end_and_stays_in_the_trace() {
    const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
    let shop = start(1).await;
    let traced = shop.send("PUT", FLOW).header("traceparent", &format!("00-{TRACE}-00f067aa0ba902b7-01"));
    assert_eq!(traced.json(&json!({})).await_answer().await.is(201).text("trace_id"), TRACE);
    put(&shop, "/v1/workflows/other/taken", json!({})).await.is(201);
    let new = json!({"op": "child", "name": "new", "workflow": {"kind": "part", "input": 5}});
    let taken = json!({"op": "child", "name": "taken", "workflow": {"kind": "other", "key": "taken"}});
    let send = json!({"op": "send", "to": {"actor": {"kind": "cart", "key": "alice"}, "method": "add"}});
    take(&shop, "flow").await.park(json!([new, taken, send])).await;

    let mut child = take(&shop, "part").await;
    assert_eq!(child.run["input"], 5);
    for context in [&child.run["traceparent"], &take(&shop, "cart").await.run["messages"][0]["traceparent"]] {
        assert!(context.as_str().is_some_and(|context| context.contains(TRACE)), "{context}");
    }
    child.commit(json!([]), json!({"succeed": 6})).await;
    let journal = until_resolved(&shop, 2).await;
    assert_eq!((&journal[0]["value"], &journal[1]["status"]), (&json!(6), &json!("failed")));
    assert_eq!(read(&shop, "/v1/workflows?kind=part").await["data"][0]["parent"]["id"], "w:flow:1");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn end_of_a_parent_cancels_the_children_that_are_not_detached() {
    let shop = start(1).await;
    let mut detached = task_child("detached");
    detached["detach"] = true.into();
    let workflow = json!({"op": "child", "name": "part", "workflow": {"kind": "part", "key": "1"}});
    begin(&shop).await.commit(json!([task_child("open"), detached, workflow]), json!({"succeed": 1})).await;
    shop.wait_until("/v1/workflows/part/1", "it is asked to cancel", |child| child["cancel_requested"] == true).await;
    let is_settled = |page: &Value| each(&page["data"], "status") == json!(["queued", "cancelled"]);
    let tasks = shop.wait_until("/v1/tasks?queue=mail", "one task is cancelled", is_settled).await;
    assert_eq!(tasks["data"][0]["payload"], "detached");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workflow_cancels_one_child() {
    let shop = start(1).await;
    begin(&shop).await.park(json!([task_child("a"), task_child("b"), {"op": "cancel", "child": "a"}])).await;
    assert_eq!(each(&until_resolved(&shop, 1).await, "status"), json!(["cancelled", "open"]));
    assert_eq!(read(&shop, FLOW).await["cancel_requested"], false);
    shop.stop().await;
}
