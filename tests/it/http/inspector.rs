//! The inspector of entities, over HTTP and from the command line.

use super::{
    Answer, Shop, order,
    tasks::quorate,
    tokens::{ADMIN, ask, change, create_token, with_stored_tokens},
};
use quorate::{Cluster, prelude::*};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

const ENTITIES: &str = "/admin/v1/entities";
const HOUR_MS: u64 = 3_600_000;

/// A balance. It has no code for the inspector.
pub struct Account;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    Open,
    Credit {
        amount: u64,
        #[serde(default)]
        note: String,
    },
    /// Tells another account to credit the amount.
    Pay {
        to: String,
        amount: u64,
    },
    /// Sets a timer, and requests a job that starts later.
    Plan,
    /// Replaces the history by one event.
    Redact,
    Erase,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Credited {
    amount: u64,
    note: String,
}

impl Entity for Account {
    const TYPE: &'static str = "account";
    type State = Option<u64>;
    type Command = Command;
    type Event = Credited;
    type Reply = u64;
    type Rejection = String;

    fn decide(balance: &Option<u64>, command: Command, context: &Context<'_>) -> Decision<Self> {
        let credited = |amount, note: &str| vec![Credited { amount, note: note.to_owned() }];
        let credit = |amount| Command::Credit { amount, note: "private".into() };
        let later_ms = context.now_ms + HOUR_MS;
        match (command, *balance) {
            (Command::Open, _) => Decision::accept(credited(0, ""), 0),
            (_, None) => Decision::reject("there is no such account"),
            (Command::Credit { amount: 0, .. }, _) => Decision::reject("nothing to credit"),
            (Command::Credit { amount, note }, Some(balance)) => {
                Decision::accept(credited(amount, &note), balance + amount)
            }
            (Command::Pay { to, amount }, _) => Decision::reply(0).with(Effect::tell::<Self>(to, &credit(amount))),
            (Command::Plan, _) => Decision::reply(0)
                .with(Effect::schedule::<Self>("interest", later_ms, &credit(1)))
                .with(Effect::from(quorate_entity::TimedTask::new("statement", "monthly", ()).run_at_ms(later_ms))),
            (Command::Redact, _) => Decision::accept(credited(0, ""), 0).with(Effect::forget_history()),
            (Command::Erase, _) => Decision::reply(0).with(Effect::erase()),
        }
    }

    fn evolve(balance: &mut Option<u64>, event: &Credited) {
        *balance = Some(balance.unwrap_or(0) + event.amount);
    }
}

/// Causes a rejected tell, and returns `true` if one has been recorded so far.
pub async fn rejected_tell_is_recorded(cluster: &Cluster) -> bool {
    let sender = cluster.entity::<Account>("sender");
    _ = sender.ask(Command::Open).await;
    _ = sender.ask(Command::Pay { to: "missing".into(), amount: 1 }).await;
    let inspector = cluster.inspector(Account::TYPE).await.expect("it is registered");
    inspector.refusals("missing").await.is_ok_and(|refusals| !refusals.rejected_tells.is_empty())
}

async fn start(nodes: usize) -> Shop {
    Shop::start_with_work(Cluster::in_memory(nodes).entity::<Account>(), nodes).await
}

fn path(id: &str, rest: &str) -> String {
    format!("{ENTITIES}/account/{id}{rest}")
}

async fn send(shop: &Shop, id: &str, command: Value) -> Answer {
    shop.send("POST", &path(id, "/commands")).json(&command).await_answer().await
}

async fn read(shop: &Shop, path: &str) -> Value {
    shop.get(path).await_answer().await.is(200).body
}

fn column(list: &Value, field: &str) -> Vec<Value> {
    list.as_array().expect("a list").iter().map(|entry| entry[field].clone()).collect()
}

/// Reads all pages of a list. `cursor` is the field that `starting_after` takes.
async fn read_all(shop: &Shop, path: &str, limit: usize, cursor: &str) -> Value {
    let mut all = Vec::new();
    let mut after = String::new();
    loop {
        let page = read(shop, &format!("{path}?limit={limit}{after}")).await;
        let data = page["data"].as_array().expect("a list");
        assert!(data.len() <= limit, "{page}");
        all.extend(data.iter().cloned());
        let Some(last) = data.last().filter(|_| page["has_more"] == true) else { return all.into() };
        after = format!("&starting_after={}", last[cursor].to_string().trim_matches('"'));
    }
}

