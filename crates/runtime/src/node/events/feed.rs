//! The current state, and the last events that led to it.

use super::{
    ClusterEvent, EventId, Fault, FaultChange, LeaderChange, MemberChange, MemberSeen, News, ShardSeen, Snapshot,
};
use crate::{
    clock::now_ms,
    node::{
        audit::{Finding, Violation},
        types::faults::FaultStatus,
    },
};
use parking_lot::Mutex;
use quorate_entity::{EntityKey, NodeId, ShardId};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};
use tokio::sync::{Notify, watch};

/// Maximum number of events by which a reader may lag behind.
pub const EVENTS_KEPT: usize = 1024;
/// Maximum number of broken invariants in the current state. Further ones are reported when there is room.
pub const STANDING_MAX: usize = 256;
/// Maximum length of a text in an event.
const TEXT_BYTES_MAX: usize = 2048;

/// The events of the cluster, as one process sees them.
pub struct Feed {
    boot: u64,
    state: Mutex<State>,
    /// The number of the last event.
    last: watch::Sender<u64>,
    /// Notified when the member list has changed.
    roster: Notify,
}

#[derive(Default)]
struct State {
    /// Oldest first, numbered without gaps up to `last`.
    events: VecDeque<Arc<ClusterEvent>>,
    last: u64,
    members: BTreeMap<NodeId, MemberSeen>,
    shards: BTreeMap<ShardId, ShardSeen>,
    faults: BTreeMap<Key, Fault>,
}

/// Identifies a fault.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    NodeFailed,
    Injected(u64),
    Conservation(ShardId, EntityKey),
    StateHash(ShardId, NodeId),
}

impl Key {
    fn of(fault: &Fault) -> Self {
        match fault {
            Fault::NodeFailed(_) => Self::NodeFailed,
            Fault::Injected(fault) => Self::Injected(fault.id),
            Fault::Violation(Finding { shard, violation, .. }) => match violation {
                Violation::Conservation { entity, .. } => Self::Conservation(*shard, entity.clone()),
                Violation::StateHash { peer, .. } => Self::StateHash(*shard, *peer),
            },
        }
    }

    fn is_violation(&self) -> bool {
        matches!(self, Self::Conservation(..) | Self::StateHash(..))
    }
}

impl Feed {
    /// Creates an empty feed. `boot` is the random number of this process.
    pub fn new(boot: u64) -> Self {
        Self { boot, state: Mutex::default(), last: watch::Sender::new(0), roster: Notify::new() }
    }

    /// Random number of this process.
    pub fn boot(&self) -> u64 {
        self.boot
    }

    /// The current state.
    pub fn snapshot(&self) -> Snapshot {
        let state = self.state.lock();
        Snapshot {
            id: EventId { boot: self.boot, number: state.last },
            at_ms: now_ms(),
            members: state.members.values().cloned().collect(),
            shards: state.shards.values().cloned().collect(),
            faults: state.faults.values().cloned().collect(),
        }
    }

    /// Up to `limit` events after number `after`, oldest first. `None` if some of them are no longer kept.
    pub fn after(&self, after: u64, limit: usize) -> Option<Vec<Arc<ClusterEvent>>> {
        let state = self.state.lock();
        let seen = after.checked_sub(state.gone())?;
        let skip = usize::try_from(seen).unwrap_or(usize::MAX);
        Some(state.events.iter().skip(skip).take(limit).cloned().collect())
    }

    /// Up to `limit` of the kept events, oldest first.
    pub fn oldest(&self, limit: usize) -> Vec<Arc<ClusterEvent>> {
        self.state.lock().events.iter().take(limit).cloned().collect()
    }

    /// The numbers of the last event that is no longer kept, and of the last event. They are equal if none is kept.
    pub fn span(&self) -> (u64, u64) {
        let state = self.state.lock();
        (state.gone(), state.last)
    }

    /// Completes when there is an event after number `after`.
    pub async fn later_than(&self, after: u64) {
        // The channel cannot be closed, because this value holds the sender.
        _ = self.last.subscribe().wait_for(|last| *last > after).await;
    }

    /// Records all current members.
    pub(in crate::node) fn note_members(&self, now: Vec<MemberSeen>) {
        let mut state = self.state.lock();
        let now: BTreeMap<NodeId, MemberSeen> = now.into_iter().map(|member| (member.status.node, member)).collect();
        let before = std::mem::take(&mut state.members);
        // Report removals first, because a new member may have the name of a removed one.
        for member in before.values().filter(|member| !now.contains_key(&member.status.node)) {
            self.push(&mut state, News::Membership { change: MemberChange::Removed, member: member.clone() });
        }
        let mut after = BTreeMap::new();
        for (node, mut member) in now {
            let known = before.get(&node);
            member.boot_id = member.boot_id.or(known.and_then(|known| known.boot_id));
            if let Some(change) = change_of(known, &member) {
                self.push(&mut state, News::Membership { change, member: member.clone() });
            }
            after.insert(node, member);
        }
        state.members = after;
    }

