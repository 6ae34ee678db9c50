//! Requests for the feed, and its answers.

use crate::error::{Error, Setback};
use quorate_client::node::{self, Client, Response, segment};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::value::RawValue;
use std::time::Duration;

/// The longest time for which a node holds a request back. The timeout of the clients must be longer.
pub const WAIT: Duration = Duration::from_secs(5);
/// The cursor of a first load.
pub(crate) const SNAPSHOT: &str = "snapshot";

/// Creates a client for each node that the mirror may ask.
pub type Nodes = Box<dyn Fn() -> Result<Vec<Client>, Error>>;

/// The answer of `GET /v1/feed`.
#[derive(Debug, Deserialize)]
pub(crate) struct Description {
    /// Empty if the feed is off.
    pub types: Vec<String>,
    pub parts: Vec<Part>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Part {
    pub part: i32,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Page {
    pub data: Vec<Change>,
    pub cursor: String,
    pub has_more: bool,
    pub behind_ms: i64,
    pub in_snapshot: bool,
}

impl Page {
    /// True if the page ends at the end of the feed.
    pub fn is_last(&self) -> bool {
        !self.has_more && !self.in_snapshot
    }
}

#[derive(Debug, Deserialize)]
pub(crate) struct Change {
    #[serde(rename = "type")]
    pub entity_type: String,
    pub id: String,
    pub change: String,
    pub at: Option<String>,
    #[serde(default)]
    pub events: Vec<Event>,
    /// `None` also for a document that is `null`.
    pub state: Option<Box<RawValue>>,
    /// `None` if the entity does not exist.
    pub state_version: Option<i64>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Event {
    pub sequence: i64,
    #[serde(rename = "type")]
    pub name: String,
    pub data: Option<Box<RawValue>>,
}

/// Asks one node, and the others when that one fails.
pub(crate) struct Feed {
    nodes: Vec<Client>,
    current: usize,
    /// The number of responses with 429 since the last other response.
    refusals: u32,
}

impl Feed {
    /// `first` selects the node to begin with.
    pub fn new(nodes: &Nodes, first: usize) -> Result<Self, Setback> {
        let nodes = nodes().map_err(Setback::Fatal)?;
        let current = first.checked_rem(nodes.len());
        let current = current.ok_or_else(|| Setback::Fatal(Error::Usage("--url names no node".into())))?;
        Ok(Self { nodes, current, refusals: 0 })
    }

    pub async fn describe(&mut self) -> Result<Description, Setback> {
        self.get("/v1/feed").await
    }

    /// Reads the page after `cursor`. `query` has the other parameters.
    pub async fn read(&mut self, part: i32, cursor: &str, query: &str) -> Result<Page, Setback> {
        self.get(&format!("/v1/feed/{part}?cursor={}&{query}", segment(cursor))).await
    }

    async fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, Setback> {
        let mut untried = self.nodes.len();
        loop {
            let client = &self.nodes[self.current];
            let answer = match client.get(path).await {
                Ok(response) if response.status == 429 => {
                    // The other nodes are probably as busy, so the next request waits, too.
                    self.refusals = self.refusals.saturating_add(1);
                    tokio::time::sleep(response.retry_pause(self.refusals, rand::random())).await;
                    self.current = (self.current + 1) % self.nodes.len();
                    return accept(&client.url(), path, &response);
                }
                Ok(response) => {
                    self.refusals = 0;
                    accept(&client.url(), path, &response)
                }
                Err(error @ node::Error::BadRequest(_)) => Err(Setback::refused(error.to_string())),
                Err(error) => Err(Setback::Down(error.to_string())),
            };
            if !matches!(answer, Err(Setback::Down(_))) {
                return answer;
            }
            self.current = (self.current + 1) % self.nodes.len();
            untried -= 1;
            if untried == 0 {
                return answer;
            }
        }
    }
}

fn accept<T: DeserializeOwned>(url: &str, path: &str, response: &Response) -> Result<T, Setback> {
    let foreign = |what: &str| Setback::refused(format!("{url} {what}; is this a Quorate node of the same version?"));
    if response.is_success() {
        return serde_json::from_slice(&response.body).map_err(|_| foreign("does not answer with a feed"));
    }
    let problem = response.json();
    let code = problem["code"].as_str().unwrap_or_default();
    let text = match problem["detail"].as_str() {
        Some(detail) => format!("{code}: {detail}"),
        None => format!("{url} answers {}", response.status),
    };
    Err(match response.status {
        410 => Setback::Gone(text),
        // The cluster has fewer shards than the one that gave the cursor.
        404 if path.contains("cursor=") && code == "not-found" => Setback::Gone(text),
        404 => foreign("has no feed"),
        400 if code == "invalid-cursor" => Setback::refused(format!("{text}; start over with --rebuild")),
        401 | 403 => Setback::refused(format!("{text}; use a token that may read: --token-file or QUORATE_TOKEN")),
        408 | 409 | 429 | 500.. => Setback::Down(text),
        _ => Setback::refused(text),
    })
}
