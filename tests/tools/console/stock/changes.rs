//! Imports and counts while customers buy.

use super::LEVELS;
use crate::{
    console::orders::{close, confirm, place, shop},
    harness::turn,
};
use serde_json::json;
use std::fs;

#[tokio::test]
async fn import_never_puts_units_on_sale_that_were_sold_after_its_preview() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let on_hand = async |sku: &str| node.http_get(&format!("/v1/inventory/{sku}")).await.json()["on_hand"].take();
    let file = cluster.dir().join("stock.csv");
    browser.visit("stock").await;
    browser.press("Import").await;

    // The user corrects the file, and chooses it again.
    for (text, said) in [("mug,many\n", "The file has 1 error"), ("mug,100\n", "0 changed, and 1 left unchanged")] {
        fs::write(&file, format!("sku,on_hand\n{text}")).expect("writing a file");
        browser.choose_file(&file).await;
        browser.read_in("dialog", said).await;
    }
    place(node, json!({})).await;
    confirm(&mut browser, "Import").await;
    browser.read_in("#toast", "No SKU was changed.").await;
    assert_eq!(on_hand("mug").await, 98);

    fs::write(&file, "sku,on_hand\nmug,50\nbook,60\n").expect("writing a file");
    browser.press("Import").await;
    browser.choose_file(&file).await;
    browser.read_in("dialog", "2 changed").await;
    place(node, json!({})).await;
    browser.press("Import").await;
    browser.read_in("dialog", "The stock of “mug” has changed meanwhile, so only 1 other SKU was imported.").await;
    browser.read_in("dialog", "1 changed, and 1 left unchanged").await;
    assert_eq!([on_hand("mug").await, on_hand("book").await], [96, 60]);
    confirm(&mut browser, "Import").await;
    assert_eq!(on_hand("mug").await, 50);
    close(browser).await;
}

#[tokio::test]
async fn count_is_possible_beyond_the_backorder_limit_and_during_a_sale() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    node.put("/v1/inventory/lamp", &json!({"on_hand": 3, "backorder_limit": 5})).await;
    place(node, json!({"backorder": true, "items": [{"sku": "lamp", "quantity": 8, "unit_price": 100}]})).await;
    browser.visit("stock").await;
    browser.press("Correct lamp").await;
    browser.fill("Units on the shelf", "2").await;
    browser.fill("Reason", "count").await;
    browser.read_in("dialog", "6 units are still missing for backorders").await;
    confirm(&mut browser, "Correct").await;
    browser.read_in(LEVELS, "-6 0 8 2 0 2").await;

    browser.press("Correct mug").await;
    browser.fill("Units on the shelf", "99").await;
    browser.fill("Reason", "broken").await;
    place(node, json!({})).await;
    confirm(&mut browser, "Correct").await;
    browser.read_in(LEVELS, "97 0 0 97 2 99").await;
    close(browser).await;
}
