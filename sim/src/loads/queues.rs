//! Enqueues tasks for workers that complete them, fail them, report too late, or vanish. A schedule fills another queue.
//!
//! Each acknowledged task exists once, and ends once, with the acknowledged result. Each attempt has one lease. Each time
//! of the schedule has one task.

use super::client::{Client, items, text};
use crate::counters;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::{collections::BTreeMap, ops::RangeInclusive};
use tokio::time::Instant;

const TASKS: &str = "/v1/tasks?queue=mail&limit=100";
const SCHEDULE: &str = "/v1/schedules/tick";
const EVERY_MS: i64 = 10_000;
const DAY_MS: i64 = 24 * 3_600_000;
const PAUSE_MS: RangeInclusive<u64> = 0..=7_000;
const LEASE: &str = "4s";
/// The time that a slow worker takes. It is around the end of its lease.
const SLOW_MS: RangeInclusive<u64> = 3_500..=6_000;

const EXPIRED: &str = "queues: a task returns after its lease has expired";
const LEASE_LOST: &str = "queues: a report comes after its lease";
const GIVEN_UP: &str = "queues: a task fails for good";
pub const COUNTERS: &[&str] = &[EXPIRED, LEASE_LOST, GIVEN_UP];

#[derive(Default)]
pub struct Queues {
    /// By payload, which is the position.
    tasks: Mutex<Vec<Task>>,
}

#[derive(Default)]
struct Task {
    /// The time of the acknowledgement, and the id.
    enqueued: Option<(Instant, Value)>,
    /// By attempt.
    tokens: BTreeMap<u64, Value>,
    is_abandoned: bool,
    /// The time of the acknowledgement, and the [`ending`].
    ended: Option<(Instant, Value)>,
}

impl Queues {
    pub async fn run(&self, client: &Client) {
        tokio::join!(self.enqueue(client), self.work(client), self.work(client), schedule(client));
    }

    pub async fn check(&self, client: &Client) {
        let (list, counts) = (client.keep(TASKS).await, client.keep("/v1/queues/mail").await);
        self.compare(client, &list, Instant::now());
        let failed = items(&list).iter().filter(|task| task["status"] == "failed").count();
        let expected = json!({"scheduled": 0, "queued": 0, "running": 0, "failed": failed});
        client.expect(counts == expected, || format!("the counts are {counts} instead of {expected}"));

        let schedule = client.keep(SCHEDULE).await;
        let span_ms =
            (time_of_day_ms(&schedule["last_run_at"]) - time_of_day_ms(&schedule["created_at"])).rem_euclid(DAY_MS);
        let (times, ticks) = ((span_ms / EVERY_MS) as usize, "/v1/tasks?queue=ticks&limit=100");
        // A job enqueues the task of a time, and may be in a pause between two attempts.
        client.until(ticks, |list| items(list).len() >= times).await;
        let (tasks, counts) = (items(&client.keep(ticks).await).len(), client.keep("/v1/queues/ticks").await);
        client.expect(tasks == times && counts["queued"] == times, || {
            format!("{times} times have {tasks} tasks and the counts {counts}: {schedule}")
        });
    }

    pub async fn check_restored(&self, client: &Client, requested: Instant) {
        self.compare(client, &client.read(TASKS).await, requested);
    }

    async fn enqueue(&self, client: &Client) {
        while client.pause(PAUSE_MS).await {
            let number = self.tasks.lock().len();
            self.tasks.lock().push(Task::default());
            let (key, retry) = (client.draw(1..=3).to_string(), json!({"attempts_max": 100, "backoff_max": "2s"}));
            let mut task = json!({"queue": "mail", "payload": number, "key": key, "retry": retry});
            if client.one_in(5) {
                task["delay"] = "3s".into();
            }
            let mut response = client.write(client.request("POST", "/v1/tasks", task), &[201]).await;
            self.tasks.lock()[number].enqueued = Some((Instant::now(), response.body["id"].take()));
        }
    }

    /// Works until the load is stopped and all tasks have ended.
    async fn work(&self, client: &Client) {
        while !client.is_stopped() || self.tasks.lock().iter().any(|task| task.ended.is_none()) {
            let (asked, body) = (Instant::now(), json!({"max": 2, "wait": "10s", "lease": LEASE}));
            let response = client.send(&client.request("POST", "/v1/queues/mail/lease", body)).await;
            client.expect(response.status == 200, || format!("a lease request gets {response}"));
            for leased in items(&response.body["tasks"]) {
                let number = self.note_lease(client, leased, asked);
                self.report(client, leased, number).await;
            }
        }
    }

