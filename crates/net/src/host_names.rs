//! Looks up the host names of other nodes, for links and gossip.
//!
//! A lookup outlives the attempt that has started it, and its result serves the next attempts. So a slow name server
//! delays only the first connection, and one that is down takes no known address away.

use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    io,
    net::{SocketAddr, ToSocketAddrs},
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// Maximum number of names whose addresses are kept. When it is reached, all are looked up again.
const NAMES_MAX: usize = 1024;
/// Maximum number of addresses that are used for one name.
const ADDRESSES_MAX: usize = 16;
/// A lookup gets this time before callers take the result of the one before it.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(100);
/// Time for which packets go to an address before its name is looked up again.
const FRESH_FOR: Duration = Duration::from_secs(30);

static NAMES: Mutex<BTreeMap<String, watch::Sender<Name>>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct Name {
    /// The last addresses that were found, or else the last error. `None` until the first lookup has ended.
    found: Option<Result<Vec<SocketAddr>, String>>,
    /// The address that has last accepted a connection.
    reached: Option<SocketAddr>,
    /// The start of the last lookup.
    asked_at: Option<Instant>,
    is_asking: bool,
}

/// The addresses of `host:port`. The one that has last accepted a connection comes first.
pub async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    resolve_with(address, ask_system).await
}

/// The addresses to which packets for `host:port` go, without a wait. Empty if none is known.
pub fn for_packets(address: &str, fits: impl Fn(&SocketAddr) -> bool) -> Vec<SocketAddr> {
    let entry = entry(address);
    if entry.borrow().asked_at.is_none_or(|at| at.elapsed() > FRESH_FOR) {
        start_lookup(&entry, address, ask_system);
    }
    let name = entry.borrow();
    let mut all = name.addresses().unwrap_or_default();
    all.retain(fits);
    if all.first() == name.reached.as_ref() {
        all.truncate(1);
    }
    all
}

/// Records which address of a name has accepted a connection.
pub fn note_reached(address: &str, reached: SocketAddr) {
    if let Some(entry) = NAMES.lock().get(address) {
        entry.send_modify(|name| name.reached = Some(reached));
    }
}

impl Name {
    fn addresses(&self) -> io::Result<Vec<SocketAddr>> {
        let mut all = self.found.clone().unwrap_or(Ok(Vec::new())).map_err(io::Error::other)?;
        all.sort_by_key(|address| Some(*address) != self.reached);
        Ok(all)
    }

    fn end_lookup(&mut self, address: &str, found: io::Result<Vec<SocketAddr>>) {
        self.is_asking = false;
        let was_found = matches!(self.found, Some(Ok(_)));
        let is_loopback = found.as_ref().is_ok_and(|all| all.iter().all(|one| one.ip().is_loopback()));
        if is_loopback && !was_found && !address.contains("localhost:") {
            tracing::warn!(
                address,
                "this host name resolves to loopback, so it leads to no other machine; check /etc/hosts"
            );
        }
        if found.is_ok() || !was_found {
            self.found = Some(found.map_err(|error| error.to_string()));
        }
    }
}

async fn resolve_with(
    address: &str,
    ask: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
) -> io::Result<Vec<SocketAddr>> {
    let entry = entry(address);
    start_lookup(&entry, address, ask);
    let mut name = entry.subscribe();
    let waited = name.borrow().asked_at.map_or(Duration::ZERO, |at| at.elapsed());
    _ = tokio::time::timeout(LOOKUP_TIMEOUT.saturating_sub(waited), name.wait_for(|name| !name.is_asking)).await;
    name.wait_for(|name| name.found.is_some()).await.map_err(io::Error::other)?.addresses()
}

fn entry(address: &str) -> watch::Sender<Name> {
    let mut names = NAMES.lock();
    if names.len() >= NAMES_MAX && !names.contains_key(address) {
        names.clear();
    }
    names.entry(address.to_owned()).or_default().clone()
}

/// Does nothing while a lookup of the name is in progress.
fn start_lookup(
    entry: &watch::Sender<Name>,
    address: &str,
    ask: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
) {
    if !entry.send_if_modified(|name| !std::mem::replace(&mut name.is_asking, true)) {
        return;
    }
    entry.send_modify(|name| name.asked_at = Some(Instant::now()));
    let shared = entry.clone();
    let asked = address.to_owned();
    // Not a task of tokio: the names belong to the process, and the end of a runtime would wait for the name server.
    let started = std::thread::Builder::new().name("lookup".into()).spawn(move || {
        let found = ask(&asked);
        shared.send_modify(|name| name.end_lookup(&asked, found));
    });
    if let Err(error) = started {
        entry.send_modify(|name| name.end_lookup(address, Err(error)));
    }
}

fn ask_system(address: &str) -> io::Result<Vec<SocketAddr>> {
    Ok(address.to_socket_addrs()?.take(ADDRESSES_MAX).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::sync::mpsc;

    #[tokio::test]
    async fn addresses_outlast_the_caller_and_a_slow_or_failed_lookup() {
        const NAME: &str = "slow.test:1";
        let both = vec![SocketAddr::from(([192, 0, 2, 1], 1)), SocketAddr::from(([192, 0, 2, 2], 1))];
        let lookup = || {
            let (answer, answered) = mpsc::channel();
            (answer, resolve_with(NAME, move |_| answered.recv().map_err(io::Error::other)))
        };
        let ended = async || entry(NAME).subscribe().wait_for(|name| !name.is_asking).await.map(drop);

        let (answer, first) = lookup();
        assert!(first.now_or_never().is_none());
        answer.send(both.clone()).expect("the lookup goes on");
        ended().await.expect("it ends");

        let (silent, second) = lookup();
        assert_eq!(second.await.expect("the known addresses"), both);
        drop(silent);
        ended().await.expect("it fails");
        assert_eq!(for_packets(NAME, |_| true), both);
        note_reached(NAME, both[1]);
        assert_eq!(for_packets(NAME, |_| true), [both[1]]);
    }
}
