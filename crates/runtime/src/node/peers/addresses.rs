//! Finds members that are not at their address in the catalog.
//!
//! The catalog changes only with a quorum, and a quorum needs links. So while a link is missing, a node calls the seeds
//! and all addresses that it has heard of. A member that calls or answers is dialled at the address in its hello, until
//! the catalog has a new one. The calls also tell a seed with an empty directory that its cluster exists.
//!
//! Invariants:
//! - An address counts only if it comes from a hello with the id of this cluster, and the name and instance of a member.
//!   Gossip and reports of other nodes only suggest where to call.
//! - An address decides only where to dial. A copy of a data directory accepts no link before its start is accepted
//!   (ONE-INCARNATION).

use super::roster::Roster;
use crate::{
    catalog::{
        Member,
        bootstrap::{self, Hello},
        strangers,
    },
    node::every_second::every,
};
use futures::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use quorate_entity::{ClusterId, NodeId};
use quorate_net::transport::Peer;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;

/// Interval of the calls to a seed that does not answer. Several fit into [`bootstrap::LISTEN_BEFORE_FOUNDING`].
const TICK: Duration = Duration::from_millis(200);
/// Pause after any other call.
const PAUSE: Duration = Duration::from_secs(2);

/// Tells the links where to dial.
pub struct AddressBook {
    roster: Arc<Roster>,
    addresses: Mutex<Addresses>,
}

/// The addresses at which this node dials the other members.
#[derive(Default)]
struct Addresses {
    /// This node and the members to link with. `None` until it may link.
    wanted: Option<(NodeId, Vec<Member>)>,
    moved: BTreeMap<NodeId, Moved>,
}

/// A member's address that the catalog does not have.
struct Moved {
    /// The address in the catalog. When that one changes, the catalog is newer.
    from: String,
    to: String,
}

impl Addresses {
    fn of<'a>(&'a self, member: &'a Member) -> &'a str {
        let moved = self.moved.get(&member.node).filter(|moved| moved.from == member.address);
        moved.map_or(&member.address, |moved| &moved.to)
    }

    /// Records the address of a member. Returns true if it has changed.
    fn note(&mut self, member: &Member, address: &str) -> bool {
        let is_changed = self.of(member) != address;
        if is_changed {
            self.moved.insert(member.node, Moved { from: member.address.clone(), to: address.to_owned() });
        }
        is_changed
    }

    fn set_members(&mut self, me: NodeId, members: &[Member]) {
        self.moved.retain(|node, moved| members.iter().any(|m| m.node == *node && m.address == moved.from));
        self.wanted = Some((me, members.to_vec()));
    }

    fn peers(&self) -> Option<(NodeId, Vec<Peer>)> {
        let (me, members) = self.wanted.as_ref()?;
        let peer = |m: &Member| Peer { node: m.node, name: m.name.clone(), address: self.of(m).to_owned() };
        Some((*me, members.iter().filter(|m| m.node != *me).map(peer).collect()))
    }
}

/// The result of a call to an address.
struct Call {
    address: String,
    is_silent_seed: bool,
    /// The addresses of the members, if a seed has reported them.
    reported: Vec<String>,
}

impl AddressBook {
    pub fn new(roster: Arc<Roster>) -> Self {
        Self { roster, addresses: Mutex::default() }
    }

    /// Keeps links with these members, and with no others.
    pub fn link_with(&self, me: NodeId, members: &[Member]) {
        let mut addresses = self.addresses.lock();
        addresses.set_members(me, members);
        self.set_peers(&addresses);
    }

    /// Called with the lock held, so that an older list cannot replace a newer one.
    fn set_peers(&self, addresses: &Addresses) {
        if let Some((me, peers)) = addresses.peers() {
            self.roster.transport.set_peers(me, peers);
        }
    }

    /// The latest known address of each member.
    pub fn member_addresses(&self) -> Vec<String> {
        let members = self.roster.view.members();
        let addresses = self.addresses.lock();
        members.iter().map(|member| addresses.of(member).to_owned()).collect()
    }

    /// Records the address in the hello of a member, unless there is a link with that member.
    pub fn note_address(&self, hello: &Hello) {
        if self.roster.member.get().is_none_or(|me| hello.cluster != Some(me.peers.cluster)) {
            return;
        }
        let is_sender = |member: &Member| member.name == hello.name && member.instance == hello.instance;
        let Some(member) = self.unlinked_members().into_iter().find(is_sender) else { return };
        let mut addresses = self.addresses.lock();
        if addresses.note(&member, &hello.address) {
            tracing::info!(name = member.name, address = hello.address, "a member has another address");
            self.set_peers(&addresses);
        }
    }

