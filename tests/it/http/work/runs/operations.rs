//! Runs in lists, holds, failovers, backups, erasures and the feed.

use super::*;
use axum::body::Bytes;
use futures::TryStreamExt as _;

/// Leaves a parked workflow with a step, a child and an unread signal, and an actor with a state and a message.
async fn make_runs(shop: &Shop) {
    let ops = json!([step("a", json!("secret")), task_child("b"), wait("c", json!([{"signal": "go"}]))]);
    begin(shop).await.park(ops).await;
    signal(shop, "early", json!("unread")).await;
    call(shop, json!([1])).await;
    take(shop, "cart").await.park(json!([{"op": "turn", "through": 1, "state": "full"}])).await;
    call(shop, json!([2])).await;
    shop.wait_until("/v1/tasks", "the child exists", |page| page["data"] != json!([])).await;
}

/// Checks that the runs of [`make_runs`] go on.
async fn continue_runs(shop: &Shop) {
    let actor = take(shop, "cart").await.run;
    assert_eq!((&actor["state"], each(&actor["messages"], "args")), (&json!("full"), json!([[2]])));
    let task = lease(shop, 0, "mail", json!({"wait": "20s"})).await.remove(0);
    report(shop, 0, &task, "complete", json!({"result": "sent"})).await.is(200);
    let mut run = take(shop, "flow").await;
    assert_eq!(each(&run.run["journal"], "value"), json!(["secret", "sent", null]));
    signal(shop, "go", json!("new")).await;
    let news = run.record(json!([wait("d", json!([{"signal": "early"}]))])).await;
    assert_eq!(each(&news["news"], "value"), json!(["new", "unread"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_go_on_after_a_restore_into_another_number_of_shards() {
    let with_shards = |shards: u16| Cluster::in_memory(1).configure(move |config| config.cluster.shards = shards);
    let old = start_on(with_shards(2), 1).await;
    make_runs(&old).await;
    let file: Vec<Bytes> = old.cluster.backup().await.expect("a cut").into_stream().try_collect().await.expect("whole");
    old.stop().await;
    let new = start_on(with_shards(5), 1).await;
    new.cluster.restore(futures::stream::iter(file.into_iter().map(Ok::<_, String>))).await.expect("restored");
    continue_runs(&new).await;
    call(&new, json!([3])).await;
    put(&new, "/v1/workflows/late/1", json!({"signal": {"name": "go", "data": 1}})).await.is(201);
    assert_eq!(
        take(&new, "late").await.record(json!([wait("a", json!([{"signal": "go"}]))])).await["news"][0]["value"],
        1
    );
    new.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_outlasts_the_owner_of_its_kind() {
    let network = Network::new();
    let mut shop = start_on(Cluster::in_memory_over(network.clone(), 3), 3).await;
    put(&shop, "/v1/workflows/mail/1", json!({"signal": {"name": "go", "data": 1}})).await.is(201);
    let commit = take(&shop, "mail").await.body(json!([wait("a", json!([{"signal": "go"}]))]), json!("continue"));
    send_commit(&shop, &commit).await;
    isolate_owner(&mut shop, &network).await;
    shop.wait_until("/v1/workflows/mail/1", "another node owns it", |run| run["entries"] == 1).await;
    assert_eq!(send_commit(&shop, &commit).await["news"][0]["value"], 1);
    network.heal_all();
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_outlasts_a_hold() {
    let (shop, hand) = start_with_clock().await;
    let mut run = begin(&shop).await;
    shop.cluster.hold(Duration::ZERO).await.expect("it is held");
    assert!(run.refusal(json!([])).await.starts_with("held"));
    hand.advance(HOUR);
    shop.cluster.end_hold().await.expect("the hold ends");
    shop.wait_until(FLOW, "the lease begins again", |found| found["lease_until"] != run.run["lease_until"]).await;
    assert_eq!(run.commit(json!([]), json!({"succeed": 1})).await["status"], "succeeded");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_filter_by_kind_status_and_code_version() {
    let (shop, hand) = start_with_clock().await;
    make_runs(&shop).await;
    for path in ["/v1/workflows/flow/2", "/v1/workflows/other/3"] {
        hand.advance(Duration::from_secs(1));
        put(&shop, path, json!({})).await.is(201);
    }
    for (query, keys) in [
        ("workflows", json!(["3", "2", "1"])),
        ("workflows?kind=flow", json!(["2", "1"])),
        ("workflows?status=queued", json!(["3", "2"])),
        ("workflows?kind=flow&status=waiting&code_version=1", json!(["1"])),
        ("workflows?code_version=2", json!([])),
        ("workflows?limit=1&starting_after=w:other:3", json!(["2"])),
        ("workflows?kind=flow&starting_after=2", json!(["1"])),
        ("actors/cart?status=queued", json!(["alice"])),
        ("actors?kind=flow", json!([])),
    ] {
        assert_eq!(each(&read(&shop, &format!("/v1/{query}")).await["data"], "key"), keys, "{query}");
    }
    let kinds = read(&shop, "/v1/runs/kinds").await["data"].clone();
    assert_eq!((each(&kinds, "kind"), &kinds[1]["counts"]["waiting"]), (json!(["cart", "flow", "other"]), &json!(1)));
    for (query, kinds) in
        [("type=actor", json!(["cart"])), ("kind=flow", json!(["flow"])), ("type=actor&kind=flow", json!([]))]
    {
        assert_eq!(each(&read(&shop, &format!("/v1/runs/kinds?{query}")).await["data"], "kind"), kinds, "{query}");
    }
    assert_eq!(each(&read(&shop, "/v1/runs/workers").await["data"], "kind"), json!(["cart", "flow"]));
    assert_eq!(each(&read(&shop, "/v1/runs/workers?kind=flow").await["data"], "running"), json!([0]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn run_is_resumed_cancelled_and_deleted_only_at_the_version_in_if_match() {
    let (shop, _hand) = start_with_clock().await;
    begin(&shop).await.commit(json!([]), json!({"block": "wrong code"})).await;
    call(&shop, json!([1])).await;
    take(&shop, "cart").await.commit(json!([]), json!({"block": "wrong code"})).await;
    for (method, run, action, body) in [
        ("POST", FLOW, "/resume", json!({})),
        ("POST", FLOW, "/cancel", json!({"force": true})),
        ("DELETE", FLOW, "", json!({})),
        ("POST", CART, "/resume", json!({"skip": true})),
        ("DELETE", CART, "", json!({})),
    ] {
        let path = format!("{run}{action}");
        let version = read(&shop, run).await["version"].as_u64().expect("a version");
        for (seen, status) in [(version - 1, 412), (version, 200)] {
            let send = shop.send(method, &path).header("if-match", &format!("\"{seen}\""));
            send.json(&body).await_answer().await.is(status);
        }
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_deletes_workflows_and_actors_and_the_feed_shows_it() {
    let shop = start_on(Cluster::in_memory(1).configure(|config| config.cluster.shards = 1), 1).await;
    put(&shop, "/admin/v1/feed", json!({"types": ["run"]})).await.is(200);
    make_runs(&shop).await;
    let before = read(&shop, "/v1/feed/0?include=state,events").await;
    let (first, last) = (&before["data"][0], items(&before["data"]).last().expect("a change"));
    assert_eq!((&first["state"]["status"], &first["events"][0]["type"]), (&json!("waiting"), &json!("started")));
    assert_eq!((&last["id"], &last["state"]["state"]), (&json!("a:cart:alice"), &json!("full")));

    let names = json!({"workflows": [{"kind": "flow", "key": "1"}], "actors": [{"kind": "cart", "key": "alice"}]});
    let erasure = shop.send("POST", "/admin/v1/erasures").key("era").json(&names).await_answer().await.is(202);
    assert_eq!(until_status(&shop, &format!("/admin/v1/erasures/{}", erasure.text("id")), "done").await["erased"], 3);
    for (path, id) in [(FLOW, "w:flow:1"), (CART, "a:cart:alice")] {
        shop.get(path).await_answer().await.is(404);
        assert_eq!(events(&shop, id).await, 0);
    }
    assert_eq!(read(&shop, "/v1/tasks").await["data"], json!([]));
    let after = read(&shop, &format!("/v1/feed/0?cursor={}", before["cursor"].as_str().expect("a cursor"))).await;
    assert_eq!(each(&after["data"], "change"), json!(["erased", "erased"]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_deletes_the_descendants_of_a_workflow_and_no_workflow_of_others() {
    let shop = start(1).await;
    put(&shop, "/v1/workflows/other/taken", json!({})).await.is(201);
    let own = json!({"op": "child", "name": "own", "workflow": {"kind": "part", "key": "1", "input": "secret"}});
    let taken = json!({"op": "child", "name": "taken", "workflow": {"kind": "other", "key": "taken"}});
    begin(&shop).await.park(json!([own, taken])).await;
    let mut detached = task_child("detached");
    detached["detach"] = true.into();
    take(&shop, "part").await.commit(json!([detached]), json!({"succeed": "secret"})).await;
    shop.wait_until("/v1/tasks", "the grandchild exists", |page| page["data"] != json!([])).await;

    let mut request = json!({"workflows": [{"kind": "flow", "key": "1"}], "dry_run": true});
    let listed = post(&shop, "/admin/v1/erasures", request.clone()).await.is(200).body;
    assert_eq!(each(&listed["data"], "type"), json!(["run", "run", "task"]));
    request["dry_run"] = false.into();
    let erasure = post(&shop, "/admin/v1/erasures", request).await.is(202);
    assert_eq!(until_status(&shop, &format!("/admin/v1/erasures/{}", erasure.text("id")), "done").await["erased"], 3);
    assert_eq!(events(&shop, "w:part:1").await, 0);
    assert_eq!(read(&shop, "/v1/tasks").await["data"], json!([]));
    assert_eq!(read(&shop, "/v1/workflows/other/taken").await["status"], "queued");
    shop.stop().await;
}
