//! Loads whose requests the caller chooses: a sequence of orders, or requests that were sent before.

use super::{
    Load, Workload, checkout,
    client::{Client, Clients},
    recorder::Recorder,
    stock_reader,
    transport::{Http, Transport},
};
use crate::history::{History, Operation};
use futures::future::join_all;
use serde_json::Value;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// Number of clients that repeat requests at the same time.
const REPEATING_CLIENTS: usize = 16;

/// Customers who only place orders, and repeat some of the requests. The caller supplies the stock.
#[derive(Debug, Clone)]
pub struct Orders {
    /// Every node, as `http://host:port`.
    pub urls: Vec<String>,
    /// The prefix of the idempotency keys. Each load on a cluster needs its own.
    pub name: String,
    pub customers: usize,
    /// Builds the body of an order from a number. Customer `n` uses `n`, `n + 1` and so on.
    pub order: fn(usize) -> Value,
    /// The SKUs whose stock is read during the load.
    pub skus: Vec<&'static str>,
    /// Average pause between two orders of one customer.
    pub pause: Duration,
    /// Total time to retry a request until it is decided.
    pub retry_max: Duration,
}

impl Orders {
    /// Starts the load. Must be called inside a tokio runtime.
    ///
    /// # Panics
    /// A URL is invalid.
    #[must_use]
    pub fn start(self) -> Load {
        let recorder = Recorder::new(Instant::now());
        let clients = Clients::new(self.urls.clone(), Arc::new(Http), 0, recorder, self.retry_max);
        let mut running = JoinSet::new();
        for number in 0..self.customers {
            running.spawn(self.clone().run_customer(clients.client(number, Workload::Checkout), number));
        }
        running.spawn(stock_reader::run(clients.client(self.customers, Workload::Checkout), self.skus));
        Load { clients, running }
    }

    async fn run_customer(self, mut client: Client, customer: usize) {
        for number in 0.. {
            let key = format!("{}-{customer}-{number}", self.name);
            checkout::place(&mut client, key, &(self.order)(customer + number)).await;
            if !client.pause(self.pause).await {
                return;
            }
        }
    }
}

/// Sends the requests of `operations` again, each until it is decided or for `retry_max`. Returns the history with the
/// new attempts at its end.
///
/// # Panics
/// A URL is invalid.
pub async fn repeat(
    history: History,
    operations: &[Operation],
    urls: &[String],
    transport: Arc<dyn Transport>,
    retry_max: Duration,
) -> History {
    let clients = Clients::new(urls.to_vec(), transport, 0, Recorder::continuing(history), retry_max);
    let repeat_share = |number: usize| {
        let mut client = clients.client(number, Workload::Checkout);
        async move {
            for operation in operations.iter().skip(number).step_by(REPEATING_CLIENTS) {
                client.set_workload(operation.workload);
                client.send_until_decided(operation.request.clone()).await;
            }
        }
    };
    join_all((0..REPEATING_CLIENTS).map(repeat_share)).await;
    clients.recorder.take()
}
