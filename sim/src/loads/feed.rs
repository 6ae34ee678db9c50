//! Follows the feed of documents and runs through the faults, at a random node for each page.
//!
//! There are two consumers. One begins at the oldest change, and must get every acknowledged write, in order and once.
//! The other begins with a snapshot at a random time. Both must end with an exact copy, also across a resharding.

use super::client::{Client, Written, difference, items, text};
use crate::{counters, world::until};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    time::Duration,
};

/// The pause at the end of a part. It leaves unread changes for each failover.
const PAUSE_MS: RangeInclusive<u64> = 0..=8_000;
const SNAPSHOT_AFTER_MS: RangeInclusive<u64> = 5_000..=110_000;
const LIMIT: RangeInclusive<u64> = 3..=60;

const SNAPSHOT: &str = "feed: a snapshot continues on another page";
const ERASED: &str = "feed: a consumer gets a deletion";
const MOVED: &str = "feed: a consumer goes on after a move";
pub const COUNTERS: &[&str] = &[SNAPSHOT, ERASED, MOVED];

#[derive(Default)]
pub struct Feed {
    /// The consumers after they have stopped.
    consumers: Mutex<Vec<Consumer>>,
}

#[derive(Default, Clone)]
struct Consumer {
    start: &'static str,
    /// By part.
    cursors: BTreeMap<u64, String>,
    /// The [`identity`] of each change.
    changes: Vec<Value>,
    /// The last version of each entity, and that of its state.
    versions: BTreeMap<String, (u64, u64)>,
    /// The states by id.
    copy: BTreeMap<String, Value>,
}

pub async fn turn_on(client: &Client) {
    let request = client.request("PUT", "/admin/v1/feed", json!({"types": ["document", "run"]}));
    client.write(request.without_key(), &[200]).await;
}

impl Feed {
    pub async fn run(&self, client: &Client) {
        let follow = |start| async move {
            if start == "snapshot" {
                client.pause(SNAPSHOT_AFTER_MS).await;
            }
            let mut consumer = Consumer::begin(client, start).await;
            while client.pause(PAUSE_MS).await {
                consumer.catch_up(client).await;
            }
            self.consumers.lock().push(consumer);
        };
        tokio::join!(follow("oldest"), follow("snapshot"));
    }

    /// Call it when nothing is written any more.
    pub async fn check(&self, client: &Client, written: &[Written]) {
        let consumers = self.consumers.lock().clone();
        let mut present = Consumer::begin(client, "snapshot").await;
        present.catch_up(client).await;
        if let Some(index) = &client.world.index {
            let missing =
                || present.versions.iter().find(|(id, (_, version))| *version > 0 && !index.has(id, *version));
            let is_whole = until(Duration::from_secs(60), || missing().is_none()).await;
            client.expect(is_whole, || format!("the consumer in Rust misses {:?}", missing()));
        }
        for mut consumer in consumers {
            consumer.catch_up(client).await;
            let copies = [&consumer.copy, &present.copy].map(|copy| copy.iter().map(|pair| json!(pair)).collect());
            client.expect(copies[0] == copies[1], || {
                format!("a copy from `{}` differs: {}", consumer.start, difference(&copies[0], &copies[1]))
            });
            if consumer.start == "oldest" {
                expect_writes(client, written, &consumer.changes);
                expect_same_again(client, consumer.changes).await;
            }
        }
    }

    /// A restored cluster has none of the old changes, so it must refuse the old cursors.
    pub async fn check_restored(&self, client: &Client) {
        let consumers = self.consumers.lock().clone();
        for (part, cursor) in consumers.into_iter().flat_map(|consumer| consumer.cursors) {
            let response = client.get(&format!("/v1/feed/{part}?cursor={cursor}")).await;
            let is_refused = response.body["code"] == "feed-reset" && response.body["successors"].is_null();
            client.expect(is_refused, || format!("an old cursor gets {response}"));
        }
    }
}

impl Consumer {
    /// Reads the first page of each part. It starts over if parts were added meanwhile.
    async fn begin(client: &Client, start: &'static str) -> Self {
        loop {
            let parts = count_parts(client).await;
            let cursors = (0..parts).map(|part| (part, start.to_owned())).collect();
            let mut consumer = Self { start, cursors, ..Self::default() };
            for part in 0..parts {
                consumer.read_page(client, part).await;
            }
            if count_parts(client).await == parts {
                return consumer;
            }
        }
    }

