//! The operations that are counted. A client's own work is counted too, so it builds no JSON values.

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::ConnectInfo,
    http::Request,
};
use bytes::Bytes;
use serde::{Deserialize, de::DeserializeOwned};
use std::{net::SocketAddr, ops::Range};
use tower::ServiceExt;

const DOCUMENT: &str = r#"{"name":"Ada","email":"ada@example.com","plan":"team","seats":12,"tags":["new","paid"]}"#;
/// The endings of the SKUs in a client's basket.
const BASKET_LINES: [&str; 3] = ["-a", "-b", "-c"];

#[derive(Clone, Copy, clap::ValueEnum)]
pub enum Workload {
    /// An order with one item, until it is confirmed
    Order,
    /// An order with three items, until it is confirmed
    Basket,
    /// The write of a new document
    Document,
    /// A linearizable read of a stock
    Read,
    /// A task that is enqueued, leased and completed
    Task,
    /// The commit of one step of a leased workflow
    Step,
}

pub struct Client {
    workload: Workload,
    pub number: usize,
    router: Router,
    run: Lease,
}

#[derive(Default, Deserialize)]
struct Lease {
    id: String,
    lease_token: String,
}

#[derive(Deserialize)]
struct Status {
    status: String,
}

/// An answer with a list of exactly one item.
#[derive(Deserialize)]
struct One<T> {
    #[serde(alias = "tasks", alias = "runs")]
    results: (T,),
}

impl Client {
    /// Creates the client's own stock or workflow.
    pub async fn new(workload: Workload, number: usize, router: &Router) -> Self {
        let mut client = Self { workload, number, router: router.clone(), run: Lease::default() };
        match workload {
            Workload::Order | Workload::Read => {
                client.send("PUT", &format!("/v1/inventory/sku-{number}"), &[], r#"{"on_hand":1000000}"#).await;
            }
            Workload::Basket => {
                for line in BASKET_LINES {
                    client
                        .send("PUT", &format!("/v1/inventory/sku-{number}{line}"), &[], r#"{"on_hand":1000000}"#)
                        .await;
                }
            }
            Workload::Step => {
                client.send("PUT", &format!("/v1/workflows/fulfil/{number}"), &[], "{}").await;
                let lease = r#"{"kind":"fulfil","max":1,"wait":"20s","lease":"5m"}"#;
                client.run = one(&client.send("POST", "/v1/runs/lease", &[], lease).await);
            }
            Workload::Document | Workload::Task => {}
        }
        client
    }

    pub async fn operate(self, rounds: Range<usize>) -> Self {
        for round in rounds {
            let key = format!("{}-{round}", self.number);
            match self.workload {
                Workload::Order => self.order(&key, &[""]).await,
                Workload::Basket => self.order(&key, &BASKET_LINES).await,
                Workload::Document => _ = self.send("PUT", &format!("/v1/documents/users/{key}"), &[], DOCUMENT).await,
                Workload::Read => _ = self.send("GET", &format!("/v1/inventory/sku-{}", self.number), &[], "").await,
                Workload::Task => self.task(&key).await,
                Workload::Step => self.step(round + 1).await,
            }
        }
        self
    }

    async fn order(&self, key: &str, lines: &[&str]) {
        let number = self.number;
        let item = |line| format!(r#"{{"sku":"sku-{number}{line}","quantity":1,"unit_price":1999}}"#);
        let items = lines.iter().map(item).collect::<Vec<_>>().join(",");
        let order = format!(
            r#"{{"customer_id":"cus_{number}","items":[{items}],"currency":"USD","payment_method":"pm_card_ok"}}"#
        );
        let answer = self.send("POST", "/v1/orders", &[("idempotency-key", key), ("prefer", "wait=30")], order).await;
        assert_eq!(parse::<Status>(&answer).status, "confirmed");
    }

    async fn task(&self, key: &str) {
        self.send("POST", "/v1/tasks", &[("idempotency-key", key)], r#"{"queue":"mail","payload":[1,2]}"#).await;
        let leased = self.send("POST", "/v1/queues/mail/lease", &[], r#"{"max":1,"wait":"20s"}"#).await;
        let Lease { id, lease_token } = one(&leased);
        let result = format!(r#"{{"lease_token":"{lease_token}","result":3}}"#);
        self.send("POST", &format!("/v1/tasks/{id}/complete"), &[], result).await;
    }

    async fn step(&self, number: usize) {
        let Lease { id, lease_token } = &self.run;
        let commit = format!(
            r#"{{"commits":[{{"id":"{id}","lease_token":"{lease_token}","number":{number},"seen":0,"ops":[{{"op":"step","name":"step-{number}","value":3}}],"then":"continue"}}]}}"#
        );
        assert_eq!(one::<Status>(&self.send("POST", "/v1/runs/commit", &[], commit).await).status, "running");
    }

    async fn send(&self, method: &str, path: &str, headers: &[(&str, &str)], body: impl Into<Body>) -> Bytes {
        let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
        let request = request.extension(ConnectInfo(SocketAddr::from(([127, 0, 0, 1], 1024))));
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let Ok(response) = self.router.clone().oneshot(request.body(body.into()).expect("a valid request")).await;
        let status = response.status();
        let answer = to_bytes(response.into_body(), usize::MAX).await.expect("a whole answer");
        assert!(status.is_success(), "{method} {path}: {status} {answer:?}");
        answer
    }
}

fn parse<T: DeserializeOwned>(answer: &Bytes) -> T {
    serde_json::from_slice(answer).unwrap_or_else(|error| panic!("{error}: {answer:?}"))
}

fn one<T: DeserializeOwned>(answer: &Bytes) -> T {
    parse::<One<T>>(answer).results.0
}
