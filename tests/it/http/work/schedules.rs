//! `/v1/schedules`.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_is_stored_triggered_paused_and_deleted() {
    let shop = start(3).await;
    let plan = json!({"cron": "0 3 * * *", "timezone": "Europe/Berlin", "task": {"queue": "reports", "payload": "p"}});
    let put = |node: usize, plan: &Value| shop.send_to(node, "PUT", "/v1/schedules/nightly").json(plan).await_answer();
    let created = put(0, &plan).await.is(201);
    assert!(created.text("next_run_at").ends_with(":00:00.000Z"), "{}", created.text);
    assert_eq!(put(1, &plan).await.is(200).header("etag"), created.header("etag"), "the same again");
    let act = |action: &str| {
        let path = format!("/v1/schedules/nightly/{action}");
        let shop = &shop;
        async move { shop.send_to(2, "POST", &path).await_answer().await.is(200).body }
    };
    let triggered = act("trigger").await;
    let leased = lease(&shop, 0, "reports", json!({"wait": "20s"})).await;
    assert_eq!((&leased[0]["id"], &leased[0]["payload"]), (&triggered["last_task_id"], &json!("p")));
    let task =
        shop.get(&format!("/v1/tasks/{}", leased[0]["id"].as_str().expect("an id"))).await_answer().await.is(200);
    assert_eq!(
        (&leased[0]["scheduled_for"], task.text("scheduled_for")),
        (&triggered["last_run_at"], triggered["last_run_at"].as_str().expect("a time"))
    );
    let paused = act("pause").await;
    assert!(paused["paused"] == true && paused.get("next_run_at").is_none(), "{paused}");
    assert_eq!(act("resume").await["next_run_at"], created.body["next_run_at"]);
    put(0, &json!({"at": "2999-01-01T00:00:00Z", "task": {"queue": "reports", "payload": 1}})).await.is(200);
    let list = shop.get("/v1/schedules").await_answer().await.is(200).body;
    assert_eq!((&list["data"][0]["name"], &list["has_more"]), (&json!("nightly"), &json!(false)));
    for (queue, data) in [("reports", list["data"].clone()), ("mail", json!([]))] {
        assert_eq!(shop.get(&format!("/v1/schedules?queue={queue}")).await_answer().await.is(200).body["data"], data);
    }
    let old = shop.send("DELETE", "/v1/schedules/nightly").header("if-match", created.header("etag"));
    assert_eq!(old.problem().await.1, "version-mismatch");
    shop.send("DELETE", "/v1/schedules/nightly").await_answer().await.is(200);
    assert_eq!(shop.get("/v1/schedules/nightly").problem().await.1, "not-found");
    let old = shop.send("PUT", "/v1/schedules/nightly").header("if-match", created.header("etag")).json(&plan);
    assert_eq!(old.problem().await.1, "version-mismatch", "also after it is gone");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cron_ranges_wrap() {
    let shop = start(1).await;
    let plan = json!({"cron": "0 22-2 * * FRI-MON", "task": {"queue": "reports", "payload": 1}});
    let created = shop.send("PUT", "/v1/schedules/weekend").json(&plan).await_answer().await.is(201);
    assert_eq!(created.body["cron"], plan["cron"]);
    assert!(["22", "23", "00", "01", "02"].contains(&&created.text("next_run_at")[11..13]), "{}", created.text);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_schedules_are_refused_by_name() {
    let shop = start(1).await;
    let task = json!({"queue": "q", "payload": 1});
    for (plan, field) in [
        (json!({"task": task}), "cron"),
        (json!({"cron": "* * * * *", "every": "1m", "task": task}), "cron"),
        (json!({"cron": "nightly", "task": task}), "cron"),
        (json!({"cron": "0 0 30 2 *", "task": task}), "cron"),
        (json!({"cron": "0 0 * * *", "timezone": "Mars/Base", "task": task}), "timezone"),
        (json!({"every": "10ms", "task": task}), "every"),
        (json!({"every": "1m", "timezone": "Mars/Base", "task": task}), "timezone"),
        (json!({"at": "tomorrow", "task": task}), "at"),
        (json!({"at": "2001-01-01T00:00:00Z", "task": task}), "at"),
        (json!({"every": "1m", "task": {"queue": "a/b", "payload": 1}}), "task.queue"),
        (json!({"every": "1m", "task": {"queue": "q", "payload": 1, "run_at": "2999-01-01T00:00:00Z"}}), "task.run_at"),
        (json!({"every": "1m", "missed": "some", "task": task}), "missed"),
        (json!({"every": "1m", "catchup": true, "task": task}), "catchup"),
    ] {
        let refused = shop.send("PUT", "/v1/schedules/s").json(&plan).problem().await;
        assert_eq!((refused.0, refused.2.as_str()), (422, field), "{plan}");
    }
    shop.stop().await;
}
