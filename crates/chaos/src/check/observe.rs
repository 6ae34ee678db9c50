//! Reads all entities of the history after the run, from the owner and from every node's local replica.
//!
//! This module does not check anything. It reads an order again until the order has ended, and a replica until it has
//! caught up, both for a limited time. After that the last answer counts.

use super::{
    owned_reads::FinalState,
    receipts::is_of_closed_shard,
    stock,
    targets::{Targets, payment_of},
};
use crate::{
    history::{History, Operation, Outcome, Request},
    layouts::{self, LAYOUT_MAX, SHARDS_MAX},
    load::{
        Workload,
        transport::{Http, Node, Transport},
    },
};
use futures::future::join_all;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};
use tokio::time::Instant;

/// Default time for the cluster to finish all work in progress and for its replicas to agree.
pub const QUIET_MAX: Duration = Duration::from_secs(90);
/// Number of entities read at the same time.
const READERS: usize = 24;
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// Pause between two reads of the same entity.
const POLL: Duration = Duration::from_millis(100);
/// A stock is at rest if it has not changed for this long.
const STOCK_RESTS: Duration = Duration::from_millis(500);
const PAGE: usize = 100;

/// Everything that was read.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// By path.
    pub entities: BTreeMap<String, Seen>,
    /// Manual adjustments, newest first, by the path of the stock.
    pub adjustments: BTreeMap<String, Result<Vec<Value>, String>>,
    /// Reads of every register through every node, after everything else. Their ids continue those of the history.
    pub last_reads: Vec<Operation>,
    /// The answer of every node about every receipt, by receipt. If a node says that a receipt's shard is closed, it
    /// also has one invented receipt for each possible layout. Their answers show which layouts exist.
    pub receipts: BTreeMap<String, Vec<(String, Said)>>,
    /// The state hashes of each node's replicas, by URL.
    pub hashes: BTreeMap<String, Said>,
}

/// One entity.
#[derive(Debug, Clone, PartialEq)]
pub struct Seen {
    /// A linearizable read.
    pub owner: Reading,
    /// The local replica of every node, by URL.
    pub replicas: Vec<(String, Reading)>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Reading {
    Found(Value),
    Missing,
    /// The entity could not be read, with the reason.
    Failed(String),
}

/// The answer of a route that not every node offers.
#[derive(Debug, Clone, PartialEq)]
pub enum Said {
    Value(Value),
    NotOffered,
    Failed(String),
}

impl Observed {
    /// The entity at a path, if it exists.
    #[must_use]
    pub fn found(&self, path: &str) -> Option<&Value> {
        self.entities.get(path)?.owner.found()
    }
}

impl Reading {
    #[must_use]
    pub fn found(&self) -> Option<&Value> {
        match self {
            Self::Found(value) => Some(value),
            _ => None,
        }
    }

