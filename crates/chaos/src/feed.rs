//! A consumer of the feed. It follows every part during the faults, and asks another node for each page.

use crate::{
    check::feed::{Item, Part},
    history::Request,
    load::transport::{Http, Node},
};
use futures::future::join_all;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

/// The published types, each with the route of its entities.
const TYPES: [(&str, &str); 4] =
    [("order", "orders"), ("payment", "payments"), ("reservation", "reservations"), ("stock", "inventory")];
/// The sizes of pages, in turns. The small one puts cursors into the middle of log entries.
const LIMITS: [usize; 2] = [7, 500];
/// The pause at the end of a part. It leaves unread changes for each failover.
const PAUSE: Duration = Duration::from_millis(500);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// Follows all parts until it is stopped or dropped.
pub struct Follower {
    stop: CancellationToken,
    readers: Vec<AbortOnDropHandle<Reader>>,
}

/// The reader of one part.
pub struct Reader {
    nodes: Vec<Node>,
    number: usize,
    cursor: String,
    with_state: bool,
    requests: usize,
    part: Part,
}

impl Follower {
    /// Turns the feed on, and begins to follow it.
    ///
    /// # Errors
    /// No node has turned it on within that time.
    pub async fn start(urls: &[String], within: Duration) -> Result<Self, String> {
        let connect = || Node::connect_all(&Http, urls).map_err(|error| error.to_string());
        let parts = turn_on(&connect()?, within).await?;
        let (stop, mut readers) = (CancellationToken::new(), Vec::new());
        for number in 0..parts {
            let (nodes, cursor, part) = (connect()?, "oldest".to_owned(), Part::default());
            let reader = Reader { nodes, number, cursor, with_state: true, requests: number, part };
            #[expect(clippy::disallowed_methods, reason = "`stop` joins it, and reports its panic")]
            readers.push(AbortOnDropHandle::new(tokio::spawn(reader.follow(stop.clone()))));
        }
        Ok(Self { stop, readers })
    }

    /// # Errors
    /// A reader has panicked.
    pub async fn stop(self) -> Result<Vec<Reader>, String> {
        self.stop.cancel();
        join_all(self.readers).await.into_iter().map(|reader| reader.map_err(|error| error.to_string())).collect()
    }
}

/// Lets the readers catch up, and then reads the whole feed again. Returns both readings of each part.
pub async fn finish(readers: Vec<Reader>, within: Duration) -> Vec<(Part, Part)> {
    let twice = |mut reader: Reader| async move {
        let followed = reader.catch_up(within).await;
        (reader.cursor, reader.with_state) = ("oldest".to_owned(), false);
        (followed, reader.catch_up(within).await)
    };
    join_all(readers.into_iter().map(twice)).await
}

impl Reader {
    async fn follow(mut self, stop: CancellationToken) -> Self {
        while self.part.failure.is_none() {
            let step = async {
                match self.read_page().await {
                    Ok(true) => {}
                    Ok(false) => tokio::time::sleep(PAUSE).await,
                    Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
                }
            };
            if stop.run_until_cancelled(step).await.is_none() {
                break;
            }
        }
        self
    }

    /// Reads to the end of the part, and returns all that was read. It gives up after `within` without a page.
    async fn catch_up(&mut self, within: Duration) -> Part {
        let mut read_at = Instant::now();
        while self.part.failure.is_none() {
            match self.read_page().await {
                Ok(true) => read_at = Instant::now(),
                Ok(false) => break,
                Err(reason) if read_at.elapsed() > within => self.part.failure = Some(reason),
                Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
        std::mem::take(&mut self.part)
    }

    /// Returns `has_more`. An answer that no fault explains is also noted as the failure of the part.
    async fn read_page(&mut self) -> Result<bool, String> {
        self.requests += 1;
        let (node, limit) = (&self.nodes[self.requests % self.nodes.len()], LIMITS[self.requests % LIMITS.len()]);
        let include = if self.with_state { "&include=state" } else { "" };
        let request = Request::get(format!("/v1/feed/{}?cursor={}&limit={limit}{include}", self.number, self.cursor));
        let answer = node.send(&request, ANSWER_MAX).await.map_err(|error| error.to_string())?;
        let page = answer.json();
        let Some(cursor) = page["cursor"].as_str().filter(|_| answer.status == 200) else {
            let reason = format!("{} answers {}: {}", node.url, answer.status, answer.text());
            if answer.status < 500 && answer.status != 429 {
                self.part.failure = Some(reason.clone());
            }
            return Err(reason);
        };
        cursor.clone_into(&mut self.cursor);
        page["data"].as_array().into_iter().flatten().for_each(|change| note(&mut self.part, change));
        Ok(page["has_more"] == true)
    }
}

fn note(part: &mut Part, change: &Value) {
    let route = TYPES.iter().find(|(name, _)| change["type"] == *name).map_or("", |(_, route)| *route);
    let path = format!("/v1/{route}/{}", change["id"].as_str().unwrap_or_default());
    let state_version = change["state_version"].as_u64();
    if state_version.is_some() {
        part.states.insert(path.clone(), (&change["state"]).into());
    }
    part.items.push(Item { path, version: change["version"].as_u64().unwrap_or(0), state_version });
}

/// Returns the number of parts.
async fn turn_on(nodes: &[Node], within: Duration) -> Result<usize, String> {
    // Faults move the clocks, and no change may expire by that.
    let settings = json!({"types": TYPES.map(|(name, _)| name), "retention": "366d"});
    let (request, started) = (Request::put("/admin/v1/feed", &settings), Instant::now());
    let mut reason = String::new();
    for node in nodes.iter().cycle() {
        if started.elapsed() > within {
            break;
        }
        reason = match node.send(&request, ANSWER_MAX).await {
            Ok(answer) if answer.status == 200 => return Ok(answer.json()["parts"].as_array().map_or(0, Vec::len)),
            Ok(answer) => answer.text().into_owned(),
            Err(error) => error.to_string(),
        };
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Err(format!("the feed cannot be turned on: {reason}"))
}
