//! The client of one load. It sends each attempt to a random member, and reports the load's violations.

use crate::{counters, transport, violation, world::World};
use axum::{body::Body, http};
use parking_lot::Mutex;
use quorate_chaos::load::transport::Error;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::Value;
use std::{collections::BTreeMap, fmt, ops::RangeInclusive, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// It is longer than a long poll and the node's own timeouts.
const TIMEOUT: Duration = Duration::from_secs(40);
/// Some attempts are given up this early, so that their repetition meets them in the cluster.
const SHORT_TIMEOUT: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MS: RangeInclusive<u64> = 50..=1_500;
const POLL_PAUSE: Duration = Duration::from_secs(2);
/// Maximum number of reported violations. One loss causes many, and they would hide those of other checks.
const VIOLATIONS_MAX: usize = 3;
/// Maximum length of a response in the trace, and of a violation, in characters.
const TRACED_MAX: usize = 300;
const REPORTED_MAX: usize = 1_000;

const REPLAYED: &str = "client gets a replay after an unknown outcome";
const REPEATED: &str = "client repeats an acknowledged write";
pub const COUNTERS: &[&str] = &[REPLAYED, REPEATED];

pub struct Client {
    pub world: Arc<World>,
    name: String,
    stop: CancellationToken,
    random: Mutex<StdRng>,
    notes: Mutex<Notes>,
}

#[derive(Default)]
struct Notes {
    violations: usize,
    last_response: String,
    written: Vec<Written>,
    /// The results of [`Client::keep`], by path.
    kept: BTreeMap<String, Value>,
}

#[derive(Clone)]
pub struct Request {
    method: &'static str,
    path: String,
    /// `Null` if there is none.
    body: Value,
    headers: Vec<(&'static str, String)>,
    /// `None` stands for a random member.
    machine: Option<usize>,
}

pub struct Response {
    pub status: u16,
    /// The `ETag`.
    pub version: Option<u64>,
    pub body: Value,
    pub is_replay: bool,
}

/// The outcome of one attempt.
pub enum Outcome {
    Decided(Response),
    /// It has no effect.
    Refused,
    /// It may have had an effect, or may have one later.
    Unknown,
}

/// An acknowledged write.
#[derive(Clone)]
pub struct Written {
    pub method: &'static str,
    pub path: String,
    pub version: Option<u64>,
}

impl Client {
    /// `name` begins each violation.
    pub fn new(world: &Arc<World>, name: String, seed: u64, stop: CancellationToken) -> Self {
        let random = Mutex::new(StdRng::seed_from_u64(seed));
        Self { world: world.clone(), name, stop, random, notes: Mutex::default() }
    }

    pub fn of_restored(&self, world: &Arc<World>) -> Self {
        Self::new(world, format!("RESTORED: {}", self.name), self.draw(0..=u64::MAX), self.stop.clone())
    }

    pub fn draw(&self, range: RangeInclusive<u64>) -> u64 {
        self.random.lock().random_range(range)
    }

    pub fn one_in(&self, count: u64) -> bool {
        self.draw(1..=count) == 1
    }

    pub fn is_stopped(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// Returns `false`, at once, when the load is stopped.
    pub async fn pause(&self, range_ms: RangeInclusive<u64>) -> bool {
        self.stop.run_until_cancelled(sleep(Duration::from_millis(self.draw(range_ms)))).await.is_some()
    }

    /// Reports a violation unless `holds` is true. Returns `holds`.
    pub fn expect(&self, holds: bool, text: impl FnOnce() -> String) -> bool {
        if !holds && self.notes.lock().violations < VIOLATIONS_MAX {
            self.notes.lock().violations += 1;
            violation(format!("{}: {:.REPORTED_MAX$}", self.name, text()));
        }
        holds
    }

    pub fn last_response(&self) -> String {
        self.notes.lock().last_response.clone()
    }

    pub fn written(&self) -> Vec<Written> {
        self.notes.lock().written.clone()
    }

    /// A write with a new idempotency key.
    pub fn request(&self, method: &'static str, path: &str, body: Value) -> Request {
        let key = format!("{:x}", self.draw(0..=u64::MAX));
        Request { method, body, ..Request::get(path) }.with("idempotency-key", key)
    }

    /// Sends a request once.
    pub async fn attempt(&self, request: &Request) -> Outcome {
        let is_planned = self.world.settings.is_planned;
        let mut members = self.world.members();
        members.retain(|member| !is_planned || self.world.node(*member).is_some_and(|up| up.is_in_balancer()));
        let machine = request.machine.unwrap_or_else(|| members[self.draw(0..=members.len() as u64 - 1) as usize]);
        let time = if !is_planned && self.one_in(10) { SHORT_TIMEOUT } else { TIMEOUT };
        let (outcome, text) = match timeout(time, transport::send(&self.world, machine, request.to_http())).await {
            Ok(Ok(response)) => {
                let version = response.headers.get("etag").and_then(|tag| tag.to_str().ok());
                let version = version.and_then(|tag| tag.trim_matches('"').parse().ok());
                let (status, is_replay) = (response.status, response.headers.contains_key("idempotent-replayed"));
                self.expect(status != 500, || format!("an internal error: {request}: {}", response.text()));
                let outcome = match status {
                    429 | 503 | 507 => Outcome::Refused,
                    500.. => Outcome::Unknown,
                    _ => Outcome::Decided(Response { status, version, body: response.json(), is_replay }),
                };
                (outcome, format!("{status} {version:?} {:.TRACED_MAX$}", response.text()))
            }
            Ok(Err(Error::Unreachable { .. })) => (Outcome::Refused, "the node is down".to_owned()),
            Ok(Err(error)) => (Outcome::Unknown, error.to_string()),
            Err(_) => (Outcome::Unknown, format!("no response within {time:?}")),
        };
        let text = format!("{request} at node-{}: {text}", machine + 1);
        tracing::debug!(load = self.name, "{text}");
        self.expect(!is_planned || matches!(outcome, Outcome::Decided(_)), || format!("FAILED REQUEST: {text}"));
        self.notes.lock().last_response = text;
        outcome
    }

    /// Repeats a request until it is decided.
    pub async fn send(&self, request: &Request) -> Response {
        let mut was_unknown = false;
        loop {
            match self.attempt(request).await {
                Outcome::Decided(response) => {
                    if was_unknown && response.is_replay {
                        counters::count(REPLAYED);
                    }
                    return response;
                }
                Outcome::Refused => {}
                Outcome::Unknown => was_unknown = true,
            }
            sleep(Duration::from_millis(self.draw(RETRY_PAUSE_MS))).await;
        }
    }

    /// Sends a write that must get one of these statuses. Sometimes repeats it, and expects the same response.
    pub async fn write(&self, request: Request, statuses: &[u16]) -> Response {
        let first = self.send(&request).await;
        self.expect(statuses.contains(&first.status), || format!("{request} gets {first} instead of {statuses:?}"));
        if first.status >= 300 {
            return first;
        }
        let written = Written { method: request.method, path: request.path.clone(), version: first.version };
        self.notes.lock().written.push(written);
        if self.one_in(10) {
            counters::count(REPEATED);
            let again = self.send(&request).await;
            let has_same_names = ["id", "message"].iter().all(|name| again.body[name] == first.body[name]);
            let is_same = has_same_names && (again.status, again.version) == (first.status, first.version);
            self.expect(is_same, || format!("{request} gets {first}, and its repetition gets {again}"));
        }
        first
    }

    pub async fn get(&self, path: &str) -> Response {
        self.send(&Request::get(path)).await
    }

    /// Reads a resource, or the entries of all pages of a list or of the feed. The path of a list has a `?`.
    pub async fn read(&self, path: &str) -> Value {
        self.read_at(None, path).await
    }

    /// Reads until the result is as wanted.
    pub async fn until(&self, path: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        loop {
            match self.read(path).await {
                found if is_wanted(&found) => return found,
                _ => sleep(POLL_PAUSE).await,
            }
        }
    }

    /// Reads a result that does not change any more, and keeps it for [`Client::read_again`].
    pub async fn keep(&self, path: &str) -> Value {
        let found = self.read(path).await;
        self.notes.lock().kept.insert(path.to_owned(), found.clone());
        found
    }

    pub async fn read_again(&self, machine: usize) {
        let kept = self.notes.lock().kept.clone();
        for (path, before) in kept {
            let now = self.read_at(Some(machine), &path).await;
            let node = machine + 1;
            self.expect(now == before, || format!("OWNS-ONCE: {path} at node-{node}: {}", difference(&before, &now)));
        }
    }

    /// Of a problem it returns only the code, and of a queue only the counts. Their other members vary.
    async fn read_at(&self, machine: Option<usize>, path: &str) -> Value {
        let (mut entries, mut next) = (Vec::new(), String::new());
        loop {
            let request = Request { machine, ..Request::get(&format!("{path}{next}")) };
            let Response { status, mut body, .. } = self.send(&request).await;
            match body.get_mut("data") {
                Some(Value::Array(page)) => entries.append(page),
                _ if status >= 400 => return body["code"].take(),
                _ if path.starts_with("/v1/queues/") => return body["counts"].take(),
                _ => return body,
            }
            if body["has_more"] != true {
                return entries.into();
            }
            let last = entries.last().unwrap_or(&Value::Null);
            next = match body["cursor"].as_str() {
                Some(cursor) => format!("&cursor={cursor}"),
                None => format!("&starting_after={}", text(last.get("cursor").unwrap_or(&last["id"]))),
            };
        }
    }
}

impl Request {
    fn get(path: &str) -> Self {
        Self { method: "GET", path: path.to_owned(), body: Value::Null, headers: Vec::new(), machine: None }
    }

    pub fn with(mut self, header: &'static str, value: String) -> Self {
        self.headers.push((header, value));
        self
    }

    pub fn without_key(self) -> Self {
        Self { headers: Vec::new(), ..self }
    }

    fn to_http(&self) -> http::Request<Body> {
        let builder = http::Request::builder().method(self.method).uri(&self.path);
        let builder = self.headers.iter().fold(builder, |builder, (name, value)| builder.header(*name, value));
        let is_json_patch = self.method == "PATCH" && self.body.is_array();
        let content_type = if is_json_patch { "application/json-patch+json" } else { "application/json" };
        let request = match &self.body {
            Value::Null => builder.body(Body::empty()),
            body => builder.header("content-type", content_type).body(body.to_string().into()),
        };
        request.expect("a load makes valid requests")
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {:?} {:.TRACED_MAX$}", self.method, self.path, self.headers, self.body.to_string())
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?} {:.TRACED_MAX$}", self.status, self.version, self.body.to_string())
    }
}

/// The elements of an array. Other values have none.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The text of a string. Other values have an empty one.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Describes the first difference of two results.
pub fn difference(before: &Value, now: &Value) -> String {
    let (old, new) = (items(before), items(now));
    match (0..old.len().max(new.len())).find(|at| old.get(*at) != new.get(*at)) {
        Some(at) => {
            let (was, is) = (before[at].to_string(), now[at].to_string());
            format!("{} entries became {}; entry {at} was {was:.TRACED_MAX$}, and is {is}", old.len(), new.len())
        }
        None => format!("it was {before}, and is {now}"),
    }
}