    /// The adjustments of a stock as one reading, with their path.
    pub(super) fn of_adjustments(stock: &str, all: Result<Vec<Value>, String>) -> (String, Self) {
        (format!("{stock}/adjustments"), all.map_or_else(Self::Failed, |all| Self::Found(all.into())))
    }
}

/// Reads everything. Work in progress has `quiet_max` to finish.
pub async fn observe(history: &History, urls: &[String], quiet_max: Duration) -> Observed {
    observe_with(history, urls, &Http, quiet_max).await
}

/// Like [`observe`], through any transport.
pub async fn observe_with(
    history: &History,
    urls: &[String],
    transport: &dyn Transport,
    quiet_max: Duration,
) -> Observed {
    let targets = Targets::of(history);
    let source = Source { urls, transport, deadline: Instant::now() + quiet_max };
    let mut seen = Observed::default();
    // Read one kind after the other: stock comes to rest only after the orders have.
    let orders: Vec<(String, Kind)> = targets.orders.keys().map(|path| (path.clone(), Kind::Order)).collect();
    let payments = targets.payments.keys().cloned().chain(targets.orders.keys().map(|order| payment_of(order)));
    let payments: Vec<_> = payments.map(|path| (path, Kind::Payment)).collect();
    let reservations: Vec<_> = targets.reservations.keys().map(|path| (path.clone(), Kind::Reservation)).collect();
    for wanted in [orders, reservations, payments] {
        seen.entities.extend(read_all(source, &wanted).await);
    }
    let held = stock::held(&targets, &seen);
    let stock = |path: &String| (path.clone(), Kind::Stock { held: held.get(path).copied().unwrap_or(0) });
    let stocks: Vec<_> = targets.stocks.iter().map(stock).collect();
    seen.entities.extend(read_all(source, &stocks).await);
    let Some(first) = Reader::new(source) else { return seen };
    for path in &targets.stocks {
        seen.adjustments.insert(path.clone(), first.adjustments(path).await);
    }
    seen.receipts = receipts(history, source).await;
    if seen.receipts.values().flatten().any(|(_, said)| is_of_closed_shard(said)) {
        for layout in 1..=LAYOUT_MAX {
            let receipt = format!("{}-1-1-00000000", layout * SHARDS_MAX);
            let said = first.all_say(&format!("/admin/v1/receipts/{receipt}")).await;
            seen.receipts.entry(receipt).or_insert(said);
        }
    }
    seen.hashes = first.hashes().await;
    seen.last_reads = first.last_reads(history, &targets.registers).await;
    seen
}

/// Reads the entities, registers and adjustments of `seen` again, through one node. It repeats a read that has failed
/// until `within` has passed.
pub(crate) async fn read_again(seen: &Observed, url: &str, within: Duration) -> FinalState {
    let urls = [url.to_owned()];
    let source = Source { urls: &urls, transport: &Http, deadline: Instant::now() + within };
    let registers = seen.last_reads.iter().map(|read| &read.request.path);
    let paths: Vec<&String> = seen.entities.keys().chain(registers).collect::<BTreeSet<_>>().into_iter().collect();
    let work = |(number, reader): (usize, Reader)| {
        let paths = &paths;
        async move {
            let mut read = Vec::new();
            for path in paths.iter().skip(number).step_by(READERS) {
                read.push(((*path).clone(), reader.read_until_answered(0, path).await));
            }
            for stock in seen.adjustments.keys().skip(number).step_by(READERS) {
                read.push(Reading::of_adjustments(stock, reader.adjustments(stock).await));
            }
            read
        }
    };
    let readers = (0..READERS).filter_map(|number| Some((number, Reader::new(source)?)));
    join_all(readers.map(work)).await.into_iter().flatten().collect()
}

/// The nodes to read from, and the time at which waiting ends.
#[derive(Clone, Copy)]
struct Source<'a> {
    urls: &'a [String],
    transport: &'a dyn Transport,
    deadline: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Order,
    Payment,
    Reservation,
    /// A stock of which orders and reservations hold this many units.
    Stock {
        held: i64,
    },
}

impl Kind {
    /// True if nothing will change the entity any more without a request, as far as its value shows.
    fn is_at_rest(self, value: &Value) -> bool {
        let list = |name: &str| value[name].as_array().map(Vec::as_slice).unwrap_or_default().iter();
        match self {
            Self::Order => {
                let moving = ["pending", "backordered", "reserved", "authorized", "compensating"];
                !value["status"].as_str().is_some_and(|status| moving.contains(&status))
                    && value["payment_status"] != "refunding"
                    && list("returns").all(|back| back["restocked"] == true)
            }
            Self::Payment => {
                let moving = ["created", "authorizing", "capturing", "unknown"];
                !value["status"].as_str().is_some_and(|status| moving.contains(&status))
                    && value["in_progress"].is_null()
                    && list("refunds").all(|refund| refund["status"] != "pending" && refund["status"] != "unknown")
            }
            Self::Reservation => value["status"] != "pending",
            Self::Stock { held } => value["reserved"] == held,
        }
    }
}

async fn read_all(source: Source<'_>, wanted: &[(String, Kind)]) -> Vec<(String, Seen)> {
    let next = AtomicUsize::new(0);
    let work = |reader: Reader| {
        let next = &next;
        async move {
            let mut read = Vec::new();
            while let Some((path, kind)) = wanted.get(next.fetch_add(1, Ordering::Relaxed)) {
                read.push((path.clone(), reader.see(path, *kind).await));
            }
            read
        }
    };
    let readers = (0..READERS.min(wanted.len())).filter_map(|_| Reader::new(source));
    join_all(readers.map(work)).await.into_iter().flatten().collect()
}

/// Asks every node about each receipt. A node that does not offer receipts is not asked again.
async fn receipts(history: &History, source: Source<'_>) -> BTreeMap<String, Vec<(String, Said)>> {
    let all: BTreeSet<&str> = history.operations.iter().filter_map(|operation| operation.receipt.as_deref()).collect();
    let all: Vec<&str> = all.into_iter().collect();
    let next = AtomicUsize::new(0);
    let work = |reader: Reader| {
        let (next, all) = (&next, &all);
        async move {
            let mut read = Vec::new();
            while let Some(receipt) = all.get(next.fetch_add(1, Ordering::Relaxed)) {
                read.push(((*receipt).to_owned(), reader.confirm(receipt).await));
            }
            read
        }
    };
    let readers = (0..READERS.min(all.len())).filter_map(|_| Reader::new(source));
    join_all(readers.map(work)).await.into_iter().flatten().collect()
}

