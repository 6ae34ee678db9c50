//! An import of the changes that a dry run has found.

use super::{rows, send};
use crate::http::{Shop, json, order};

#[tokio::test(flavor = "multi_thread")]
async fn changes_of_a_dry_run_apply_only_to_the_stock_that_it_saw() {
    let shop = Shop::start(1).await;
    for sku in ["same", "sold", "quiet", "limit", "again", "gone"] {
        shop.stock(sku, 10).await;
    }
    shop.send("DELETE", "/v1/inventory/again").await_answer().await.is(200);
    let file = "sku,on_hand,backorder_limit\nsame,10,\nsold,12,\nquiet,13,\nlimit,,3\nagain,14,\ngone,15,\nnew,16,\ntaken,17,\n";
    let changes = send(&shop, "?dry_run=true&changes=true", "text/csv", file).await.is(200).body["changes"].take();
    assert_eq!(rows(&changes, "if_version"), "sold=1 quiet=1 limit=1 again=0 gone=1 new=0 taken=0");

    for sku in ["same", "sold"] {
        shop.send("POST", "/v1/orders").key(sku).json(&order(sku, 4)).await_answer().await.is(201);
        shop.wait_until(&format!("/v1/inventory/{sku}"), "it is sold", |stock| stock["on_hand"] == 6).await;
    }
    shop.stock("taken", 1).await;
    shop.send("DELETE", "/v1/inventory/gone").await_answer().await.is(200);
    // The last request is the retry after a lost answer.
    for query in ["?dry_run=true", "", ""] {
        let import = shop.send("POST", &format!("/v1/inventory/import{query}")).key("k").json(&changes);
        let done = import.await_answer().await.is(200).body;
        let refused = "gone=version-mismatch sold=version-mismatch taken=version-mismatch";
        assert_eq!((rows(&done["refused"], "reason").as_str(), &done["imported"]), (refused, &json!(4)));
    }
    let stocks = shop.get("/v1/inventory").await_answer().await.is(200).body["data"].take();
    assert_eq!(rows(&stocks, "on_hand"), "again=14 limit=10 new=16 quiet=13 same=6 sold=6 taken=1");
    assert_eq!(stocks[1]["backorder_limit"], 3);
    send(&shop, "?changes=true", "text/csv", file).await.is(400);
    shop.stop().await;
}
