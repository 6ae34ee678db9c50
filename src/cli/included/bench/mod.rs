//! `quorate bench`: a load generator.
//!
//! ```text
//! find nodes ─▶ refuse a real shop ─▶ create stock (or orders to read) ─▶ N workers, one connection each ─▶ merge ─▶ report
//! ```
//!
//! In a closed loop a slow cluster gets fewer requests: the measured rate is the one that N clients achieved, not the
//! capacity of the cluster. So the report always includes the load. With `--rate`, requests are due at fixed times,
//! so the latencies also include the wait for a free connection during a stall. With `--arrivals`, no request waits for
//! another one.

mod args;
mod arrivals;
mod basket;
mod consumer;
mod guard;
mod prepare;
mod receipts;
mod report;
mod schedule;
mod sender;
mod stats;
mod trace;
mod worker;
mod workload;

pub(super) use arrivals::Step;

use crate::cli::{Failure, open_files, output};
pub(super) use args::Bench;
use receipts::Receipts;
use report::Report;
use schedule::Schedule;
use sender::{Load, Sender};
use stats::{Live, Stats};
use std::{path::Path, sync::Arc, time::Duration};
use tokio::{task::JoinSet, time::Instant};
use trace::Trace;
use worker::{Window, Worker};

/// Longest wait for missing answers after the measurement.
const LAST_ANSWERS_MAX: Duration = Duration::from_secs(5);

pub(super) async fn run(args: &args::Bench) -> Result<(), Failure> {
    if args.duration.is_zero() {
        return Err(Failure::usage("--duration must be at least 1s"));
    }
    if args.workload == args::Workload::Basket && args.skus < args.lines {
        return Err(Failure::usage(format!("--skus must be at least {} for --workload basket", args.lines)));
    }
    let receipts = args.receipts.as_deref().map(Receipts::create).transpose()?;
    let trace = args.trace.as_deref().map(Trace::create).transpose()?;
    open_files::raise_limit();
    let nodes = prepare::nodes(args).await?;
    if !args.force
        && let Some(node) = nodes.first()
    {
        guard::refuse_real_shop(args, node).await?;
    }
    output::note(&format!("preparing {} on {}", args.workload.name(), nodes.join(", ")));
    let run = prepare::run_id();
    let orders = prepare::data(args, &nodes, &run).await?;
    let targets = nodes.iter().map(|url| prepare::client(url, args)).collect::<Result<_, _>>()?;
    let load = Load { args, nodes: targets, run, orders, live: Arc::default(), receipts, trace };
    let window = window_from_now(args);
    let (stats, unanswered) = measure(&load, window).await?;
    load.receipts.map_or(Ok(()), Receipts::finish)?;
    load.trace.map_or(Ok(()), Trace::finish)?;
    let report = Report::new(args, nodes, window, stats, unanswered);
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

fn window_from_now(args: &args::Bench) -> Window {
    let start = Instant::now();
    if args.arrivals.is_empty() {
        let begin = start + args.warmup;
        return Window { start, begin, end: begin + args.duration };
    }
    let duration: Duration = args.arrivals.iter().map(|step| step.duration).sum();
    Window { start, begin: start, end: start + duration }
}

/// Runs the load. Also returns the number of requests without an answer at the end.
async fn measure(load: &Load<'_>, window: Window) -> Result<(Stats, usize), Failure> {
    if let Some(trace) = &load.trace {
        trace.begin();
    }
    // Dropping the set ends these tasks.
    let mut background = JoinSet::new();
    background.spawn(show_progress(load.live.clone(), window));
    if load.args.workload == args::Workload::Task {
        for number in 0..consumer::COUNT {
            background.spawn(consumer::Consumer::new(load, number).run());
        }
    }
    let measured = if load.args.arrivals.is_empty() {
        run_workers(load, window).await
    } else {
        (arrivals::run(load, window).await?, 0)
    };
    if let Some(Err(error)) = background.try_join_next() {
        return Err(Failure::operation(format!("a part of the load failed: {error}")));
    }
    Ok(measured)
}

async fn run_workers(load: &Load<'_>, window: Window) -> (Stats, usize) {
    let schedule = load.args.rate.map(|rate| Arc::new(Schedule::new(window.start, rate)));
    let mut workers = JoinSet::new();
    for (number, node) in (0..load.args.concurrency).zip((0..load.nodes.len()).cycle()) {
        let worker = Worker { sender: Sender::new(load, node, number), window, schedule: schedule.clone() };
        workers.spawn(worker.run());
    }
    let mut total = Stats::new();
    let give_up = window.end + LAST_ANSWERS_MAX;
    while let Ok(Some(done)) = tokio::time::timeout_at(give_up, workers.join_next()).await {
        if let Ok(stats) = done {
            total.merge(stats);
        }
    }
    if let Some(schedule) = schedule {
        total.record_unsent(schedule.remaining(window.begin, window.end));
    }
    (total, workers.len())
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
