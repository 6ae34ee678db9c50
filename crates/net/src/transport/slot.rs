//! The state of one peer: its address, its link or its route through a relay, and its running handlers.

use super::{Class, Options, Peer, link::Link, relay::Route};
use parking_lot::{Mutex, RwLock};
use quorate_entity::NodeId;
use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};
use tokio::{sync::Notify, task::AbortHandle};

/// Number of the peer's processes that are remembered.
const PROCESSES_MAX: usize = 64;

pub(super) struct Slot {
    pub node: NodeId,
    /// The name and the address may change; the node id does not.
    pub peer: RwLock<Peer>,
    pub link: RwLock<Option<Arc<Link>>>,
    /// Requests take the route while there is one. Locked before `link`.
    pub route: RwLock<Option<Route>>,
    /// Wakes the dialler when the link went down or the address changed.
    pub poke: Notify,
    /// True if the peer has announced its stop on the last link. The end of that link is then no reason for a warning.
    pub is_stopping: AtomicBool,
    /// The dialler and the Tokio task that keeps the route.
    pub tasks: Mutex<Vec<AbortHandle>>,
    /// Boot ids of the peer's processes, the present one last.
    processes: Mutex<VecDeque<u64>>,
    raft: Limit,
    commands: Limit,
}

#[derive(Debug)]
struct Limit {
    running: AtomicUsize,
    max: usize,
}

/// One running handler. Dropping it makes room for another.
pub(super) struct Running {
    slot: Arc<Slot>,
    class: Class,
}

impl Slot {
    pub fn new(peer: Peer, options: &Options) -> Arc<Self> {
        let limit = |max| Limit { running: AtomicUsize::new(0), max };
        Arc::new(Self {
            node: peer.node,
            peer: RwLock::new(peer),
            link: RwLock::new(None),
            poke: Notify::new(),
            route: RwLock::new(None),
            is_stopping: AtomicBool::new(false),
            tasks: Mutex::default(),
            processes: Mutex::default(),
            raft: limit(options.raft_handlers_max),
            commands: limit(options.command_handlers_max),
        })
    }

    pub fn name(&self) -> String {
        self.peer.read().name.clone()
    }

    pub fn link(&self) -> Option<Arc<Link>> {
        self.link.read().clone()
    }

    pub fn route(&self) -> Option<Route> {
        *self.route.read()
    }

    pub fn stop_tasks(&self) {
        self.tasks.lock().drain(..).for_each(|task| task.abort());
    }

    /// The boot id of the peer's present process.
    pub fn present(&self) -> Option<u64> {
        self.processes.lock().back().copied()
    }

    /// Returns `true` if this is the peer's present process or an earlier one.
    pub fn knows(&self, boot_id: u64) -> bool {
        self.processes.lock().contains(&boot_id)
    }

    /// Returns `true` if this process of the peer may have the link. A process that another one has replaced may never
    /// have it again: two processes that act for one node could vote twice.
    pub fn follows(&self, boot_id: u64) -> bool {
        follow(&mut self.processes.lock(), boot_id)
    }

    /// Like [`follows`](Self::follows), but only if the present process still is `before`.
    pub fn follows_after(&self, before: Option<u64>, boot_id: u64) -> bool {
        let mut processes = self.processes.lock();
        processes.back().copied() == before && follow(&mut processes, boot_id)
    }

    /// Makes room for one more handler, if its class is below its limit. Raft has its own limit.
    pub fn admit(self: &Arc<Self>, class: Class) -> Option<Running> {
        let limit = self.limit(class);
        if limit.running.fetch_add(1, Ordering::AcqRel) >= limit.max {
            limit.running.fetch_sub(1, Ordering::AcqRel);
            metrics::counter!("quorate_link_handlers_exhausted_total").increment(1);
            return None;
        }
        Some(Running { slot: self.clone(), class })
    }

    pub fn idle(&self) -> bool {
        [Class::Raft, Class::Command].iter().all(|class| self.limit(*class).running.load(Ordering::Acquire) == 0)
    }

    fn limit(&self, class: Class) -> &Limit {
        match class {
            Class::Raft => &self.raft,
            Class::Command => &self.commands,
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.slot.limit(self.class).running.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.stop_tasks();
    }
}

fn follow(processes: &mut VecDeque<u64>, boot_id: u64) -> bool {
    match processes.iter().position(|known| *known == boot_id) {
        Some(at) => at + 1 == processes.len(),
        None => {
            processes.push_back(boot_id);
            if processes.len() > PROCESSES_MAX {
                processes.pop_front();
            }
            true
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::NodeId;

    #[test]
    fn a_process_that_another_has_followed_gets_no_link_any_more() {
        let peer = Peer { node: NodeId(2), name: "b".into(), address: "b".into() };
        let slot = Slot::new(peer, &Options::default());
        assert!(slot.follows(1) && slot.follows(1) && slot.follows(2));
        assert!(!slot.follows(1));
        assert!(slot.follows(2), "the one that followed it keeps its place");
        (3..).take(PROCESSES_MAX).for_each(|process| assert!(slot.follows(process)));
        assert_eq!(slot.processes.lock().len(), PROCESSES_MAX);
    }
}
