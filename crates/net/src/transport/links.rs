//! The links of one node over any [`Wire`]: its peers, the links that are up, and the dialling.
//!
//! ```text
//! request ─▶ slot of the peer ─▶ its link, or that of its relay ─▶ line (wire)
//! wire ─▶ greet · link_up · received · link_down ─▶ link ─▶ handler
//! ```
//!
//! Invariants:
//! - At most one link per peer is current, and a newer one replaces it.
//! - The node with the smaller id dials.
//! - No lock is held while a line or a handler is called.

use super::{
    Class, Counterpart, CutLink, Error, Handler, INTRODUCTION_BYTES_MAX, Introduced, LinkState, LinkView, Options,
    Peer, Transport, dialer,
    frame::{Address, Envelope, Header, Leg},
    impaired::{self, Gate},
    link::{Arrived, Link},
    refusal,
    relay::{Route, route},
    slot::Slot,
    versions::Versions,
    wire::{DialError, Hello, Line, LinkId, Process, Wire},
};
use crate::{
    __private::supervision::spawn_restarting,
    impairment::{Direction, Impairments},
};
use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use parking_lot::RwLock;
use quorate_entity::{ClusterId, NodeId};
use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, MissedTickBehavior},
};

/// Reports are repeated after this many heartbeats, because a batch can be lost.
const REPORT_EVERY_BEATS: u64 = 5;

/// See the module documentation. Created together with its wire by `transport::start` or a memory network.
pub(super) struct Links {
    pub name: String,
    pub boot_id: u64,
    pub options: Options,
    pub versions: Arc<Versions>,
    handler: Arc<dyn Handler>,
    impairments: Impairments,
    cluster: OnceLock<ClusterId>,
    wire: OnceLock<Arc<dyn Wire>>,
    runtime: tokio::runtime::Handle,
    peers: RwLock<Peers>,
    open: RwLock<HashMap<LinkId, Arc<Link>>>,
    view: watch::Sender<LinkView>,
    /// Changes with every link, route and report.
    changes: watch::Sender<()>,
    closing: AtomicBool,
}

#[derive(Default)]
struct Peers {
    me: Option<NodeId>,
    slots: BTreeMap<NodeId, Arc<Slot>>,
}

/// The reason why a hello is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum HelloRefusal {
    /// This node does not know the caller (yet). The caller may try again soon.
    Unknown(String),
    /// The caller wanted another node, or must not dial this one.
    Refused(String),
}

impl Links {
    /// Creates links without a wire. Call [`attach`](Self::attach) next.
    pub fn new(
        name: String,
        boot_id: u64,
        options: Options,
        handler: Arc<dyn Handler>,
        impairments: Impairments,
        versions: Arc<Versions>,
    ) -> Arc<Self> {
        Arc::new(Self {
            name,
            boot_id,
            options,
            versions,
            handler,
            impairments,
            cluster: OnceLock::new(),
            wire: OnceLock::new(),
            runtime: tokio::runtime::Handle::current(),
            peers: RwLock::default(),
            open: RwLock::default(),
            view: watch::Sender::new(LinkView::new()),
            changes: watch::Sender::new(()),
            closing: AtomicBool::new(false),
        })
    }

    /// Sets the wire, and starts the heartbeat.
    pub fn attach(self: &Arc<Self>, wire: Arc<dyn Wire>) {
        let attached = self.wire.set(wire).is_ok();
        assert!(attached, "links have one wire");
        let (links, interval) = (Arc::downgrade(self), self.options.heartbeat_interval);
        spawn_restarting(&self.runtime, move || beat(links.clone(), interval));
    }

    /// Reports that a part of the wire has ended, unless the links are being closed.
    pub fn wire_failed(&self, why: &str) {
        if !self.is_closing() {
            self.handler.links_failed(why);
        }
    }