async fn wait_for_rejection(shop: &Shop, id: &str) -> Value {
    let is_recorded = |pending: &Value| pending["rejected_tells"] != json!([]);
    shop.wait_until(&path(id, "/pending"), "the tell is rejected", is_recorded).await["rejected_tells"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn list_has_each_id_once_and_no_erased_or_absent_one() {
    let shop = start(3).await;
    for number in 1..=30 {
        send(&shop, &number.to_string(), json!("open")).await.is(200);
    }
    send(&shop, "2", json!({"credit": {"amount": 5}})).await.is(200);
    send(&shop, "30", json!("erase")).await.is(200);
    send(&shop, "never-opened", json!("plan")).await.is(409);

    let listed = read_all(&shop, &format!("{ENTITIES}/account"), 4, "id").await;
    assert_eq!(column(&listed, "id"), (1..30).map(|number| json!(number.to_string())).collect::<Vec<_>>());
    assert_eq!(listed[1], json!({"id": "2", "version": 2}));
    // A backup writes the rows of all entities, so the list then finds them in the rows and in the cache.
    shop.send("POST", "/admin/v1/backup").await_answer().await.is(200);
    assert_eq!(read_all(&shop, &format!("{ENTITIES}/account"), 7, "id").await, listed);

    // A cluster in memory serves before its catalog has an event.
    let has_event = |list: &Value| list["data"] != json!([]);
    let catalog = shop.wait_until(&format!("{ENTITIES}/_catalog"), "the catalog has an event", has_event).await;
    assert_eq!(column(&catalog["data"], "id"), ["cluster"]);
    assert_eq!(shop.get(&format!("{ENTITIES}/acount")).problem().await.1, "unknown-entity-type");
    assert_eq!(shop.get(&format!("{ENTITIES}/account?starting_after=a%20b")).problem().await.2, "starting_after");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn history_is_paged_by_number_and_by_size() {
    let shop = start(3).await;
    send(&shop, "ada", json!("open")).await.is(200);
    let account = shop.cluster.entity::<Account>("ada");
    for amount in 1..=8 {
        let note = "x".repeat(if amount > 4 { 300_000 } else { 1 });
        account.ask(Command::Credit { amount, note }).await.expect("it is open");
    }
    for limit in [2, 100] {
        let events = read_all(&shop, &path("ada", "/events"), limit, "sequence").await;
        assert_eq!(column(&events, "sequence"), (1..=9).collect::<Vec<u64>>());
        assert_eq!(events[1]["event"], json!({"amount": 1, "note": "x"}));
        assert!(events[1]["at"].as_str().is_some_and(|at| at.ends_with('Z')));
    }
    assert_eq!(read(&shop, &path("ada", "/events?limit=100")).await["has_more"], true);
    assert_eq!(read(&shop, &path("ada", "/events?starting_after=9")).await, json!({"data": [], "has_more": false}));
    send(&shop, "ada", json!("erase")).await.is(200);
    assert_eq!(shop.get(&path("ada", "/events")).problem().await.1, "not-found");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_shows_timers_jobs_and_the_tells_of_both_sides() {
    let shop = start(3).await;
    for id in ["ada", "bob"] {
        send(&shop, id, json!("open")).await.is(200);
    }
    shop.send("POST", &path("bob", "/stop")).await_answer().await.is(200);
    send(&shop, "ada", json!("plan")).await.is(200);
    send(&shop, "ada", json!({"pay": {"to": "bob", "amount": 900}})).await.is(200);

    let sender = read(&shop, &path("ada", "/pending")).await;
    assert_eq!(column(&sender["timers"], "name"), ["interest"]);
    assert_eq!(sender["timers"][0]["command"]["credit"]["amount"], 1);
    assert_eq!(column(&sender["jobs"], "handler"), ["statement"]);
    assert_eq!(sender["tells"][0]["command"]["credit"]["amount"], 900);
    let receiver = read(&shop, &path("bob", "/pending")).await;
    assert_eq!((&receiver["tells"], &receiver["stopped"]), (&sender["tells"], &json!(true)));
    assert_eq!((&receiver["timers"], &receiver["jobs"]), (&json!([]), &json!([])));

    // The tell of an erased sender still waits, but its data is not shown.
    send(&shop, "ada", json!("erase")).await.is(200);
    for id in ["ada", "bob"] {
        let pending = read(&shop, &path(id, "/pending")).await;
        assert!(column(&pending["tells"], "to").len() == 1 && !pending.to_string().contains("private"), "{pending}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_tell_outlives_the_owner_and_goes_with_the_history() {
    let shop = start(3).await;
    send(&shop, "ada", json!("open")).await.is(200);
    // Some of them share the sender's shard, and some do not.
    let receivers = ["a", "b", "c", "d", "e", "f", "g", "h"];
    for id in receivers {
        send(&shop, "ada", json!({"pay": {"to": id, "amount": 900}})).await.is(200);
        let rejected = wait_for_rejection(&shop, id).await;
        assert_eq!(
            rejected,
            json!([{"at": rejected[0]["at"], "command": "credit", "reason": "there is no such account"}])
        );
        assert_eq!(shop.get(&path(id, "")).await_answer().await.is(404).body["rejected_tells"], rejected);
    }
    for node in [1, 2] {
        shop.cluster.on_node(node).take_shards(Duration::from_secs(3600)).await.expect("it has all replicas");
        for id in receivers {
            assert_eq!(column(&wait_for_rejection(&shop, id).await, "command"), ["credit"]);
        }
    }
    for (id, command) in [("a", "erase"), ("b", "redact")] {
        send(&shop, id, json!("open")).await.is(200);
        assert_eq!(column(&read(&shop, &path(id, "")).await["rejected_tells"], "command"), ["credit"]);
        send(&shop, id, json!(command)).await.is(200);
        assert_eq!(read(&shop, &path(id, "/pending")).await["rejected_tells"], json!([]));
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn command_takes_effect_once_and_a_wrong_one_not_at_all() {
    let shop = start(1).await;
    let commands = path("ada", "/commands");
    send(&shop, "ada", json!("open")).await.is(200);
    for replayed in ["", "true"] {
        let credit = shop.send("POST", &commands).key("fix").json(&json!({"credit": {"amount": 900}}));
        let answer = credit.await_answer().await.is(200);
        assert_eq!(
            (&answer.body, answer.header("idempotent-replayed")),
            (&json!({"reply": 900, "version": 2}), replayed)
        );
    }
    let rejected = send(&shop, "ada", json!({"credit": {"amount": 0}})).await.is(409);
    assert_eq!((rejected.text("reason"), rejected.text("detail")), ("rejected", "nothing to credit"));
    let stale = shop.send("POST", &commands).header("if-match", "\"1\"").json(&json!({"credit": {"amount": 1}}));
    assert_eq!(stale.problem().await.0, 412);
    assert_eq!(shop.send("POST", &commands).text("{").problem().await.1, "malformed-json");
    for (command, hint) in [
        (json!("close"), "`open`"),
        (json!({"credit": {}}), "`amount`"),
        (json!({"credit": {"amount": 1, "ntoe": "lost"}}), "`ntoe`"),
    ] {
        let refused = send(&shop, "ada", command).await.is(422);
        assert!(refused.text("detail").contains(hint), "{}", refused.text);
    }
    assert_eq!(read(&shop, &path("ada", "")).await["state"], 900);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn internal_types_take_no_commands_and_show_no_secrets() {
    let shop = with_stored_tokens(1).await;
    let (reader, writer) = (create_token(&shop, "r", "read", &[]).await, create_token(&shop, "w", "write", &[]).await);
    let adjust = json!({"adjust": {"delta": 1, "reason": "found"}});
    change(&shop, &format!("POST {ENTITIES}/stock/mug/commands"), &writer, &adjust).await.is(403);
    for name in ["_catalog", "_lease", "_cursor", "_feed", "quorate_erasure", "webhook_endpoints"] {
        let refused = change(&shop, &format!("POST {ENTITIES}/{name}/a/commands"), ADMIN, &json!({})).await.is(422);
        assert!(refused.text("detail").contains("internal type"), "{}", refused.text);
    }

    let endpoint = json!({"url": "http://127.0.0.1:9/", "disabled": true});
    change(&shop, "POST /v1/webhook_endpoints", ADMIN, &endpoint).await.is(201);
    let events = ask(&shop, "GET", &format!("{ENTITIES}/webhook_endpoints/all/events"), &reader).await.is(200).body;
    assert_eq!(events["data"][0]["event"]["created"]["secret"], "<redacted>", "{events}");
    let catalog = format!("{ENTITIES}/_catalog/cluster/events?limit=100");
    let events = column(&ask(&shop, "GET", &catalog, &reader).await.is(200).body["data"], "event");
    assert!(events.len() > 2 && events.iter().all(Value::is_string), "the catalog shows only names: {events:?}");
    shop.stop().await;
}

/// Everything that the inspector shows of a cluster.
async fn everything(shop: &Shop) -> String {
    let mut shown = String::new();
    for name in column(&read(shop, ENTITIES).await["data"], "name") {
        let of_type = format!("{ENTITIES}/{}", name.as_str().expect("a name"));
        for id in column(&read_all(shop, &of_type, 100, "id").await, "id") {
            let entity = format!("{of_type}/{}", quorate_client::node::segment(id.as_str().expect("an id")));
            shown += &entity;
            for part in ["events?limit=100", "pending"] {
                let answer = shop.get(&format!("{entity}/{part}")).await_answer().await;
                // An entity may delete itself after the list has shown it.
                assert!(matches!(answer.status.as_u16(), 200 | 404), "{entity}: {}", answer.text);
                assert!(answer.body["data"].as_array().into_iter().flatten().all(|event| event["error"].is_null()));
                shown += &answer.text;
            }
        }
    }
    shown
}

#[tokio::test(flavor = "multi_thread")]
async fn no_type_shows_an_erased_person() {
    const MARK: &str = "zebulon";
    let shop = start(1).await;
    shop.stock("mug", 5).await;
    let endpoint = json!({"url": "http://127.0.0.1:9/", "enabled_events": ["*"]});
    shop.send("POST", "/v1/webhook_endpoints").json(&endpoint).await_answer().await.is(201);
    let mut body = order("mug", 1);
    body["customer_id"] = MARK.into();
    body["email"] = format!("{MARK}@example.org").into();
    let place = shop.send("POST", "/v1/orders").key("one").header("prefer", "wait=20").json(&body);
    let cancel = format!("/v1/orders/{}/cancel", place.await_answer().await.is(201).text("id"));
    shop.send("POST", &cancel).header("prefer", "wait=20").json(&json!({"reason": MARK})).await_answer().await.is(200);
    let document = shop.send("PUT", "/v1/documents/people/one").json(&json!({"name": MARK})).await_answer().await;
    assert!(document.status.is_success(), "{}", document.text);
    assert!(everything(&shop).await.contains(MARK));

    let request = json!({"customer_id": MARK, "documents": [{"collection": "people", "id": "one"}]});
    let erasure = shop.send("POST", "/admin/v1/erasures").key("erase").json(&request).await_answer().await;
    let erasure = format!("/admin/v1/erasures/{}", erasure.text("id"));
    shop.wait_until(&erasure, "the erasure ends", |erasure| erasure["status"] == "done").await;
    let shown = everything(&shop).await;
    assert!(shown.contains("/order/ord_") && !shown.contains(MARK), "{shown}");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn command_line_finds_a_rejected_tell_and_repairs_its_receiver() {
    let shop = start(1).await;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    let (router, options) = (shop.routers[0].clone(), quorate::http::Options::default());
    let serving =
        tokio::spawn(async move { quorate_http::serve(listener, router, &options, std::future::pending()).await });
    let run = async |words: &[&str], code: i32, part: &str| {
        let (actual, shown, error) = quorate(&url, &[&["entity", "account"], words].concat()).await;
        assert!(actual == Some(code) && format!("{shown}{error}").contains(part), "{words:?}: {shown}{error}");
    };
    send(&shop, "ada", json!("open")).await.is(200);
    send(&shop, "ada", json!({"pay": {"to": "late", "amount": 900}})).await.is(200);
    wait_for_rejection(&shop, "late").await;

    run(&["late"], 1, "--pending").await;
    run(&["late", "--pending"], 0, "there is no such account").await;
    run(&["late", "--send", "open"], 2, "needs quotes").await;
    run(&["late", "--send", r#""open""#], 0, r#""version": 1"#).await;
    run(&["late", "--send", r#"{"credit": {"amount": 900}}"#, "--json"], 0, r#""reply":900"#).await;
    run(&["late", "--send", r#"{"credit": {"amount": 0}}"#], 1, "nothing to credit").await;
    run(&["late", "--history", "--starting-after", "1"], 0, r#""amount":900"#).await;
    run(&["--limit", "1"], 0, "--starting-after ada").await;
    run(&["--history"], 2, "<ID>").await;
    serving.abort();
    shop.stop().await;
}