/// A worker with a connection to every node.
struct Reader {
    nodes: Vec<Node>,
    deadline: Instant,
}

impl Reader {
    /// `None` if a URL is invalid.
    fn new(Source { urls, transport, deadline }: Source<'_>) -> Option<Self> {
        let nodes = Node::connect_all(transport, urls).ok()?;
        (!nodes.is_empty()).then_some(Self { nodes, deadline })
    }

    async fn see(&self, path: &str, kind: Kind) -> Seen {
        let owner = self.owner(path, kind).await;
        let mut replicas = Vec::with_capacity(self.nodes.len());
        let local = format!("{path}?consistency=local");
        for (at, node) in self.nodes.iter().enumerate() {
            let mut replica = self.read(at, &local).await;
            while replica != owner && Instant::now() < self.deadline {
                tokio::time::sleep(POLL).await;
                replica = self.read(at, &local).await;
            }
            replicas.push((node.url.clone(), replica));
        }
        Seen { owner, replicas }
    }

    /// Asks one node after the other until the entity is at rest, or known to be missing.
    async fn owner(&self, path: &str, kind: Kind) -> Reading {
        let is_stock = matches!(kind, Kind::Stock { .. });
        let mut before: Option<Reading> = None;
        for at in 0.. {
            let reading = self.read(at % self.nodes.len(), path).await;
            let at_rest = match &reading {
                Reading::Found(value) => kind.is_at_rest(value) && (!is_stock || before.as_ref() == Some(&reading)),
                Reading::Missing => true,
                Reading::Failed(_) => false,
            };
            if at_rest || Instant::now() >= self.deadline {
                return reading;
            }
            tokio::time::sleep(if is_stock { STOCK_RESTS } else { POLL }).await;
            before = Some(reading);
        }
        Reading::Failed("never asked".into())
    }

    async fn read(&self, at: usize, path: &str) -> Reading {
        match self.nodes[at].send(&Request::get(path), ANSWER_MAX).await {
            Ok(answer) if answer.status == 200 => Reading::Found(answer.json()),
            Ok(answer) if answer.status == 404 => Reading::Missing,
            Ok(answer) => Reading::Failed(format!("{}: {}", answer.status, answer.text())),
            Err(error) => Reading::Failed(error.to_string()),
        }
    }

    async fn read_until_answered(&self, at: usize, path: &str) -> Reading {
        let mut reading = self.read(at, path).await;
        while matches!(reading, Reading::Failed(_)) && Instant::now() < self.deadline {
            tokio::time::sleep(POLL).await;
            reading = self.read(at, path).await;
        }
        reading
    }

    /// All manual adjustments, page by page.
    async fn adjustments(&self, path: &str) -> Result<Vec<Value>, String> {
        let mut all: Vec<Value> = Vec::new();
        loop {
            let after = all.last().and_then(|last| last["id"].as_str());
            let after = after.map(|id| format!("&starting_after={id}")).unwrap_or_default();
            let page = match self.read(0, &format!("{path}/adjustments?limit={PAGE}{after}")).await {
                Reading::Found(page) => page,
                Reading::Missing => return Ok(all),
                Reading::Failed(_) if Instant::now() < self.deadline => {
                    tokio::time::sleep(POLL).await;
                    continue;
                }
                Reading::Failed(why) => return Err(why),
            };
            all.extend(page["data"].as_array().into_iter().flatten().cloned());
            if page["has_more"] != true {
                return Ok(all);
            }
        }
    }

    /// Every node's answer about a receipt. A replica that has not applied the entry yet is asked again.
    async fn confirm(&self, receipt: &str) -> Vec<(String, Said)> {
        let path = format!("/admin/v1/receipts/{receipt}");
        let mut all = Vec::new();
        for (at, node) in self.nodes.iter().enumerate() {
            let mut said = self.say(at, &path).await;
            let behind = |said: &Said| matches!(said, Said::Value(value) if value["verdict"] == "not-applied-yet");
            while behind(&said) && Instant::now() < self.deadline {
                tokio::time::sleep(POLL).await;
                said = self.say(at, &path).await;
            }
            all.push((node.url.clone(), said));
        }
        all
    }