    /// Checks that a caller is the peer that it claims to be, and that it wants this node.
    pub fn greet(&self, hello: &Hello) -> Result<(), HelloRefusal> {
        if self.closing.load(Ordering::Acquire) {
            return Err(HelloRefusal::Refused(format!("node {} is shutting down", self.name)));
        }
        if let Some((mine, theirs)) = self.cluster().zip(hello.cluster).filter(|(mine, theirs)| mine != theirs) {
            let detail = format!("node {} belongs to cluster {mine}, not to cluster {theirs}", self.name);
            return Err(HelloRefusal::Refused(detail));
        }
        let peers = self.peers.read();
        let Some(me) = peers.me else {
            return Err(HelloRefusal::Unknown(format!("node {} belongs to no cluster yet", self.name)));
        };
        if hello.to != me || hello.to_name != self.name {
            let detail = format!("this is node {me} ({}), not node {} ({})", self.name, hello.to, hello.to_name);
            return Err(HelloRefusal::Refused(detail));
        }
        let Some(slot) = peers.slots.get(&hello.from) else {
            let detail = format!("node {} ({}) is not in the roster of {}", hello.from, hello.from_name, self.name);
            return Err(HelloRefusal::Unknown(detail));
        };
        let known = slot.peer.read().name.clone();
        if known != hello.from_name {
            return Err(HelloRefusal::Refused(format!("node {} is {known}, not {}", hello.from, hello.from_name)));
        }
        if hello.from >= me {
            return Err(HelloRefusal::Refused(format!(
                "node {me} connects to node {}, not the other way round",
                hello.from
            )));
        }
        Ok(())
    }

    /// Adds the link of a new connection with `peer`, which replaces an earlier one. Returns `false` if it is not
    /// wanted.
    pub fn link_up(self: &Arc<Self>, id: LinkId, peer: NodeId, process: Process, line: Arc<dyn Line>) -> bool {
        let Process { boot_id, version } = process;
        let Some(slot) = self.slot(peer) else { return false };
        if !slot.follows(boot_id) {
            tracing::warn!(
                node = slot.name(),
                boot_id = format_args!("{boot_id:016x}"),
                "the link belongs to an earlier process"
            );
            return false;
        }
        let name = slot.name();
        slot.is_stopping.store(false, Ordering::Relaxed);
        let line = impaired::outgoing(&self.impairments, &name, line);
        let inlet = self.inlet(id, &name);
        let link = Link::new(id, process, slot.clone(), line, inlet, self.handler.clone(), &self.options);
        let former = {
            let mut open = self.open.write();
            // Checked under the lock that `shut` takes, so that no link is added after it. The same holds for a
            // version that is refused meanwhile.
            if self.closing.load(Ordering::Acquire) || open.contains_key(&id) || self.versions.check(version).is_err() {
                return false;
            }
            open.insert(id, link.clone());
            let former = slot.link.write().replace(link.clone());
            if let Some(former) = &former {
                open.remove(&former.id);
            }
            former
        };
        self.change_route(&slot, |route| {
            route.take_if(|route| !route.outlasts_new_link || route.process.boot_id != boot_id);
        });
        if let Some(former) = former {
            tracing::debug!(node = %peer, "a new connection replaces the former one");
            former.close();
            former.hang_up();
        }
        tracing::info!(node = slot.name(), boot_id = format_args!("{boot_id:016x}"), version, "link is up");
        let sending = link.clone();
        spawn_restarting(&self.runtime, move || sending.clone().send_loop());
        let wanted = self.slot(peer).is_some_and(|slot| Arc::ptr_eq(&slot, &link.slot));
        if !wanted {
            self.link_down(id, "the peer was removed");
        }
        wanted
    }

    /// Removes the link of a connection that is gone. Callers that wait for a reply get an error. Ignores unknown ids.
    pub fn link_down(&self, id: LinkId, reason: &str) {
        let link = {
            let mut open = self.open.write();
            let Some(link) = open.remove(&id) else { return };
            link.slot.link.write().take_if(|current| current.id == id);
            link
        };
        self.show(&link.slot);
        let node = link.slot.name();
        if self.is_closing() || self.slot(link.slot.node).is_none() {
            tracing::info!(node, reason, "link is down");
        } else if link.slot.is_stopping.load(Ordering::Relaxed) {
            tracing::info!(node, reason = "the node has stopped", "link is down");
        } else {
            tracing::warn!(node, reason, "link is down");
        }
        metrics::counter!("quorate_link_down_total").increment(1);
        link.close();
        link.slot.poke.notify_one();
    }

