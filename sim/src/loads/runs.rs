//! Runs workflows and actors, with workers that speak the protocol of docs/reference/runs.md. Some are late, and some
//! vanish.
//!
//! A workflow emits and records random values in steps, answers a question, sends a message to an actor, and takes a held
//! signal. A recorded entry never changes, each signal is taken once, and the output ends with the recorded values. An
//! actor's state lists its messages, which take effect once and in order.

use super::client::{Client, items, text};
use crate::counters;
use futures::future::join_all;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};
use tokio::time::{Instant, sleep};

const WORKFLOW: &str = "fulfil";
const ACTOR: &str = "diary";
/// The keys of the actors. The first one also gets the messages of the workflows.
const ACTORS: [&str; 2] = ["a", "b"];
/// The names of the waits for a signal. Each signal has the name of its wait as data. The first is a question.
const WAITS: [&str; 2] = ["first", "second"];
const START_PAUSE_MS: RangeInclusive<u64> = 0..=16_000;
const SIGNAL_PAUSE_MS: RangeInclusive<u64> = 0..=5_000;
const CALL_PAUSE_MS: RangeInclusive<u64> = 0..=16_000;
const POLL_PAUSE: Duration = Duration::from_secs(2);
const LEASE: &str = "4s";
/// The time that a slow worker takes. It is around the end of its lease.
const SLOW_MS: RangeInclusive<u64> = 3_500..=6_000;

const EXPIRED: &str = "runs: a run returns after its lease has expired";
const LEASE_LOST: &str = "runs: a commit comes after its lease";
const EARLY_SIGNAL: &str = "runs: a signal comes before its wait";
const LONG_TURN: &str = "runs: a turn takes several messages";
pub const COUNTERS: &[&str] = &[EXPIRED, LEASE_LOST, EARLY_SIGNAL, LONG_TURN];

/// Each record has the time at which it was first acknowledged or seen.
#[derive(Default)]
pub struct Runs {
    /// By key.
    workflows: Mutex<BTreeMap<String, Instant>>,
    /// The values of journal entries, by workflow and name.
    entries: Mutex<BTreeMap<(String, String), (Instant, Value)>>,
    /// The arguments of messages, by actor and number.
    messages: Mutex<BTreeMap<(String, u64), (Instant, Value)>>,
}

/// A run that a worker has leased.
struct Lease<'a> {
    client: &'a Client,
    run: &'a Value,
    commits: u64,
    seen: Value,
}

impl Runs {
    pub async fn run(&self, client: &Client) {
        let clients = async {
            tokio::join!(self.start_workflows(client), join_all(ACTORS.map(|key| self.call(client, key))));
            self.wait_until_idle(client).await;
        };
        let workers = join_all([WORKFLOW, WORKFLOW, ACTOR, ACTOR].map(|kind| self.work(client, kind)));
        tokio::select! {
            biased;
            () = clients => {}
            _ = workers => {}
        }
    }

    pub async fn check(&self, client: &Client) {
        let (now, keys) = (Instant::now(), self.workflows.lock().keys().cloned().collect::<Vec<_>>());
        for key in &keys {
            let (workflow, journal) = (client.keep(&workflow(key)).await, client.keep(&journal(key)).await);
            self.compare_journal(client, key, &journal, now);
            let has_ended = workflow["status"] == "succeeded" && workflow["result"] == result(&journal);
            client.expect(has_ended && workflow["unread_signals"] == 0, || {
                format!("LOST: {key} must end with {}, and is {workflow}", result(&journal))
            });
            compare_output(client, key, &journal).await;
            let reply = client.keep(&format!("{}/replies/1", self::workflow(key))).await;
            client.expect(reply["result"] == **key, || format!("LOST: the reply of {key} is {reply}"));
        }
        for key in ACTORS {
            let state = client.keep(&actor(key)).await.get("state").cloned().unwrap_or_default();
            self.compare_state(client, key, &state, 0, now);
            // The calls have numbers as arguments, and the workflows their keys.
            let mut senders: Vec<_> = items(&state).iter().filter_map(Value::as_str).collect();
            senders.sort_unstable();
            let expected = if key == ACTORS[0] { &keys[..] } else { &[] };
            client.expect(senders == expected, || format!("{key} has messages of {senders:?}, not of {expected:?}"));
            let calls: Vec<_> = items(&state).iter().filter_map(Value::as_u64).collect();
            client.expect(calls.iter().zip(0..).all(|(call, at)| *call == at), || format!("{key} has taken {calls:?}"));
        }
    }

