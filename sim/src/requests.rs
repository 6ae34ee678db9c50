//! Repeats requests between nodes, at once or after a step of a resharding, and loses the responses to requests that
//! took effect.

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate::entity::NodeId;
use quorate_net::transport::{Class, Counterpart, Handler};
use quorate_runtime::replication::Service;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Weak},
    time::Duration,
};

/// The position of the service in a request, after the cluster's id.
const SERVICE_AT: usize = 16;
/// A repeated request arrives up to this much later than the first.
const REPEAT_DELAY_MAX_MS: u64 = 3_000;
/// Nobody waits for the response to a repeated request, so it is dropped after this time.
const REPEAT_TIMEOUT: Duration = Duration::from_secs(10);

/// Number of the latest requests of each [`Late`] kind that are kept.
const LATE_MAX: usize = 32;

/// Requests that the product must withstand however late they come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Late {
    /// Rows for a new shard.
    Chunk,
    /// A note of `tell_order` that is sent alone.
    Tell,
}

/// A request with its sender.
type Request = (NodeId, Class, Bytes);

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
    latest: Mutex<BTreeMap<Late, VecDeque<Request>>>,
    /// By address.
    handlers: Mutex<BTreeMap<String, Weak<dyn Handler>>>,
}

struct Disturbed {
    requests: Arc<Requests>,
    address: String,
    handler: Arc<dyn Handler>,
}

impl Requests {
    pub fn new(seed: u64) -> Arc<Self> {
        let (shares, latest, handlers) = Default::default();
        Arc::new(Self { shares, random: Mutex::new(StdRng::seed_from_u64(seed ^ 0x4E9E)), latest, handlers })
    }

    pub fn set(&self, address: String, shares: Shares) {
        self.shares.lock().insert(address, shares);
    }

    pub fn wrap(self: &Arc<Self>, address: &str, handler: Arc<dyn Handler>) -> Arc<dyn Handler> {
        self.handlers.lock().insert(address.to_owned(), Arc::downgrade(&handler));
        Arc::new(Disturbed { requests: self.clone(), address: address.to_owned(), handler })
    }

    /// Lets the latest requests of a kind arrive again at these addresses. Returns their number.
    pub fn repeat(&self, kind: Late, addresses: &[String]) -> usize {
        let requests = self.latest.lock().get(&kind).cloned().unwrap_or_default();
        for handler in addresses.iter().filter_map(|address| self.handlers.lock().get(address)?.upgrade()) {
            for (from, class, request) in requests.iter().cloned() {
                tokio::spawn(tokio::time::timeout(REPEAT_TIMEOUT, handler.handle(from, class, request)));
            }
        }
        requests.len()
    }

    fn note(&self, from: NodeId, class: Class, request: &Bytes) {
        let has = |text: &[u8]| request.windows(text.len()).any(|part| part == text);
        let kind = match request.get(SERVICE_AT..) {
            // The group of a new shard takes three bytes. The tag of a `Chunk` follows.
            Some([service, 251, _, _, 15, 2, ..]) if *service == Service::Shard as u8 => Late::Chunk,
            Some([service, ..]) if *service == Service::Command as u8 && has(b"notebook") && has(b"Take") => Late::Tell,
            _ => return,
        };
        let mut latest = self.latest.lock();
        let latest = latest.entry(kind).or_default();
        if !latest.iter().any(|(_, _, known)| known == request) {
            latest.push_back((from, class, request.clone()));
        }
        if latest.len() > LATE_MAX {
            latest.pop_front();
        }
    }
}

impl Handler for Disturbed {
    fn handle(&self, from: NodeId, class: Class, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        self.requests.note(from, class, &request);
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
