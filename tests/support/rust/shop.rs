//! The shop of the tests: its stock, its orders, and customers who place them.
//!
//! A [`Customer`] sends the requests that a test chooses. A [`Load`] runs the customers of `quorate chaos`.

use super::{
    audit::assert_no_violation,
    harness::{Cluster, Node, PATIENCE, Response, wait_until},
};
use quorate_chaos::{
    check::{idempotency, responses},
    history::{History, Json, Operation, Outcome, Request},
    load::{self, Workload},
};
use quorate_client::node::Client;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// The SKUs on sale, with their initial stock. The last one sells out.
const SUPPLY: [(&str, u64); 4] = [("mug", 100_000), ("plate", 100_000), ("bowl", 100_000), ("rare", 40)];
const RARE: &str = SUPPLY[SUPPLY.len() - 1].0;
/// Longest wait for an answer before another node is asked. A frozen node never answers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay before retrying an unanswered order.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The delay between two orders of one customer. It bounds the load and the number of orders to check.
const ORDER_PAUSE: Duration = Duration::from_secs(1);
/// The orders per second of all customers together while a test waits for orders.
const AWAITED_ORDERS_PER_SECOND: f64 = 32.0;

/// An acknowledged order.
#[derive(Debug, Clone)]
pub struct Placed {
    pub key: String,
    pub request: Value,
    /// The body of the first acknowledgement.
    pub answer: Value,
}

impl Placed {
    pub fn id(&self) -> &str {
        self.answer["id"].as_str().expect("an order has an id")
    }

    /// True if the order contains no SKU that sells out.
    pub fn is_in_stock(&self) -> bool {
        self.request["items"].as_array().expect("items").iter().all(|item| item["sku"] != RARE)
    }
}

/// The history of a cluster that was stocked up and has acknowledged these orders.
pub fn history(placed: &[Placed]) -> History {
    let supplies = SUPPLY.iter().map(|(sku, on_hand)| {
        let request = Request::put(format!("/v1/inventory/{sku}"), &json!({"on_hand": on_hand}));
        (Workload::Checkout, request, 200, Json::default())
    });
    let orders = placed.iter().map(|placed| {
        // The checks allow a rejection only in the workload whose stock runs out.
        let workload = if placed.is_in_stock() { Workload::Checkout } else { Workload::HotSku };
        (workload, Request::post("/v1/orders", &placed.key, &placed.request), 201, Json::from(&placed.answer))
    });
    let operations = supplies.chain(orders).zip(0..).map(|((workload, request, status, body), id)| Operation {
        id,
        client: 0,
        workload,
        node: String::new(),
        invoked_us: 0,
        returned_us: 0,
        request,
        outcome: Outcome::Answered { status, replayed: false, body },
        receipt: None,
    });
    History { operations: operations.collect(), samples: Vec::new() }
}

/// Sets the stock to [`SUPPLY`].
pub async fn stock_up(node: &Node) {
    for (sku, on_hand) in SUPPLY {
        let answer = node.put(&format!("/v1/inventory/{sku}"), &json!({"on_hand": on_hand})).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
    }
}

/// Builds order `number`. Some orders have two items, a declined card, or a card that causes gateway errors.
pub fn order(number: usize) -> Value {
    let card = ["pm_card_ok", "pm_card_ok", "pm_card_declined", "pm_card_ok", "pm_card_flaky"][number % 5];
    let item = |choice: usize| {
        let sku = SUPPLY[choice % SUPPLY.len()].0;
        json!({"sku": sku, "quantity": choice % 3 + 1, "unit_price": 1999})
    };
    let items: Vec<Value> = (0..1 + number % 2).map(|line| item(number + line)).collect();
    json!({"customer_id": format!("c{}", number % 7), "currency": "USD", "payment_method": card, "items": items})
}

/// An order with the maximum amount of metadata, to fill journals. It is random, because journals are compressed.
pub fn large_order() -> Value {
    let note = || (0..500).map(|_| rand::random_range('A'..='Z')).collect::<String>();
    let metadata: serde_json::Map<String, Value> =
        (0..20).map(|number| (format!("note-{number}"), note().into())).collect();
    let mut order = order(0);
    order["metadata"] = metadata.into();
    order
}

