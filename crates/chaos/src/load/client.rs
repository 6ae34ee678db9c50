//! One client: it has a connection to each node, sends one request at a time, and records every attempt.

use super::{
    Workload,
    recorder::Recorder,
    transport::{Error, Node, Response, Transport},
};
use crate::history::{NOT_A_PROBLEM, Outcome, Request};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::Value;
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{sync::watch, time::Instant};

/// Longest wait for one answer: twice the time after which a node gives up on a write. A frozen node never answers.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// Pause between two attempts at one operation.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The settings and the state that all clients of a load share.
pub(super) struct Clients {
    pub urls: Vec<String>,
    pub recorder: Recorder,
    /// The factor for the pauses between operations.
    pub pause_factor: watch::Sender<f64>,
    pub orders_acknowledged: AtomicUsize,
    transport: Arc<dyn Transport>,
    seed: u64,
    /// Total time to retry an operation, node after node, until it is decided.
    retry_max: Duration,
}

pub(super) struct Client {
    number: u32,
    workload: Workload,
    nodes: Vec<Node>,
    random: StdRng,
    shared: Arc<Clients>,
    /// Number of operations begun, for unique keys and values.
    begun: u64,
}

impl Clients {
    pub fn new(
        urls: Vec<String>,
        transport: Arc<dyn Transport>,
        seed: u64,
        recorder: Recorder,
        retry_max: Duration,
    ) -> Arc<Self> {
        let (pause_factor, orders_acknowledged) = (watch::Sender::new(1.0), AtomicUsize::new(0));
        Arc::new(Self { urls, recorder, pause_factor, orders_acknowledged, transport, seed, retry_max })
    }

    pub fn client(self: &Arc<Self>, number: usize, workload: Workload) -> Client {
        let nodes = Node::connect_all(&*self.transport, &self.urls).unwrap_or_default();
        assert_eq!(nodes.len(), self.urls.len(), "an address of {:?} is invalid", self.urls);
        let number = u32::try_from(number).unwrap_or(u32::MAX);
        // Each client has its own random sequence, derived from the seed.
        let random = StdRng::seed_from_u64(self.seed ^ (u64::from(number) << 32) ^ workload as u64);
        Client { number, workload, nodes, random, shared: self.clone(), begun: 0 }
    }
}

impl Client {
    pub fn workload(&self) -> Workload {
        self.workload
    }

    pub fn set_workload(&mut self, workload: Workload) {
        self.workload = workload;
    }

    pub fn is_stopped(&self) -> bool {
        self.shared.recorder.stop.is_cancelled()
    }

    /// Returns the number of acknowledged orders of all clients, with this one.
    pub fn count_acknowledged_order(&self) -> usize {
        self.shared.orders_acknowledged.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Waits for about this time, or until the load is stopped. Returns false once it is stopped.
    pub async fn pause(&mut self, about: Duration) -> bool {
        let (begun, pause) = (Instant::now(), about.mul_f64(self.random.random_range(0.5..1.5)));
        let mut factor = self.shared.pause_factor.subscribe();
        // A new factor applies to the pause in progress, too.
        let sleep = async {
            loop {
                let end = begun + pause.mul_f64(*factor.borrow_and_update());
                if tokio::time::timeout_at(end, factor.changed()).await.is_err() {
                    return;
                }
            }
        };
        self.shared.recorder.stop.run_until_cancelled(sleep).await;
        !self.is_stopped()
    }

    /// A random number from 0 to `below` - 1. `below` must not be 0.
    pub fn draw(&mut self, below: usize) -> usize {
        self.random.random_range(0..below)
    }

    /// True with probability 1/`n`.
    pub fn one_in(&mut self, n: usize) -> bool {
        self.draw(n) == 0
    }

    pub fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.draw(from.len())]
    }

    /// A number that no other operation of this run has.
    pub fn unique(&mut self) -> u64 {
        self.begun += 1;
        u64::from(self.number) * 10_000_000 + self.begun
    }

    pub fn key(&mut self, what: &str) -> String {
        format!("chaos-{what}-{}", self.unique())
    }

    pub async fn get(&mut self, path: String) -> Outcome {
        self.once(Request::get(path)).await
    }

    /// Reads from one node with a short timeout. A read changes nothing, so it may be abandoned.
    pub async fn get_from(&self, node: usize, path: String, timeout: Duration) -> Outcome {
        self.attempt(node, &Request::get(path), timeout).await
    }

    /// Sends a request to a random node, once.
    pub async fn once(&mut self, request: Request) -> Outcome {
        let node = self.draw(self.nodes.len());
        self.attempt(node, &request, ANSWER_MAX).await
    }

    /// Sends a POST with a key to one node after the other until it is decided. `None` if it never was.
    pub async fn post(&mut self, path: String, key: String, body: &Value) -> Option<(u16, Value)> {
        self.send_until_decided(Request::post(path, key, body)).await
    }

    /// Sends the same request to one node after the other until one of them decides.
    pub async fn send_until_decided(&mut self, request: Request) -> Option<(u16, Value)> {
        let first = self.draw(self.nodes.len());
        let begun = Instant::now();
        for attempt in 0.. {
            let outcome = self.attempt((first + attempt) % self.nodes.len(), &request, ANSWER_MAX).await;
            if let Outcome::Answered { status, body, .. } = outcome {
                return Some((status, body.value()));
            }
            if begun.elapsed() > self.shared.retry_max {
                break;
            }
            // Continue after the load is stopped, too, so that operations in progress are finished.
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        None
    }

    async fn attempt(&self, node: usize, request: &Request, timeout: Duration) -> Outcome {
        let (node, recorder) = (&self.nodes[node], &self.shared.recorder);
        let id = recorder.begin(self.number, self.workload, &node.url, request.clone());
        let (outcome, receipt) = read(node.send(request, timeout).await);
        recorder.end(id, outcome.clone(), receipt);
        outcome
    }
}