    /// Handles a batch that came in over some connection. Batches of closed connections are dropped.
    pub fn received(&self, mut batch: Bytes) {
        let len = batch.len() as u64;
        let header = match Header::take(&mut batch) {
            Ok(header) => header,
            Err(malformed) => return tracing::warn!(%malformed, "dropped a batch of an unknown link"),
        };
        let link = self.open.read().get(&LinkId(header.link)).cloned();
        let Some(link) = link else {
            return tracing::debug!(link = header.link, "dropped a batch of a connection that is not open");
        };
        let arrived = (header, batch, len);
        let passed = match &link.inlet {
            Some(inlet) => inlet.pass(arrived),
            None => Some(arrived),
        };
        if let Some(arrived) = passed {
            self.take_in(&link, arrived);
        }
    }

    fn take_in(&self, link: &Arc<Link>, arrived: Arrived) {
        if let Err(malformed) = link.receive(self, arrived) {
            self.drop_link(link, &malformed.to_string());
        }
    }

    /// The gate for batches that come in from `peer`, if they can be impaired.
    fn inlet(self: &Arc<Self>, id: LinkId, peer: &str) -> Option<Gate<Arrived>> {
        let path = self.impairments.path(peer, Direction::Incoming)?;
        let links = Arc::downgrade(self);
        Some(Gate::new(path, move |arrived| {
            let Some(links) = links.upgrade() else { return false };
            // The link may have closed while the batch was delayed.
            let Some(link) = links.open.read().get(&id).cloned() else { return false };
            links.take_in(&link, arrived);
            true
        }))
    }

