//! Tasks that entities create and external workers run.

use super::*;
use quorate::{
    cluster::{TaskContext, TaskError},
    entity::Retry,
};
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// An entity that enqueues tasks to produce its pictures.
struct Album;

#[derive(Serialize, Deserialize)]
enum Command {
    Add(String),
    Made(Result<Picture, String>),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Picture {
    name: String,
    bytes: u64,
}

impl Entity for Album {
    const TYPE: &'static str = "album";
    type State = Vec<Result<Picture, String>>;
    type Command = Command;
    type Event = Result<Picture, String>;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Self::State, command: Command, _: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Add(name) => {
                let once = Retry { attempts_max: 1, ..Retry::default() };
                let picture = Picture { name: name.clone(), bytes: 0 };
                Decision::reply(()).with(Effect::job_with_retry("thumbs", name, picture, once))
            }
            Command::Made(picture) => Decision::accept(vec![picture], ()),
        }
    }

    fn evolve(state: &mut Self::State, event: &Self::Event) {
        state.push(event.clone());
    }

    fn task_finished(outcome: TaskOutcome) -> Option<Command> {
        Some(Command::Made(outcome.read()))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_of_a_client_never_reaches_a_handler_with_the_name_of_its_queue() {
    let charge =
        |_: TaskContext, _: Value| async { Err::<(), _>(TaskError::Fatal("a client reached the handler".into())) };
    let shop = start_on(Cluster::in_memory(1).task_handler("charge", charge), 1).await;
    enqueue(&shop, json!({"queue": "charge", "payload": 1})).await;
    let leased = lease(&shop, 0, "charge", json!({"wait": "20s"})).await;
    report(&shop, 0, &leased[0], "fail", json!({"error": "no", "retry": false})).await.is(200);
    let letters = shop.get("/admin/v1/dead-letters").await_answer().await.is(200).body;
    let retry = format!("/admin/v1/dead-letters/{}/retry", letters["data"][0]["id"].as_str().expect("an id"));
    shop.send("POST", &retry).await_answer().await.is(200);
    assert_eq!(lease(&shop, 0, "charge", json!({"wait": "20s"})).await[0]["payload"], 1, "it is back in its queue");
    shop.stop().await;
}

async fn made(shop: &Shop, node: usize, count: usize) -> Vec<Result<Picture, String>> {
    let (album, began) = (shop.cluster.on_node(node).entity::<Album>("a"), Instant::now());
    loop {
        if let Ok(found) = album.state(Consistency::Linearizable).await
            && found.state.len() == count
        {
            return found.state;
        }
        assert!(began.elapsed() < Duration::from_secs(20), "{count} results reach their entity");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_without_a_handler_is_done_outside_and_its_result_reaches_the_entity_over_owners() {
    let network = Network::new();
    let shop = start_on(Cluster::in_memory_over(network.clone(), 3).entity::<Album>(), 3).await;
    let album = shop.cluster.entity::<Album>("a");
    album.ask(Command::Add("cat".into())).await.expect("a healthy cluster takes it");
    let leased = lease(&shop, 0, "thumbs", json!({"wait": "20s", "lease": "5m"})).await;
    assert_eq!(leased[0]["payload"], json!({"name": "cat", "bytes": 0}), "as JSON");
    let task = shop.get(&format!("/v1/tasks/{}", leased[0]["id"].as_str().expect("an id"))).await_answer().await;
    assert_eq!(task.is(200).text("job_of"), "album/a");
    let gone = owner(&shop, "album", "a").await;
    let node = (gone + 1) % 3;
    network.isolate(&format!("node-{}", gone + 1));
    let body = json!({"lease_token": leased[0]["lease_token"], "result": {"name": "cat", "bytes": 7}});
    let path = format!("/v1/tasks/{}/complete", leased[0]["id"].as_str().expect("an id"));
    let began = Instant::now();
    while shop.send_to(node, "POST", &path).json(&body).await_answer().await.status != 200 {
        assert!(began.elapsed() < Duration::from_secs(20), "the worker can report");
    }
    assert_eq!(made(&shop, node, 1).await, [Ok(Picture { name: "cat".into(), bytes: 7 })]);
    network.heal_all();
    album.ask(Command::Add("dog".into())).await.expect("a healthy cluster takes it");
    let leased = lease(&shop, node, "thumbs", json!({"wait": "20s"})).await;
    report(&shop, node, &leased[0], "fail", json!({"error": "no dogs"})).await.is(200);
    assert_eq!(made(&shop, node, 2).await[1], Err("no dogs".into()));
    let letters = shop.get("/admin/v1/dead-letters").await_answer().await.is(200).body;
    assert_eq!(letters["data"].as_array().map(Vec::len), Some(1), "that of the entity: {letters}");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn result_that_an_entity_cannot_read_fails_the_job_and_stays_in_its_task() {
    let shop = start_on(Cluster::in_memory(1).entity::<Album>(), 1).await;
    let deep = format!("{}{}", "[".repeat(128), "]".repeat(128));
    for (number, result) in [r#"{"name":"\ud83d","bytes":7}"#, "1e999", &deep].into_iter().enumerate() {
        shop.cluster.entity::<Album>("a").ask(Command::Add(number.to_string())).await.expect("accepted");
        let leased = lease(&shop, 0, "thumbs", json!({"wait": "20s"})).await;
        let (id, token) = (leased[0]["id"].as_str().expect("an id"), &leased[0]["lease_token"]);
        let body = format!(r#"{{"lease_token":{token},"result":{result}}}"#);
        shop.send("POST", &format!("/v1/tasks/{id}/complete")).text(&body).await_answer().await.is(200);
        let error = made(&shop, 0, number + 1).await.remove(number).expect_err("no picture");
        assert!(error.contains(&format!("the task {id} has succeeded, but")), "{error}");
        assert!(shop.get(&format!("/v1/tasks/{id}")).await_answer().await.is(200).text.contains(result));
    }
    shop.stop().await;
}
