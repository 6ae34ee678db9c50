//! Starts gossip, and controls it through a handle.

use super::{
    Datagrams, Engine, LocalRecord, Options, RECORD_BYTES_MAX, Udp, View,
    driver::{Driver, Ending, Shared},
    seal::Seal,
};
use crate::impairment::Impairments;
use quorate_entity::ClusterId;
use std::{
    io,
    net::UdpSocket,
    sync::{Arc, atomic::Ordering},
    time::{SystemTime, UNIX_EPOCH},
};
use tokio::sync::watch;

/// An error while starting gossip.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The options are invalid. The text describes the problem.
    #[error("{0}")]
    Options(String),
    /// The cluster secret is empty.
    #[error("the cluster secret is empty")]
    NoSecret,
    /// This node's record exceeds `RECORD_BYTES_MAX`.
    #[error("the name and addresses of this node take {bytes} bytes of gossip; the limit is {RECORD_BYTES_MAX}")]
    RecordTooLarge {
        /// Size of the encoded record.
        bytes: usize,
    },
    /// This node's record cannot be encoded.
    #[error("the record of this node cannot be encoded: {0}")]
    Record(String),
    /// The system provides no random numbers or no keys.
    #[error("the system provides no random numbers or no keys")]
    Cryptography,
    /// The UDP socket cannot be set up.
    #[error("the gossip socket: {0}")]
    Socket(#[from] io::Error),
    /// The caller is not inside a tokio runtime.
    #[error("gossip must be started inside a tokio runtime")]
    NoRuntime,
}

/// A node's running gossip. Dropping it stops the gossip without a farewell, like [`Membership::stop`].
pub struct Membership {
    shared: Arc<Shared>,
    view: watch::Receiver<View>,
}

/// Starts gossip on a bound UDP socket. Must be called inside a tokio runtime. `impairments` disturbs its packets on
/// purpose.
///
/// `seeds` are `host:port`; names are resolved again at every call. They may include the node itself.
pub fn start(
    options: &Options,
    me: LocalRecord,
    cluster: ClusterId,
    secret: &[u8],
    socket: UdpSocket,
    seeds: Vec<String>,
    impairments: Impairments,
) -> Result<Membership, Error> {
    runtime()?;
    run(options, me, cluster, secret, Arc::new(Udp::new(socket)?), seeds, impairments)
}

/// Like [`start`], over any packet service, for instance [`super::memory::Network`].
pub fn start_with(
    options: &Options,
    me: LocalRecord,
    cluster: ClusterId,
    secret: &[u8],
    datagrams: Arc<dyn Datagrams>,
    seeds: Vec<String>,
) -> Result<Membership, Error> {
    run(options, me, cluster, secret, datagrams, seeds, Impairments::none())
}

fn run(
    options: &Options,
    me: LocalRecord,
    cluster: ClusterId,
    secret: &[u8],
    datagrams: Arc<dyn Datagrams>,
    seeds: Vec<String>,
    impairments: Impairments,
) -> Result<Membership, Error> {
    runtime()?;
    let seal = Seal::new(secret, cluster)?;
    let engine = Engine::new(options, me, seeds, unix_ms(), rand::random())?;
    let shared = Arc::new(Shared::default());
    let (sender, view) = watch::channel(View::new());
    let driver = Driver::new(engine, seal, datagrams, shared.clone(), sender, impairments);
    // The view closes when the driver ends, also after a panic.
    crate::__private::supervision::spawn(driver.run());
    Ok(Membership { shared, view })
}

impl Membership {
    /// The other members, and all changes among them. The channel closes when gossip has ended.
    pub fn view(&self) -> watch::Receiver<View> {
        self.view.clone()
    }

    /// Adds addresses (`host:port`) to call, besides the seeds, while they are not members. The last 256 are kept.
    pub fn remember(&self, addresses: impl IntoIterator<Item = String>) {
        self.shared.inbox.lock().remember(addresses);
        self.shared.wake.notify_one();
    }

    /// Number of packets rejected so far: from outside the cluster, tampered with, or replayed.
    pub fn rejected(&self) -> u64 {
        self.shared.rejected.load(Ordering::Relaxed)
    }

    /// Tells the others that this node leaves, then stops.
    pub async fn leave(&self) {
        self.end(Ending::Leave).await;
    }

    /// Stops without a farewell. To the others, this looks like a crash.
    pub async fn stop(&self) {
        self.end(Ending::Stop).await;
    }

    async fn end(&self, ending: Ending) {
        self.shared.end(ending);
        let mut view = self.view.clone();
        // The driver holds the sender, so the channel closes when the driver has ended.
        while view.changed().await.is_ok() {}
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.shared.end(Ending::Stop);
    }
}

fn runtime() -> Result<tokio::runtime::Handle, Error> {
    tokio::runtime::Handle::try_current().map_err(|_| Error::NoRuntime)
}

/// The generation of a node that starts now.
fn unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