    /// Returns the number of the task.
    fn note_lease(&self, client: &Client, leased: &Value, asked: Instant) -> usize {
        let number = leased["payload"].as_u64().expect("a payload is a number") as usize;
        let (task, attempt) = (&mut self.tasks.lock()[number], leased["attempt"].as_u64().unwrap_or(0));
        let is_new = task.tokens.insert(attempt, leased["lease_token"].clone()).is_none();
        client.expect(is_new, || format!("one attempt has two leases: {leased}"));
        let has_ended = task.ended.as_ref().is_some_and(|(at, _)| *at < asked);
        client.expect(!has_ended, || format!("LOST: a task is leased after its end: {leased}"));
        if std::mem::take(&mut task.is_abandoned) {
            counters::count(EXPIRED);
        }
        number
    }

    async fn report(&self, client: &Client, leased: &Value, number: usize) {
        let (token, attempts) = (&leased["lease_token"], &leased["attempt"]);
        if client.one_in(12) {
            client.pause(SLOW_MS).await;
        }
        let (verb, body, end) = match client.draw(0..=11) {
            0 if !client.is_stopped() => return self.tasks.lock()[number].is_abandoned = true,
            1 => ("fail", json!({"lease_token": token, "error": "again"}), None),
            2 => {
                let body = json!({"lease_token": token, "error": "never", "retry": false});
                ("fail", body, Some(json!({"status": "failed", "attempts": attempts})))
            }
            _ => {
                let end = json!({"status": "succeeded", "attempts": attempts, "result": token});
                ("complete", json!({"lease_token": token, "result": token}), Some(end))
            }
        };
        let path = format!("/v1/tasks/{}/{verb}", text(&leased["id"]));
        let response = client.write(client.request("POST", &path, body), &[200, 409]).await;
        if response.status != 200 {
            counters::count(LEASE_LOST);
        } else if let Some(end) = end {
            if verb == "fail" {
                counters::count(GIVEN_UP);
            }
            let before = self.tasks.lock()[number].ended.replace((Instant::now(), ending(&end)));
            client.expect(before.is_none(), || format!("LOST: task {number} ends as {end} after {before:?}"));
        }
    }

    /// Compares the list of tasks with all that was acknowledged before `since`.
    fn compare(&self, client: &Client, list: &Value, since: Instant) {
        for (number, task) in self.tasks.lock().iter().enumerate() {
            let found: Vec<_> = items(list).iter().filter(|found| found["payload"] == number).collect();
            client.expect(found.len() <= 1, || format!("one request has made several tasks: {}", json!(found)));
            let found = found.first().copied().unwrap_or(&Value::Null);
            if let Some((_, id)) = task.enqueued.as_ref().filter(|(at, _)| *at < since) {
                client.expect(found["id"] == *id, || format!("LOST: task {number} was {id}, and is {found}"));
            }
            let has_ended = found["status"] == "succeeded" || found["status"] == "failed";
            let is_right = match &task.ended {
                Some((at, end)) => ending(found) == *end || !has_ended && *at >= since,
                None => !has_ended,
            };
            client.expect(is_right, || format!("LOST: task {number} has the end {:?}, and is {found}", task.ended));
        }
    }
}

/// Creates the schedule. After the faults, it must run once more by itself, and is then paused.
async fn schedule(client: &Client) {
    let plan = json!({"every": format!("{EVERY_MS}ms"), "missed": "all", "task": {"queue": "ticks", "payload": 0}});
    client.write(client.request("PUT", SCHEDULE, plan), &[201]).await;
    while client.pause(60_000..=60_000).await {}
    let before = client.read(SCHEDULE).await;
    client.until(SCHEDULE, |now| now.get("last_run_at") != before.get("last_run_at")).await;
    client.write(client.request("POST", &format!("{SCHEDULE}/pause"), Value::Null), &[200]).await;
}

fn ending(task: &Value) -> Value {
    json!([task["status"], task["attempts"], task["result"]])
}

/// Reads a time such as `2026-01-01T00:02:24.007Z`.
fn time_of_day_ms(time: &Value) -> i64 {
    let parts = text(time).trim_end_matches('Z').split(['T', ':']).skip(1);
    let seconds = parts.fold(0.0, |sum, part| sum * 60.0 + part.parse::<f64>().expect("a time has numbers"));
    (seconds * 1_000.0).round() as i64
}
