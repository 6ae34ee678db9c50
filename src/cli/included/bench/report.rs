//! The result, for people and scripts.

use super::args;
use super::{stats::Stats, worker::Window};
use serde::Serialize;
use std::{collections::BTreeMap, time::Duration};

/// A result and the load at which it was measured. One is meaningless without the other.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    version: &'static str,
    workload: &'static str,
    concurrency: u32,
    /// The value of `--rate`.
    rate: Option<u32>,
    /// The steps of `--arrivals`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    arrivals: Vec<String>,
    nodes: Vec<String>,
    skus: u32,
    duration_s: f64,
    warmup_s: f64,
    /// Cores of the machine that ran the client.
    cores: usize,
    pub succeeded: u64,
    failed: u64,
    /// Requests that were still unanswered at the end.
    unanswered: usize,
    /// Successes within `duration_s`, per second.
    per_second: f64,
    latency_ms: Latency,
    errors: BTreeMap<String, u64>,
}

#[derive(Debug, Serialize)]
struct Latency {
    mean: f64,
    p50: f64,
    p90: f64,
    p99: f64,
    p999: f64,
    max: f64,
}

impl Report {
    pub fn new(args: &args::Bench, nodes: Vec<String>, window: Window, stats: Stats, unanswered: usize) -> Self {
        let duration = window.end - window.begin;
        Self {
            version: env!("CARGO_PKG_VERSION"),
            workload: args.workload.name(),
            concurrency: args.concurrency,
            rate: args.rate,
            arrivals: args.arrivals.iter().map(ToString::to_string).collect(),
            nodes,
            skus: if args.workload == args::Workload::HotSku { 1 } else { args.skus },
            duration_s: duration.as_secs_f64(),
            warmup_s: (window.begin - window.start).as_secs_f64(),
            cores: std::thread::available_parallelism().map_or(1, Into::into),
            succeeded: stats.successes(),
            failed: stats.errors.values().sum(),
            unanswered,
            per_second: rate(stats.in_window, duration),
            latency_ms: Latency {
                mean: stats.millis_mean(),
                p50: stats.millis_at(0.5),
                p90: stats.millis_at(0.9),
                p99: stats.millis_at(0.99),
                p999: stats.millis_at(0.999),
                max: stats.millis_max(),
            },
            errors: stats.errors,
        }
    }

    /// The code of the most frequent error.
    pub fn main_error(&self) -> Option<&str> {
        self.errors.iter().max_by_key(|(_, count)| **count).map(|(code, _)| code.as_str())
    }

    /// True if every attempt failed to connect.
    pub fn never_connected(&self) -> bool {
        self.succeeded == 0 && !self.errors.is_empty() && self.errors.keys().all(|code| code.starts_with("connect: "))
    }

    pub fn render(&self) -> String {
        let latency = &self.latency_ms;
        let mut text = format!(
            "{} over {} nodes, {} connections, {} s, {} cores (client included)\n\n  {:>10.1} per second\n",
            self.workload,
            self.nodes.len(),
            self.concurrency,
            self.duration_s,
            self.cores,
            self.per_second
        );
        if let Some(due) = self.rate {
            text.push_str(&format!("  {due:>10} per second were due\n"));
        }
        if !self.arrivals.is_empty() {
            text.push_str(&format!("  {:>10} were due\n", self.arrivals.join(",")));
        }
        let rows = [
            ("p50", latency.p50),
            ("p90", latency.p90),
            ("p99", latency.p99),
            ("p999", latency.p999),
            ("max", latency.max),
        ];
        for (name, millis) in rows {
            text.push_str(&format!("  {millis:>10.2} ms {name}\n"));
        }
        text.push_str(&format!("\n  {:>10} succeeded\n  {:>10} failed\n", self.succeeded, self.failed));
        for (code, count) in &self.errors {
            text.push_str(&format!("  {count:>10}   {code}\n"));
        }
        if self.unanswered > 0 {
            text.push_str(&format!("  {:>10} still unanswered at the end\n", self.unanswered));
        }
        text
    }
}

#[expect(clippy::cast_precision_loss, reason = "no run makes 2^52 requests")]
pub(super) fn rate(count: u64, over: Duration) -> f64 {
    let seconds = over.as_secs_f64();
    if seconds > 0.0 { (count as f64 / seconds * 10.0).round() / 10.0 } else { 0.0 }
}
