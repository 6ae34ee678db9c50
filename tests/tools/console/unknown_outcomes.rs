//! A change keeps its idempotency key until its outcome is certain, and no later change gets that key.

use super::orders::{amounts, close, confirm, place, shop};
use crate::{
    browser::Browser,
    harness::{free_ports, turn},
};
use serde_json::json;

/// Treats the page's next changes as `steps` says. The node gets a `lost` one, but the page gets no answer. A status
/// is the answer of a balancer, or of a node that has not done the attempt. `keys` records the key of each attempt.
const INTERCEPT: &str = "var steps = [], keys = [], realFetch = fetch; fetch = async (url, request) => {
    const key = request.headers['idempotency-key'];
    if (key === undefined) return realFetch(url, request);
    keys.push(key);
    const step = steps.shift();
    if (step === undefined) return realFetch(url, request);
    if (step === 'lost') return realFetch(url, request).then(() => Promise.reject(new Error('lost')));
    if (step === 502) return new Response('Bad Gateway', { status: step });
    return Response.json({ code: 'refused', detail: 'Nothing was done.' }, { status: step });
}; 1";
const NO_ANSWER: &str = "It may have been done. The last attempt got no answer.";

async fn open(browser: &mut Browser, page: &str) {
    browser.visit(page).await;
    browser.evaluate(INTERCEPT).await;
}

/// Presses the button, and loses the answer.
async fn lose_answer(browser: &mut Browser, button: &str) {
    browser.evaluate("steps.push('lost')").await;
    browser.press(button).await;
    browser.read_in("dialog", NO_ANSWER).await;
}

async fn give_up(browser: &mut Browser) {
    confirm(browser, "Back").await;
    browser.read_in("#toast", "It may have been done. Check the result").await;
}

async fn assert_different_keys(browser: &mut Browser, count: usize) {
    assert_eq!(browser.evaluate("new Set(keys).size").await, count);
}

#[tokio::test]
async fn refusals_after_a_lost_answer_do_not_move_money_twice() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    let paid = place(node, json!({})).await;
    let invoice = place(node, json!({"payment": "external", "payment_method": ""})).await;
    open(&mut browser, "orders").await;
    for (id, action, button) in
        [(&paid, "Refund money", "Refund €10.00"), (&invoice, "Record payment", "Record €10.00")]
    {
        browser.visit(&format!("orders/{id}")).await;
        browser.press(action).await;
        browser.fill("Amount in EUR", "10").await;
        lose_answer(&mut browser, button).await;
        for status in [429, 503, 502, 507, 403] {
            browser.evaluate(&format!("steps.push({status})")).await;
            browser.press(button).await;
            browser
                .read_in("dialog", &format!("It may have been done. The last attempt got the answer {status}"))
                .await;
            assert_eq!(browser.evaluate("/nothing/i.test(textOf('dialog'))").await, false);
            assert_eq!(
                browser.evaluate("document.querySelector('dialog input').closest('[inert]') !== null").await,
                true
            );
        }
        confirm(&mut browser, button).await;
    }
    assert_different_keys(&mut browser, 2).await;
    assert_eq!(amounts(node, &paid, "refunds").await, [1000]);
    assert_eq!(node.http_get(&format!("/v1/orders/{invoice}")).await.json()["amount_due"]["amount"], 1500);
    close(browser).await;
}

#[tokio::test]
async fn later_change_does_not_get_the_key_of_an_abandoned_one() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    let node = cluster.node(0);
    open(&mut browser, "stock").await;
    for counted in ["99", "98"] {
        browser.press("Correct mug").await;
        browser.fill("Units on the shelf", counted).await;
        browser.fill("Reason", "broken").await;
        lose_answer(&mut browser, "Correct").await;
        give_up(&mut browser).await;
        browser.wait(&format!("textOf('[data-key=mug] .number') === '{counted}'")).await;
    }
    assert_eq!(node.http_get("/v1/inventory/mug").await.json()["on_hand"], 98);

    let endpoint = json!({"url": format!("http://127.0.0.1:{}/hooks", free_ports(1)[0]), "enabled_events": ["*"]});
    let endpoint = node.post("/v1/webhook_endpoints", &endpoint, &[]).await.json();
    let id = endpoint["id"].as_str().expect("an id");
    browser.visit(&format!("webhooks/{id}")).await;
    browser.press("Disable").await;
    lose_answer(&mut browser, "Disable").await;
    give_up(&mut browser).await;
    for button in ["Enable", "Disable"] {
        browser.press(button).await;
        confirm(&mut browser, button).await;
    }
    assert_eq!(node.http_get(&format!("/v1/webhook_endpoints/{id}")).await.json()["status"], "disabled");
    assert_different_keys(&mut browser, 5).await;
    close(browser).await;
}

#[tokio::test]
async fn every_kind_of_change_is_repeated_with_its_key() {
    let _turn = turn().await;
    let (cluster, mut browser) = shop().await;
    open(&mut browser, "stock").await;

    // A first refusal is certain, so the inputs stay open. The repeated request is not judged by the new state.
    browser.press("Add SKU").await;
    browser.fill("SKU", "vase").await;
    browser.evaluate("steps.push(429)").await;
    browser.press("Add").await;
    browser.read_in("dialog", "Nothing was done.").await;
    assert_eq!(browser.evaluate("document.querySelector('dialog [inert]') === null").await, true);
    lose_answer(&mut browser, "Add").await;
    confirm(&mut browser, "Add").await;
    assert_different_keys(&mut browser, 1).await;

    // A verdict ends the key.
    browser.press("Add SKU").await;
    browser.fill("SKU", "vase").await;
    browser.press("Add").await;
    browser.read_in("dialog", "vase exists already").await;
    browser.fill("SKU", "bowl").await;
    confirm(&mut browser, "Add").await;
    assert_different_keys(&mut browser, 3).await;

    // A button that asks no question opens a dialog.
    let schedule = json!({"cron": "0 3 1 1 *", "task": {"queue": "mail", "payload": {}}});
    assert!(cluster.node(0).put("/v1/schedules/yearly", &schedule).await.is_success());
    browser.visit("schedules/yearly").await;
    lose_answer(&mut browser, "Pause").await;
    confirm(&mut browser, "Confirm").await;
    browser.read_in("#toast", "yearly is paused.").await;
    assert_different_keys(&mut browser, 4).await;
    close(browser).await;
}
