//! The feed of committed changes.

mod own_types;
mod promises;

use super::{
    Answer, PATIENCE, Shop, order,
    streams::{Served, get},
};
use quorate::{Builder, Cluster};
use serde_json::{Value, json};
use std::time::Duration;

/// Starts a cluster with one shard, so that the feed has one part.
async fn start(builder: Builder, nodes: usize) -> Shop {
    Shop::start_with_work(builder.configure(|config| config.cluster.shards = 1), nodes).await
}

async fn publish(shop: &Shop, settings: Value) -> Value {
    shop.send("PUT", "/admin/v1/feed").json(&settings).await_answer().await.is(200).body
}

async fn with_documents() -> Shop {
    let shop = start(Cluster::in_memory(1), 1).await;
    publish(&shop, json!({"types": ["document"]})).await;
    shop
}

async fn put(shop: &Shop, id: &str, document: Value) {
    let answer = shop.send("PUT", &format!("/v1/documents/notes/{id}")).json(&document).await_answer().await;
    assert!(answer.status.is_success(), "{}", answer.text);
}

async fn page(shop: &Shop, query: &str) -> Answer {
    shop.get(&format!("/v1/feed/0?{query}")).await_answer().await.is(200)
}

/// The status and the code of a read that fails.
async fn refusal(shop: &Shop, query: &str) -> (u16, String) {
    let (status, code, _) = shop.get(&format!("/v1/feed/0?{query}")).problem().await;
    (status, code)
}

/// The items from a cursor to the end of part 0, and the cursor after them.
async fn to_end(shop: &Shop, cursor: &str, query: &str) -> (Vec<Value>, String) {
    let (mut all, mut cursor) = (Vec::new(), cursor.to_owned());
    loop {
        let page = page(shop, &format!("cursor={cursor}&{query}")).await;
        all.extend_from_slice(items(&page));
        cursor = page.text("cursor").to_owned();
        if page.body["has_more"] == false {
            return (all, cursor);
        }
    }
}

fn items(page: &Answer) -> &[Value] {
    page.body["data"].as_array().expect("a list")
}

