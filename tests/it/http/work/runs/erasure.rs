//! Erasures reach the children that no journal names, and the responses to repeated requests.

use super::*;
use quorate_erasure::{Mode, Outcome};

const ERASURES: &str = "/admin/v1/erasures";

fn names() -> Value {
    json!({"workflows": [{"kind": "flow", "key": "1"}], "actors": [{"kind": "cart", "key": "alice"}]})
}

/// Returns the number of erased entities.
async fn erase(shop: &Shop, request: Value) -> Value {
    let erasure = post(shop, ERASURES, request).await.is(202);
    until_status(shop, &format!("{ERASURES}/{}", erasure.text("id")), "done").await["erased"].clone()
}

fn detached(name: &str) -> Value {
    json!({"op": "child", "name": name, "detach": true, "task": {"queue": "mail", "payload": name}})
}

fn turn(through: u64) -> Value {
    json!({"op": "turn", "through": through})
}

async fn until_tasks(shop: &Shop, count: u64) {
    shop.wait_until("/v1/queues/mail", "the tasks exist", |queue| queue["counts"]["queued"] == count).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_reaches_the_children_from_before_a_restart_a_reuse_and_a_deletion() {
    let shop = start(1).await;
    let part = json!({"op": "child", "name": "part", "detach": true, "workflow": {"kind": "part", "key": "1"}});
    begin(&shop).await.commit(json!([task_child("open"), detached("first"), part]), json!({"restart": 1})).await;
    take(&shop, "part").await.commit(json!([detached("grandchild")]), json!({"restart": 1})).await;
    take(&shop, "flow").await.commit(json!([detached("second")]), json!({"succeed": 1})).await;
    put(&shop, FLOW, json!({"input": 2, "reuse": true})).await.is(201);
    take(&shop, "flow").await.commit(json!([detached("third")]), json!({"succeed": 2})).await;
    shop.send("DELETE", FLOW).await_answer().await.is(200);
    put(&shop, "/v1/workflows/flow/10", json!({})).await.is(201);
    take(&shop, "flow").await.commit(json!([detached("of another")]), json!({"succeed": 3})).await;

    assert_eq!(erase(&shop, names()).await, 7);
    shop.get("/v1/workflows/part/1").await_answer().await.is(404);
    until_tasks(&shop, 1).await;
    assert_eq!(each(&read(&shop, "/v1/tasks").await["data"], "payload"), json!(["of another"]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_reaches_all_pages_of_an_actors_children_and_their_dead_letters() {
    let shop = start(3).await;
    call(&shop, json!([])).await;
    let task = json!({"op": "child", "task": {"queue": "mail", "payload": "secret"}});
    let mut ops = vec![task.clone(); 130];
    ops.push(json!({"op": "child", "notify": "sent", "task": task["task"]}));
    ops.extend([json!({"op": "child", "workflow": {"kind": "part", "key": "1"}}), turn(1)]);
    take(&shop, "cart").await.park(ops.into()).await;
    until_tasks(&shop, 131).await;
    shop.wait_until("/v1/workflows", "the workflow exists", |page| page["data"] != json!([])).await;
    let failed = lease(&shop, 0, "mail", json!({"wait": "20s"})).await.remove(0);
    report(&shop, 0, &failed, "fail", json!({"error": "no", "retry": false})).await.is(200);
    assert_eq!(items(&read(&shop, "/admin/v1/dead-letters").await["data"]).len(), 1);

    let mut dry_run = names();
    dry_run["dry_run"] = true.into();
    assert_eq!(items(&post(&shop, ERASURES, dry_run).await.is(200).body["data"]).len(), 133);
    assert_eq!(erase(&shop, names()).await, 133);
    for list in ["/v1/tasks", "/v1/workflows", "/v1/actors", "/admin/v1/dead-letters"] {
        assert_eq!(read(&shop, list).await["data"], json!([]), "{list}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_job_of_an_erasure_names_the_children_of_its_first_attempt() {
    let shop = start(1).await;
    let start_task = async || {
        call(&shop, json!([])).await;
        take(&shop, "cart")
            .await
            .park(json!([turn(1), {"op": "child", "task": {"queue": "mail", "payload": 1}}]))
            .await;
    };
    let (kinds, mode) = (quorate_work::erasure::kinds(), Mode::Apply { erasure: "era_1", unshipped: false });
    let attempt = async |entity_type: &str, id: &str| {
        let kind = kinds.iter().find(|kind| kind.entity_type() == entity_type).expect("an erasable type");
        kind.erase(&shop.cluster, id, mode).await.expect("a healthy cluster answers")
    };
    start_task().await;
    let first = attempt("run", "a:cart:alice").await;
    let Outcome::Erased { children } = &first else { panic!("{first:?}") };
    assert_eq!(children.len(), 1);
    attempt("task", &children[0].id).await;

    start_task().await;
    until_tasks(&shop, 1).await;
    assert_eq!(attempt("run", "a:cart:alice").await, first);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_requests_show_no_values_of_an_erased_run_and_start_none() {
    let shop = start(1).await;
    let send = async |method: &str, path: &str, key: &str| {
        let body = if method == "PUT" { json!({"input": {"order": 1}}) } else { json!({}) };
        shop.send(method, path).key(key).json(&body).await_answer().await
    };
    let (cancel, resume) = (format!("{FLOW}/cancel"), format!("{CART}/resume"));
    let mut run = begin(&shop).await;
    run.record(json!([{"op": "progress", "value": "secret"}])).await;
    call(&shop, json!([])).await;
    let timer = json!({"op": "timer", "name": "secret", "after": "1h", "method": "remind"});
    take(&shop, "cart").await.commit(json!([timer]), json!({"block": "no"})).await;
    let requests = [("PUT", FLOW, 200), ("POST", cancel.as_str(), 202), ("POST", resume.as_str(), 200)];
    for (method, path, status) in requests {
        let first = send(method, path, method).await.is(status).text;
        assert!(first.contains("secret"), "{first}");
        assert_eq!(send(method, path, method).await.is(status).text, first);
    }
    run.commit(json!([]), json!({"succeed": "secret"})).await;
    for _ in 0..2 {
        assert_eq!(send("PUT", FLOW, "ended").await.is(200).text("result"), "secret");
    }

    erase(&shop, names()).await;
    for is_started_again in [false, true] {
        for (method, path, status) in requests {
            let again = send(method, path, method).await.is(status);
            assert!(again.header("idempotent-replayed") == "true" && !again.text.contains("secret"), "{}", again.text);
        }
        assert_eq!(send("PUT", FLOW, "ended").await.is(404).header("idempotent-replayed"), "true");
        put(&shop, FLOW, json!({"input": "new"})).await.is(if is_started_again { 200 } else { 201 });
    }
    shop.stop().await;
}
