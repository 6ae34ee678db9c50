//! A consumer of the feed. It follows every part during the faults, and asks another node for each page.
//! After a resharding, it starts over with a snapshot.

use crate::{
    check::feed::{Item, Part, Readings},
    history::Request,
    layouts,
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
/// The interval at which the consumer asks for the number of shards.
const PARTS_INTERVAL: Duration = Duration::from_secs(1);
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// Follows all parts until it is stopped or dropped.
pub struct Follower {
    stop: CancellationToken,
    task: AbortOnDropHandle<Result<Consumer, String>>,
}

/// The readers of all parts.
pub struct Consumer {
    urls: Vec<String>,
    nodes: Vec<Node>,
    /// The parts that were read before each resharding.
    earlier: Vec<Vec<Part>>,
    readers: Vec<Reader>,
}

/// The reader of one part.
struct Reader {
    nodes: Vec<Node>,
    number: usize,
    cursor: String,
    with_state: bool,
    requests: usize,
    part: Part,
    /// The part's failure is `feed-reset`.
    is_reset: bool,
    /// The cluster was resharded. A node that has not learned of it yet may not know the part.
    is_after_move: bool,
}

impl Follower {
    /// Turns the feed on, and begins to follow it.
    ///
    /// # Errors
    /// No node has turned it on within that time.
    pub async fn start(urls: &[String], within: Duration) -> Result<Self, String> {
        let nodes = connect(urls)?;
        let parts = turn_on(&nodes, within).await?;
        let readers = Reader::of_all(urls, parts, false)?;
        let consumer = Consumer { urls: urls.to_vec(), nodes, earlier: Vec::new(), readers };
        let stop = CancellationToken::new();
        #[expect(clippy::disallowed_methods, reason = "`stop` joins it, and reports its panic")]
        let task = AbortOnDropHandle::new(tokio::spawn(consumer.follow(stop.clone())));
        Ok(Self { stop, task })
    }

    /// # Errors
    /// A reader has panicked.
    pub async fn stop(self) -> Result<Consumer, String> {
        self.stop.cancel();
        self.task.await.map_err(|error| error.to_string())?
    }
}

impl Consumer {
    /// Lets the readers catch up, and then reads the whole feed again.
    ///
    /// # Errors
    /// A URL is invalid.
    pub async fn finish(mut self, within: Duration) -> Result<Readings, String> {
        if let Some(parts) = more_parts(&self.nodes, self.readers.len()).await {
            self.start_over(parts)?;
        }
        let twice = |mut reader: Reader| async move {
            let followed = reader.catch_up(within).await;
            (reader.cursor, reader.with_state) = ("oldest".to_owned(), false);
            (followed, reader.catch_up(within).await)
        };
        let last = join_all(self.readers.into_iter().map(twice)).await;
        Ok(Readings { earlier: self.earlier, last })
    }

    async fn follow(mut self, stop: CancellationToken) -> Result<Self, String> {
        loop {
            let grown = wait_for_more_parts(&self.nodes, self.readers.len());
            let readers: Vec<_> = self.readers.iter_mut().map(Reader::follow).collect();
            let reading = async move {
                join_all(readers).await;
                // All readers have failed. A resharding may be the reason.
                std::future::pending::<usize>().await
            };
            let parts = tokio::select! {
                parts = grown => parts,
                parts = reading => parts,
                () = stop.cancelled() => break,
            };
            self.start_over(parts)?;
        }
        Ok(self)
    }

    /// Begins with a snapshot of each new part. The resharding explains a `feed-reset` of the old ones.
    fn start_over(&mut self, parts: usize) -> Result<(), String> {
        let old = std::mem::replace(&mut self.readers, Reader::of_all(&self.urls, parts, true)?);
        let read = |reader: Reader| if reader.is_reset { Part { failure: None, ..reader.part } } else { reader.part };
        self.earlier.push(old.into_iter().map(read).collect());
        Ok(())
    }
}

impl Reader {
    fn of_all(urls: &[String], parts: usize, is_after_move: bool) -> Result<Vec<Self>, String> {
        let reader = |number: usize| -> Result<Self, String> {
            Ok(Self {
                nodes: connect(urls)?,
                number,
                cursor: if is_after_move { "snapshot" } else { "oldest" }.to_owned(),
                with_state: true,
                requests: number,
                part: Part::default(),
                is_reset: false,
                is_after_move,
            })
        };
        (0..parts).map(reader).collect()
    }

    /// Ends only with a failure. The caller may drop the future at any time.
    async fn follow(&mut self) {
        while self.part.failure.is_none() {
            match self.read_page().await {
                Ok(true) => {}
                Ok(false) => tokio::time::sleep(PAUSE).await,
                Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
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
            let may_pass = answer.status >= 500 || answer.status == 429 || (answer.status == 404 && self.is_after_move);
            if !may_pass {
                self.is_reset = page["code"] == "feed-reset";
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
    let version = change["version"].as_u64().unwrap_or(0);
    if change["change"] == "snapshot" {
        part.snapshot.insert(path, version);
    } else {
        part.items.push(Item { path, version, state_version });
    }
}

fn connect(urls: &[String]) -> Result<Vec<Node>, String> {
    Node::connect_all(&Http, urls).map_err(|error| error.to_string())
}

/// The number of shards, if some node shows more than `parts`.
async fn more_parts(nodes: &[Node], parts: usize) -> Option<usize> {
    layouts::shard_counts(nodes).await.pop_last().filter(|shards| *shards > parts)
}

async fn wait_for_more_parts(nodes: &[Node], parts: usize) -> usize {
    loop {
        tokio::time::sleep(PARTS_INTERVAL).await;
        if let Some(more) = more_parts(nodes, parts).await {
            return more;
        }
    }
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
