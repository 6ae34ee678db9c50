//! The arguments of `quorate bench`. The doc comments are the help text.

use super::Step;
use crate::cli::{args::duration, credentials::Credentials};
use clap::ValueEnum;
use std::{path::PathBuf, time::Duration};

/// The kind of load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli::included) enum Workload {
    /// Complete orders until they are confirmed: reserve, authorize, commit, capture
    Checkout,
    /// Orders until they are accepted: durable on a quorum, but not yet processed
    Place,
    /// Checkout of a single SKU, for which all orders compete
    HotSku,
    /// Linearizable reads of existing orders
    Read,
    /// Checkout of three SKUs, with an e-mail address and a postal address
    Basket,
    /// Tasks until they are enqueued. Workers in this process lease and complete them meanwhile
    Task,
    /// Writes of new documents to the collection `bench`
    Document,
}

impl Workload {
    pub fn name(self) -> &'static str {
        match self {
            Self::Checkout => "checkout",
            Self::Place => "place",
            Self::HotSku => "hot-sku",
            Self::Read => "read",
            Self::Basket => "basket",
            Self::Task => "task",
            Self::Document => "document",
        }
    }
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Each of --concurrency connections sends its next request when the previous one is answered (a closed loop).
The connections are spread over all nodes. The stock is created first. If the nodes run on this machine, they
share its cores with the client, so compare only results from the same machine.
  quorate bench                              complete orders for 10 s
  quorate bench --workload place --concurrency 256 --duration 30s
  quorate bench --arrivals 500:5s,5000:20s,500:5s --concurrency 9000    an overload between two calm periods
  quorate bench --json result.json           save the results and the options
  quorate bench --receipts r.jsonl && quorate verify r.jsonl")]
pub(in crate::cli::included) struct Bench {
    #[arg(long, value_enum, default_value = "checkout")]
    pub workload: Workload,
    /// Connections, each with one request in flight
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub concurrency: u32,
    /// Requests per second over all connections, instead of a closed loop. Latency counts from the time a request is due
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub rate: Option<u32>,
    /// An open loop: so many requests per second for so long, step by step. Connections are opened as needed, up to --concurrency
    #[arg(long, value_name = "RATE:DURATION,…", value_delimiter = ',', value_parser = Step::parse)]
    #[arg(conflicts_with_all = ["rate", "duration", "warmup"])]
    pub arrivals: Vec<Step>,
    /// How long to measure
    #[arg(long, default_value = "10s", value_parser = duration)]
    pub duration: Duration,
    /// How long to run before measuring
    #[arg(long, default_value = "2s", value_parser = duration)]
    pub warmup: Duration,
    /// Number of SKUs over which the orders are spread
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub skus: u32,
    /// Number of different SKUs in each order of the workload `basket`
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub lines: u32,
    /// How long a checkout waits for its confirmation (`Prefer: wait`)
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=30))]
    pub wait: u64,
    /// Write the times and the outcome of each request to this file, separated by tabs
    #[arg(long, value_name = "FILE")]
    pub trace: Option<PathBuf>,
    /// Write the result to this file as JSON (`-`: to stdout, instead of the table)
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
    /// Write the receipt of each acknowledged write to this file, for `quorate verify`
    #[arg(long, value_name = "FILE")]
    pub receipts: Option<PathBuf>,
    /// Run although the cluster has webhooks, a real gateway or other orders
    #[arg(long)]
    pub force: bool,
    /// Nodes, separated by commas or repeated. If there is only one, all nodes that it knows are used
    #[arg(long = "url", env = "QUORATE_URL", value_delimiter = ',', default_value = "http://127.0.0.1:8080")]
    pub urls: Vec<String>,
    #[command(flatten)]
    pub credentials: Credentials,
}
