//! BOUNDED-CAUSES: decides if the outbox has room for further effects of a command.
//!
//! The effects of one root have room up to `shard.outbox_per_cause`. If all of them caused several more, none could
//! leave a full outbox. So there is a reserve for the effects that are furthest down their chains: they go first, and
//! make room for the others. A flood uses up the reserve, too, and then waits.
//!
//! A limit for each entity would not work, because a popular SKU rightly replies to thousands of orders. A limit for
//! each shard would deadlock two shards whose outboxes are full of tells for each other. Effects that are held back do
//! not become dead letters, so that a corrected build can resume them.

use super::Outbox;
use crate::{
    replica::{Options, ShardMachine},
    request::CausalChain,
};
use parking_lot::Mutex;
use quorate_entity::GroupId;
use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::{Arc, Weak},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A command may use the reserve while less than 1/8 of the limit waits further down its chain.
const RESERVE_SHARE: usize = 8;
/// Number of tells that are retried at once, among those that are held back for the same reason.
const RETRIES_MAX: usize = 16;

/// Numbers of effects, by root and by the length of their chain.
type Counts = BTreeMap<(u32, u32), usize>;

#[derive(Default)]
pub struct Room {
    /// The effects of uncommitted changes. Only changes with more than one effect count.
    uncommitted: Arc<Mutex<Counts>>,
    /// By root, length of the chain, and the receiver's shard.
    retries: Mutex<BTreeMap<(u32, u32, GroupId), Weak<Semaphore>>>,
}

/// Counts the effects of a change until it is committed or has failed.
pub struct Claim {
    uncommitted: Arc<Mutex<Counts>>,
    key: (u32, u32),
    effects: usize,
}

impl Room {
    /// Counts the effects of a command with this chain. Call [`Outbox::has_room`] first.
    pub fn claim(&self, chain: CausalChain, effects: usize) -> Option<Claim> {
        is_limited(chain, effects).then(|| {
            let key = (chain.root, chain.length.saturating_add(1));
            *self.uncommitted.lock().entry(key).or_default() += effects;
            Claim { uncommitted: self.uncommitted.clone(), key, effects }
        })
    }

    /// Waits until a held-back tell to the shard `to` may be retried. That keeps a waiting flood cheap.
    pub async fn retry_permit(&self, chain: CausalChain, to: GroupId) -> Option<OwnedSemaphorePermit> {
        let key = (chain.root, chain.length, to);
        let permits = {
            let mut retries = self.retries.lock();
            let known = retries.get(&key).and_then(Weak::upgrade);
            known.unwrap_or_else(|| {
                let permits = Arc::new(Semaphore::new(RETRIES_MAX));
                retries.retain(|_, others| others.strong_count() > 0);
                retries.insert(key, Arc::downgrade(&permits));
                permits
            })
        };
        permits.acquire_owned().await.ok()
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if let Entry::Occupied(mut all) = self.uncommitted.lock().entry(self.key) {
            *all.get_mut() -= self.effects;
            if *all.get() == 0 {
                all.remove();
            }
        }
    }
}

impl Outbox {
    /// Checks if a command with this chain may add this number of effects to the outbox.
    pub fn has_room(&self, machine: &ShardMachine, options: &Options, chain: CausalChain, effects: usize) -> bool {
        if !is_limited(chain, effects) {
            return true;
        }
        let (root, limit) = (chain.root, options.outbox_per_cause);
        let mut by_length: BTreeMap<u32, usize> = {
            let uncommitted = self.room.uncommitted.lock();
            uncommitted.range((root, 0)..=(root, u32::MAX)).map(|((_, length), count)| (*length, *count)).collect()
        };
        let (waiting, outbox_len) = machine.look(|state| (state.outbox.waiting_of(root), state.outbox.len()));
        // Without this exception, two entities with many requests for each other would deadlock: the answers of each wait
        // behind its own requests.
        let blocked = if outbox_len < options.outbox / 2 { self.lanes.blocked_of(root) } else { 0 };
        if (waiting + by_length.values().sum::<usize>()).saturating_sub(blocked) < limit {
            return true;
        }
        machine.look(|state| {
            for outgoing in state.outbox.values().filter(|outgoing| outgoing.chain.root == root) {
                *by_length.entry(outgoing.chain.length).or_default() += 1;
            }
        });
        may_use_reserve(&by_length, chain.length, blocked, limit)
    }
}

/// One effect is always allowed, because it replaces the one that caused the command. So entities can always pass on or
/// end what they receive.
fn is_limited(chain: CausalChain, effects: usize) -> bool {
    chain.root != 0 && effects > 1
}

/// The reserve is as large as the limit. It begins above the effects of any one length, because a single decision may
/// have more effects than the limit.
fn may_use_reserve(by_length: &BTreeMap<u32, usize>, length: u32, blocked: usize, limit: usize) -> bool {
    let further_down: usize = by_length.iter().filter(|(other, _)| **other > length).map(|(_, count)| count).sum();
    let (all, largest) = (by_length.values().sum::<usize>(), by_length.values().copied().max().unwrap_or(0));
    further_down.saturating_sub(blocked) < limit.div_ceil(RESERVE_SHARE)
        && all.saturating_sub(blocked) < largest.max(limit).saturating_add(limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: usize = 80;

    /// Decides waiting effects while one has room, always the one nearest to the first command. `caused` gives the number
    /// of effects that one of a length causes. Returns the most that waited, and the number that is left.
    fn run(first: usize, caused: impl Fn(u32) -> usize) -> (usize, usize) {
        let (mut by_length, mut most) = (BTreeMap::from([(1, first)]), 0);
        loop {
            let all: usize = by_length.values().sum();
            most = most.max(all);
            let passes =
                |length: &u32| caused(*length) <= 1 || all < LIMIT || may_use_reserve(&by_length, *length, 0, LIMIT);
            let Some(length) = by_length.keys().copied().find(passes) else { return (most, all) };
            *by_length.entry(length).or_default() -= 1;
            *by_length.entry(length + 1).or_default() += caused(length);
            by_length.retain(|_, count| *count > 0);
        }
    }

    #[test]
    fn effects_above_the_limit_drain_if_their_chains_end() {
        assert_eq!(run(10 * LIMIT, |length| if length < 5 { 2 } else { 0 }).1, 0);
        assert_eq!(run(20, |length| [20, 3, 2, 0][length as usize - 1]).1, 0);
    }

    #[test]
    fn flood_stops_at_twice_the_limit() {
        for caused in [2, 3, 20] {
            let (most, left) = run(caused, |_| caused);
            assert!(left >= LIMIT && most <= 2 * (LIMIT + caused), "{caused} each: {most} waited, {left} are left");
        }
    }
}
