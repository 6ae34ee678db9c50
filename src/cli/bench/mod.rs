//! `quorate bench`: a load generator.
//!
//! ```text
//! find nodes ─▶ create stock (or orders to read) ─▶ N workers, one connection each ─▶ merge ─▶ report
//! ```
//!
//! In a closed loop a slow cluster gets fewer requests: the measured rate is the one that N clients achieved, not the
//! capacity of the cluster. So the report always includes the load. With `--rate`, requests are due at fixed times,
//! so the latencies also include the wait for a free connection during a stall.

mod basket;
mod prepare;
mod receipts;
mod report;
mod schedule;
mod stats;
mod wire;
mod worker;
mod workload;

use super::{Failure, args, output};
use quorate_runtime::config::Secret;
use receipts::Receipts;
use report::Report;
use schedule::Schedule;
use stats::{Live, Stats};
use std::{path::Path, sync::Arc, time::Duration};
use tokio::{task::JoinSet, time::Instant};
use worker::{Window, Worker};

/// Longest wait for missing answers after the measurement.
const LAST_ANSWERS_MAX: Duration = Duration::from_secs(5);

pub(super) async fn run(args: &args::Bench) -> Result<(), Failure> {
    if args.duration.is_zero() {
        return Err(Failure::usage("--duration must be at least 1s"));
    }
    if args.workload == args::Workload::Basket && args.skus < basket::LINES {
        return Err(Failure::usage(format!("--skus must be at least {} for --workload basket", basket::LINES)));
    }
    let receipts = args.receipts.as_deref().map(Receipts::create).transpose()?;
    let nodes = prepare::nodes(args).await?;
    output::note(&format!("preparing {} on {}", args.workload.name(), nodes.join(", ")));
    let run = prepare::run_id();
    let orders = prepare::data(args, &nodes, &run).await?;
    let token = args.credentials.token()?;
    let (stats, unanswered) = load(args, token.as_ref(), &nodes, &run, &orders, receipts.as_ref()).await?;
    receipts.map_or(Ok(()), Receipts::finish)?;
    let report = Report::new(args, nodes, stats, unanswered);
    write(args.json.as_deref(), &report)?;
    match report.main_error() {
        _ if report.succeeded > 0 => Ok(()),
        Some(_) if report.never_connected() => {
            Err(Failure::unavailable("no node could be reached while measuring; are they running?"))
        }
        Some(code) => Err(Failure::operation(format!("no request succeeded, most often because of: {code}"))),
        None => Err(Failure::operation("no request was answered; try a longer --duration or less --concurrency")),
    }
}

/// Runs the workers. Also returns the number of requests without an answer at the end.
async fn load(
    args: &args::Bench,
    token: Option<&Secret>,
    nodes: &[String],
    run: &str,
    orders: &[String],
    receipts: Option<&Receipts>,
) -> Result<(Stats, usize), Failure> {
    let start = Instant::now();
    let schedule = args.rate.map(|rate| Arc::new(Schedule::new(start, rate)));
    let begin = start + args.warmup;
    let window = Window { begin, end: begin + args.duration };
    let live = Arc::new(Live::default());
    let mut workers = JoinSet::new();
    for (number, node) in (0..args.concurrency).zip(nodes.iter().cycle()) {
        let node = prepare::client(node, args)?;
        let envelope = workload::Envelope { host: node.host(), token: token.cloned() };
        let requests = match args.workload {
            args::Workload::Read => workload::Requests::reads(&envelope, orders, number),
            args::Workload::Basket => workload::Requests::baskets(&envelope, run, number, args.skus),
            order => workload::Requests::orders(&envelope, order, run, number, args.skus),
        };
        let worker = Worker {
            node,
            workload: args.workload,
            requests,
            window,
            schedule: schedule.clone(),
            live: live.clone(),
            receipts: receipts.cloned(),
        };
        workers.spawn(worker.run());
    }
    let progress = quorate_net::__private::supervision::spawn(show_progress(live, window));
    let mut total = Stats::new();
    let give_up = window.end + LAST_ANSWERS_MAX;
    while let Ok(Some(done)) = tokio::time::timeout_at(give_up, workers.join_next()).await {
        if let Ok(stats) = done {
            total.merge(stats);
        }
    }
    progress.abort();
    if let Some(schedule) = schedule {
        total.record_unsent(schedule.remaining(window.begin, window.end));
    }
    Ok((total, workers.len()))
}

async fn show_progress(live: Arc<Live>, window: Window) {
    let mut tick = tokio::time::interval(Duration::from_secs(1));
    tick.tick().await;
    let start = Instant::now();
    let mut before = (0, 0);
    loop {
        let now = tick.tick().await;
        let (good, bad) = live.read();
        let phase = if now < window.begin { "  (warming up)" } else { "" };
        output::note(&format!(
            "{:>4} s  {:>8}/s  {:>6} errors/s{phase}",
            now.duration_since(start).as_secs(),
            good - before.0,
            bad - before.1
        ));
        before = (good, bad);
    }
}

fn write(file: Option<&Path>, report: &Report) -> Result<(), Failure> {
    let json = || {
        serde_json::to_string_pretty(report)
            .map_err(|error| Failure::operation(format!("the result cannot be written as JSON: {error}")))
    };
    match file {
        None => output::answer(&report.render()),
        Some(path) if path.as_os_str() == "-" => output::answer(&json()?),
        Some(path) => {
            std::fs::write(path, json()? + "\n")
                .map_err(|error| Failure::operation(format!("--json {}: {error}", path.display())))?;
            output::answer(&report.render())
        }
    }
}

#[cfg(test)]
mod tests;