    /// Opens a link through `wire`. If the path is cut on purpose, this fails as if nobody had answered.
    pub fn dial(&self, wire: &Arc<dyn Wire>, me: NodeId, peer: Peer) -> BoxFuture<'static, Result<(), DialError>> {
        let (within, name, address) = (self.options.connect_timeout, peer.name.clone(), peer.address.clone());
        let reachable = self.impairments.clone().reachable(name, within);
        let dial = wire.dial(me, peer);
        Box::pin(async move {
            match reachable.await {
                true => dial.await,
                false => Err(DialError::Failed(format!("cannot connect to {address} within {within:?}"))),
            }
        })
    }

    /// Waits until traffic with a caller passes in both directions. Returns `false` if that takes longer than `within`.
    pub async fn hears(&self, hello: &Hello, within: Duration) -> bool {
        self.impairments.clone().reachable(hello.from_name.clone(), within).await
    }

    /// The name of the peer at an address.
    fn name_at(&self, address: &str) -> Option<String> {
        let peers = self.peers.read();
        let mut all = peers.slots.values().map(|slot| slot.peer.read());
        all.find(|peer| peer.address == address).map(|peer| peer.name.clone())
    }

    /// Answers an introduction that came over the wire.
    pub async fn introduced(&self, caller: Counterpart, request: Bytes) -> Result<Bytes, String> {
        let reply = self.handler.introduce(caller, request).await?;
        if reply.len() > INTRODUCTION_BYTES_MAX {
            return Err(format!(
                "the reply of {} bytes exceeds the limit of {INTRODUCTION_BYTES_MAX} bytes",
                reply.len()
            ));
        }
        Ok(reply)
    }

    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster.get().copied()
    }

    pub fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Acquire)
    }

    pub fn wire(&self) -> Option<Arc<dyn Wire>> {
        self.wire.get().cloned()
    }

    /// Changes the route to a peer, and publishes the result.
    pub fn change_route(&self, slot: &Slot, change: impl FnOnce(&mut Option<Route>)) {
        change(&mut slot.route.write());
        self.show(slot);
    }

    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub fn note_change(&self) {
        self.changes.send_replace(());
    }

    pub fn slots(&self) -> Vec<Arc<Slot>> {
        self.peers.read().slots.values().cloned().collect()
    }

    pub fn slot(&self, node: NodeId) -> Option<Arc<Slot>> {
        self.peers.read().slots.get(&node).cloned()
    }

    pub fn current(&self, node: NodeId) -> Option<Arc<Link>> {
        self.peers.read().slots.get(&node)?.link.read().clone()
    }

    /// The link that carries the requests for a peer, with their envelope if it leads to a relay.
    fn way(&self, to: NodeId) -> Option<(Arc<Link>, Option<Envelope>)> {
        let slot = self.slot(to)?;
        let relayed = slot.route().and_then(|route| {
            let address = Address { node: to, boot_id: route.process.boot_id };
            let relay = self.current(route.via)?;
            Some((relay, Some(Envelope { leg: Leg::To, address, is_probe: false })))
        });
        relayed.or_else(|| Some((slot.link()?, None)))
    }

    /// Publishes the state of a peer to this node, if it still is a peer, and to the other peers.
    fn show(&self, slot: &Slot) {
        // The slot is read under the lock of the view, so that an older state does not replace a newer one.
        self.view.send_if_modified(|view| {
            let Some(state) = view.get_mut(&slot.node) else { return false };
            match slot.link().map(|link| link.process).or_else(|| slot.route().map(|route| route.process)) {
                Some(Process { boot_id, version }) => *state = LinkState { up: true, boot_id, version },
                None => state.up = false,
            }
            true
        });
        self.note_change();
        self.announce(false);
    }

    fn drop_link(&self, link: &Arc<Link>, reason: &str) {
        self.link_down(link.id, reason);
        link.hang_up();
    }

    fn replace_peers(self: &Arc<Self>, me: NodeId, wanted: Vec<Peer>) {
        let wanted: BTreeMap<NodeId, Peer> =
            wanted.into_iter().filter(|peer| peer.node != me).map(|peer| (peer.node, peer)).collect();
        let mut removed = Vec::new();
        {
            let mut peers = self.peers.write();
            peers.me = Some(me);
            peers.slots.retain(|node, slot| {
                let keep = wanted.contains_key(node);
                if !keep {
                    removed.push(slot.clone());
                }
                keep
            });
            for (node, peer) in wanted {
                self.want(&mut peers, me, node, peer);
            }
        }
        for slot in removed {
            slot.stop_tasks();
            if let Some(link) = slot.link() {
                self.drop_link(&link, "the peer was removed");
            }
            self.view.send_modify(|view| {
                view.remove(&slot.node);
            });
        }
    }

    fn want(self: &Arc<Self>, peers: &mut Peers, me: NodeId, node: NodeId, peer: Peer) {
        if let Some(slot) = peers.slots.get(&node) {
            let changed = std::mem::replace(&mut *slot.peer.write(), peer.clone()) != peer;
            if changed {
                slot.poke.notify_one();
            }
            return;
        }
        let slot = Slot::new(peer, &self.options);
        self.view.send_modify(|view| {
            view.insert(node, LinkState::default());
        });
        let (links, of_peer) = (Arc::downgrade(self), Arc::downgrade(&slot));
        if me < node {
            let (links, of_peer) = (links.clone(), of_peer.clone());
            let dial = move || dialer::run(links.clone(), me, of_peer.clone());
            slot.tasks.lock().push(spawn_restarting(&self.runtime, dial).abort_handle());
        }
        let route = move || route::run(links.clone(), me, of_peer.clone());
        slot.tasks.lock().push(spawn_restarting(&self.runtime, route).abort_handle());
        peers.slots.insert(node, slot);
    }

    async fn shut(self: Arc<Self>, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        let open: Vec<Arc<Link>> = {
            let open = self.open.write();
            self.closing.store(true, Ordering::Release);
            open.values().cloned().collect()
        };
        for slot in self.slots() {
            slot.stop_tasks();
            self.change_route(&slot, |route| *route = None);
        }
        if tokio::time::timeout_at(deadline, join_all(open.iter().map(|link| link.drained()))).await.is_err() {
            tracing::warn!("closing links before peers acknowledged everything");
        }
        for link in open {
            self.drop_link(&link, "this node is closing");
        }
        if let Some(wire) = self.wire.get() {
            wire.close().await;
        }
    }
}

impl Transport for Arc<Links> {
    fn request(
        &self,
        to: NodeId,
        class: Class,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        match self.way(to) {
            Some((link, envelope)) => Box::pin(link.request(class, envelope, request, timeout)),
            None => Box::pin(async move { Err(Error::NotConnected(to)) }),
        }
    }

