//! The wire in memory: many nodes in one process, with the faults of a network.
//!
//! ```text
//! line ─▶ pump (one per direction) ─ cut? delay, drop ─▶ links of the other node
//! ```
//!
//! A cut behaves like a broken path under TCP. Batches that were sent are held, and arrive when the path heals, unless
//! the silence has closed the link by then. A drop is worse than anything TCP does: a batch is lost on a link that
//! stays open. Time is tokio's, so a paused clock works.

use super::{
    Counterpart, Handler, Introduced, Options, Peer, Transport,
    links::{HelloRefusal, Links},
    versions::Versions,
    wire::{DialError, Hello, Line, LinkId, Process, Wire},
};
use crate::impairment::Impairments;
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_entity::NodeId;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    collections::HashMap,
    ops::RangeInclusive,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;

/// A network of nodes in this process. Clones share it.
#[derive(Clone)]
pub struct Network {
    inner: Arc<Inner>,
}

struct Inner {
    options: Options,
    state: Mutex<State>,
    /// Notifies waiting Tokio tasks when a fault changes.
    changed: watch::Sender<()>,
}

struct State {
    nodes: HashMap<String, Node>,
    faults: HashMap<(String, String), Fault>,
    /// Open links, with the addresses of both ends.
    open: Vec<(String, String, CancellationToken)>,
    /// The newest version of the next node at an address, where a test has chosen one.
    protocols: HashMap<String, u16>,
    rng: StdRng,
    number: u64,
    interceptor: Option<Interceptor>,
}

type Interceptor = Arc<dyn Fn(&str, Arc<dyn Handler>) -> Arc<dyn Handler> + Send + Sync>;

struct Node {
    links: Weak<Links>,
    /// Cancelled when the node crashes or closes.
    gone: CancellationToken,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct Fault {
    cut: bool,
    resets_new_links: bool,
    delay: Duration,
    drop_probability: f64,
}

impl Default for Network {
    fn default() -> Self {
        Self::new()
    }
}

impl Network {
    /// A network without faults, with the default [`Options`].
    pub fn new() -> Self {
        Self::with(Options::default(), 0)
    }

    /// A network with these options for every node. The random seed determines which batches are dropped.
    pub fn with(options: Options, seed: u64) -> Self {
        let state = State {
            nodes: HashMap::new(),
            faults: HashMap::new(),
            open: Vec::new(),
            protocols: HashMap::new(),
            rng: StdRng::seed_from_u64(seed),
            number: 0,
            interceptor: None,
        };
        Self { inner: Arc::new(Inner { options, state: Mutex::new(state), changed: watch::Sender::new(()) }) }
    }

    /// Adds a node at `address`, which may be any string. A previous node there is removed, as by
    /// [`crash`](Self::crash). Every join gets a new boot id. Must be called within a tokio runtime.
    pub fn join(
        &self,
        name: impl Into<String>,
        address: impl Into<String>,
        handler: Arc<dyn Handler>,
    ) -> Arc<dyn Transport> {
        self.join_impaired(name, address, handler, Impairments::none())
    }

    /// Like [`join`](Self::join), with links that the node itself can impair on purpose.
    pub fn join_impaired(
        &self,
        name: impl Into<String>,
        address: impl Into<String>,
        handler: Arc<dyn Handler>,
        impairments: Impairments,
    ) -> Arc<dyn Transport> {
        let (name, address) = (name.into(), address.into());
        self.crash(&address);
        let interceptor = self.inner.state.lock().interceptor.clone();
        let handler = interceptor.map_or(handler.clone(), |wrap| wrap(&address, handler));
        let boot_id = self.inner.number();
        let protocol = self.inner.state.lock().protocols.remove(&address);
        let versions = Arc::new(protocol.map_or_else(Versions::default, Versions::up_to));
        let links =
            Links::new(name.clone(), boot_id, self.inner.options.clone(), handler, impairments, versions.clone());
        let gone = CancellationToken::new();
        let node = Node { links: Arc::downgrade(&links), gone: gone.clone() };
        self.inner.state.lock().nodes.insert(address.clone(), node);
        links.attach(Arc::new(MemoryWire {
            network: self.inner.clone(),
            name,
            address,
            boot_id,
            versions,
            gone,
            links: Arc::downgrade(&links),
        }));
        Arc::new(links)
    }

    /// Limits the next node that joins at `address` to this version of the protocol. So a restart upgrades that node.
    #[doc(hidden)]
    pub fn set_next_protocol(&self, address: &str, version: u16) {
        self.inner.state.lock().protocols.insert(address.to_owned(), version);
    }

