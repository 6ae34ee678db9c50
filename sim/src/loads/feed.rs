//! Follows the feed of documents and runs through the faults, at a random node for each page.
//!
//! Each part has two consumers. One begins at the oldest change, and must get every acknowledged write, in order and
//! once. The other begins with a snapshot at a random time. Both must end with an exact copy. After a move to more
//! shards, both must be told to start over.

use super::client::{Client, Written, difference, items, text};
use crate::counters;
use futures::future::join_all;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::sync::atomic::Ordering::Relaxed;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

/// The pause at the end of a part. It leaves unread changes for each failover.
const PAUSE_MS: RangeInclusive<u64> = 0..=8_000;
const SNAPSHOT_AFTER_MS: RangeInclusive<u64> = 5_000..=110_000;
const LIMIT: RangeInclusive<u64> = 3..=60;

const SNAPSHOT: &str = "feed: a snapshot continues on another page";
const ERASED: &str = "feed: a consumer gets a deletion";
const RESET: &str = "feed: a consumer starts over after a move";
pub const COUNTERS: &[&str] = &[SNAPSHOT, ERASED, RESET];

#[derive(Default)]
pub struct Feed {
    /// The consumers after they have stopped.
    consumers: Mutex<Vec<Consumer>>,
}

#[derive(Default, Clone)]
struct Consumer {
    part: u16,
    start: &'static str,
    cursor: String,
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
        let follow = |part, start| async move {
            let mut consumer = Consumer::new(part, start);
            if start == "snapshot" {
                client.pause(SNAPSHOT_AFTER_MS).await;
            }
            consumer.catch_up(client).await;
            while client.pause(PAUSE_MS).await {
                consumer.catch_up(client).await;
            }
            self.consumers.lock().push(consumer);
        };
        join_all(parts(client).flat_map(|part| [follow(part, "oldest"), follow(part, "snapshot")])).await;
    }

    /// Call it when nothing is written any more.
    pub async fn check(&self, client: &Client, written: &[Written]) {
        let (consumers, mut changes, mut whole_parts) = (self.consumers.lock().clone(), Vec::new(), 0);
        for part in parts(client) {
            let mut present = Consumer::new(part, "snapshot");
            present.catch_up(client).await;
            for mut consumer in consumers.iter().filter(|consumer| consumer.part == part).cloned() {
                consumer.catch_up(client).await;
                let copies = [&consumer.copy, &present.copy].map(|copy| copy.iter().map(|pair| json!(pair)).collect());
                client.expect(copies[0] == copies[1], || {
                    format!("a copy from `{}` differs: {}", consumer.start, difference(&copies[0], &copies[1]))
                });
                if consumer.start == "oldest" {
                    let again = client.keep(&format!("/v1/feed/{part}?limit=1000")).await;
                    let (first, again) = (json!(consumer.changes), items(&again).iter().map(identity).collect());
                    client
                        .expect(first == again, || format!("part {part} has changed: {}", difference(&first, &again)));
                    changes.append(&mut consumer.changes);
                    whole_parts += 1;
                }
            }
        }
        if whole_parts == parts(client).len() {
            expect_writes(client, written, &changes);
        }
    }

    /// A restored cluster has none of the old changes, so it must refuse the old cursors.
    pub async fn check_restored(&self, client: &Client) {
        let consumers = self.consumers.lock().clone();
        for Consumer { part, cursor, .. } in consumers {
            let response = client.get(&format!("/v1/feed/{part}?cursor={cursor}")).await;
            client.expect(response.body["code"] == "feed-reset", || format!("an old cursor gets {response}"));
        }
    }
}

impl Consumer {
    fn new(part: u16, start: &'static str) -> Self {
        Self { part, start, cursor: start.to_owned(), ..Self::default() }
    }

    /// Reads to the end of the part.
    async fn catch_up(&mut self, client: &Client) {
        loop {
            let (part, cursor, limit) = (self.part, &self.cursor, client.draw(LIMIT));
            let page = client.get(&format!("/v1/feed/{part}?cursor={cursor}&limit={limit}&include=state")).await;
            // The oldest change of a new shard is not the first one.
            if (page.body["code"] == "feed-reset" || cursor == "oldest") && client.world.may_have_grown.load(Relaxed) {
                counters::count(RESET);
                *self = Self::new(part, "snapshot");
                continue;
            }
            if !client.expect(page.status == 200, || format!("part {part} answers {page} to the cursor {cursor}")) {
                return;
            }
            items(&page.body["data"]).iter().for_each(|change| self.apply(client, change));
            self.cursor = text(&page.body["cursor"]).to_owned();
            if page.body["has_more"] != true {
                return;
            }
            if page.body["in_snapshot"] == true {
                counters::count(SNAPSHOT);
            }
        }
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
