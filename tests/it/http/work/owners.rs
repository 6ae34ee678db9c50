//! Tasks and schedules when the owner of their shard fails.

use super::*;
use futures::future::join_all;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

const PATIENCE: Duration = Duration::from_secs(20);

/// Retries until a response gives a definite outcome.
async fn insist(shop: &Shop, node: usize, method: &str, path: &str, key: &str, body: &Value) -> Answer {
    let began = Instant::now();
    loop {
        let answer = shop.send_to(node, method, path).key(key).json(body).await_answer().await;
        if !matches!(answer.status.as_u16(), 503 | 504) {
            return answer;
        }
        assert!(began.elapsed() < PATIENCE, "{path}: {}", answer.text);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_outlives_the_owner_that_gave_it() {
    let network = Network::new();
    let shop = start_on(Cluster::in_memory_over(network.clone(), 3), 3).await;
    for number in 0..4 {
        enqueue(&shop, json!({"queue": "mail", "payload": number})).await;
    }
    let gone = owner(&shop, "queue", "mail").await;
    let (node, other) = ((gone + 1) % 3, (gone + 2) % 3);
    let leased = lease(&shop, node, "mail", json!({"max": 2, "lease": "5m"})).await;
    assert_eq!(payloads(&leased), [&json!(0), &json!(1)]);
    // A worker waits at the old owner while it goes away.
    let waiting = lease(&shop, other, "empty", json!({"wait": "1s"}));
    network.isolate(&format!("node-{}", gone + 1));
    assert!(waiting.await.is_empty());
    for (task, node) in leased.iter().zip([node, other]) {
        let body = json!({"lease_token": task["lease_token"]});
        let path = format!("/v1/tasks/{}/complete", task["id"].as_str().expect("an id"));
        let completed = insist(&shop, node, "POST", &path, "done", &body).await.is(200);
        assert_eq!(completed.text("status"), "succeeded");
    }
    let rest = insist(&shop, other, "POST", "/v1/queues/mail/lease", "rest", &json!({"max": 5, "wait": "20s"})).await;
    assert_eq!(payloads(rest.is(200).body["tasks"].as_array().expect("a list")), [&json!(2), &json!(3)]);
    network.heal_all();
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_task_goes_to_a_worker_that_waited_at_a_lost_node() {
    let network = Network::new();
    let shop = start_on(Cluster::in_memory_over(network.clone(), 3), 3).await;
    let node = owner(&shop, "queue", "mail").await;
    let lost = (node + 1) % 3;
    let lost_name = format!("node-{}", lost + 1);
    let waiting = async {
        let path = "/v1/queues/mail/lease";
        shop.send_to(lost, "POST", path).json(&json!({"wait": "60s"})).await_answer().await;
        std::future::pending().await
    };
    let others = async {
        // This request follows the first one to the owner, so the first one waits there when this one ends.
        assert!(lease(&shop, lost, "mail", json!({"wait": "100ms"})).await.is_empty());
        network.isolate(&lost_name);
        let began = Instant::now();
        while shop.cluster.on_node(node).members().iter().any(|member| member.name == lost_name && member.linked) {
            assert!(began.elapsed() < PATIENCE, "the owner notices that the node is lost");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let task = json!({"queue": "mail", "payload": 1});
        shop.send_to(node, "POST", "/v1/tasks").json(&task).await_answer().await.is(201);
        lease(&shop, node, "mail", json!({"wait": "20s"})).await
    };
    let leased = tokio::select! {
        biased;
        () = waiting => unreachable!("it waits for ever"),
        leased = others => leased,
    };
    assert_eq!(leased.iter().map(|task| &task["attempt"]).collect::<Vec<_>>(), [1]);
    network.heal_all();
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_task_is_done_once_while_each_owner_goes_away_in_turn() {
    const TASKS: u64 = 300;
    let network = Network::new();
    let shop = start_on(Cluster::in_memory_over(network.clone(), 3), 3).await;
    let tasks: Vec<Value> = (0..TASKS).map(|number| json!({"queue": "mail", "payload": number})).collect();
    insist(&shop, 0, "POST", "/v1/tasks/batch", "all", &json!({"tasks": tasks})).await.is(201);
    let worker = async |node: usize| {
        let (mut done, mut round) = (Vec::new(), 0);
        loop {
            round += 1;
            // A lease whose answer is lost runs out while others still wait.
            let ask = json!({"max": 7, "wait": "6s", "lease": "3s"});
            let leased = insist(&shop, node, "POST", "/v1/queues/mail/lease", &format!("{node}-{round}"), &ask).await;
            let leased = leased.is(200).body["tasks"].as_array().expect("a list").clone();
            if leased.is_empty() {
                return done;
            }
            for task in leased {
                let path = format!("/v1/tasks/{}/complete", task["id"].as_str().expect("an id"));
                let body = json!({"lease_token": task["lease_token"]});
                let completed = insist(&shop, node, "POST", &path, &format!("{node}-{round}"), &body).await;
                match completed.status.as_u16() {
                    200 => done.push(task["payload"].as_u64().expect("a number")),
                    409 => assert_eq!(completed.text("code"), "lease-lost"),
                    _ => panic!("{}", completed.text),
                }
            }
        }
    };
    let cutting = async {
        for _ in 0..2 {
            let gone = owner(&shop, "queue", "mail").await;
            network.isolate(&format!("node-{}", gone + 1));
            tokio::time::sleep(Duration::from_secs(2)).await;
            network.heal_all();
            shop.cluster.on_node(gone).ready(PATIENCE).await.expect("it is back");
        }
    };
    let (done, ()) = tokio::join!(join_all((0..3).map(worker)), cutting);
    let done: Vec<u64> = done.into_iter().flatten().collect();
    assert_eq!(done.iter().copied().collect::<BTreeSet<_>>(), (0..TASKS).collect(), "each of them");
    assert_eq!(done.len() as u64, TASKS, "acknowledged once");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_time_of_a_schedule_gives_one_task_while_its_owner_goes_away() {
    let network = Network::new();
    let shop = start_on(Cluster::in_memory_over(network.clone(), 3), 3).await;
    let plan = json!({"every": "1s", "missed": "all", "task": {"queue": "ticks", "payload": 1}});
    let created = shop.send("PUT", "/v1/schedules/tick").json(&plan).await_answer().await.is(201);
    let gone = owner(&shop, "schedule", "tick").await;
    let node = (gone + 1) % 3;
    shop.wait_until("/v1/tasks?queue=ticks", "the first task", |page| page["data"][0].is_object()).await;
    network.isolate(&format!("node-{}", gone + 1));
    let six = |answer: &Answer| answer.body["data"].as_array().is_some_and(|data| data.len() >= 6);
    let began = Instant::now();
    while !six(&shop.send_to(node, "GET", "/v1/tasks?queue=ticks").await_answer().await) {
        assert!(began.elapsed() < PATIENCE, "the schedule goes on with another owner");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    network.heal_all();
    let paused = insist(&shop, node, "POST", "/v1/schedules/tick/pause", "pause", &json!({})).await.is(200);
    let ms = |time: &str| quorate_http::time::parse_rfc3339(time).expect("a time");
    let runs =
        usize::try_from((ms(paused.text("last_run_at")) - ms(created.text("next_run_at"))) / 1000 + 1).expect("few");
    let tasks = |page: &Value| page["data"].as_array().map(Vec::len) == Some(runs);
    shop.wait_until("/v1/tasks?queue=ticks&limit=100", "as many tasks as times", tasks).await;
    shop.stop().await;
}
