//! The page of stock: filters, counts, imports and exports.

mod changes;
mod exports;

use super::orders::place;
use crate::{
    browser::Browser,
    harness::{Cluster, PATIENCE, turn, wait_until},
};
use serde_json::json;
use std::{fs, future::ready};

const LEVELS: &str = "[data-key=levels]";

#[tokio::test]
async fn low_stock_is_found_beyond_the_first_page() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let row = |at| json!({"sku": format!("tea-{at:03}"), "on_hand": if at < 100 { 50 } else { 0 }});
    let items: Vec<_> = (0..=100).map(row).collect();
    cluster.node(0).post("/v1/inventory/import", &json!({"items": items}), &[]).await;
    let mut browser = Browser::open(&cluster.node(0).url).await;
    browser.visit("stock").await;
    browser.wait("says('tea-099') && !says('tea-100')").await;
    browser.toggle("Only low stock").await;
    browser.wait("says('tea-100') && !says('tea-099')").await;

    // A search can read many SKUs, so the page does not repeat it by itself.
    cluster.node(0).put("/v1/inventory/water", &json!({"on_hand": 0})).await;
    browser.evaluate("var isRepeated = false; repeat().then(() => { isRepeated = true; }); 1").await;
    browser.wait("isRepeated").await;
    assert_eq!(browser.evaluate("says('water')").await, false);
    browser.press("Search again").await;
    browser.read_in(LEVELS, "water").await;

    browser.evaluate("history.back()").await;
    browser.wait("says('tea-099') && !document.querySelector('[name=only]').checked").await;
    browser.close().await;
}

#[tokio::test]
async fn a_count_includes_sold_units_for_any_sku() {
    const SKU: &str = "Tasse \"grün\" 1/2 #?%";
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    let mut browser = Browser::open(&node.url).await;
    browser.visit("stock").await;
    browser.press("Add SKU").await;
    browser.fill("SKU", SKU).await;
    browser.fill("Units on hand", "10").await;
    browser.press("Add").await;
    browser.read_in(LEVELS, SKU).await;
    let order = place(node, json!({"items": [{"sku": SKU, "quantity": 4, "unit_price": 100}]})).await;
    // The columns are: available, reserved, backordered, on hand, unshipped, on the shelf.
    browser.read_in(LEVELS, "6 0 0 6 4 10").await;

    browser.press(&format!("Correct {SKU}")).await;
    browser.fill("Units on the shelf", "10").await;
    browser.read_in("dialog", "The level stays as it is. 6 are available.").await;
    browser.fill("Units on the shelf", "3").await;
    browser.read_in("dialog", "Orders need 1 more unit than you counted").await;
    browser.fill("Units on the shelf", "8").await;
    browser.fill("Reason", "count").await;
    browser.read_in("dialog", "2 units will be taken away").await;

    // A parcel leaves during the count.
    let parcel = json!({"items": [{"sku": SKU, "quantity": 1}]});
    node.post(&format!("/v1/orders/{order}/fulfillments"), &parcel, &[]).await;
    browser.read_in(LEVELS, "6 0 0 6 3 9").await;
    browser.press("Correct").await;
    browser.read_in("dialog", "It has changed meanwhile").await;
    browser.read_in("dialog", "1 unit will be taken away").await;
    browser.press("Correct").await;
    browser.read_in(LEVELS, "5 0 0 5 3 8").await;

    browser.press(&format!("Correct {SKU}")).await;
    browser.fill("Units on the shelf", "1").await;
    browser.fill("Reason", "stolen").await;
    browser.press("Correct").await;
    browser.read_in(LEVELS, "0 0 0 0 3 1").await;
    browser.read_in(LEVELS, "2 missing").await;
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}

#[tokio::test]
async fn sku_is_removed_unless_an_order_needs_it() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    node.put("/v1/inventory/mug", &json!({"on_hand": 10})).await;
    node.put("/v1/inventory/mgu", &json!({"on_hand": 3})).await;
    place(node, json!({})).await;
    let mut browser = Browser::open(&node.url).await;
    browser.visit("stock").await;
    browser.press("Remove mgu").await;
    browser.read_in("dialog", "3 units on hand").await;
    browser.press("Remove SKU").await;
    browser.wait("says('mug') && !document.querySelector('[data-key=levels]').innerText.includes('mgu')").await;
    assert_eq!(node.http_get("/v1/inventory/mgu").await.status, 404);
    browser.wait("named('button', 'Correct mug') && !named('button', 'Remove mug')").await;
    browser.close().await;
}