    pub async fn check_restored(&self, client: &Client, requested: Instant) {
        let workflows = self.workflows.lock().clone();
        for (key, _) in workflows.iter().filter(|(_, at)| **at < requested) {
            self.compare_journal(client, key, &client.read(&journal(key)).await, requested);
        }
        for key in ACTORS {
            let actor = client.read(&actor(key)).await;
            self.compare_state(client, key, &actor["state"], actor["waiting"].as_u64().unwrap_or(0), requested);
        }
    }

    async fn start_workflows(&self, client: &Client) {
        while client.pause(START_PAUSE_MS).await {
            let key = format!("w{}", self.workflows.lock().len());
            client.write(client.request("PUT", &workflow(&key), json!({"input": key})), &[201]).await;
            self.workflows.lock().insert(key.clone(), Instant::now());
            client.pause(SIGNAL_PAUSE_MS).await;
            let path = format!("{}/calls/go", workflow(&key));
            client.write(client.request("POST", &path, WAITS[0].into()), &[202]).await;
            client.pause(SIGNAL_PAUSE_MS).await;
            let held = json!({"input": key, "signal": {"name": "go", "data": WAITS[1]}, "reuse": true});
            client.write(client.request("PUT", &workflow(&key), held), &[200]).await;
        }
    }

    async fn call(&self, client: &Client, key: &str) {
        let mut count = 0;
        while client.pause(CALL_PAUSE_MS).await {
            let request = client.request("POST", &format!("{}/calls/add", actor(key)), json!({"args": [count]}));
            let number = client.write(request, &[202]).await.body["message"].as_u64().unwrap_or(0);
            record(client, &self.messages, (key.to_owned(), number), &count.into());
            count += 1;
        }
    }

    /// Waits until all workflows have ended, and the actors have taken their messages.
    async fn wait_until_idle(&self, client: &Client) {
        let keys: Vec<_> = self.workflows.lock().keys().cloned().collect();
        for key in &keys {
            wait_for(client, &workflow(key), |workflow| workflow["status"] == "succeeded").await;
        }
        let senders = |actor: &Value| items(&actor["state"]).iter().filter(|message| message.is_string()).count();
        for (key, sent) in ACTORS.into_iter().zip([keys.len(), 0]) {
            wait_for(client, &actor(key), |actor| actor["waiting"] == 0 && senders(actor) >= sent).await;
        }
    }

    async fn work(&self, client: &Client, kind: &str) {
        loop {
            let (asked, body) = (Instant::now(), json!({"kind": kind, "wait": "20s", "lease": LEASE}));
            let response = client.send(&client.request("POST", "/v1/runs/lease", body)).await;
            client.expect(response.status == 200, || format!("a lease request gets {response}"));
            for run in items(&response.body["runs"]) {
                if run["attempt"] != 1 {
                    counters::count(EXPIRED);
                }
                let key = text(&run["id"]).rsplit(':').next().unwrap_or_default();
                let lease = Lease { client, run, commits: 0, seen: run["seen"].clone() };
                match kind {
                    WORKFLOW => self.replay(lease, key, asked).await,
                    _ => self.take_turn(lease, key, asked).await,
                };
            }
        }
    }