    fn unlinked_members(&self) -> Vec<Member> {
        let me = self.roster.member_id();
        let mut members = self.roster.view.members();
        members.retain(|member| Some(member.node) != me && !self.roster.transport.is_linked(member.node));
        members
    }

    /// Looks for the members without a link. Calls run concurrently, so that a timeout delays no other call.
    pub async fn find_members(self: Arc<Self>, cluster: ClusterId) {
        let mut links = self.roster.transport.links();
        let mut tick = every(TICK);
        let mut calls = FuturesUnordered::new();
        let (mut in_progress, mut reported) = (BTreeSet::new(), BTreeMap::new());
        let mut paused_until: BTreeMap<String, Instant> = BTreeMap::new();
        loop {
            tokio::select! {
                biased;
                Some(call) = calls.next() => {
                    let Call { address, is_silent_seed, reported: addresses } = call;
                    in_progress.remove(&address);
                    if !is_silent_seed {
                        paused_until.insert(address.clone(), Instant::now() + PAUSE);
                    }
                    if !addresses.is_empty() {
                        reported.insert(address, addresses);
                    }
                    continue;
                }
                _ = tick.tick() => {}
            }
            // A seed that has just lost its link may be back with an empty directory at any moment.
            let is_changed = links.borrow_and_update().has_changed();
            let seeds = &self.roster.config.node.seeds;
            paused_until.retain(|address, until| *until > Instant::now() && !(is_changed && seeds.contains(address)));
            for address in self.addresses_to_call(reported.values().flatten()) {
                if !paused_until.contains_key(&address) && in_progress.insert(address.clone()) {
                    calls.push(self.call(address, cluster));
                }
            }
        }
    }

    /// All addresses at which a member without a link may be.
    fn addresses_to_call<'a>(&self, reported: impl Iterator<Item = &'a String>) -> BTreeSet<String> {
        let unlinked = self.unlinked_members();
        if unlinked.is_empty() {
            return BTreeSet::new();
        }
        let (members, gossip) = (self.roster.view.members(), self.roster.gossip.view());
        let addresses = self.addresses.lock();
        let mut all: BTreeSet<String> = reported.cloned().collect();
        all.extend(self.roster.config.node.seeds.iter().cloned());
        for linked in
            members.iter().filter(|member| member.instance != self.roster.instance && !unlinked.contains(member))
        {
            all.remove(addresses.of(linked));
        }
        for member in &unlinked {
            all.extend([member.address.clone(), addresses.of(member).to_owned()]);
            all.extend(gossip.get(&member.node).map(|seen| seen.record.address.clone()));
        }
        all.remove(self.roster.config.node.advertised());
        all
    }

    async fn call(&self, address: String, cluster: ClusterId) -> Call {
        let is_seed = self.roster.config.node.seeds.contains(&address);
        let Ok(answer) = bootstrap::greet(&self.roster.transport, &address, &self.roster.hello()).await else {
            return Call { address, is_silent_seed: is_seed, reported: Vec::new() };
        };
        strangers::warn_if_stranger(&address, &answer, cluster);
        self.note_address(&answer);
        // All nodes call the seeds, so these know the addresses of the members that are no seeds.
        let reported = match is_seed && answer.cluster == Some(cluster) {
            true => bootstrap::ask_for_addresses(&self.roster.transport, &address, cluster).await,
            false => Vec::new(),
        };
        Call { address, is_silent_seed: false, reported }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_entity::InstanceId;

    fn member_at(address: &str) -> Member {
        let (node, instance) = (NodeId(2), InstanceId(2));
        Member { node, name: "b".into(), instance, address: address.into(), http: String::new(), zone: None }
    }

    fn dialled(addresses: &Addresses) -> Option<Vec<String>> {
        addresses.peers().map(|(_, peers)| peers.into_iter().map(|peer| peer.address).collect())
    }

    #[test]
    fn address_from_a_hello_is_dialled_until_the_catalog_has_a_new_one() {
        let mut addresses = Addresses::default();
        assert!(addresses.note(&member_at("old"), "heard"));
        assert!(!addresses.note(&member_at("old"), "heard"));
        assert_eq!(dialled(&addresses), None, "a node that may not link dials nobody");
        for (in_catalog, expected) in [("old", "heard"), ("new", "new"), ("old", "old")] {
            addresses.set_members(NodeId(1), &[member_at(in_catalog)]);
            assert_eq!(dialled(&addresses), Some(vec![expected.to_owned()]));
        }
    }
}