    /// The state hashes of all nodes. They name no layout, so they are read again until all nodes have shown the same
    /// number of shards before and after.
    async fn hashes(&self) -> BTreeMap<String, Said> {
        loop {
            let mut counts = layouts::shard_counts(&self.nodes).await;
            let hashes = self.all_say("/admin/v1/state-hashes").await;
            counts.extend(layouts::shard_counts(&self.nodes).await);
            if counts.len() <= 1 || Instant::now() >= self.deadline {
                return hashes.into_iter().collect();
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// The answer of every node, with its URL.
    async fn all_say(&self, path: &str) -> Vec<(String, Said)> {
        let mut all = Vec::new();
        for (at, node) in self.nodes.iter().enumerate() {
            all.push((node.url.clone(), self.say(at, path).await));
        }
        all
    }

    async fn say(&self, at: usize, path: &str) -> Said {
        match self.nodes[at].send(&Request::get(path), ANSWER_MAX).await {
            Ok(answer) if answer.status == 200 => Said::Value(answer.json()),
            Ok(answer) if answer.status == 404 => Said::NotOffered,
            Ok(answer) => Said::Failed(format!("{}: {}", answer.status, answer.text())),
            Err(error) => Said::Failed(error.to_string()),
        }
    }

    /// Reads every register through every node, one read after the other.
    async fn last_reads(&self, history: &History, registers: &BTreeSet<String>) -> Vec<Operation> {
        let mut reads = Vec::new();
        let mut clock = history.operations.iter().map(|operation| operation.returned_us).max().unwrap_or(0);
        for path in registers {
            for (at, node) in self.nodes.iter().enumerate() {
                let reading = self.read_until_answered(at, path).await;
                let id = (history.operations.len() + reads.len()) as u64;
                // The times only have to put the reads in order, after everything else.
                reads.push(last_read(id, node.url.clone(), path, clock + 1, reading));
                clock += 2;
            }
        }
        reads
    }
}

fn last_read(id: u64, node: String, path: &str, at_us: u64, reading: Reading) -> Operation {
    let outcome = match reading {
        Reading::Found(value) => Outcome::Answered { status: 200, replayed: false, body: (&value).into() },
        Reading::Missing => Outcome::Answered { status: 404, replayed: false, body: (&Value::Null).into() },
        Reading::Failed(reason) => Outcome::Unknown { reason },
    };
    let request = Request::get(path);
    Operation {
        id,
        client: 0,
        workload: Workload::Register,
        node,
        invoked_us: at_us,
        returned_us: at_us + 1,
        request,
        outcome,
        receipt: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_order_is_at_rest_once_its_stock_and_its_money_are() {
        let rests = |order: Value| Kind::Order.is_at_rest(&order);
        assert!(rests(json!({"status": "confirmed", "payment_status": "captured", "returns": []})));
        assert!(!rests(json!({"status": "compensating", "payment_status": "voided"})));
        assert!(!rests(json!({"status": "returned", "payment_status": "refunding"})));
        assert!(!rests(json!({"status": "returned", "payment_status": "refunded", "returns": [{"restocked": false}]})));
    }

    #[test]
    fn a_payment_is_at_rest_once_the_gateway_owes_no_answer() {
        let rests = |payment: Value| Kind::Payment.is_at_rest(&payment);
        assert!(rests(json!({"status": "captured", "refunds": [{"status": "succeeded"}]})));
        assert!(!rests(json!({"status": "captured", "refunds": [{"status": "pending"}]})));
        assert!(!rests(json!({"status": "authorized", "in_progress": "void"})));
        assert!(!rests(json!({"status": "unknown"})));
    }

    #[test]
    fn a_stock_is_at_rest_once_it_has_released_the_units_of_ended_orders() {
        assert!(Kind::Stock { held: 2 }.is_at_rest(&json!({"reserved": 2})));
        assert!(!Kind::Stock { held: 2 }.is_at_rest(&json!({"reserved": 5})));
    }

    #[tokio::test]
    async fn nodes_that_are_not_there_are_readings_that_failed() {
        let nobody = vec!["http://127.0.0.1:9".to_owned()];
        let reader =
            Reader::new(Source { urls: &nobody, transport: &Http, deadline: Instant::now() }).expect("an address");
        let seen = reader.see("/v1/orders/ord_1", Kind::Order).await;
        assert!(matches!(seen.owner, Reading::Failed(_)) && matches!(seen.replicas[0].1, Reading::Failed(_)));
        assert!(matches!(reader.say(0, "/x").await, Said::Failed(_)));
    }
}