/// Classifies an answer. Anything uncertain is [`Outcome::Unknown`].
fn read(answer: Result<Response, Error>) -> (Outcome, Option<String>) {
    let answer = match answer {
        Ok(answer) => answer,
        // The request was not sent.
        Err(Error::Unreachable { .. }) => {
            return (Outcome::Refused { status: 0, code: "unreachable".into() }, None);
        }
        Err(error @ (Error::TimedOut { .. } | Error::Broken { .. })) => {
            return (Outcome::Unknown { reason: error.to_string() }, None);
        }
        Err(error @ (Error::BadUrl { .. } | Error::BadRequest(_))) => {
            return (Outcome::Refused { status: 0, code: error.to_string() }, None);
        }
    };
    let body = answer.json();
    let is_problem =
        answer.header("content-type") == Some("application/problem+json") && body["status"] == answer.status;
    let code = || body["code"].as_str().filter(|_| is_problem).unwrap_or(NOT_A_PROBLEM).to_owned();
    let outcome = match answer.status {
        429 | 503 | 507 => Outcome::Refused { status: answer.status, code: code() },
        // 504 says itself that the outcome is unknown. A 500 answer is not trusted.
        status @ 500.. => Outcome::Unknown { reason: format!("{status} {}", code()) },
        status => {
            let replayed = answer.header("idempotent-replayed") == Some("true");
            Outcome::Answered { status, replayed, body: (&body).into() }
        }
    };
    (outcome, answer.header("x-receipt").map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::HeaderMap;

    fn response(status: u16, body: &'static str) -> Result<Response, Error> {
        let headers = [("x-receipt".parse().expect("a name"), "3-1-7-ab".parse().expect("a value"))];
        Ok(Response { status, headers: HeaderMap::from_iter(headers), body: body.into() })
    }

    #[test]
    fn only_what_certainly_did_not_happen_is_refused() {
        let url = || String::from("http://a");
        let (refused, _) = read(Err(Error::Unreachable { url: url(), reason: "refused".into() }));
        assert!(matches!(refused, Outcome::Refused { .. }));
        let lost = [
            Err(Error::TimedOut { url: url(), after: ANSWER_MAX }),
            Err(Error::Broken { url: url(), reason: "reset".into() }),
            response(504, r#"{"code":"outcome-unknown"}"#),
            response(500, r#"{"code":"internal"}"#),
        ];
        assert!(lost.into_iter().all(|lost| matches!(read(lost).0, Outcome::Unknown { .. })));
        for status in [429, 503, 507] {
            assert!(matches!(read(response(status, "{}")).0, Outcome::Refused { .. }), "{status}");
        }
    }

    #[test]
    fn only_a_problem_document_with_its_own_status_has_a_code() {
        let code = |content_type: &str, body: &'static str| {
            let mut refusal = response(503, body).expect("a response");
            refusal.headers.insert("content-type", content_type.parse().expect("a value"));
            let Outcome::Refused { code, .. } = read(Ok(refusal)).0 else { panic!("503 is a refusal") };
            code
        };
        assert_eq!(code("application/problem+json", r#"{"status":503,"code":"no-quorum"}"#), "no-quorum");
        assert_eq!(code("application/json", r#"{"status":503,"code":"no-quorum"}"#), NOT_A_PROBLEM);
        assert_eq!(code("application/problem+json", r#"{"status":500,"code":"no-quorum"}"#), NOT_A_PROBLEM);
    }

    #[test]
    fn a_decision_keeps_its_body_and_receipt() {
        for status in [200, 201, 404, 409, 412] {
            let (outcome, receipt) = read(response(status, r#"{"id":"ord_1"}"#));
            let Outcome::Answered { status: kept, body, replayed: false } = outcome else { panic!("{outcome:?}") };
            assert_eq!((kept, body.value()["id"].as_str()), (status, Some("ord_1")));
            assert_eq!(receipt.as_deref(), Some("3-1-7-ab"));
        }
    }
}