    /// The versions of the protocol that the node at `address` accepts now.
    #[doc(hidden)]
    pub fn protocols_of(&self, address: &str) -> Option<RangeInclusive<u16>> {
        self.inner.find(address).map(|(links, _)| links.versions.range())
    }

    /// Wraps the handler of each node that joins from now on. `wrap` also gets the node's address. A test can so repeat
    /// requests, or lose their responses.
    pub fn intercept(&self, wrap: impl Fn(&str, Arc<dyn Handler>) -> Arc<dyn Handler> + Send + Sync + 'static) {
        self.inner.state.lock().interceptor = Some(Arc::new(wrap));
    }

    /// Removes the node at `address`. Its links break, and nothing more is sent from it. Peers see the links go down;
    /// behind a cut, they notice by silence. Calls to its transport fail. Unknown addresses are ignored.
    pub fn crash(&self, address: &str) {
        let node = self.inner.state.lock().nodes.remove(address);
        if let Some(node) = node {
            node.gone.cancel();
        }
    }

    /// Blocks everything from `from` to `to` until the path is healed. Links notice by silence.
    pub fn cut(&self, from: &str, to: &str) {
        self.inner.fault(from, to, |fault| fault.cut = true);
    }

    /// Cuts both directions; see [`cut`](Self::cut).
    pub fn partition(&self, a: &str, b: &str) {
        self.cut(a, b);
        self.cut(b, a);
    }

    /// Cuts a node off from all other nodes that are present now.
    pub fn isolate(&self, address: &str) {
        let others: Vec<String> =
            self.inner.state.lock().nodes.keys().filter(|other| *other != address).cloned().collect();
        for other in others {
            self.partition(address, &other);
        }
    }

    /// Closes the link between two nodes, like a TCP reset. They dial again.
    pub fn disconnect(&self, a: &str, b: &str) {
        let mut state = self.inner.state.lock();
        state.open.retain(|(from, to, closed)| {
            if (from == a && to == b) || (from == b && to == a) {
                closed.cancel();
            }
            !closed.is_cancelled()
        });
    }

    /// Closes each link that `from` dials to `to` as soon as it is open, until the path is healed.
    #[cfg(simulation)]
    pub fn reset_new_links(&self, from: &str, to: &str) {
        self.inner.fault(from, to, |fault| fault.resets_new_links = true);
    }

    /// Ends every fault between two nodes.
    pub fn heal(&self, a: &str, b: &str) {
        self.inner.fault(a, b, |fault| *fault = Fault::default());
        self.inner.fault(b, a, |fault| *fault = Fault::default());
    }

    /// Ends every fault.
    pub fn heal_all(&self) {
        self.inner.state.lock().faults.clear();
        self.inner.changed.send_replace(());
    }

    /// Delays everything from `from` to `to` by this time.
    pub fn delay(&self, from: &str, to: &str, delay: Duration) {
        self.inner.fault(from, to, |fault| fault.delay = delay);
    }

    /// Loses each batch from `from` to `to` with this probability (0 to 1).
    pub fn drop_probability(&self, from: &str, to: &str, probability: f64) {
        self.inner.fault(from, to, |fault| fault.drop_probability = probability.clamp(0.0, 1.0));
    }
}

impl Inner {
    fn number(&self) -> u64 {
        let mut state = self.state.lock();
        state.number += 1;
        state.number
    }

    fn fault(&self, from: &str, to: &str, change: impl FnOnce(&mut Fault)) {
        let key = (from.to_owned(), to.to_owned());
        change(self.state.lock().faults.entry(key).or_default());
        self.changed.send_replace(());
    }

    fn faults(&self, from: &str, to: &str) -> Fault {
        let state = self.state.lock();
        if state.faults.is_empty() {
            return Fault::default();
        }
        state.faults.get(&(from.to_owned(), to.to_owned())).copied().unwrap_or_default()
    }

    fn drops(&self, probability: f64) -> bool {
        probability > 0.0 && self.state.lock().rng.random_bool(probability)
    }

    fn opened(&self, from: &str, to: &str, closed: CancellationToken) {
        if self.faults(from, to).resets_new_links {
            closed.cancel();
        }
        let mut state = self.state.lock();
        state.open.retain(|(_, _, closed)| !closed.is_cancelled());
        state.open.push((from.to_owned(), to.to_owned(), closed));
    }

    fn find(&self, address: &str) -> Option<(Arc<Links>, CancellationToken)> {
        let state = self.state.lock();
        let node = state.nodes.get(address)?;
        Some((node.links.upgrade()?, node.gone.clone()))
    }

