//! `/v1/inventory`.

use super::{Shop, order};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn what_is_put_on_one_node_is_read_on_every_node() {
    let shop = Shop::start(3).await;
    let put = shop.send("PUT", "/v1/inventory/mug").json(&json!({"on_hand": 7})).await_answer().await.is(200);
    let expected = json!({
        "sku": "mug", "on_hand": 7, "reserved": 0, "available": 7, "committed": 0, "backordered": 0,
        "backorder_limit": 0, "unshipped": 0, "version": 1,
    });
    assert_eq!(put.body, expected);
    for node in 0..3 {
        let read = shop.send_to(node, "GET", "/v1/inventory/mug").await_answer().await.is(200);
        assert_eq!((read.body.clone(), read.header("etag")), (expected.clone(), "\"1\""), "on node {node}");
        assert_eq!(read.header("x-applied-index"), "");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_local_read_says_how_far_the_replica_was() {
    let shop = Shop::start(3).await;
    shop.stock("mug", 7).await;
    for node in 0..3 {
        // A local read may be stale: wait until the write has arrived.
        let began = std::time::Instant::now();
        let read = loop {
            let read = shop.send_to(node, "GET", "/v1/inventory/mug?consistency=local").await_answer().await;
            if read.status == 200 {
                break read;
            }
            assert!(began.elapsed() < super::PATIENCE, "the write arrives on node {node}");
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        };
        assert!(read.header("x-applied-index").parse::<u64>().expect("an index") > 0, "on node {node}");
        assert_eq!(read.body["on_hand"], 7);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_adjustment_adds_and_takes() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 7).await;
    for (delta, on_hand) in [(5, 12), (-12, 0)] {
        let body = json!({"delta": delta, "reason": "counted"});
        let adjusted = shop.send("POST", "/v1/inventory/mug/adjustments").json(&body).await_answer().await.is(200);
        assert_eq!(adjusted.body["on_hand"], on_hand);
    }
    let body = json!({"delta": -1, "reason": "counted"});
    let refused = shop.send("POST", "/v1/inventory/mug/adjustments").json(&body).await_answer().await.is(409);
    assert_eq!((refused.text("code"), refused.text("reason")), ("conflict", "insufficient-stock"));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sku_that_was_never_put_cannot_be_adjusted() {
    let shop = Shop::start(1).await;
    let body = json!({"delta": 1, "reason": "found"});
    let refused = shop.send("POST", "/v1/inventory/none/adjustments").json(&body).problem().await;
    assert_eq!(refused, (404, "not-found".into(), String::new()));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_can_be_made_conditional_on_a_version() {
    let shop = Shop::start(1).await;
    let put = |name: &'static str, value: &'static str| {
        shop.send("PUT", "/v1/inventory/mug").header(name, value).json(&json!({"on_hand": 7})).await_answer()
    };
    put("if-none-match", "*").await.is(200);
    assert_eq!(put("if-none-match", "*").await.is(412).text("code"), "version-mismatch");
    assert_eq!(put("if-match", "\"9\"").await.is(412).body["version"], 1);
    assert_eq!(put("if-match", "\"abc\"").await.is(412).text("code"), "version-mismatch");
    assert_eq!(put("if-match", "9").await.is(400).text("code"), "invalid-header");
    put("if-match", "\"1\"").await.is(200);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_that_the_client_has_is_not_sent_again() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 7).await;
    let unchanged = shop.get("/v1/inventory/mug").header("if-none-match", "\"1\"").await_answer().await.is(304);
    assert_eq!((unchanged.text.as_str(), unchanged.header("etag")), ("", "\"1\""));
    shop.get("/v1/inventory/mug").header("if-none-match", "\"2\"").await_answer().await.is(200);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_never_take_more_than_there_is() {
    let shop = Shop::start(3).await;
    shop.stock("mug", 5).await;
    let (five, two) = (order("mug", 5), order("mug", 2));
    let place = |node: usize, key: String| {
        let body = if node == 0 { &five } else { &two };
        shop.send_to(node, "POST", "/v1/orders").key(&key).header("prefer", "wait=15").json(body).await_answer()
    };
    let answers = futures::future::join_all((0..6).map(|n| place(n % 3, format!("k{n}")))).await;
    let taken: u64 = answers
        .iter()
        .filter(|answer| answer.text("status") == "confirmed")
        .filter_map(|answer| answer.body["items"][0]["quantity"].as_u64())
        .sum();
    assert!(answers.iter().all(|answer| ["confirmed", "rejected"].contains(&answer.text("status"))));
    let stock = shop.get("/v1/inventory/mug").await_answer().await.is(200);
    assert_eq!(stock.body["committed"], taken);
    assert!(taken > 0 && taken <= 5, "{taken}");
    shop.stop().await;
}

/// A known defect of shops: concurrent checkouts of the last items oversell.
#[tokio::test(flavor = "multi_thread")]
async fn of_200_concurrent_checkouts_of_50_in_stock_exactly_50_are_confirmed() {
    let shop = Shop::start(3).await;
    shop.stock("mug", 50).await;
    let body = order("mug", 1);
    let place = |n: usize| {
        let send = shop.send_to(n % 3, "POST", "/v1/orders").key(&format!("k{n}")).header("prefer", "wait=30");
        send.json(&body).await_answer()
    };
    let answers = futures::future::join_all((0..200).map(place)).await;
    let count = |status: &str| answers.iter().filter(|answer| answer.text("status") == status).count();
    assert_eq!((count("confirmed"), count("rejected")), (50, 150));
    for answer in answers.iter().filter(|answer| answer.text("status") == "rejected") {
        assert_eq!(answer.body["reason"]["code"], "insufficient-stock");
    }
    let stock = shop.get("/v1/inventory/mug").await_answer().await.is(200).body;
    assert_eq!((&stock["reserved"], &stock["committed"], &stock["on_hand"]), (&json!(0), &json!(50), &json!(0)));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_people_changed_is_listed_newest_first() {
    let shop = Shop::start(3).await;
    shop.stock("mug_blue", 100).await;
    let adjust = |delta: i64, reason: String| {
        let body = json!({"delta": delta, "reason": reason});
        shop.send("POST", "/v1/inventory/mug_blue/adjustments").json(&body).await_answer()
    };
    adjust(-2, "broken".into()).await.is(200);
    // The list omits events caused by orders, however many there are.
    for n in 0..60 {
        let place = shop.send("POST", "/v1/orders").key(&format!("k{n}")).header("prefer", "wait=30");
        assert_eq!(place.json(&order("mug_blue", 1)).await_answer().await.text("status"), "confirmed");
    }
    for n in 0..3 {
        adjust(1, format!("found {n}")).await.is(200);
    }
    let path = "/v1/inventory/mug_blue/adjustments";
    let all = shop.send_to(1, "GET", path).await_answer().await.is(200).body;
    let data = all["data"].as_array().expect("a page");
    let reasons: Vec<_> = data.iter().map(|change| change["data"]["reason"].as_str().unwrap_or("put")).collect();
    assert_eq!(reasons, ["found 2", "found 1", "found 0", "broken", "put"]);
    assert_eq!(all["has_more"], false);
    assert_eq!((&data[3]["type"], &data[3]["data"]["delta"]), (&json!("adjusted"), &json!(-2)));
    assert_eq!(data[4]["data"], json!({"on_hand": 100, "backorder_limit": 0}));
    assert_eq!(data[3]["id"], "evt_mug_blue_2");
    // Paging returns the same entries.
    let (mut paged, mut after) = (Vec::new(), String::new());
    loop {
        let page = shop.get(&format!("{path}?limit=2{after}")).await_answer().await.is(200).body;
        paged.extend(page["data"].as_array().expect("a page").iter().cloned());
        if page["has_more"] == false {
            break;
        }
        after = format!("&starting_after={}", paged.last().expect("not empty")["id"].as_str().expect("an id"));
    }
    assert_eq!(&paged, data);
    // The third event is the first order's reservation.
    let refused = shop.get(&format!("{path}?starting_after=evt_mug_blue_3")).problem().await;
    assert_eq!(refused, (400, "invalid-parameter".into(), "starting_after".into()));
    assert_eq!(shop.get("/v1/inventory/none/adjustments").problem().await.0, 404);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_adjustment_can_be_made_conditional_on_a_version() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 7).await;
    let adjust = |version: &str| {
        let send = shop.send("POST", "/v1/inventory/mug/adjustments").header("if-match", version);
        send.json(&json!({"delta": 1, "reason": "found"})).await_answer()
    };
    assert_eq!(adjust("\"9\"").await.is(412).body["version"], 1);
    assert_eq!(adjust("\"1\"").await.is(200).header("etag"), "\"2\"");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_sets_many_skus_and_names_those_that_it_refuses() {
    let shop = Shop::start(3).await;
    let put = json!({"on_hand": 7, "backorder_limit": 3});
    shop.send("PUT", "/v1/inventory/mug").json(&put).await_answer().await.is(200);
    let hold = json!({"items": [{"sku": "mug", "quantity": 4}], "ttl": "1h"});
    shop.send("POST", "/v1/reservations").json(&hold).await_answer().await.is(201);
    let import = |node: usize, media_type: &str, body: &str| {
        shop.send_to(node, "POST", "/v1/inventory/import").header("content-type", media_type).raw(body).await_answer()
    };
    let done = import(1, "text/csv", "sku,on_hand\nmug,9\ncup,2\n").await.is(200);
    assert_eq!((&done.body["imported"], &done.body["refused"]), (&json!(2), &json!([])));
    let mug = shop.get("/v1/inventory/mug").await_answer().await.is(200);
    assert_eq!((&mug.body["on_hand"], &mug.body["backorder_limit"]), (&json!(9), &json!(3)), "the limit stays");

    let rows = "{\"sku\":\"mug\",\"on_hand\":3}\n{\"sku\":\"pot\",\"on_hand\":1,\"backorder_limit\":5}";
    let done = import(2, "application/jsonl", rows).await.is(200);
    assert_eq!((&done.body["imported"], &done.body["refused"][0]["reason"]), (&json!(1), &json!("below-reserved")));
    let wrong = import(0, "text/csv", "sku,on_hand\nnew,1\na\tb,1\ncup,-1\n").await.is(422);
    let fields: Vec<_> = wrong.body["errors"].as_array().expect("errors").iter().map(|one| &one["field"]).collect();
    assert_eq!(fields, ["items[1].sku", "items[2].on_hand"]);
    shop.get("/v1/inventory/new").await_answer().await.is(404);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_part_of_a_stock_item_can_change() {
    let shop = Shop::start(1).await;
    let patch = |body: serde_json::Value| shop.send("PATCH", "/v1/inventory/mug").json(&body).await_answer();
    patch(json!({"on_hand": 1})).await.is(404);
    shop.send("PUT", "/v1/inventory/mug")
        .json(&json!({"on_hand": 7, "backorder_limit": 3}))
        .await_answer()
        .await
        .is(200);
    let changed = patch(json!({"on_hand": 8})).await.is(200);
    assert_eq!((&changed.body["on_hand"], &changed.body["backorder_limit"]), (&json!(8), &json!(3)));
    let changed = patch(json!({"backorder_limit": 0})).await.is(200);
    assert_eq!((&changed.body["on_hand"], &changed.body["backorder_limit"]), (&json!(8), &json!(0)));
    shop.stop().await;
}
