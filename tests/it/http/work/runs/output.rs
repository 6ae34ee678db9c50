//! The output of a workflow's steps.

use super::*;

fn emit(name: &str, values: Value) -> Value {
    json!({"op": "emit", "name": name, "values": values})
}

async fn output(shop: &Shop, query: &str) -> Value {
    read(shop, &format!("{FLOW}/output?{query}")).await
}

fn after(item: &Value) -> String {
    format!("starting_after={}", item["cursor"].as_str().expect("a cursor"))
}

#[tokio::test(flavor = "multi_thread")]
async fn output_names_each_execution_and_goes_on_from_any_cursor() {
    let shop = start(1).await;
    begin(&shop).await.commit(json!([emit("a", json!([1, 2]))]), json!({"release": {}})).await;
    let mut run = take(&shop, "flow").await;
    assert_eq!(run.run["journal"], json!([]));
    run.record(json!([emit("a", json!([3])), emit("a", json!([null])), {"op": "progress", "value": 50}])).await;
    run.commit(json!([]), json!({"release": {}})).await;
    let mut run = take(&shop, "flow").await;
    run.record(json!([step("a", json!(0))])).await;
    assert!(run.refusal(json!([emit("a", json!([4]))])).await.starts_with("conflict"));
    run.commit(json!([]), json!({"succeed": "done"})).await;

    let all = output(&shop, "").await;
    let types = json!(["output", "output", "retry", "output", "output", "progress", "retry", "end"]);
    assert_eq!((each(&all["data"], "type"), &all["ended"]), (types, &json!(true)));
    assert_eq!(each(&all["data"], "value"), json!([1, 2, null, 3, null, 50, null, "done"]));
    assert_eq!(each(&all["data"], "execution"), json!([1, 1, 2, 2, 2, null, 3, null]));
    for (index, item) in items(&all["data"]).iter().enumerate() {
        let rest = output(&shop, &after(item)).await;
        assert_eq!((items(&rest["data"]), &rest["ended"]), (&items(&all["data"])[index + 1..], &json!(true)));
    }
    let first = output(&shop, "limit=1").await;
    assert_eq!((&first["has_more"], &first["cursor"]), (&json!(true), &all["data"][0]["cursor"]));
    shop.get(&format!("{FLOW}/output?starting_after=x")).await_answer().await.is(400);
    let resumed = |cursor| shop.get(&format!("{FLOW}/output?starting_after=0")).header("last-event-id", cursor);
    let rest = resumed(first["cursor"].as_str().expect("a cursor")).await_answer().await.is(200);
    assert_eq!(items(&rest.body["data"]), &items(&all["data"])[1..]);
    assert_eq!(resumed("{}").problem().await, (400, "invalid-header".into(), "last-event-id".into()));
    shop.get("/v1/workflows/flow/2/output").await_answer().await.is(404);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn output_is_truncated_at_its_limit_and_begins_again_with_a_restart() {
    let shop = start(1).await;
    let mut run = begin(&shop).await;
    for _ in 0..22 {
        run.record(json!([emit("a", json!(vec![text_of(64 << 10); 6]))])).await;
    }
    let all = output(&shop, "").await;
    assert_eq!((items(&all["data"]).len(), &all["data"][128]["type"]), (129, &json!("truncated")));
    run.commit(json!([]), json!({"restart": 2})).await;
    take(&shop, "flow").await.record(json!([emit("a", json!([1]))])).await;
    assert_eq!(each(&output(&shop, &after(&all)).await["data"], "type"), json!(["reset", "output"]));
    assert_eq!(each(&output(&shop, "").await["data"], "type"), json!(["output"]));
    shop.stop().await;
}