    /// Records the leader of a shard of which this node holds a replica.
    pub(super) fn note_leader(&self, shard: ShardId, owner: Option<(NodeId, String)>, term: u64) {
        let mut state = self.state.lock();
        let now = ShardSeen { shard, owner, term };
        let change = match (state.shards.get(&shard), &now.owner) {
            // A shard that never had a leader has not lost one.
            (None, None) => None,
            (Some(known), None) => known.owner.is_some().then_some(LeaderChange::Lost),
            (known, Some(_)) => (known != Some(&now)).then_some(LeaderChange::Elected),
        };
        match change {
            Some(change) => {
                state.shards.insert(shard, now.clone());
                self.push(&mut state, News::Leadership { change, shard: now });
            }
            // Elections without a winner are not events, so their terms are not part of the state.
            None => _ = state.shards.entry(shard).or_insert(now),
        }
    }

    /// Records that this node's replica of a shard was closed. Other nodes report its later changes.
    pub fn replica_closed(&self, shard: ShardId) {
        let mut state = self.state.lock();
        if let Some(shard) = state.shards.remove(&shard) {
            self.push(&mut state, News::Leadership { change: LeaderChange::Closed, shard });
        }
    }

    /// Records that a fault has begun.
    pub fn fault_began(&self, fault: Fault) {
        self.begin(&mut self.state.lock(), fault);
    }

    /// Records that an injected fault has ended.
    pub fn fault_ended(&self, fault: &FaultStatus) {
        self.end(&mut self.state.lock(), &Key::Injected(fault.id));
    }

    /// Records all broken invariants that exist now.
    pub fn note_violations(&self, now: Vec<Finding>) {
        let mut state = self.state.lock();
        let now: BTreeMap<Key, Fault> =
            now.into_iter().map(Fault::Violation).map(|fault| (Key::of(&fault), fault)).collect();
        let known: BTreeSet<Key> = state.faults.keys().filter(|key| key.is_violation()).cloned().collect();
        for ended in known.iter().filter(|key| !now.contains_key(key)) {
            self.end(&mut state, ended);
        }
        let standing = known.iter().filter(|key| now.contains_key(key)).count();
        let new = now.into_iter().filter(|(key, _)| !known.contains(key));
        for (_, fault) in new.take(STANDING_MAX.saturating_sub(standing)) {
            self.begin(&mut state, fault);
        }
    }

    /// True if the current state contains a broken invariant.
    pub fn has_violations(&self) -> bool {
        self.state.lock().faults.keys().any(Key::is_violation)
    }

    /// Tells the member watcher that the member list has changed.
    pub fn roster_changed(&self) {
        self.roster.notify_one();
    }

    pub(in crate::node) async fn roster_change(&self) {
        self.roster.notified().await;
    }

    fn begin(&self, state: &mut State, fault: Fault) {
        let fault = shortened(fault);
        state.faults.insert(Key::of(&fault), fault.clone());
        self.push(state, News::Fault { change: FaultChange::Began, fault });
    }

    fn end(&self, state: &mut State, key: &Key) {
        if let Some(fault) = state.faults.remove(key) {
            self.push(state, News::Fault { change: FaultChange::Ended, fault });
        }
    }

    fn push(&self, state: &mut State, news: News) {
        state.last += 1;
        let id = EventId { boot: self.boot, number: state.last };
        state.events.push_back(Arc::new(ClusterEvent { id, at_ms: now_ms(), news }));
        if state.events.len() > EVENTS_KEPT {
            state.events.pop_front();
        }
        self.last.send_replace(state.last);
    }
}

impl State {
    /// The number of the last event that is no longer kept.
    fn gone(&self) -> u64 {
        self.last - self.events.len() as u64
    }
}

/// The most important change of a member.
fn change_of(before: Option<&MemberSeen>, now: &MemberSeen) -> Option<MemberChange> {
    let Some(before) = before else { return Some(MemberChange::Joined) };
    let is_new_process = before.boot_id.is_some() && before.boot_id != now.boot_id;
    if before == now {
        None
    } else if is_new_process {
        Some(MemberChange::Restarted)
    } else if before.status.gossip != now.status.gossip {
        Some(match now.status.gossip.as_str() {
            "alive" => MemberChange::Alive,
            "suspect" => MemberChange::Suspect,
            _ => MemberChange::Down,
        })
    } else if before.status.linked != now.status.linked {
        Some(if now.status.linked { MemberChange::Linked } else { MemberChange::Unlinked })
    } else {
        Some(MemberChange::Updated)
    }
}

/// Shortens the texts of a fault so that they fit an event.
fn shortened(mut fault: Fault) -> Fault {
    let text = match &mut fault {
        Fault::NodeFailed(why) => why,
        Fault::Violation(Finding { violation: Violation::Conservation { detail, .. }, .. }) => detail,
        Fault::Violation(_) | Fault::Injected(_) => return fault,
    };
    if text.len() > TEXT_BYTES_MAX {
        let end = (0..=TEXT_BYTES_MAX).rev().find(|at| text.is_char_boundary(*at)).unwrap_or(0);
        text.truncate(end);
        text.push('…');
    }
    fault
}
