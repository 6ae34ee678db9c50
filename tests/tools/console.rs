//! The console in a browser, as staff and operators use it.

mod dialogs;
mod documents;
mod entities;
mod frame;
mod money;
mod operations;
mod orders;
mod runs;
mod stock;
mod tokens;
mod unknown_outcomes;
mod upkeep;
mod work;
mod work_facts;
mod work_lists;

use crate::{
    browser::Browser,
    harness::{Cluster, Node, free_ports, turn},
};
use quorate_shop::order::number;
use serde_json::json;

/// Places an order of two mugs, and waits until it is paid.
async fn place(node: &Node, customer: &str) -> String {
    let order = json!({"customer_id": customer, "currency": "EUR", "payment_method": "pm_card_ok",
        "items": [{"sku": "mug", "quantity": 2, "unit_price": 1250}]});
    let placed = node.post("/v1/orders", &order, &[("idempotency-key", customer), ("prefer", "wait=20")]).await.json();
    assert_eq!(placed["status"], "confirmed", "{placed}");
    placed["id"].as_str().expect("an id").to_owned()
}

/// Checks that no page shows an undefined value.
async fn look_at_every_page(browser: &mut Browser) {
    let work = ["queues", "tasks", "workflows", "actors", "workers", "schedules", "documents"];
    for page in ["attention", "orders", "payments", "stock", "webhooks", "cluster", "jobs"].into_iter().chain(work) {
        browser.evaluate(&format!("location.hash = '#/{page}'")).await;
        browser.wait(&format!("frame.page.path === '{page}' && frame.data !== null")).await;
        let text = browser.evaluate("document.body.innerText").await;
        let text = text.as_str().expect("text");
        for wrong in ["undefined", "NaN", "[object", "Invalid Date"] {
            assert!(!text.contains(wrong), "{page} shows {wrong}: {text}");
        }
    }
    assert_eq!(browser.errors, Vec::<String>::new());
}

#[tokio::test]
async fn staff_run_a_shop_from_the_console() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    let mut browser = Browser::open(&node.url).await;
    browser.read("No orders yet.").await;

    browser.press("Stock").await;
    browser.press("Add SKU").await;
    browser.fill("SKU", "mug").await;
    browser.fill("Units on hand", "6").await;
    browser.press("Add").await;
    browser.read("1 low or out of stock").await;
    let (first, second) = (place(node, "ada").await, place(node, "grace").await);

    // Find the order by customer, then ship, return and refund it. The page updates automatically.
    browser.press("Orders").await;
    browser.read("grace").await;
    browser.fill("Customer or order number", "ada").await;
    browser.wait("says('ada') && !says('grace')").await;
    browser.press(&number(&first)).await;
    browser.read("Payment captured").await;
    browser.press("Ship").await;
    browser.fill("Tracking number (optional)", "JJD000390007").await;
    browser.press("Mark as shipped").await;
    browser.read("Tracking JJD000390007").await;
    browser.press("Return and refund").await;
    browser.press("All").await;
    browser.wait("document.querySelector('dialog')?.innerText.includes('The customer gets €25.00 back')").await;
    browser.press("Return and refund €25.00").await;
    browser.read("Refund paid").await;

    // Find the order by number.
    browser.press("Orders").await;
    browser.fill("Customer or order number", &number(&second)).await;
    browser.press(&number(&second)).await;
    browser.press("Cancel order").await;
    browser.press("Cancel and refund €25.00").await;
    browser.read("Payment returned").await;

    // Two were taken and came back twice, so there are six again. One is broken.
    browser.press("Stock").await;
    browser.wait("document.querySelector('[data-key=mug] .number')?.textContent === '6'").await;
    browser.press("Correct mug").await;
    browser.fill("Units on the shelf", "5").await;
    browser.fill("Reason", "broken").await;
    browser.press("Correct").await;
    browser.wait("document.querySelector('dialog') === null").await;
    assert_eq!(node.http_get("/v1/inventory/mug").await.json()["on_hand"], 5);

    browser.press("Webhooks").await;
    browser.press("Add endpoint").await;
    browser.fill("URL", &format!("http://127.0.0.1:{}/hooks", free_ports(1)[0])).await;
    browser.press("Add").await;
    browser.press("Done").await;
    browser.press("Send test event").await;
    browser.read("cannot be reached").await;

    look_at_every_page(&mut browser).await;
    browser.close().await;
}

