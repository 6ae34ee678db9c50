//! Writes documents, and queries an index that is declared and dropped meanwhile.
//!
//! Each document but the counter has one writer, so its states are known in their order. A read must show the last state
//! that was acknowledged before it began, or a later one. Lists, queries and backups are all held to this rule.

use super::client::{Client, Outcome, items, text};
use crate::counters;
use futures::future::join_all;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::{collections::BTreeMap, ops::RangeInclusive};
use tokio::time::Instant;

const NOTES: &str = "/v1/documents/notes";
const COUNTER: &str = "/v1/documents/counters/shared";
const INDEX: [&str; 2] = ["group", "rank"];
/// No document has this field. So the ids of the entries sort the index, also if an older release has declared it.
const ID_INDEX: [&str; 1] = ["id"];
/// The size of a large document, in words of 16 bytes.
const LARGE_WORDS: RangeInclusive<u64> = 100..=300;
/// The same in a few worlds. Only these have enough bytes for an index that is built in several steps.
const HUGE_WORDS: RangeInclusive<u64> = 2_000..=4_000;
/// The product adds this many bytes of a shard's documents to an index in one step.
const STEP_BYTES: usize = 256 << 10;
/// The values of the index's first field.
const GROUPS: RangeInclusive<u64> = 0..=2;
const NEW_PAUSE_MS: RangeInclusive<u64> = 50..=1_400;
const HOT_PAUSE_MS: RangeInclusive<u64> = 0..=5_000;
const COUNTER_PAUSE_MS: RangeInclusive<u64> = 0..=16_000;
const QUERY_PAUSE_MS: RangeInclusive<u64> = 1_000..=10_000;

const REFUSED: &str = "documents: a refused write is not repeated";
const UNKNOWN: &str = "documents: a write stays unknown";
const RACE: &str = "documents: a conditional write loses a race";
const BUILT: &str = "documents: an index is built during writes";
const BUILT_IN_STEPS: &str = "documents: an index is built in several steps";
const BATCH: &str = "documents: one request stores several";
const JSON_PATCH: &str = "documents: a JSON Patch appends to an array";
pub const COUNTERS: &[&str] = &[REFUSED, UNKNOWN, RACE, BUILT, BUILT_IN_STEPS, BATCH, JSON_PATCH];

#[derive(Default)]
pub struct Documents {
    /// The states that each document may have had, by id. The first is absence.
    states: Mutex<BTreeMap<String, Vec<State>>>,
    /// The acknowledged values of the counter, each with its time.
    counts: Mutex<BTreeMap<u64, Instant>>,
}

struct State {
    /// `Null` if there is no document.
    document: Value,
    acknowledged: Option<Instant>,
}

impl Documents {
    pub async fn run(&self, client: &Client) {
        let hot = join_all((0..2).map(|rank| self.change(client, rank)));
        tokio::join!(self.create(client), hot, self.count(client), self.index(client));
    }

    /// Checks that all writes are there that were acknowledged before `since`.
    pub async fn check(&self, client: &Client, since: Instant) {
        let list = client.keep(&format!("{NOTES}?limit=100")).await;
        self.compare(client, "the list", &list, since, |_| true);
        let by_id = format!("{NOTES}?order=id&limit=100");
        client.until(&by_id, |found| found != "index-building").await;
        let found = client.keep(&by_id).await;
        self.compare(client, "the index of ids", &found, since, |_| true);
        let is_sorted = items(&found).is_sorted_by_key(|entry| text(&entry["id"]));
        client.expect(is_sorted, || format!("the index of ids is not sorted: {found}"));
        for group in GROUPS {
            client.until(&query(&[group]), |found| found != "index-building").await;
            let found = client.keep(&query(&[group])).await;
            let mut scan: Vec<_> = items(&list).iter().filter(|entry| entry["document"]["group"] == group).collect();
            scan.sort_by_key(|entry| place(entry));
            let counted = client.keep(&format!("{NOTES}?eq.group={group}&count=true")).await;
            client.expect(counted["count"] == scan.len(), || {
                format!("a scan finds {} documents in group {group}, and a count {counted}", scan.len())
            });
            let shown = |entry: &Value| json!([entry["id"], entry["version"]]);
            let (scan, found): (Value, Value) =
                (scan.into_iter().map(shown).collect(), items(&found).iter().map(shown).collect());
            client.expect(found == scan, || format!("a scan finds {scan} in group {group}, and the index {found}"));
        }
        let count = client.keep(COUNTER).await["count"].as_u64().unwrap_or(0);
        let counts = self.counts.lock();
        let least = counts.iter().rfind(|(_, at)| **at < since).map_or(0, |(count, _)| *count);
        let possible = least..=counts.len() as u64;
        client.expect(possible.contains(&count), || format!("LOST: the counter is {count}, not in {possible:?}"));
    }

    pub async fn check_restored(&self, client: &Client, requested: Instant) {
        // The backup may be from a time without the index.
        declare(client, json!([INDEX, ID_INDEX])).await;
        self.check(client, requested).await;
    }