fn texts<'a>(items: &'a [Value], member: &str) -> Vec<&'a str> {
    items.iter().map(|item| item[member].as_str().expect("a text")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_is_off_until_types_are_published() {
    let shop = start(Cluster::in_memory(1), 1).await;
    let off = shop.get("/v1/feed").await_answer().await.is(200).body;
    assert_eq!((&off["types"], &off["parts"]), (&json!([]), &json!([{"part": 0, "oldest": null, "newest": null}])));
    assert_eq!(refusal(&shop, "cursor=snapshot").await, (409, "feed-off".into()));
    put(&shop, "before", json!(1)).await;

    let on = publish(&shop, json!({"types": ["order", "document", "order"], "retention": "36h"})).await;
    assert_eq!((&on["types"], &on["retention"]), (&json!(["document", "order"]), &json!("36h")));
    put(&shop, "after", json!(2)).await;
    shop.stock("cup", 1).await;
    let (found, cursor) = to_end(&shop, on["parts"][0]["newest"].as_str().expect("a cursor"), "limit=10").await;
    assert_eq!(texts(&found, "id"), ["notes:after"]);
    assert!(found[0].get("state").is_none() && found[0].get("events").is_none());

    publish(&shop, json!({"types": []})).await;
    assert_eq!(refusal(&shop, &format!("cursor={cursor}")).await, (409, "feed-off".into()));
    publish(&shop, json!({"types": ["document", "order"]})).await;
    assert_eq!(refusal(&shop, &format!("cursor={cursor}")).await, (410, "feed-reset".into()));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_of_the_shop_have_every_event_in_order_and_the_state_of_get() {
    let shop = start(Cluster::in_memory(1), 1).await;
    publish(&shop, json!({"types": ["order", "payment", "stock", "reservation"]})).await;
    shop.stock("S%2FM", 5).await;
    let placed = shop.send("POST", "/v1/orders").key("k").header("prefer", "wait=20").json(&order("S/M", 2));
    let id = placed.await_answer().await.is(201).text("id").to_owned();
    let hold = json!({"items": [{"sku": "S/M", "quantity": 1}], "ttl": "1h"});
    let held = shop.send("POST", "/v1/reservations").key("r").header("prefer", "wait=20").json(&hold);
    let held = held.await_answer().await.is(201).text("id").to_owned();
    shop.cluster.settle().await.expect("no effect is left");

    let (found, _) = to_end(&shop, "oldest", "include=events,state&limit=3").await;
    let payment = id.replace("ord_", "pay_");
    for (of, id, path) in [
        ("order", id.as_str(), format!("/v1/orders/{id}")),
        ("payment", payment.as_str(), format!("/v1/payments/{payment}")),
        ("stock", "S/M", "/v1/inventory/S%2FM".to_owned()),
        ("reservation", held.as_str(), format!("/v1/reservations/{held}")),
    ] {
        let shown = shop.get(&path).await_answer().await.is(200).body;
        let own: Vec<_> = found.iter().filter(|item| item["type"] == of && item["id"] == id).collect();
        let events = own.iter().flat_map(|item| item["events"].as_array().expect("events"));
        let sequences: Vec<_> = events.map(|event| event["sequence"].as_u64().expect("a number")).collect();
        assert_eq!(sequences, (1..=shown["version"].as_u64().expect("a version")).collect::<Vec<_>>(), "{of}");
        for item in own {
            assert_eq!((&item["state"], &item["state_version"]), (&shown, &shown["version"]), "{of}");
            assert_eq!((&item["change"], &item["events_missing"]), (&json!("updated"), &json!(false)), "{of}");
        }
    }
    let history = shop.get(&format!("/v1/orders/{id}/events?limit=100")).await_answer().await.is(200);
    let (orders, _) = to_end(&shop, "oldest", "types=order&include=events").await;
    let events: Vec<Value> =
        orders.iter().flat_map(|item| item["events"].as_array().expect("events").clone()).collect();
    assert_eq!(texts(&events, "type"), texts(items(&history), "step"));
    assert_eq!(events[0]["data"], items(&history)[0]["data"]);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_come_as_they_were_sent_and_leave_nothing_when_deleted() {
    let shop = with_documents().await;
    let exact = r#"{"z":123456789012345678901234567890,"a":"secret"}"#;
    put(&shop, "a", json!("first")).await;
    shop.send("PUT", "/v1/documents/notes/a").text(exact).await_answer().await.is(200);
    let both = page(&shop, "include=events,state").await;
    assert_eq!(texts(items(&both), "change"), ["updated", "updated"]);
    assert_eq!([&items(&both)[0]["events_missing"], &items(&both)[1]["events_missing"]], [true, false]);
    assert_eq!(both.text.matches(exact).count(), 3, "two states and one event: {}", both.text);

    shop.send("DELETE", "/v1/documents/notes/a").await_answer().await.is(200);
    let all = page(&shop, "include=events,state").await;
    assert_eq!(texts(items(&all), "change"), ["updated", "updated", "erased"]);
    assert!(items(&all).iter().all(|item| item["state_version"].is_null()) && !all.text.contains("secret"));
    assert!(items(&page(&shop, "cursor=snapshot").await).is_empty());
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn page_ends_at_one_mebibyte() {
    let shop = with_documents().await;
    for id in 0..6 {
        put(&shop, &id.to_string(), json!("x".repeat(250 << 10))).await;
    }
    for cursor in ["oldest", "snapshot"] {
        let first = page(&shop, &format!("cursor={cursor}&include=state")).await;
        assert!(first.text.len() <= 1 << 20 && first.body["has_more"] == true);
        assert_eq!(first.body["in_snapshot"], cursor == "snapshot");
        let (rest, _) = to_end(&shop, first.text("cursor"), "include=state").await;
        assert_eq!(items(&first).len() + rest.len(), 6, "{cursor}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_poll_ends_with_a_change_of_its_types_or_empty() {
    let shop = start(Cluster::in_memory(3), 3).await;
    publish(&shop, json!({"types": ["document", "stock"]})).await;
    let empty = page(&shop, "cursor=now&wait=50ms").await;
    assert_eq!((items(&empty).len(), &empty.body["has_more"], &empty.body["behind_ms"]), (0, &json!(false), &json!(0)));
    let path = format!("/v1/feed/0?cursor={}&types=document&wait=60", empty.text("cursor"));
    let polls = futures::future::join_all((0..3).map(|node| shop.send_to(node, "GET", &path).await_answer()));
    let writes = async {
        // This poll begins after the others, so they wait when it ends.
        page(&shop, "cursor=now&wait=100ms").await;
        shop.stock("cup", 1).await;
        put(&shop, "a", json!(1)).await;
    };
    let (polls, ()) = tokio::time::timeout(PATIENCE, futures::future::join(polls, writes)).await.expect("woken");
    for poll in polls {
        assert_eq!(texts(items(&poll.is(200)), "id"), ["notes:a"]);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_poll_ends_empty_when_the_node_stops() {
    let shop = with_documents().await;
    let stop = async {
        page(&shop, "cursor=now&wait=200ms").await;
        shop.cluster.shutdown().await;
    };
    let both = futures::future::join(page(&shop, "cursor=now&wait=60s"), stop);
    let (poll, ()) = tokio::time::timeout(PATIENCE, both).await.expect("the poll ends early");
    assert!(items(&poll).is_empty() && !poll.text("cursor").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn long_poll_does_not_delay_the_drain_of_the_server() {
    let shop = with_documents().await;
    let Served { address, stop, server } = Served::start(&shop, 0, quorate::http::Options::default()).await;
    let drain = async {
        get(address, "/v1/feed/0?cursor=now&wait=200ms", &[]).await;
        stop.send(()).expect("still serving");
    };
    let (poll, ()) = futures::future::join(get(address, "/v1/feed/0?cursor=now&wait=60s", &[]), drain).await;
    assert_eq!(poll.status(), 200);
    drop(poll);
    server.await.expect("no panic").expect("drained");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_gets_its_own_error() {
    let shop = Shop::start_with_work(Cluster::in_memory(1), 1).await;
    for (settings, field) in [
        (json!({"types": ["order", "invoice"]}), "types[1]"),
        (json!({"types": ["task"]}), "types[0]"),
        (json!({"types": ["order"], "retention": "0s"}), "retention"),
        (json!({"types": ["order"], "retention": "soon"}), "retention"),
    ] {
        let problem = shop.send("PUT", "/admin/v1/feed").json(&settings).problem().await;
        assert_eq!(problem, (422, "validation-failed".into(), field.into()));
    }
    let on = publish(&shop, json!({"types": ["order"]})).await;
    let [own, other] = [0_usize, 1].map(|part| on["parts"][part]["newest"].as_str().expect("a cursor"));
    let forged = format!("{}{}", &own[..own.len() - 1], if own.ends_with('0') { '1' } else { '0' });
    for cursor in [forged.as_str(), other, "", "abc"] {
        assert_eq!(refusal(&shop, &format!("cursor={cursor}")).await, (400, "invalid-cursor".into()), "{cursor}");
    }
    for types in ["invoice", "order,payment", ""] {
        assert_eq!(refusal(&shop, &format!("types={types}")).await, (422, "validation-failed".into()), "{types}");
    }
    for query in ["limit=0", "limit=1001", "wait=61s", "wait=soon", "include=all", "since=1"] {
        assert_eq!(refusal(&shop, query).await, (400, "invalid-parameter".into()), "{query}");
    }
    for part in ["4", "x", "70000"] {
        assert_eq!(shop.get(&format!("/v1/feed/{part}")).problem().await.1, "not-found");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn held_cluster_serves_the_feed_and_keeps_its_settings() {
    let shop = with_documents().await;
    put(&shop, "a", json!(1)).await;
    shop.cluster.hold(Duration::ZERO).await.expect("it is held");
    assert_eq!(shop.send("PUT", "/admin/v1/feed").json(&json!({"types": []})).problem().await.1, "held");
    assert_eq!(items(&page(&shop, "cursor=oldest").await).len(), 1);
    shop.stop().await;
}
