//! Keeps a route to one peer while its link is down: finds a relay, watches it, and returns to the link.
//!
//! A link that comes back may lose large packets, or break again at once. So requests stay on the route until the link
//! has carried a large probe and has lasted for a while.

use super::Route;
use crate::transport::Transport as _;
use crate::transport::{
    Class, Error,
    frame::{Address, Envelope, Leg},
    link::Link,
    links::Links,
    slot::Slot,
    wire::{LinkId, Process},
};
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_entity::NodeId;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

/// The body of a probe. It is larger than any packet, so a path that loses large packets fails it.
static PROBE: [u8; 16 * 1024] = [0; 16 * 1024];
/// A link that has come back is used once it has lasted this many times `dead_after`.
const TRIAL_PERIODS: u32 = 3;

/// Runs until the links are dropped, or the Tokio task is aborted.
pub(in crate::transport) async fn run(links: Weak<Links>, me: NodeId, slot: Weak<Slot>) {
    let Some(strong) = links.upgrade() else { return };
    let (changes, tick, dead_after) = (strong.changes(), strong.options.heartbeat_interval, strong.options.dead_after);
    drop(strong);
    let mut keeper = Keeper { links, slot, me, changes, tick, dead_after };
    while let Some(route) = keeper.find().await {
        keeper.keep(route).await;
        if let Some((links, slot)) = keeper.parts() {
            links.change_route(&slot, |route| *route = None);
            tracing::info!(node = slot.name(), via = links.name_of(route.via), "requests are no longer relayed");
        }
    }
}

/// Holds the links only between waits, so that they can be dropped.
struct Keeper {
    links: Weak<Links>,
    slot: Weak<Slot>,
    me: NodeId,
    changes: watch::Receiver<()>,
    tick: Duration,
    dead_after: Duration,
}

type Probe = BoxFuture<'static, Result<Bytes, Error>>;

impl Keeper {
    /// Waits until there is no link and the peer answers through a relay. Sets that route.
    async fn find(&mut self) -> Option<Route> {
        let mut turn = 0;
        loop {
            self.changes.mark_unchanged();
            let Some((relay, process)) = self.candidate(turn) else {
                self.changes.changed().await.ok()?;
                continue;
            };
            let (via, before) = (relay.slot.node, self.slot.upgrade()?.present());
            if self.probe_through(relay, process)?.await.is_ok()
                && let Some(route) = self.adopt(via, process, before)
            {
                return Some(route);
            }
            turn += 1;
            sleep(self.tick).await;
        }
    }

    /// A link whose other end has a link with the peer, if this node has none. Each turn has another one.
    fn candidate(&self, turn: usize) -> Option<(Arc<Link>, Process)> {
        let (links, slot) = self.parts().filter(|(links, slot)| slot.link().is_none() && !links.is_closing())?;
        let relays = links.slots().into_iter().filter(|other| other.route().is_none()).filter_map(|other| other.link());
        let candidates: Vec<_> = relays
            .filter_map(|relay| relay.reported(slot.node).map(|process| (relay, process)))
            .filter(|(_, process)| slot.present() == Some(process.boot_id) || !slot.knows(process.boot_id))
            .collect();
        candidates.get(turn % candidates.len().max(1)).cloned()
    }

    /// Sets the route, unless a link has come up or has brought another process since the peer's was `before`.
    fn adopt(&self, via: NodeId, process: Process, before: Option<u64>) -> Option<Route> {
        let (links, slot) = self.parts()?;
        let route = Route { via, process, outlasts_new_link: before == Some(process.boot_id), is_cut: false };
        let mut is_set = false;
        links.change_route(&slot, |current| {
            is_set = slot.link().is_none() && slot.follows_after(before, process.boot_id);
            *current = is_set.then_some(route);
        });
        if is_set {
            tracing::info!(node = slot.name(), via = links.name_of(via), "there is no link; requests are relayed");
        }
        if is_set && !route.outlasts_new_link {
            // The peer has just started, so a dial may succeed before its pause is over.
            slot.poke.notify_one();
        }
        is_set.then_some(route)
    }

    /// Returns when the route is broken, or is not needed any more.
    async fn keep(&self, route: Route) {
        let mut changes = self.changes.clone();
        let broken = async { while self.relay(route).is_some() && changes.changed().await.is_ok() {} };
        tokio::select! {
            biased;
            () = broken => {}
            _ = self.until_refused(route) => {}
            _ = self.until_link_works() => {}
        }
    }

    /// The link with the relay, while the route is set and the relay has a link with the same process.
    fn relay(&self, route: Route) -> Option<Arc<Link>> {
        let (links, slot) = self.parts()?;
        slot.route()?;
        links.current(route.via).filter(|relay| relay.reported(slot.node) == Some(route.process))
    }

    /// Returns when the peer no longer accepts this node. A slow answer is no reason: the relay notices a silent peer.
    async fn until_refused(&self, route: Route) -> Option<()> {
        loop {
            sleep(self.dead_after).await;
            if let Err(Error::NotConnected(_)) = self.probe_through(self.relay(route)?, route.process)?.await {
                return Some(());
            }
        }
    }

    /// Returns when a link has passed its trial. Marks the route as cut while no link carries a large probe.
    async fn until_link_works(&self) -> Option<()> {
        let mut changes = self.changes.clone();
        let mut worked_at = Instant::now();
        let mut on_trial: Option<(LinkId, Instant)> = None;
        loop {
            changes.mark_unchanged();
            let link = self.slot.upgrade()?.link();
            on_trial = match (link, on_trial) {
                (Some(link), Some((id, _))) if link.id == id => on_trial,
                (Some(link), _) => {
                    let id = link.id;
                    self.probe_link(link)?.await.ok().map(|_| (id, Instant::now()))
                }
                (None, _) => None,
            };
            match on_trial {
                Some((_, since)) if since.elapsed() >= self.dead_after * TRIAL_PERIODS => return Some(()),
                Some(_) => worked_at = Instant::now(),
                None => {}
            }
            self.mark(on_trial.is_none() && worked_at.elapsed() >= self.dead_after)?;
            let _ = timeout(self.tick, changes.changed()).await;
        }
    }

    fn mark(&self, is_cut: bool) -> Option<()> {
        let (links, slot) = self.parts()?;
        if slot.route()?.is_cut != is_cut {
            links.change_route(&slot, |route| route.iter_mut().for_each(|route| route.is_cut = is_cut));
        }
        Some(())
    }

    fn probe_through(&self, relay: Arc<Link>, process: Process) -> Option<Probe> {
        let address = Address { node: self.slot.upgrade()?.node, boot_id: process.boot_id };
        let envelope = Envelope { leg: Leg::To, address, is_probe: true };
        Some(Box::pin(relay.request(Class::Raft, Some(envelope), Bytes::from_static(&PROBE), self.dead_after)))
    }

    /// The peer returns the probe, so it tests both directions.
    fn probe_link(&self, link: Arc<Link>) -> Option<Probe> {
        let address = Address { node: self.me, boot_id: self.links.upgrade()?.boot_id };
        let envelope = Envelope { leg: Leg::From, address, is_probe: true };
        Some(Box::pin(link.request(Class::Raft, Some(envelope), Bytes::from_static(&PROBE), self.dead_after)))
    }

    fn parts(&self) -> Option<(Arc<Links>, Arc<Slot>)> {
        Some((self.links.upgrade()?, self.slot.upgrade()?))
    }
}
