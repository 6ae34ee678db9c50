//! Bounded client load through all nodes. Every attempt is recorded.
//!
//! ```text
//! start ─▶ prepare (stock) ─▶ clients: one workload each, closed loop ─┐
//!                          └▶ watch: memory and owners of every node ──┴─▶ recorder ─▶ history
//! ```
//!
//! `quorate chaos` calls [`start`], the simulation [`start_with`], and tests with their own orders [`Orders::start`].
//!
//! - In addition to the clients of registers, each node has one reader that asks only that node. One more client
//!   reads the stock.
//! - A client sends its next request only after an answer or a timeout, and pauses between two operations. So neither
//!   a slow cluster nor a long run produces more operations than can be checked.
//! - The requests are drawn from the seed, per client. The answers decide how a client continues, so two runs with
//!   the same seed are similar but not equal.
//! - Stock and keys have fixed names, so a cluster can run the workloads only once.

mod checkout;
mod client;
mod recorder;
mod register;
mod scripted;
mod stock_reader;
mod transfer;
pub mod transport;
mod watch;
mod workload;

pub use checkout::is_cancelled_by_card;
pub use recorder::{HISTORY_BYTES_MAX, OPERATIONS_MAX, Sample};
pub use scripted::{Orders, repeat};
pub use workload::{UnknownWorkload, Workload, skus};

use super::history::History;
use client::Clients;
use recorder::Recorder;
use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::task::JoinSet;
use transport::{Http, Transport};

/// Total time to retry an operation, node after node, until it is decided.
const RETRY_MAX: Duration = Duration::from_secs(30);
/// Longest wait for clients to finish when the load is stopped. It is longer than a client retries, so a client that
/// is not done by then hangs.
const LAST_ANSWERS_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Clone)]
pub struct Options {
    /// Every node, as `http://host:port`.
    pub urls: Vec<String>,
    /// Total number of clients, divided between the workloads; each gets at least one.
    pub clients: usize,
    pub workloads: Vec<Workload>,
    pub seed: u64,
    /// The time from which the history's times count.
    pub started: Instant,
}

/// A load that is running.
pub struct Load {
    clients: Arc<Clients>,
    running: JoinSet<()>,
}

/// Starts the load. Must be called inside a tokio runtime.
///
/// # Panics
/// Without urls or workloads.
pub fn start(options: Options) -> Load {
    let recorder = Recorder::new(options.started);
    let mut load = Load::start(options, Arc::new(Http), recorder);
    load.running.spawn(watch::run(load.clients.clone()));
    load
}

/// Takes samples of the nodes, and sends no other requests.
pub(crate) fn watch(urls: Vec<String>, started: Instant) -> Load {
    let clients = Clients::new(urls, Arc::new(Http), 0, Recorder::new(started), RETRY_MAX);
    let mut running = JoinSet::new();
    running.spawn(watch::run(clients.clone()));
    Load { clients, running }
}

/// Like [`start`], through any transport. It takes no samples of the nodes, and the caller bounds the history by
/// stopping the load.
///
/// # Panics
/// Without urls or workloads.
pub fn start_with(options: Options, transport: Arc<dyn Transport>) -> Load {
    let recorder = Recorder::unbounded(options.started);
    Load::start(options, transport, recorder)
}

impl Load {
    fn start(options: Options, transport: Arc<dyn Transport>, recorder: Recorder) -> Self {
        assert!(!options.urls.is_empty() && !options.workloads.is_empty(), "a load needs nodes and workloads");
        let clients = Clients::new(options.urls.clone(), transport, options.seed, recorder, RETRY_MAX);
        let mut running = JoinSet::new();
        running.spawn(prepare_and_run(options, clients.clone()));
        Self { clients, running }
    }

    /// The present counts and latencies.
    #[must_use]
    pub fn sample(&self) -> Sample {
        self.clients.recorder.sample()
    }

    /// The number of different orders that were acknowledged so far.
    #[must_use]
    pub fn orders_acknowledged(&self) -> usize {
        self.clients.orders_acknowledged.load(Ordering::Relaxed)
    }

    /// Waits until the stock is set and the first order is acknowledged. Gives up when a client would.
    pub(crate) async fn until_first_order(&self) {
        let began = Instant::now();
        while self.orders_acknowledged() == 0 && began.elapsed() < RETRY_MAX {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Multiplies the clients' pauses between operations by `factor`, which is 1 at first.
    ///
    /// # Panics
    /// The factor is negative or not finite.
    pub fn set_pause_factor(&self, factor: f64) {
        assert!(factor.is_finite() && factor >= 0.0, "{factor} is not a valid factor for a pause");
        self.clients.pause_factor.send_replace(factor);
    }

    /// Stops the load. Every client first finishes its operation: it retries until the operation is decided, for a
    /// limited time. The outcome of an operation that is still open then is unknown.
    pub async fn stop(mut self) -> History {
        self.clients.recorder.stop.cancel();
        let finished = join_all(&mut self.running);
        if tokio::time::timeout(LAST_ANSWERS_MAX, finished).await.is_err() {
            self.running.shutdown().await;
        }
        self.clients.recorder.take()
    }
}

async fn prepare_and_run(options: Options, shared: Arc<Clients>) {
    let client = |number: usize, workload| shared.client(number, workload);
    for workload in &options.workloads {
        if !workload::stock_up(&mut client(0, *workload)).await {
            return;
        }
    }
    let clients = options.clients.max(options.workloads.len());
    let mut running = JoinSet::new();
    for (number, workload) in (1..=clients).zip(options.workloads.iter().cycle()) {
        let of_this = clients.div_ceil(options.workloads.len());
        let client = client(number, *workload);
        match workload {
            Workload::Checkout | Workload::HotSku => running.spawn(checkout::run(client)),
            Workload::Register => running.spawn(register::run(client, of_this)),
            Workload::Transfer => running.spawn(transfer::run(client)),
        };
    }
    if options.workloads.contains(&Workload::Register) {
        for node in 0..options.urls.len() {
            running.spawn(register::read_at(client(clients + 1 + node, Workload::Register), node));
        }
    }
    let stocked: Vec<Workload> = options.workloads.iter().copied().filter(|one| *one != Workload::Register).collect();
    if let Some(workload) = stocked.first() {
        let reader = client(clients + 1 + options.urls.len(), *workload);
        running.spawn(stock_reader::run(reader, stocked.iter().flat_map(|one| skus(*one)).copied().collect()));
    }
    join_all(&mut running).await;
}

/// Waits for all tasks. The panic of one is passed on, because a load that has ended early proves nothing.
async fn join_all(tasks: &mut JoinSet<()>) {
    while let Some(ended) = tasks.join_next().await {
        if let Some(panic) = ended.err().and_then(|error| error.try_into_panic().ok()) {
            std::panic::resume_unwind(panic);
        }
    }
}
