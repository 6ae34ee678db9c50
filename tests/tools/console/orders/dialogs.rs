//! The dialogs of a very long order, and that of an address. `dialogs/orders.js` tries all dialogs of an order.

use super::{ITEMS, close, confirm, place, shop};
use crate::harness::turn;
use axum::http::Method;
use quorate_shop::order::number;
use serde_json::{Value, json};

#[tokio::test]
async fn order_with_hundreds_of_lines_is_cancelled_shipped_and_returned() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let line = |at| json!({"sku": format!("part-{at:03}"), "quantity": 2, "unit_price": 100, "stocked": false});
    let id = place(node, json!({"items": (0..600).map(line).collect::<Value>()})).await;
    browser.visit(&format!("orders/{id}")).await;
    assert_eq!(browser.evaluate("document.querySelectorAll('[data-key=Items] tbody tr').length").await, 600);

    browser.press("Cancel items").await;
    browser.fill("part-599", "2").await;
    confirm(&mut browser, "Cancel and refund €2.00").await;
    browser.press("Ship").await;
    browser.fill("part-300", "1").await;
    browser.read_in("dialog", "1,197 items will be marked as shipped. 1 item will be left to ship.").await;
    browser.wait("named('button', 'Mark as shipped').getBoundingClientRect().bottom < innerHeight").await;
    confirm(&mut browser, "Mark as shipped").await;
    browser.read_in("[data-key=Parcels]", "2 × part-002 and 596 more lines").await;
    assert_eq!(browser.evaluate("textOf('[data-key=Parcels]').includes('part-598')").await, false);

    browser.press("Return and refund").await;
    browser.press("All").await;
    confirm(&mut browser, "Return and refund €1,197.00").await;
    browser.read_in(ITEMS, "Total €1,200.00 Paid €1,200.00 Refunded -€1,199.00 Net paid €1.00").await;
    close(browser).await;
}

#[tokio::test]
async fn address_keeps_the_field_that_a_colleague_has_changed() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let address = |street: &str| json!({"shipping_address": {"line1": street, "city": "London", "country": "GB"}});
    let id = place(node, address("1 Old Street")).await;
    let path = format!("/v1/orders/{id}");
    browser.visit(&format!("orders/{id}")).await;
    browser.press("Correct the shipping address").await;
    browser.read_in("dialog", &format!("Order {} of ada", number(&id))).await;
    browser.fill("Phone (optional)", "020 7946").await;

    let corrected = node.client().send(Method::PATCH, &path, &[], Some(address("2 New Street").to_string())).await;
    assert!(corrected.expect("an answer").is_success());
    browser.press("Save").await;
    browser.read_in("dialog", "It has changed meanwhile").await;
    browser.read_in("dialog", "will be: 2 New Street, London, GB, 020 7946").await;
    confirm(&mut browser, "Save").await;
    let saved = node.http_get(&path).await.json()["shipping_address"].clone();
    assert_eq!((&saved["line1"], &saved["phone"]), (&json!("2 New Street"), &json!("020 7946")));
    close(browser).await;
}