#[tokio::test]
async fn shards_move_on_the_map_when_a_node_dies() {
    let _turn = turn().await;
    let cluster = Cluster::start(3).await;
    let mut browser = Browser::open(&format!("{}/console#/cluster", cluster.node(0).url)).await;
    browser.read("All nodes up").await;
    browser.wait("document.querySelectorAll('.shards .owned').length === frame.data.shards.length").await;
    let chart = "document.querySelector('[data-key=\"Orders per second\"] b').textContent";
    browser.wait(&format!("{chart} === '0'")).await;
    cluster.node(0).put("/v1/inventory/mug", &json!({"on_hand": 9})).await;
    place(cluster.node(0), "ada").await;
    browser.wait(&format!("Number({chart}) > 0")).await;
    // Behind a load balancer, samples of two nodes alternate. One answers 1 request per second, and the other 2.
    let two_nodes = r#"lastSamples.clear();
        [["a", 0], ["b", 9000], ["a", 2], ["b", 9004]].forEach(([node, count], second) => sample(
            `quorate_http_requests_total{route="/v1/tasks",status="201"} ${count}\n# NODE ${node}\n`, second * 1000));
        charts.find((chart) => chart.title === "Requests per second").series[0].points.at(-1).value"#;
    assert_eq!(browser.evaluate(two_nodes).await, 3);

    // A node's card has the version of its app, as text.
    let card = "showMember({ ...frame.data.members[0], app_version: '<b>1.4.0</b>' }, [], []).textContent";
    assert!(browser.evaluate(card).await.as_str().is_some_and(|text| text.contains("app <b>1.4.0</b>")));

    // Record the elements that are animated.
    let lost = browser
        .evaluate("[...document.querySelectorAll('[data-node=n2] .owned')].map((shard) => shard.dataset.moves)")
        .await;
    browser
        .evaluate("var moved = [], animate = Element.prototype.animate; Element.prototype.animate = function (...how) { moved.push(this.dataset.moves); return animate.apply(this, how); }; 1")
        .await;
    // A shard has no owner during an election. The page may miss that state, so force it for all affected shards.
    browser
        .evaluate("var { load } = frame.page, unowned = new Set(); frame.page.load = async (...args) => { const data = await load(...args); const dead = data.members.find((member) => member.name === 'n2').node; for (const shard of data.shards) { if (shard.owner === dead) unowned.add(shard.shard); else if (unowned.delete(shard.shard)) shard.owner = null; } return data; }; 1")
        .await;
    browser.wait("unowned.size > 0").await;
    cluster.node(1).kill9();
    browser.read("1 node down, all shards served").await;
    assert_ne!(lost, json!([]));
    browser.wait(&format!("{lost}.every((shard) => moved.includes(shard))")).await;

    cluster.node(1).restart();
    browser.read("All nodes up").await;
    look_at_every_page(&mut browser).await;
    browser.close().await;
}

#[tokio::test]
async fn the_cluster_page_shows_a_move_to_more_shards() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let node = cluster.node(0);
    let mut browser = Browser::open(&format!("{}/console#/cluster", node.url)).await;
    browser.wait("frame.data?.growth.value?.move === null").await;
    browser.read("Payments go to the sandbox").await;
    let shards = 2 * browser.evaluate("frame.data.growth.value.shards").await.as_u64().expect("a number");
    assert_eq!(node.put("/admin/v1/growth", &json!({"shards": shards})).await.status, 200);
    browser.read(&format!("Owns {shards} of {shards}")).await;

    // A move of an empty cluster ends before the page can show it, so the page gets the answers of a long one.
    let moving = json!({"shards": 6, "cancelled": null, "move": {"shards": 48, "began_at": "2026-01-02T03:04:05Z",
        "step": "copying", "attempts": 0, "rows_copied": 200, "rows_estimated": 800, "backlog": 31,
        "problems": ["<b>shard 7</b> has no owner"]}});
    browser.evaluate(&format!("readGrowth = async () => ({{ value: {moving} }}); soon(); 1")).await;
    for text in ["Resharding from 6 to 48 shards", "200 of about 800", "31 log entries", "<b>shard 7</b> has no owner"]
    {
        browser.read(text).await;
    }
    assert_eq!(browser.evaluate("document.querySelector('progress').value").await, 0.25);
    let cancelled = json!({"shards": 6, "move": null, "cancelled": "a replica was barred"});
    browser.evaluate(&format!("readGrowth = async () => ({{ value: {cancelled} }}); soon(); 1")).await;
    browser.wait("says('a replica was barred') && document.querySelector('progress') === null").await;
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}

/// The page fills in the same idempotency key everywhere, but sends another one with each request.
#[tokio::test]
async fn requests_work_as_the_documentation_page_fills_them_in() {
    let _turn = turn().await;
    let cluster = Cluster::start(1).await;
    let mut browser = Browser::open(&format!("{}/docs/", cluster.node(0).url)).await;
    for operation in ["put_stock", "adjust_stock", "update_stock"] {
        let part = |selector: &str| format!("document.querySelector('#operations-inventory-{operation} {selector}')");
        for button in [".opblock-summary-control", ".execute"] {
            let button = part(button);
            browser.wait(&format!("{button} !== null")).await;
            browser.evaluate(&format!("{button}.click()")).await;
        }
        let status = part(".live-responses-table tbody .response-col_status");
        browser.wait(&format!("{status}?.innerText.startsWith('200')")).await;
    }
    assert_eq!(browser.errors, Vec::<String>::new());
    browser.close().await;
}
