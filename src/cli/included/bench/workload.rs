//! The requests of a workload.

use super::{args::Workload, basket};
use hyper::Method;
use quorate_client::node::{self, Client, Response};
use rand::{Rng as _, SeedableRng as _, rngs::StdRng};

/// The beginning of each SKU's name.
pub(super) const SKU_PREFIX: &str = "bench-";

/// The name of SKU `number`.
pub(super) fn sku(number: u32) -> String {
    format!("{SKU_PREFIX}{number:06}")
}

/// The sequence of a worker's requests.
pub(super) struct Requests {
    kind: Kind,
    run: String,
    worker: u32,
    /// The header `Prefer`, if a request waits for the end of its checkout.
    prefer: Option<String>,
    /// Number of the next request.
    next: u64,
}

pub(super) enum Kind {
    Order {
        skus: u32,
    },
    /// `skus` must be at least `lines`.
    Basket {
        rng: Box<StdRng>,
        skus: u32,
        lines: u32,
    },
    /// The queue has the name of the run, so it holds no other tasks.
    Task,
    Document,
    /// Repeated reads of these orders. There must be at least one.
    Read {
        orders: Vec<String>,
    },
}

struct Request {
    method: Method,
    path: String,
    key: Option<String>,
    body: Option<String>,
}

impl Kind {
    pub fn of(workload: Workload, skus: u32, lines: u32, orders: &[String]) -> Self {
        match workload {
            Workload::Checkout | Workload::Place => Self::Order { skus },
            Workload::HotSku => Self::Order { skus: 1 },
            Workload::Basket => {
                Self::Basket { rng: Box::new(StdRng::seed_from_u64(rand::rng().next_u64())), skus, lines }
            }
            Workload::Task => Self::Task,
            Workload::Document => Self::Document,
            Workload::Read => Self::Read { orders: orders.to_vec() },
        }
    }
}

impl Requests {
    /// The requests of worker `worker` in run `run`. No two runs or workers share an idempotency key.
    pub fn new(kind: Kind, run: &str, worker: u32, wait_seconds: Option<u64>) -> Self {
        // Each worker starts at a different SKU or order; all go on in the same sequence.
        let next = u64::from(worker) * 7919;
        Self { kind, run: run.to_owned(), worker, prefer: wait_seconds.map(|seconds| format!("wait={seconds}")), next }
    }

    pub async fn send_next(&mut self, client: &Client) -> Result<Response, node::Error> {
        let Request { method, path, key, body } = self.next();
        let mut headers = Vec::new();
        headers.extend(self.prefer.as_deref().map(|prefer| ("prefer", prefer)));
        headers.extend(key.as_deref().map(|key| ("idempotency-key", key)));
        client.send(method, &path, &headers, body).await
    }

    /// Each write has a new idempotency key, or a new id.
    fn next(&mut self) -> Request {
        let Self { kind, run, worker, next, .. } = self;
        let number = *next;
        *next += 1;
        let post = |path: &str, body| Request {
            method: Method::POST,
            path: path.to_owned(),
            key: Some(format!("{run}-{worker}-{number:016}")),
            body: Some(body),
        };
        match kind {
            Kind::Order { skus } => post("/v1/orders", order(*worker, (number % u64::from(*skus)) as u32)),
            Kind::Basket { rng, skus, lines } => post("/v1/orders", basket::order(rng, *skus, *lines)),
            Kind::Task => post("/v1/tasks", format!(r#"{{"queue":"{run}","payload":{}}}"#, customer())),
            Kind::Document => {
                let path = format!("/v1/documents/bench/{:016x}", rand::rng().next_u64());
                Request { method: Method::PUT, path, key: None, body: Some(customer()) }
            }
            Kind::Read { orders } => {
                let path = format!("/v1/orders/{}", orders[number as usize % orders.len()]);
                Request { method: Method::GET, path, key: None, body: None }
            }
        }
    }
}

fn order(worker: u32, sku_number: u32) -> String {
    format!(
        r#"{{"customer_id":"cus_bench_{worker}","items":[{{"sku":"{}","quantity":1,"unit_price":1999}}],"currency":"USD","payment_method":"pm_card_ok"}}"#,
        sku(sku_number)
    )
}

/// About 100 bytes of JSON with random values. Equal values would compress too well.
fn customer() -> String {
    let mut rng = rand::rng();
    let name = rng.next_u32();
    let points = rng.next_u32() % 100_000;
    let session = format!("{:016x}{:016x}", rng.next_u64(), rng.next_u64());
    format!(r#"{{"email":"{name:08x}@example.com","points":{points},"session":"{session}"}}"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requests(workload: Workload, worker: u32, skus: u32) -> Requests {
        Requests::new(Kind::of(workload, skus, 3, &["ord_1".into(), "ord_2".into()]), "r", worker, Some(30))
    }

    fn ordered_sku(request: &Request) -> serde_json::Value {
        let order: serde_json::Value = serde_json::from_str(request.body.as_ref().expect("a body")).expect("JSON");
        order["items"][0]["sku"].clone()
    }

    #[test]
    fn each_order_has_its_own_key_and_the_next_sku() {
        let mut requests = requests(Workload::Checkout, 3, 5);
        let (first, second) = (requests.next(), requests.next());
        assert_ne!(first.key, second.key);
        assert_eq!(first.key.as_deref(), Some("r-3-0000000000023757"));
        assert_eq!(requests.prefer.as_deref(), Some("wait=30"));
        assert_eq!(ordered_sku(&second), sku(23758 % 5));
    }

    #[test]
    fn a_hot_sku_is_always_the_same() {
        let mut hot = requests(Workload::HotSku, 1, 500);
        for _ in 0..3 {
            assert_eq!(ordered_sku(&hot.next()), sku(0));
        }
    }

    #[test]
    fn reads_go_round() {
        let mut reads = requests(Workload::Read, 0, 1);
        let paths: Vec<String> = (0..3).map(|_| reads.next().path).collect();
        assert_eq!(paths, ["/v1/orders/ord_1", "/v1/orders/ord_2", "/v1/orders/ord_1"]);
    }
}