    /// Reads to the end of each part, also of those that it learns of on the way.
    async fn catch_up(&mut self, client: &Client) {
        let mut next = 0;
        while let Some(part) = self.cursors.keys().copied().find(|part| *part >= next) {
            while self.read_page(client, part).await {}
            next = part + 1;
        }
    }

    /// Returns `true` if the part has more.
    async fn read_page(&mut self, client: &Client, part: u64) -> bool {
        let cursor = &self.cursors[&part];
        let limit = client.draw(LIMIT);
        let page = client.get(&format!("/v1/feed/{part}?cursor={cursor}&limit={limit}&include=state")).await;
        if let Some(successors) = page.body["successors"].as_array() {
            counters::count(MOVED);
            for next in successors {
                let part = next["part"].as_u64().expect("a part is a number");
                self.cursors.insert(part, text(&next["cursor"]).to_owned());
            }
            return true;
        }
        if !client.expect(page.status == 200, || format!("part {part} answers {page} to the cursor {cursor}")) {
            return false;
        }
        items(&page.body["data"]).iter().for_each(|change| self.apply(client, change));
        self.cursors.insert(part, text(&page.body["cursor"]).to_owned());
        if page.body["in_snapshot"] == true {
            counters::count(SNAPSHOT);
        }
        page.body["has_more"] == true
    }

    fn apply(&mut self, client: &Client, change: &Value) {
        let (id, kind) = (text(&change["id"]), text(&change["change"]));
        let (version, state_version) = (change["version"].as_u64().unwrap_or(0), change["state_version"].as_u64());
        let (last, last_state) = self.versions.get(id).copied().unwrap_or_default();
        // A deletion adds no event, so it keeps the version.
        let is_next = version > last || kind == "erased" && version == last;
        let is_recent = state_version.is_none_or(|state| state >= version.max(last_state));
        client.expect(is_next && is_recent, || format!("after version {last} with state {last_state} comes {change}"));
        // The first changes after a snapshot may be in its states already.
        let version = if kind == "snapshot" { 0 } else { version };
        self.versions.insert(id.to_owned(), (version, state_version.unwrap_or(last_state)));
        if kind == "erased" {
            counters::count(ERASED);
        }
        match kind == "erased" || state_version.is_none() {
            true => self.copy.remove(id),
            false => self.copy.insert(id.to_owned(), json!([state_version, change["state"]])),
        };
        self.changes.push(identity(change));
    }
}

pub fn parts(client: &Client) -> std::ops::Range<u16> {
    0..client.world.shards()
}

async fn count_parts(client: &Client) -> u64 {
    items(&client.get("/v1/feed").await.body["parts"]).len() as u64
}

/// A new reader of all parts must get the same changes of each entity, in the same order.
async fn expect_same_again(client: &Client, first: Vec<Value>) {
    let mut again = Vec::new();
    for part in parts(client) {
        again.extend(items(&client.keep(&format!("/v1/feed/{part}?limit=1000")).await).iter().map(identity));
    }
    let [first, again] = [first, again].map(|mut changes| {
        changes.sort_by(|one, other| text(&one[0]).cmp(text(&other[0])));
        json!(changes)
    });
    client.expect(first == again, || format!("the feed has changed: {}", difference(&first, &again)));
}

/// Each acknowledged version of a document or a workflow must be among the changes, and each deletion.
fn expect_writes(client: &Client, written: &[Written], changes: &[Value]) {
    let versions: BTreeSet<_> = changes.iter().map(|change| (text(&change[0]), change[1].as_u64())).collect();
    let mut deleted: Vec<_> = changes.iter().filter(|change| change[2] == "erased").map(|change| &change[0]).collect();
    for Written { method, path, version } in written {
        let id = match path.split('/').collect::<Vec<_>>()[2..] {
            ["documents", collection, id] => format!("{collection}:{id}"),
            ["workflows", kind, key] => format!("w:{kind}:{key}"),
            _ => continue,
        };
        let is_there = match *method {
            "DELETE" => deleted.iter().position(|deleted| **deleted == id).map(|at| deleted.remove(at)).is_some(),
            _ => versions.contains(&(id.as_str(), *version)),
        };
        client.expect(is_there, || format!("LOST: no change is there for {method} {path} at version {version:?}"));
    }
}

/// The members of a change that are the same whenever it is read.
fn identity(change: &Value) -> Value {
    json!([change["id"], change["version"], change["change"]])
}