    /// Completes when the path is open and its delay has passed.
    async fn passage(&self, from: &str, to: &str, since: Instant) -> Fault {
        let mut changed = self.changed.subscribe();
        loop {
            changed.mark_unchanged();
            let fault = self.faults(from, to);
            if !fault.cut {
                // A sleep takes until the next tick of the timer, even if its time has passed.
                if !fault.delay.is_zero() {
                    sleep_until(since + fault.delay).await;
                }
                return fault;
            }
            // This cannot fail, because the sender lives as long as the network.
            let _ = changed.changed().await;
        }
    }
}

struct MemoryWire {
    network: Arc<Inner>,
    name: String,
    address: String,
    boot_id: u64,
    versions: Arc<Versions>,
    gone: CancellationToken,
    links: Weak<Links>,
}

impl Wire for MemoryWire {
    fn dial(&self, me: NodeId, peer: Peer) -> BoxFuture<'static, Result<(), DialError>> {
        let link = LinkId(self.network.number());
        let hello = Hello {
            link,
            from: me,
            from_name: self.name.clone(),
            boot_id: self.boot_id,
            to: peer.node,
            to_name: peer.name,
            cluster: self.links.upgrade().and_then(|links| links.cluster()),
        };
        let dial = Dial {
            network: self.network.clone(),
            gone: self.gone.clone(),
            from: self.address.clone(),
            to: peer.address,
            versions: self.versions.clone(),
            hello,
        };
        let (links, limit) = (self.links.clone(), self.network.options.connect_timeout);
        Box::pin(async move {
            let address = dial.to.clone();
            match tokio::time::timeout(limit, dial.run(links)).await {
                Ok(result) => result,
                Err(_) => Err(DialError::Failed(format!("cannot connect to {address} within {limit:?}"))),
            }
        })
    }

    fn introduce(&self, address: String, request: Bytes, _: Duration) -> BoxFuture<'static, Introduced> {
        let (network, gone, from) = (self.network.clone(), self.gone.clone(), self.address.clone());
        let versions = self.versions.clone();
        Box::pin(async move {
            if gone.is_cancelled() {
                return Err("this node has stopped".to_owned());
            }
            network.passage(&from, &address, Instant::now()).await;
            let Some((links, there)) = network.find(&address) else {
                return Err(format!("cannot connect to {address}: nothing listens there"));
            };
            versions.shared_with(&links.versions).map_err(|mismatch| format!("{address}: {mismatch}"))?;
            let answer = tokio::select! {
                () = there.cancelled() => return Err(format!("{address}: the connection was closed")),
                () = gone.cancelled() => return Err("this node has stopped".to_owned()),
                answer = links.introduced(Counterpart::Anyone, request) => answer,
            };
            network.passage(&address, &from, Instant::now()).await;
            let reply = answer.map_err(|detail| format!("{address} refused: {detail}"))?;
            Ok((reply, Counterpart::Anyone))
        })
    }

    fn is_refused(&self, address: String) -> BoxFuture<'static, bool> {
        let (network, gone, from) = (self.network.clone(), self.gone.clone(), self.address.clone());
        Box::pin(async move {
            network.passage(&from, &address, Instant::now()).await;
            let is_absent = network.find(&address).is_none_or(|(_, there)| there.is_cancelled());
            network.passage(&address, &from, Instant::now()).await;
            is_absent && !gone.is_cancelled()
        })
    }

    fn close(&self) -> BoxFuture<'static, ()> {
        self.abandon();
        Box::pin(async {})
    }

    fn abandon(&self) {
        self.gone.cancel();
        let mut state = self.network.state.lock();
        // Another node may have taken the address since.
        if state.nodes.get(&self.address).is_some_and(|node| Weak::ptr_eq(&node.links, &self.links)) {
            state.nodes.remove(&self.address);
        }
    }
}

/// One attempt to open a link.
struct Dial {
    network: Arc<Inner>,
    gone: CancellationToken,
    from: String,
    to: String,
    versions: Arc<Versions>,
    hello: Hello,
}