    /// Continues a workflow until it waits or ends. Returns `None` if the worker has lost the run.
    async fn replay(&self, mut lease: Lease<'_>, key: &str, asked: Instant) -> Option<()> {
        let (client, journal) = (lease.client, &lease.run["journal"]);
        self.compare_journal(client, key, journal, asked);
        let step = |name| json!({"op": "step", "name": name, "value": client.draw(0..=999_999)});
        let wait = |name| json!({"op": "wait", "name": name, "any": [{"signal": "go"}]});
        let to = json!({"actor": {"kind": ACTOR, "key": ACTORS[0]}, "method": "add", "args": [key]});
        let send = json!({"op": "send", "name": "tell", "to": to});
        let nap = json!({"op": "wait", "name": "nap", "any": [{"after": "1s"}]});
        let reply = json!({"op": "reply", "name": "reply", "question": 1, "value": key});
        for op in [step("before"), wait(WAITS[0]), reply, send, nap, step("between"), wait(WAITS[1])] {
            if let Some(entry) = items(journal).iter().find(|entry| entry["name"] == op["name"]) {
                client.expect(entry["status"] == "done", || format!("{key} is woken without a reason: {entry}"));
            } else if op["op"] == "wait" {
                let answer = lease.commit(json!([op]), "park".into()).await?;
                if answer["status"] != "waiting" && op["name"] != "nap" {
                    counters::count(EARLY_SIGNAL);
                }
                return Some(());
            } else {
                if op["op"] == "step" {
                    let emit = json!({"op": "emit", "name": op["name"], "values": [op["value"]]});
                    lease.commit(json!([emit]), "continue".into()).await?;
                }
                lease.commit(json!([op]), "continue".into()).await?;
                record(client, &self.entries, (key.to_owned(), text(&op["name"]).to_owned()), &op["value"]);
            }
        }
        lease.commit(json!([]), json!({"succeed": result(journal)})).await.map(drop)
    }

    /// Appends an actor's messages to its state. Returns `None` if the worker has lost the run.
    async fn take_turn(&self, mut lease: Lease<'_>, key: &str, asked: Instant) -> Option<()> {
        let (client, run) = (lease.client, lease.run);
        // The lease may have only the first of the waiting messages.
        self.compare_state(client, key, &run["state"], u64::MAX, asked);
        let mut state = items(&run["state"]).to_vec();
        for message in items(&run["messages"]) {
            state.push(message["args"][0].clone());
            client.expect(message["number"] == state.len(), || format!("a message is not the next one: {run}"));
            record(client, &self.messages, (key.to_owned(), state.len() as u64), &message["args"][0]);
        }
        if items(&run["messages"]).len() > 1 {
            counters::count(LONG_TURN);
        }
        let turn = json!({"op": "turn", "through": state.len(), "state": state});
        lease.commit(json!([turn]), "park".into()).await.map(drop)
    }

    /// The journal must have each entry that was recorded before `since`, and no value may differ from its record.
    fn compare_journal(&self, client: &Client, key: &str, journal: &Value, since: Instant) {
        client.expect(journal.is_array(), || format!("LOST: the journal of {key} is {journal}"));
        let done: Vec<_> = items(journal).iter().filter(|entry| entry["status"] == "done").collect();
        for entry in &done {
            let (name, value) = (text(&entry["name"]), &entry["value"]);
            let data = value.get("data").unwrap_or(value);
            client.expect(!WAITS.contains(&name) || data == name, || format!("{key} took another signal: {entry}"));
            record(client, &self.entries, (key.to_owned(), name.to_owned()), value);
        }
        for ((_, name), _) in self.entries.lock().iter().filter(|((of, _), (at, _))| of == key && *at < since) {
            let is_there = done.iter().any(|entry| entry["name"] == *name);
            client.expect(is_there, || format!("LOST: the journal of {key} lacks {name}: {journal}"));
        }
    }

    /// Each message from before `since` must be in the state at its number, or among the waiting ones.
    fn compare_state(&self, client: &Client, key: &str, state: &Value, waiting: u64, since: Instant) {
        for ((_, number), (at, argument)) in self.messages.lock().iter().filter(|((of, _), _)| of == key) {
            let is_right = match state.get(number.saturating_sub(1) as usize) {
                Some(taken) => taken == argument,
                None => *at >= since || *number <= waiting.saturating_add(items(state).len() as u64),
            };
            client.expect(is_right, || format!("LOST: message {number} of {key} was {argument}, not as in {state}"));
        }
    }
}