    /// Writes each document once. Some writes get only one attempt, and a refused one must leave nothing.
    ///
    /// A write with an unknown outcome can still be committed after the faults have ended. The final reads expect no
    /// further change, so such writes are repeated when the load stops.
    async fn create(&self, client: &Client) {
        let large = if client.one_in(5) { HUGE_WORDS } else { LARGE_WORDS };
        let mut unknown = Vec::new();
        for number in 0.. {
            if !client.pause(NEW_PAUSE_MS).await {
                break;
            }
            if client.one_in(20) {
                self.create_several(client, number).await;
                continue;
            }
            let words = if client.one_in(10) { client.draw(large.clone()) } else { 1 };
            let words: String = (0..words).map(|_| format!("{:x}", client.draw(0..=u64::MAX))).collect();
            let document = json!({"group": client.draw(GROUPS), "rank": client.draw(0..=50), "text": words});
            let id = format!("n{number}");
            self.begin(&id, &document);
            let request = client.request("PUT", &format!("{NOTES}/{id}"), document).with("if-none-match", "*".into());
            if !client.one_in(4) {
                client.write(request, &[201]).await;
                self.acknowledge(&id);
                continue;
            }
            match client.attempt(&request).await {
                Outcome::Decided(response) => {
                    client.expect(response.status == 201, || format!("{request} gets {response}"));
                    self.acknowledge(&id);
                }
                Outcome::Refused => {
                    counters::count(REFUSED);
                    self.states.lock().remove(&id);
                }
                Outcome::Unknown => {
                    counters::count(UNKNOWN);
                    unknown.push((id, request));
                }
            }
        }
        for (id, request) in unknown {
            client.write(request, &[201]).await;
            self.acknowledge(&id);
        }
    }

    /// A request that fails may have stored some of its documents, so it is repeated until it has stored all.
    async fn create_several(&self, client: &Client, number: u64) {
        let entries = (0..client.draw(2..=5))
            .map(|at| json!({"id": format!("n{number}-{at}"), "document": {"group": client.draw(GROUPS), "rank": at}}));
        let entries: Vec<Value> = entries.collect();
        entries.iter().for_each(|entry| self.begin(text(&entry["id"]), &entry["document"]));
        let response = client.write(client.request("PATCH", NOTES, json!({"documents": entries})), &[200]).await;
        client.expect(response.body["created"] == entries.len(), || format!("new documents get {response}"));
        entries.iter().for_each(|entry| self.acknowledge(text(&entry["id"])));
        counters::count(BATCH);
    }

    /// Changes one document again and again, and predicts each response. Its rank stays, so no query may miss it
    /// between two pages.
    async fn change(&self, client: &Client, rank: u64) {
        // No document has the version 1, so it is stale from the start.
        let (id, mut document, mut versions) = (format!("hot{rank}"), Value::Null, vec![1]);
        let path = format!("{NOTES}/{id}");
        while client.pause(HOT_PAUSE_MS).await {
            let (exists, last) = (!document.is_null(), versions[versions.len() - 1]);
            let (group, value) = (client.draw(GROUPS), client.draw(0..=999_999));
            let (method, body, next, status) = match client.draw(0..=8) {
                0 => {
                    let old = versions[client.draw(0..=versions.len().saturating_sub(2) as u64) as usize];
                    let stale = client.request("PUT", &path, json!("stale")).with("if-match", format!("\"{old}\""));
                    client.write(stale, &[412]).await;
                    continue;
                }
                1 | 2 => {
                    let read = client.get(&path).await;
                    let is_right =
                        if exists { read.body == document && read.version == Some(last) } else { read.status == 404 };
                    client.expect(is_right, || format!("LOST: {id} is {document} at {last}, and a read gets {read}"));
                    continue;
                }
                3 if exists => ("DELETE", Value::Null, Value::Null, 200),
                4 | 5 if exists => {
                    let (field, mut next) = (format!("field{}", value % 4), document.clone());
                    (next["group"], next[&field]) = (group.into(), value.into());
                    ("PATCH", json!({"group": group, field: value}), next, 200)
                }
                // A repetition that took effect would append a second element.
                6 if exists => {
                    counters::count(JSON_PATCH);
                    let mut next = document.clone();
                    next["log"] = [items(&document["log"]), &[json!(value)]].concat().into();
                    ("PATCH", json!([{"op": "add", "path": "/log/-", "value": value}]), next, 200)
                }
                _ => {
                    let next = json!({"group": group, "rank": rank, "value": value, "log": []});
                    ("PUT", next.clone(), next, if exists { 200 } else { 201 })
                }
            };
            let mut request = client.request(method, &path, body);
            if exists && client.one_in(2) {
                request = request.with("if-match", format!("\"{last}\""));
            }
            self.begin(&id, &next);
            let response = client.write(request, &[status]).await;
            self.acknowledge(&id);
            if !next.is_null() {
                // A new document takes its version from the clock, which can be behind while no majority of clocks agrees.
                let is_new = response.version.is_some_and(|now| now > last || !exists && !versions.contains(&now));
                let is_right = response.body == next && is_new;
                client.expect(is_right, || format!("{id} must be {next} after version {last}, and is {response}"));
                versions.extend(response.version);
            }
            document = next;
        }
    }

