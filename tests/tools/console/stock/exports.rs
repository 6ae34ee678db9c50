//! An export has what its list shows.

use crate::{
    browser::Browser,
    console::orders::{act, close, confirm, place, shop},
    harness::{PATIENCE, turn, wait_until},
};
use serde_json::{Value, json};
use std::{fs, future::ready, path::Path};

/// Makes the page see the time zone of India, which has no summer time.
const IN_INDIA: &str = "var realOptions = Intl.DateTimeFormat.prototype.resolvedOptions;
    Intl.DateTimeFormat.prototype.resolvedOptions = function () {
        return { ...realOptions.call(this), timeZone: 'Asia/Calcutta' };
    }; 1";

/// Confirms the open dialog of an export, and returns one member of each row of its file.
async fn download(browser: &mut Browser, file: &Path, member: &str) -> Vec<String> {
    browser.fill("Format", "jsonl").await;
    confirm(browser, "Download").await;
    wait_until("the file is saved", PATIENCE, || ready(fs::metadata(file).is_ok_and(|file| file.len() > 0))).await;
    let text = fs::read_to_string(file).expect("reading the file");
    fs::remove_file(file).expect("removing the file");
    let rows = text.lines().map(|row| serde_json::from_str::<Value>(row).expect("JSON"));
    rows.map(|row| row[member].as_str().expect("a text").to_owned()).collect()
}

#[tokio::test]
async fn export_has_exactly_what_is_listed() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let orders = cluster.dir().join("orders.jsonl");
    let line = |sku: &str| json!({"sku": sku, "quantity": 1, "unit_price": 100});
    let by_id = place(node, json!({"customer_id": "ada@example.com", "items": [line("book"), line("lamp")]})).await;
    let by_email = place(node, json!({"email": "ada@example.com"})).await;
    place(node, json!({"customer_id": "grace"})).await;
    act(node, &by_id, "fulfillments", json!({"items": [{"sku": "book", "quantity": 1}]})).await;
    browser.download_to(cluster.dir()).await;

    browser.visit("orders?find=ada@example.com").await;
    browser.wait("document.querySelectorAll('[data-key=orders] tbody tr').length === 2").await;
    browser.press("Export").await;
    assert_eq!(download(&mut browser, &orders, "id").await, [by_email.as_str(), &by_id]);

    browser.visit(&format!("orders?list=to_ship&find={by_id}")).await;
    browser.press("Export").await;
    browser.fill("Rows", "lines").await;
    assert_eq!(download(&mut browser, &orders, "sku").await, ["lamp"]);

    browser.evaluate(IN_INDIA).await;
    browser.press("Export").await;
    let times = download(&mut browser, &orders, "created_at").await;
    assert!(times[0].ends_with("+05:30"), "{times:?}");

    browser.visit("stock?find=LAM").await;
    browser.press("Export").await;
    assert_eq!(download(&mut browser, &cluster.dir().join("stock.jsonl"), "sku").await, ["lamp"]);
    close(browser).await;
}