    fn introduce(&self, address: String, request: Bytes, timeout: Duration) -> BoxFuture<'static, Introduced> {
        let wire = self.wire.get().cloned();
        let (impairments, peer) = (self.impairments.clone(), self.name_at(&address));
        Box::pin(async move {
            if request.len() > INTRODUCTION_BYTES_MAX {
                return Err(format!(
                    "an introduction of {} bytes exceeds the limit of {INTRODUCTION_BYTES_MAX} bytes",
                    request.len()
                ));
            }
            let Some(wire) = wire else { return Err("the links are not started".to_owned()) };
            let timeout = wire.prepare_introduction(address.clone(), timeout).await;
            let asked = async {
                if let Some(peer) = peer
                    && !impairments.reachable(peer, timeout).await
                {
                    std::future::pending::<()>().await;
                }
                wire.introduce(address.clone(), request, timeout).await
            };
            match tokio::time::timeout(timeout, asked).await {
                Ok(answer) => answer,
                Err(_) => Err(format!("{address} did not answer within {timeout:?}")),
            }
        })
    }

    fn set_cluster(&self, cluster: ClusterId) {
        assert_eq!(*self.cluster.get_or_init(|| cluster), cluster, "a node never changes its cluster");
    }

    fn set_peers(&self, me: NodeId, peers: Vec<Peer>) {
        self.replace_peers(me, peers);
    }

    fn links(&self) -> watch::Receiver<LinkView> {
        self.view.subscribe()
    }

    fn protocol(&self) -> u16 {
        *self.versions.range().end()
    }

    fn refuse_protocols_below(&self, version: u16) {
        self.versions.refuse_below(version);
        let older: Vec<_> = self.open.read().values().filter(|link| link.process.version < version).cloned().collect();
        for link in older {
            self.drop_link(&link, "the cluster has finished its upgrade, and the link has an older version");
        }
    }

    fn older_peer(&self) -> Option<String> {
        self.versions.older_peer.get().cloned()
    }

    fn name_of(&self, peer: NodeId) -> String {
        self.slot(peer).map_or_else(|| peer.to_string(), |slot| slot.name())
    }

    fn is_linked(&self, peer: NodeId) -> bool {
        self.current(peer).is_some()
    }

    fn refuses_connections(&self, peer: NodeId) -> BoxFuture<'static, bool> {
        match self.wire().zip(self.slot(peer)) {
            Some((wire, slot)) => {
                Box::pin(refusal::is_refused(wire, self.impairments.clone(), slot.peer.read().clone()))
            }
            None => Box::pin(std::future::ready(false)),
        }
    }

    fn cut_links(&self) -> Vec<CutLink> {
        let me = self.peers.read().me;
        me.map(|me| self.known_cuts(me)).unwrap_or_default()
    }

    fn close(&self, timeout: Duration) -> BoxFuture<'static, ()> {
        Box::pin(self.clone().shut(timeout))
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        for link in std::mem::take(self.open.get_mut()).into_values() {
            link.close();
            link.hang_up();
        }
        for slot in self.peers.get_mut().slots.values() {
            slot.stop_tasks();
        }
        if let Some(wire) = self.wire.get() {
            wire.abandon();
        }
    }
}

/// Sends a heartbeat to every peer, and closes the links of silent peers.
async fn beat(links: Weak<Links>, interval: Duration) {
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut former = Instant::now();
    for beat in 1_u64.. {
        ticks.tick().await;
        let Some(links) = links.upgrade() else { return };
        // A late tick means that this node was stopped, not its peers. Handle their waiting batches first.
        let late = former.elapsed() > interval * 2;
        former = Instant::now();
        let open: Vec<Arc<Link>> = links.open.read().values().cloned().collect();
        for link in open {
            let silence = link.silence();
            if silence > links.options.dead_after && !late {
                links.drop_link(&link, &format!("silent for {silence:?}"));
            } else {
                link.heartbeat();
            }
        }
        links.announce(beat.is_multiple_of(REPORT_EVERY_BEATS));
    }
}
