//! Repeats requests between nodes, and loses the responses to requests that took effect.

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate::entity::NodeId;
use quorate_net::transport::{Class, Counterpart, Handler};
use quorate_runtime::replication::Service;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The position of the service in a request, after the cluster's id.
const SERVICE_AT: usize = 16;
/// A repeated request arrives up to this much later than the first.
const REPEAT_DELAY_MAX_MS: u64 = 3_000;
/// Nobody waits for the response to a repeated request, so it is dropped after this time.
const REPEAT_TIMEOUT: Duration = Duration::from_secs(10);

/// The shares of a node's requests that are disturbed, each from 0 to 1.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Shares {
    pub repeated: f64,
    pub unanswered: f64,
}

/// The faults of requests in one world.
pub struct Requests {
    /// By the receiver's address.
    shares: Mutex<BTreeMap<String, Shares>>,
    random: Mutex<StdRng>,
}

struct Disturbed {
    requests: Arc<Requests>,
    address: String,
    handler: Arc<dyn Handler>,
}

impl Requests {
    pub fn new(seed: u64) -> Arc<Self> {
        Arc::new(Self { shares: Mutex::default(), random: Mutex::new(StdRng::seed_from_u64(seed ^ 0x4E9E)) })
    }

    pub fn set(&self, address: String, shares: Shares) {
        self.shares.lock().insert(address, shares);
    }

    pub fn wrap(self: &Arc<Self>, address: &str, handler: Arc<dyn Handler>) -> Arc<dyn Handler> {
        Arc::new(Disturbed { requests: self.clone(), address: address.to_owned(), handler })
    }
}

impl Handler for Disturbed {
    fn handle(&self, from: NodeId, class: Class, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let shares = self.requests.shares.lock().get(&self.address).copied().unwrap_or_default();
        let mut random = self.requests.random.lock();
        // A command without a key is sent once, and relies on TCP for that. Raft relies on nothing.
        if request.get(SERVICE_AT) == Some(&(Service::Raft as u8)) && random.random_bool(shares.repeated) {
            let delay = Duration::from_millis(random.random_range(0..=REPEAT_DELAY_MAX_MS));
            let (handler, request) = (self.handler.clone(), request.clone());
            tokio::spawn(async move {
                tokio::time::sleep(delay).await;
                let _ = tokio::time::timeout(REPEAT_TIMEOUT, handler.handle(from, class, request)).await;
            });
        }
        let (is_lost, response) = (random.random_bool(shares.unanswered), self.handler.handle(from, class, request));
        Box::pin(async move {
            let response = response.await;
            // The link drops this future when the request's time is up.
            if is_lost { std::future::pending().await } else { response }
        })
    }

    fn introduce(&self, caller: Counterpart, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        self.handler.introduce(caller, request)
    }
}