#[tokio::test]
async fn a_file_is_imported_after_its_preview() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    node.put("/v1/inventory/mug", &json!({"on_hand": 10})).await;
    place(node, json!({})).await;
    let (wrong, right) = (cluster.dir().join("wrong.csv"), cluster.dir().join("right.txt"));
    fs::write(&wrong, "sku,on_hand\nmug,many\n").expect("writing a file");
    let text = "\u{feff}SKU\ton_hand\r\nmug\t12\r\nKrug grün\t7\r\nTotal\t19\r\n";
    fs::write(&right, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).expect("writing a file");

    let mut browser = Browser::open(&node.url).await;
    browser.visit("stock").await;
    browser.press("Import").await;
    browser.choose_file(&wrong).await;
    browser.read_in("dialog", "line 2, column `on_hand`: `many`").await;
    browser.press("Import").await;
    browser.read_in("dialog", "Nothing was imported").await;

    browser.choose_file(&right).await;
    for said in ["1 SKU will be added, 1 changed", "Sold units of 1 SKU", "Skipped rows: 1", "Krug grün"] {
        browser.read_in("dialog", said).await;
    }
    assert_eq!(node.http_get("/v1/inventory/mug").await.json()["on_hand"], 8);
    browser.press("Import").await;
    browser.read_in(LEVELS, "Krug grün Low 7").await;
    assert_eq!(node.http_get("/v1/inventory/mug").await.json()["on_hand"], 12);
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}

#[tokio::test]
async fn charset_is_chosen_in_the_preview() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let file = cluster.dir().join("czech.csv");
    fs::write(&file, b"SKU;Stock\nhrnek-\xe8erven\xfd;7\n").expect("writing a file");

    let mut browser = Browser::open(&cluster.node(0).url).await;
    browser.visit("stock").await;
    browser.press("Import").await;
    browser.choose_file(&file).await;
    browser.read_in("dialog", "has bytes that cannot be decoded").await;
    browser.fill("Charset", "windows-1250").await;
    browser.read_in("dialog", "1 SKU will be added").await;
    browser.press("Import").await;
    browser.read_in(LEVELS, "hrnek-červený Low 7").await;
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}

#[tokio::test]
async fn columns_are_chosen_in_the_preview() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    node.put("/v1/inventory/%65xport", &json!({"on_hand": 1})).await;
    let file = cluster.dir().join("parts.csv");
    fs::write(&file, "Teil;Soll & Haben;<b>Regal</b>\nexport;4;6\n").expect("writing a file");

    let mut browser = Browser::open(&node.url).await;
    browser.visit("stock").await;
    browser.press("Import").await;
    browser.choose_file(&file).await;
    browser.read_in("dialog", "has no known column of SKUs or units").await;
    browser.fill("SKU", "Teil").await;
    browser.fill("Units not sold", "<b>Regal</b>").await;
    browser.read_in("dialog", "\"<b>Regal</b>\" is read as the units that are not sold").await;
    browser.fill("Count of the shelf", "Soll & Haben").await;
    browser.read_in("dialog", "\"Soll & Haben\" is read as the count on the shelf").await;
    browser.wait("document.querySelector('[name=on_hand]').value === ''").await;
    browser.press("Import").await;
    browser.read_in(LEVELS, "export Low 4").await;

    // The path of this SKU is that of the export.
    browser.press("Correct export").await;
    browser.fill("Units on the shelf", "3").await;
    browser.fill("Reason", "count").await;
    browser.press("Correct").await;
    browser.read_in(LEVELS, "export Low 3").await;
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}

#[tokio::test]
async fn exports_are_downloaded_with_the_token() {
    const TOKEN: &str = "a-token-that-reads-the-shop-0123456789";
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    node.put("/v1/inventory/mug", &json!({"on_hand": 10})).await;
    let (of_ada, of_grace) = (place(node, json!({})).await, place(node, json!({"customer_id": "grace"})).await);
    let stock = node.http_get("/v1/inventory/export").await.body;
    let token = cluster.dir().join("token");
    fs::write(&token, TOKEN).expect("writing the token");
    node.terminate().await;
    node.restart_with(&["--set", &format!("http.tokens=staff:read:{}", token.display())]);
    node.wait_ready("with tokens").await;

    let mut browser = Browser::open(&node.url).await;
    browser.download_to(cluster.dir()).await;
    browser.read("This cluster has access tokens").await;
    browser.fill("Access token", TOKEN).await;
    browser.press("Sign in").await;
    let mut export = async |page: &str, format: &str, name: &str| {
        browser.visit(page).await;
        browser.press("Export").await;
        browser.fill("Format", format).await;
        browser.press("Download").await;
        browser.wait("document.querySelector('dialog') === null").await;
        let file = cluster.dir().join(name);
        wait_until("the file is saved", PATIENCE, || ready(fs::metadata(&file).is_ok_and(|file| file.len() > 0))).await;
        fs::read(file).expect("reading the file")
    };
    assert_eq!(export("stock", "csv", "stock.csv").await, stock);
    let orders = String::from_utf8(export("orders?find=grace", "jsonl", "orders.jsonl").await).expect("UTF-8");
    assert!(orders.starts_with('{') && orders.contains(&of_grace) && !orders.contains(&of_ada), "{orders}");
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}