/// A customer with a client for each node.
pub struct Customer {
    clients: Vec<Client>,
    next: usize,
}

impl Customer {
    pub fn new(nodes: &[Node], first: usize) -> Self {
        Self::with_timeout(nodes, first, ANSWER_TIMEOUT)
    }

    pub fn with_timeout(nodes: &[Node], first: usize, timeout: Duration) -> Self {
        let clients = nodes.iter().map(|node| node.client().with_timeout(timeout)).collect();
        Self { clients, next: first }
    }

    /// Places an order, retrying on each node in turn with the same key.
    pub async fn place(&mut self, key: &str, request: Value) -> Placed {
        let answer = self.post_until_decided("/v1/orders", &request, &[("idempotency-key", key)]).await;
        assert_eq!(answer.status, 201, "order {key} was answered {}", answer.text());
        Placed { key: key.to_owned(), request, answer: answer.json() }
    }

    /// Retries until a response gives a definite outcome.
    pub async fn post_until_decided(&mut self, path: &str, request: &Value, headers: &[(&str, &str)]) -> Response {
        let (started, mut said) = (Instant::now(), String::from("nothing"));
        while started.elapsed() < PATIENCE {
            let client = &self.clients[self.next % self.clients.len()];
            self.next += 1;
            match client.post(path, request, headers).await {
                Ok(answer) if answer.status == 429 || answer.status >= 500 => {
                    assert_is_problem(&answer);
                    said = format!("{} said {}", client.url(), answer.text());
                }
                Ok(answer) => return answer,
                Err(error) => said = error.to_string(),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        panic!("POST {path} {headers:?} was not answered within {PATIENCE:?}; at last {said}");
    }
}

/// The id of an order's payment; the order itself shows none where nothing was or will be charged.
pub fn payment_id(order: &Value) -> String {
    order["id"].as_str().expect("an id").replacen("ord_", "pay_", 1)
}

pub fn assert_is_problem(answer: &Response) {
    assert_eq!(answer.header("content-type"), Some("application/problem+json"), "{}", answer.text());
    assert_eq!(answer.json()["status"], answer.status, "{}", answer.text());
}

/// Customers that order until told to stop: one order each per [`ORDER_PAUSE`], and faster during [`Load::wait_more`].
pub struct Load {
    running: load::Load,
    /// The factor for the customers' pauses during [`Load::wait_more`].
    short_pause_factor: f64,
}

impl Load {
    /// `name` makes the idempotency keys of this load unique.
    pub fn start(cluster: &Cluster, name: &str, customers: usize) -> Self {
        let orders = load::Orders {
            urls: cluster.nodes().iter().map(|node| node.url.clone()).collect(),
            name: name.to_owned(),
            customers,
            order,
            skus: SUPPLY.iter().map(|(sku, _)| *sku).collect(),
            pause: ORDER_PAUSE,
            retry_max: PATIENCE,
        };
        let orders_per_second = customers as f64 / ORDER_PAUSE.as_secs_f64();
        Self { running: orders.start(), short_pause_factor: (orders_per_second / AWAITED_ORDERS_PER_SECOND).min(1.0) }
    }

    pub fn acknowledged(&self) -> usize {
        self.running.orders_acknowledged()
    }

    /// Waits until `orders` more orders are acknowledged.
    pub async fn wait_more(&self, orders: usize, reason: &str) {
        let enough = self.acknowledged() + orders;
        let reason = format!("{orders} more orders are acknowledged {reason}");
        self.running.set_pause_factor(self.short_pause_factor);
        wait_until(&reason, PATIENCE, || async { self.acknowledged() >= enough }).await;
        self.running.set_pause_factor(1.0);
    }

    /// Stops the load after every customer finishes its current order, and checks all responses.
    pub async fn finish(self) -> Vec<Placed> {
        let mut recorded = self.running.stop().await;
        // The responses' check needs the supply.
        recorded.operations.extend(history(&[]).operations);
        assert_no_violation(&recorded, &[responses::judge(&recorded), idempotency::judge(&recorded)]);
        let placed = recorded.acknowledged_orders().into_iter().map(|order| Placed {
            key: order.request.key.clone().expect("an order has a key"),
            request: order.request.body.value(),
            answer: order.acknowledged().expect("an acknowledgement").value(),
        });
        placed.collect()
    }
}
