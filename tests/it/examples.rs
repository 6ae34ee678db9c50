//! Runs the programs in examples/ and checks their output.

use crate::support::examples::example;
use quorate_client::node::Client;
use serde_json::{Value, json};
use std::{path::Path, process::Stdio, time::Duration};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::{Child, Command},
    time::timeout,
};

/// Only a hang exceeds it.
const PATIENCE: Duration = Duration::from_secs(60);

#[tokio::test]
async fn the_counter_counts_on_three_nodes() {
    let run = Command::new(example("counter").await).kill_on_drop(true).output();
    let output = timeout(PATIENCE, run).await.expect("it ends by itself").expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let expected = "asked through node 0: 1\nasked through node 1: 2\nasked through node 2: 3\n\
                    adding nothing: rejected: adding 0 changes nothing\n";
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

#[test]
fn the_counter_in_the_manual_is_the_example() {
    let (_, block) = include_str!("../../docs/rust/library.md").split_once("```rust\n").expect("a block of Rust");
    let (code, _) = block.split_once("```").expect("its end");
    let example = include_str!("../../examples/counter.rs");
    assert_eq!(code, &example[example.find("use quorate").expect("an import")..]);
}

#[test]
fn the_wallet_has_at_most_30_lines() {
    let lines = include_str!("../../examples/wallet.rs").lines().filter(|line| !line.is_empty()).count();
    assert!(lines <= 30, "it has {lines} lines, but the README promises 30");
}

#[tokio::test]
async fn mails_are_put_off_sent_once_and_given_up() {
    let run = Command::new(example("send_email").await).kill_on_drop(true).output();
    let output = timeout(PATIENCE, run).await.expect("it ends by itself").expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let expected = "server: mail to ada@example.org is put off\n\
                    ada: 250 sent to ada@example.org, mails so far: 1\n\
                    nobody: given up: 550 no such mailbox\n\
                    dead letter of guest/nobody: 550 no such mailbox\n\
                    dead letters left: 0\n";
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

#[tokio::test]
async fn marketplace_sets_prices_and_books_sales_and_refunds() {
    let app = App::start(&example("marketplace").await).await;
    let offer = json!({"name": "Blue mug", "price": 2000});
    assert_eq!(app.post("/v1/products/ada.mug/offer", "offer", &offer).await.0, 200);
    let stocked = app.client.put("/v1/inventory/ada.mug", &json!({"on_hand": 5}), &[]).await.expect("an answer");
    assert_eq!(stocked.status, 200);

    let body = json!({"customer_id": "bob", "currency": "EUR", "payment_method": "pm_card_ok",
        "items": [{"sku": "ada.mug", "quantity": 2, "unit_price": 1}]});
    let (_, order) = app.post("/v1/orders", "order", &body).await;
    assert_eq!((&order["status"], &order["total"]["amount"]), (&json!("confirmed"), &json!(4490)), "{order}");
    app.wait_for_balance(4041).await;

    let mut discounted = body.clone();
    discounted["adjustments"] = json!([{"type": "discount", "amount": 4000}]);
    assert_eq!(app.post("/v1/orders", "discounted", &discounted).await.0, 422);
    assert_eq!(app.post("/v1/products/ada.mug/withdraw", "withdraw", &json!({})).await.0, 200);
    assert_eq!(app.post("/v1/orders", "late", &body).await.1["detail"], "ada.mug is not for sale");
    assert_eq!(app.post("/v1/orders", "order", &body).await, (201, order.clone()));

    let id = order["id"].as_str().expect("an id");
    assert_eq!(app.post(&format!("/v1/sellers/eve/shipments/{id}"), "ship", &json!({})).await.0, 404);
    let (_, shipped) = app.post(&format!("/v1/sellers/ada/shipments/{id}"), "ship", &json!({})).await;
    assert_eq!(shipped["status"], "fulfilled");
    let back = json!({"items": [{"sku": "ada.mug", "quantity": 1}]});
    assert_eq!(app.post(&format!("/v1/orders/{id}/returns"), "return", &back).await.0, 200);
    app.wait_for_balance(2241).await;
}

#[tokio::test]
async fn ractor_actors_and_entities_call_each_other() {
    let run = Command::new(example("ractor_actors").await).kill_on_drop(true).output();
    let output = timeout(PATIENCE, run).await.expect("it ends by itself").expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let expected = "Ada is admitted: badge 1 for Ada\nGrace is admitted: badge 2 for Grace\nAlan is turned away\n";
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

/// A running program with one node in memory. It is killed when it is dropped.
struct App {
    _process: Child,
    client: Client,
}

impl App {
    async fn start(binary: &Path) -> Self {
        let mut command = Command::new(binary);
        command.args(["dev", "--test", "--http", "127.0.0.1:0"]).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().expect("it starts");
        let mut lines = BufReader::new(process.stdout.as_mut().expect("piped")).lines();
        let line = timeout(PATIENCE, lines.next_line()).await.expect("it gets ready").expect("text");
        let line = line.expect("a line before it ends");
        let url = line.split_whitespace().last().unwrap_or_default();
        Self { _process: process, client: Client::new(url).expect("the line ends with its address") }
    }

    async fn post(&self, path: &str, key: &str, body: &Value) -> (u16, Value) {
        let headers = [("idempotency-key", key), ("prefer", "wait=30")];
        let answer = self.client.post(path, body, &headers).await.expect("an answer");
        (answer.status, answer.json())
    }

    async fn wait_for_balance(&self, cents: i64) {
        let booked = async {
            while self.client.get("/v1/sellers/ada").await.expect("an answer").json()["balance"] != cents {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(PATIENCE, booked).await.unwrap_or_else(|_| panic!("the seller's balance does not become {cents}"));
    }
}
