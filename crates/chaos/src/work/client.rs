//! One client of the load. It sends each attempt to the next node.
//!
//! An error of a request describes a response that no fault explains. It ends the client, and is a violation.

use crate::{
    check::work::{Expected, Item},
    cluster::list,
    history::Request,
    load::transport::{Http, Node, Response},
};
use serde_json::{Value, json};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The length of a lease. It is short, so that some leases expire during faults.
pub const LEASE: Duration = Duration::from_secs(3);
pub const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The pause before each write. It lets faults meet queued and leased items.
const PAUSE: Duration = Duration::from_millis(750);
const ANSWER_MAX: Duration = Duration::from_secs(5);

pub struct Client {
    /// Also the name of its queue, kind of workflow or collection.
    pub name: String,
    pub stop: CancellationToken,
    pub expected: Expected,
    /// The latest request with its outcome, for the text of a violation.
    pub last_attempt: String,
    nodes: Vec<Node>,
    next_node: usize,
    values: u64,
}

impl Client {
    /// # Errors
    /// A URL is invalid.
    pub fn new(number: usize, urls: &[String], stop: CancellationToken) -> Result<Self, String> {
        Ok(Self {
            name: format!("chaos-{number}"),
            stop,
            expected: Expected::default(),
            last_attempt: "none has ended".to_owned(),
            nodes: Node::connect_all(&Http, urls).map_err(|error| error.to_string())?,
            next_node: number,
            values: 0,
        })
    }

    /// Returns a text that no client has used before.
    pub fn unique(&mut self) -> String {
        self.values += 1;
        format!("{}-{}", self.name, self.values)
    }

    /// Creates a `POST` with a new idempotency key.
    pub fn post(&mut self, path: &str, body: &Value) -> Request {
        Request::post(path, self.unique(), body)
    }

    /// Creates a `PUT` with a new idempotency key.
    pub fn put(&mut self, path: &str, body: &Value) -> Request {
        Request { key: Some(self.unique()), ..Request::put(path, body) }
    }

    /// Sends a write that must get one of these statuses. It pauses first, unless the load is stopped.
    pub async fn write(&mut self, request: &Request, statuses: &[u16]) -> Result<Response, String> {
        self.stop.run_until_cancelled(tokio::time::sleep(PAUSE)).await;
        self.send(request, statuses).await
    }

    /// Reads a resource that must exist.
    pub async fn read(&mut self, path: &str) -> Result<Value, String> {
        Ok(self.send(&Request::get(path), &[200]).await?.json())
    }

    /// Reads all pages of a list, whose path has a query. `name_field` is the field with the name of an item.
    pub async fn read_list(&mut self, path: &str, name_field: &str) -> Result<Vec<Item>, String> {
        let mut items = Vec::new();
        let mut next = path.to_owned();
        loop {
            let page = self.read(&next).await?;
            for entry in list(&page) {
                items.push(Item { name: text(&entry[name_field]).to_owned(), state: entry.clone() });
                next = format!("{path}&starting_after={}", text(&entry["id"]));
            }
            if page["has_more"] != true {
                return Ok(items);
            }
        }
    }

    /// Asks for one lease, and returns the response. `body` is an object with further fields of the request.
    pub async fn lease(&mut self, path: &str, mut body: Value) -> Result<Value, String> {
        body["wait"] = json!("500ms");
        body["lease"] = Value::from(format!("{}s", LEASE.as_secs()));
        let request = self.post(path, &body);
        Ok(self.write(&request, &[200]).await?.json())
    }

    /// Makes the cluster keep the client's ended tasks or workflows for longer than any run lasts.
    pub async fn keep_ended_items(&mut self) -> Result<(), String> {
        let path = format!("/v1/queues/{}", self.name);
        let request = self.put(&path, &json!({"retention": "7d"}));
        self.send(&request, &[200]).await.map(drop)
    }

    /// Repeats the request until it is decided. The caller limits the time.
    async fn send(&mut self, request: &Request, statuses: &[u16]) -> Result<Response, String> {
        loop {
            self.next_node = (self.next_node + 1) % self.nodes.len();
            let outcome = self.nodes[self.next_node].send(request, ANSWER_MAX).await;
            self.last_attempt = match &outcome {
                Ok(response) => format!("{} gets {}: {}", request.path, response.status, response.text()),
                Err(error) => format!("{}: {error}", request.path),
            };
            match outcome {
                Ok(response) if statuses.contains(&response.status) => return Ok(response),
                Ok(response) if !matches!(response.status, 408 | 429 | 500..) => return Err(self.last_attempt.clone()),
                _ => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
    }
}

/// The text of a string. Other values have an empty one.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