impl Dial {
    async fn run(self, dialer: Weak<Links>) -> Result<(), DialError> {
        self.network.passage(&self.from, &self.to, Instant::now()).await;
        let address = self.to.clone();
        let failed = |what: &str| DialError::Failed(format!("{address}: {what}"));
        if self.gone.is_cancelled() {
            return Err(failed("this node has stopped"));
        }
        let Some((there, there_gone)) = self.network.find(&self.to) else {
            return Err(failed("nothing listens there"));
        };
        if !there.hears(&self.hello, self.network.options.handshake_timeout).await {
            return Err(failed("no handshake"));
        }
        let version = self.versions.shared_with(&there.versions).map_err(|mismatch| failed(&mismatch.to_string()))?;
        let process = |boot_id| Process { boot_id, version };
        there.greet(&self.hello).map_err(|unwelcome| match unwelcome {
            HelloRefusal::Unknown(detail) => DialError::Unknown { address: address.clone(), detail },
            HelloRefusal::Refused(detail) => failed(&detail),
        })?;
        self.network.passage(&self.to, &self.from, Instant::now()).await;
        let (boot_id, id, to_links) = (there.boot_id, self.hello.link, Arc::downgrade(&there));
        // Closed when either node crashes, or at once if one is already gone.
        let closed = self.gone.child_token();
        crate::__private::supervision::spawn(close_with(there_gone.clone(), closed.clone()));
        self.network.opened(&self.from, &self.to, closed.clone());
        let outward = Path {
            network: self.network.clone(),
            from: self.from.clone(),
            to: self.to.clone(),
            target: to_links,
            target_gone: there_gone,
            id,
            closed: closed.clone(),
        };
        let inward = Path {
            network: self.network,
            from: self.to,
            to: self.from,
            target: dialer.clone(),
            target_gone: self.gone,
            id,
            closed: closed.clone(),
        };
        let (out_line, out_pump) = outward.open();
        let (in_line, in_pump) = inward.open();
        if !there.link_up(id, self.hello.from, process(self.hello.boot_id), in_line) {
            closed.cancel();
            return Err(failed("refuses the link"));
        }
        let up = dialer.upgrade().is_some_and(|links| links.link_up(id, self.hello.to, process(boot_id), out_line));
        crate::__private::supervision::spawn(out_pump);
        crate::__private::supervision::spawn(in_pump);
        if !up {
            closed.cancel();
            return Err(failed("the link is no longer needed"));
        }
        Ok(())
    }
}

async fn close_with(gone: CancellationToken, closed: CancellationToken) {
    tokio::select! {
        () = gone.cancelled() => closed.cancel(),
        () = closed.cancelled() => {}
    }
}

/// One direction of a link.
struct Path {
    network: Arc<Inner>,
    from: String,
    to: String,
    target: Weak<Links>,
    target_gone: CancellationToken,
    id: LinkId,
    closed: CancellationToken,
}

impl Path {
    fn open(self) -> (Arc<MemoryLine>, impl Future<Output = ()>) {
        // The queue is bounded by the credit window of the link that writes to it.
        let (batches, queue) = mpsc::unbounded_channel();
        (Arc::new(MemoryLine { batches, closed: self.closed.clone() }), self.pump(queue))
    }

    async fn pump(self, mut queue: mpsc::UnboundedReceiver<(Instant, Vec<u8>)>) {
        let closed = self.closed.clone();
        tokio::select! {
            biased;
            () = closed.cancelled() => {}
            () = self.carry(&mut queue) => closed.cancel(),
        }
        drop(queue);
        // The notice that the link has closed takes the same path.
        tokio::select! {
            () = self.target_gone.cancelled() => {}
            _ = self.network.passage(&self.from, &self.to, Instant::now()) => {}
        }
        if let Some(target) = self.target.upgrade() {
            target.link_down(self.id, "the connection closed");
        }
    }

    async fn carry(&self, queue: &mut mpsc::UnboundedReceiver<(Instant, Vec<u8>)>) {
        while let Some((sent_at, batch)) = queue.recv().await {
            let fault = self.network.passage(&self.from, &self.to, sent_at).await;
            if self.network.drops(fault.drop_probability) {
                continue;
            }
            let Some(target) = self.target.upgrade() else { return };
            target.received(Bytes::from(batch));
        }
    }
}

struct MemoryLine {
    batches: mpsc::UnboundedSender<(Instant, Vec<u8>)>,
    closed: CancellationToken,
}

impl Line for MemoryLine {
    fn send(&self, batch: Vec<u8>) -> bool {
        !self.closed.is_cancelled() && self.batches.send((Instant::now(), batch)).is_ok()
    }

    fn hang_up(&self) {
        self.closed.cancel();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_seed_drops_the_same_batches() {
        let drops = |seed| {
            let network = Network::with(Options::default(), seed);
            (0..100).map(|_| network.inner.drops(0.5)).collect::<Vec<_>>()
        };
        assert_eq!(drops(42), drops(42));
        assert_ne!(drops(42), drops(43));
        assert!(drops(42).contains(&true) && drops(42).contains(&false));
    }
}