impl Lease<'_> {
    /// Returns the answer, or `None` if the worker vanishes or has lost its lease. An earlier attempt of the commit may
    /// have taken effect even then.
    async fn commit(&mut self, ops: Value, then: Value) -> Option<Value> {
        let Self { client, run, .. } = *self;
        match client.draw(0..=29) {
            0 if !client.is_stopped() => return None,
            1 => _ = client.pause(SLOW_MS).await,
            _ => {}
        }
        self.commits += 1;
        let commit = json!({
            "id": run["id"], "lease_token": run["lease_token"], "number": self.commits, "seen": self.seen,
            "ops": ops, "then": then,
        });
        loop {
            let request = client.request("POST", "/v1/runs/commit", json!({"commits": [commit]})).without_key();
            let answer = client.write(request, &[200]).await.body["results"][0].take();
            match text(&answer["code"]) {
                "" => {
                    self.seen = answer["seen"].clone();
                    return Some(answer);
                }
                "lease-lost" => {
                    counters::count(LEASE_LOST);
                    return None;
                }
                "no-quorum" | "outcome-unknown" | "held" | "overloaded" | "shutting-down" => sleep(POLL_PAUSE).await,
                _ => return client.expect(false, || format!("{commit} gets {answer}")).then_some(answer),
            }
        }
    }
}

/// A reader that drops a step's values at each `retry` must be left with the values that the steps have recorded.
async fn compare_output(client: &Client, key: &str, journal: &Value) {
    let (path, mut query, mut kept) = (format!("{}/output", workflow(key)), String::new(), Vec::<Value>::new());
    loop {
        let page = client.get(&format!("{path}{query}")).await.body;
        for item in items(&page["data"]) {
            match text(&item["type"]) {
                "retry" => kept.retain(|earlier| earlier["step"] != item["step"]),
                "output" => kept.push(item.clone()),
                _ => {}
            }
        }
        if page["has_more"] != true {
            break;
        }
        query = format!("?starting_after={}", text(&page["cursor"]));
    }
    let steps = items(journal).iter().filter(|entry| entry["type"] == "step");
    let is_same = kept.iter().map(|item| &item["value"]).eq(steps.map(|entry| &entry["value"]));
    client.expect(is_same, || format!("LOST: the output of {key} is {kept:?}, and its journal {journal}"));
}

/// Notes a value, or compares it with the one that was noted before.
fn record<K: Ord + std::fmt::Debug + Clone>(
    client: &Client,
    records: &Mutex<BTreeMap<K, (Instant, Value)>>,
    key: K,
    value: &Value,
) {
    let mut records = records.lock();
    let (_, first) = records.entry(key.clone()).or_insert_with(|| (Instant::now(), value.clone()));
    client.expect(first == value, || format!("LOST: {key:?} was {first}, and is {value}"));
}

/// Waits until a run is as wanted, or absent. Long faults can block a run, so it is resumed.
async fn wait_for(client: &Client, path: &str, is_wanted: impl Fn(&Value) -> bool) {
    let is_over = |run: &Value| run == "not-found" || is_wanted(run);
    while !is_over(&client.until(path, |run| is_over(run) || run["status"] == "blocked").await) {
        client.write(client.request("POST", &format!("{path}/resume"), Value::Null), &[200]).await;
    }
}

/// The result of a workflow lists the values in its journal.
fn result(journal: &Value) -> Value {
    items(journal).iter().map(|entry| entry["value"].clone()).collect()
}

fn workflow(key: &str) -> String {
    format!("/v1/workflows/{WORKFLOW}/{key}")
}

fn journal(key: &str) -> String {
    format!("{}/journal", workflow(key))
}

fn actor(key: &str) -> String {
    format!("/v1/actors/{ACTOR}/{key}")
}
