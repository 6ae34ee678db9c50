//! Test customers that place orders, retry them and record the responses.
//!
//! A customer sends an order with a unique idempotency key to the nodes in turn until one responds. Only acknowledged
//! orders are recorded.

use crate::harness::{Cluster, Node, PATIENCE, Response, wait_until};
use quorate_client::node::Client;
use serde_json::{Value, json};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{sync::watch, task::JoinSet};
use tokio_util::sync::CancellationToken;

/// The SKUs on sale, with their initial stock. The last one sells out.
pub const SUPPLY: [(&str, u64); 4] = [("mug", 100_000), ("plate", 100_000), ("bowl", 100_000), ("rare", 40)];
const RARE: usize = SUPPLY.len() - 1;
/// Longest wait for an answer before another node is asked. A frozen node never answers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay before retrying an unanswered order.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The delay between two orders of one customer. It bounds the load and the number of orders to check.
const ORDER_PAUSE: Duration = Duration::from_secs(1);
/// The orders per second of all customers together while a test waits for orders.
const AWAITED_ORDERS_PER_SECOND: u32 = 32;
/// The interval between stock checks during the load.
const LOOK_PAUSE: Duration = Duration::from_millis(250);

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

    pub fn sells(&self, sku: &str) -> u64 {
        let items = self.request["items"].as_array().expect("items");
        let of_sku = items.iter().filter(|item| item["sku"] == sku);
        of_sku.map(|item| item["quantity"].as_u64().expect("a quantity")).sum()
    }

    /// True if the order contains no SKU that sells out.
    pub fn is_in_stock(&self) -> bool {
        self.sells(SUPPLY[RARE].0) == 0
    }

    pub fn has_good_card(&self) -> bool {
        self.request["payment_method"] != "pm_card_declined"
    }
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

/// An order with the maximum amount of metadata, to fill journals.
pub fn large_order() -> Value {
    let metadata: serde_json::Map<String, Value> =
        (0..20).map(|number| (format!("note-{number}"), "x".repeat(500).into())).collect();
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
        let answer = self.order(key, &request).await.json();
        Placed { key: key.to_owned(), request, answer }
    }

    async fn order(&mut self, key: &str, request: &Value) -> Response {
        let answer = self.insist("/v1/orders", request, &[("idempotency-key", key)]).await;
        assert_eq!(answer.status, 201, "order {key} was answered {}", answer.text());
        answer
    }

    /// Retries until a response gives a definite outcome.
    pub async fn insist(&mut self, path: &str, request: &Value, headers: &[(&str, &str)]) -> Response {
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

    /// Resends an acknowledged order, and checks that it gets the original response.
    pub async fn repeat(&mut self, placed: &Placed) {
        let again = self.order(&placed.key, &placed.request).await;
        assert_eq!(again.json(), placed.answer, "another answer to the same key {}", placed.key);
        assert_eq!(again.header("idempotent-replayed"), Some("true"), "{}", placed.key);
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
    customers: JoinSet<Vec<Placed>>,
    acknowledged: Arc<AtomicUsize>,
    /// The current delay between two orders of one customer.
    pause: watch::Sender<Duration>,
    /// That delay during [`Load::wait_more`].
    short_pause: Duration,
    stop: CancellationToken,
}

impl Load {
    /// `name` makes the idempotency keys of this load unique.
    pub fn start(cluster: &Cluster, name: &str, customers: usize) -> Self {
        let (acknowledged, stop) = (Arc::new(AtomicUsize::new(0)), CancellationToken::new());
        let pause = watch::Sender::new(ORDER_PAUSE);
        let short_pause = ORDER_PAUSE.min(Duration::from_secs(customers as u64) / AWAITED_ORDERS_PER_SECOND);
        let mut running = JoinSet::new();
        for number in 0..customers {
            let customer = Customer::new(cluster.nodes(), number);
            let name = format!("{name}-{number}");
            running.spawn(buy(customer, name, number, acknowledged.clone(), pause.subscribe(), stop.clone()));
        }
        let clients = cluster.nodes().iter().map(|node| node.client().with_timeout(ANSWER_TIMEOUT)).collect();
        running.spawn(watch_stock(clients, stop.clone()));
        Self { customers: running, acknowledged, pause, short_pause, stop }
    }

    pub fn acknowledged(&self) -> usize {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Waits until `orders` more orders are acknowledged.
    pub async fn wait_more(&self, orders: usize, reason: &str) {
        let enough = self.acknowledged() + orders;
        let reason = format!("{orders} more orders are acknowledged {reason}");
        self.pause.send_replace(self.short_pause);
        wait_until(&reason, PATIENCE, || async { self.acknowledged() >= enough }).await;
        self.pause.send_replace(ORDER_PAUSE);
    }

    /// Stops the load after every customer finishes its current order.
    pub async fn finish(mut self) -> Vec<Placed> {
        self.stop.cancel();
        let mut all = Vec::new();
        while let Some(placed) = self.customers.join_next().await {
            all.extend(placed.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic())));
        }
        all
    }
}

async fn buy(
    mut customer: Customer,
    name: String,
    first: usize,
    acknowledged: Arc<AtomicUsize>,
    mut pause: watch::Receiver<Duration>,
    stop: CancellationToken,
) -> Vec<Placed> {
    let mut all = Vec::new();
    while !stop.is_cancelled() {
        let number = all.len();
        let placed = customer.place(&format!("{name}-{number}"), order(first + number)).await;
        // Some customers retry immediately, as if the response was lost.
        if number % 4 == 3 {
            customer.repeat(&placed).await;
        }
        all.push(placed);
        acknowledged.fetch_add(1, Ordering::Relaxed);
        stop.run_until_cancelled(rest(&mut pause)).await;
    }
    all
}

/// Waits for the length of `pause`, which may change meanwhile.
async fn rest(pause: &mut watch::Receiver<Duration>) {
    let began = tokio::time::Instant::now();
    loop {
        let end = began + *pause.borrow_and_update();
        if !matches!(tokio::time::timeout_at(end, pause.changed()).await, Ok(Ok(()))) {
            return;
        }
    }
}

/// Checks repeatedly that no SKU is oversold. Places no orders.
async fn watch_stock(clients: Vec<Client>, stop: CancellationToken) -> Vec<Placed> {
    for look in 0.. {
        let (sku, supplied) = SUPPLY[look % SUPPLY.len()];
        // Skip the check if the node does not respond.
        if let Ok(answer) = clients[look % clients.len()].get(&format!("/v1/inventory/{sku}")).await
            && answer.status == 200
        {
            assert_conserved(&answer.json(), supplied);
        }
        if tokio::time::timeout(LOOK_PAUSE, stop.cancelled()).await.is_ok() {
            break;
        }
    }
    Vec::new()
}

/// Asserts the CONSERVATION invariant for a SKU. It holds at all times.
pub fn assert_conserved(stock: &Value, supplied: u64) {
    let level = |name: &str| stock[name].as_u64().unwrap_or_else(|| panic!("{name} of {stock}"));
    assert_eq!(level("on_hand") + level("committed"), supplied, "{stock}");
    assert!(level("reserved") <= level("on_hand"), "oversold: {stock}");
    assert_eq!(level("available"), level("on_hand") - level("reserved"), "{stock}");
    assert_eq!(level("backordered"), 0, "{stock}");
}