    /// Two writers read the counter, and add 1 on the condition of its version. Each value must be written once.
    async fn count(&self, client: &Client) {
        let add = || async {
            let read = client.get(COUNTER).await;
            let count = read.body["count"].as_u64().unwrap_or(0) + 1;
            let request = client.request("PUT", COUNTER, json!({"count": count}));
            let request = match read.version {
                Some(version) => request.with("if-match", format!("\"{version}\"")),
                None => request.with("if-none-match", "*".into()),
            };
            if client.write(request, &[200, 201, 412]).await.status == 412 {
                return counters::count(RACE);
            }
            let is_new = self.counts.lock().insert(count, Instant::now()).is_none();
            client.expect(is_new, || format!("LOST: two conditional writes have set the counter to {count}"));
        };
        while client.pause(COUNTER_PAUSE_MS).await {
            tokio::join!(add(), add());
        }
    }

    /// Declares the index, queries it for a while, and drops it. It is declared at the end.
    async fn index(&self, client: &Client) {
        loop {
            let is_writing = client.pause(QUERY_PAUSE_MS).await;
            if self.acknowledged_bytes() > STEP_BYTES * usize::from(client.world.settings.config.cluster.shards) {
                counters::count(BUILT_IN_STEPS);
            }
            // A build takes milliseconds, so only a query that races with the declaration can meet it.
            let race = async {
                for _ in 0..8 {
                    if !client.pause(1..=2).await || self.query(client).await {
                        break;
                    }
                }
            };
            tokio::join!(declare(client, json!([INDEX, ID_INDEX])), race);
            if is_writing {
                counters::count(BUILT);
            }
            for _ in 0..client.draw(1..=8) {
                client.expect(self.query(client).await, || "LOST: a declared index is missing".to_owned());
                if !client.pause(QUERY_PAUSE_MS).await {
                    return;
                }
            }
            declare(client, json!([])).await;
        }
    }

    /// Checks a query while the writes go on. Returns `false` if the index is not declared.
    async fn query(&self, client: &Client) -> bool {
        let groups: Vec<u64> = (0..client.draw(1..=2)).map(|_| client.draw(GROUPS)).collect();
        let (matches, since) =
            (|document: &Value| groups.iter().any(|group| document["group"] == *group), Instant::now());
        let found = client.read(&query(&groups)).await;
        match text(&found) {
            "no-index" => return false,
            "index-building" => {}
            _ => self.compare(client, "a query", &found, since, matches),
        }
        client.expect(items(&found).is_sorted_by_key(place), || format!("a query is not sorted: {found}"));
        true
    }

    /// Notes a state before its write is sent.
    fn begin(&self, id: &str, document: &Value) {
        let absent = || vec![State { document: Value::Null, acknowledged: None }];
        let state = State { document: document.clone(), acknowledged: None };
        self.states.lock().entry(id.to_owned()).or_insert_with(absent).push(state);
    }

    fn acknowledge(&self, id: &str) {
        if let Some(state) = self.states.lock().get_mut(id).and_then(|states| states.last_mut()) {
            state.acknowledged = Some(Instant::now());
        }
    }

    fn acknowledged_bytes(&self) -> usize {
        let states = self.states.lock();
        let acknowledged = states.values().flatten().filter(|state| state.acknowledged.is_some());
        acknowledged.map(|state| text(&state.document["text"]).len()).sum()
    }

    /// Compares the result of a read that began at `since` with the states of the documents that match it.
    fn compare(&self, client: &Client, read: &str, found: &Value, since: Instant, matches: impl Fn(&Value) -> bool) {
        let mut shown: BTreeMap<_, _> =
            items(found).iter().map(|entry| (text(&entry["id"]), &entry["document"])).collect();
        let is_list = found.is_array() && shown.len() == items(found).len();
        client.expect(is_list, || format!("{read} is no list of different documents: {found}"));
        for (id, states) in &*self.states.lock() {
            let first = states.iter().rposition(|state| state.acknowledged.is_some_and(|at| at < since)).unwrap_or(0);
            let (shown, known) = (shown.remove(id.as_str()), &states[first].document);
            let fits = |State { document, .. }: &State| shown == Some(document).filter(|d| !d.is_null() && matches(d));
            client.expect(states[first..].iter().any(fits), || {
                format!("LOST: {read} has {} for {id}, which was acknowledged as {known}", json!(shown))
            });
        }
        client.expect(shown.is_empty(), || format!("{read} has refused or unsent documents: {:?}", shown.keys()));
    }
}

async fn declare(client: &Client, indexes: Value) {
    client.write(client.request("PUT", "/v1/collections/notes", json!({"indexes": indexes})), &[200]).await;
}

fn query(groups: &[u64]) -> String {
    match groups {
        [group] => format!("{NOTES}?eq.group={group}&order=rank&limit=40"),
        several => format!("{NOTES}?in.group={}&order=rank&limit=40", json!(several)),
    }
}

/// The position of a list's entry in the result of a query.
fn place(entry: &Value) -> (Option<u64>, &str) {
    (entry["document"]["rank"].as_u64(), text(&entry["id"]))
}
