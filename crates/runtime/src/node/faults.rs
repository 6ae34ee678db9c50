//! Fault injection, for tests of a cluster's fault tolerance.
//!
//! Only a node that was started with it ([`Builder::allow_faults`](crate::Builder::allow_faults), `quorate node
//! --allow-faults`) accepts faults. Each fault ends by itself after a bounded time, and with the process. Its
//! beginning and its end are logged.

pub use super::types::faults::{FaultDirection, FaultKind, FaultPath, FaultStatus};

use super::events::{Fault, Feed};
use crate::{
    clock::{ClockHand, millis},
    request::Idempotency,
    routing::KnownView,
};
use parking_lot::Mutex;
use quorate_net::{
    __private::supervision,
    impairment::{Condition, Direction, Impairment, Impairments},
};
use quorate_storage as storage;
use std::{
    collections::VecDeque,
    sync::{Arc, OnceLock},
    time::Duration,
};

/// Maximum number of faults at a time.
pub const FAULTS_MAX: usize = 16;
/// Maximum duration of a fault.
pub const FAULT_DURATION_MAX: Duration = Duration::from_secs(600);
/// Maximum number of idempotency keys kept for repeated requests. The oldest is dropped first.
const KEYS_MAX: usize = 64;

impl FaultKind {
    /// The network impairment of this fault. `None` if it does not affect the network.
    fn impairment(&self) -> Option<Impairment> {
        let none = Condition::default();
        let (path, condition) = match self {
            Self::Cut(path) => (path, Condition::cut()),
            Self::Loss { path, probability } => (path, Condition { loss: *probability, ..none }),
            Self::Delay { path, delay_ms } => (path, Condition { delay: Duration::from_millis(*delay_ms), ..none }),
            Self::Reorder { path, probability } => (path, Condition { reorder: *probability, ..none }),
            Self::Duplicate { path, probability } => (path, Condition { duplicate: *probability, ..none }),
            Self::SlowDisk { .. }
            | Self::FullDisk
            | Self::NearlyFullDisk { .. }
            | Self::FailedFsync
            | Self::ClockJump { .. } => return None,
        };
        let direction = match path.direction {
            FaultDirection::Both => Direction::Both,
            FaultDirection::Outgoing => Direction::Outgoing,
            FaultDirection::Incoming => Direction::Incoming,
        };
        Some(Impairment { peers: path.peers.clone(), direction, condition })
    }
}

/// The reason why a fault was not injected or ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FaultError {
    /// The node was started without `--allow-faults`.
    #[error("this node was not started with --allow-faults")]
    NotAllowed,
    /// `FAULTS_MAX` faults are active already.
    #[error("{FAULTS_MAX} faults are in force already")]
    TooMany,
    /// The idempotency key was used before with another request.
    #[error("the idempotency key was used before with another request")]
    IdempotencyKeyReused,
    /// The fault names a peer that is not another member.
    #[error("`{peer}` is not another member of this cluster; there are {}", .known.join(", "))]
    UnknownPeer {
        /// The name that was not found.
        peer: String,
        /// The names of the other members.
        known: Vec<String>,
    },
    /// It has ended, or never existed.
    #[error("there is no fault {0}")]
    NotFound(u64),
}

/// Turns faults on and off. Cheap to clone.
#[derive(Clone)]
pub struct FaultSwitch(Arc<Inner>);

struct Inner {
    disk: storage::Faults,
    clock: ClockHand,
    network: Impairments,
    node: OnceLock<Attached>,
    state: Mutex<State>,
}

/// The node of a switch.
struct Attached {
    name: String,
    view: KnownView,
    feed: Arc<Feed>,
}

#[derive(Default)]
struct State {
    last: u64,
    in_force: Vec<FaultStatus>,
    by_key: VecDeque<(Idempotency, FaultStatus)>,
}

impl FaultSwitch {
    /// `disk` and `network` are shared with the store, the links and the gossip of the same node. `clock` moves that
    /// node's clock.
    pub(crate) fn new(disk: storage::Faults, clock: ClockHand, network: Impairments) -> Self {
        Self(Arc::new(Inner { disk, clock, network, node: OnceLock::new(), state: Mutex::default() }))
    }

    /// Sets the node of this switch, so that it knows the node's peers.
    pub(super) fn attach(&self, name: String, view: KnownView, feed: Arc<Feed>) {
        // Set only once. Another node in the same process has its own switch.
        let _ = self.0.node.set(Attached { name, view, feed });
    }

    /// Starts a fault. It ends by itself after `duration` (at most [`FAULT_DURATION_MAX`]). The flag is true if the
    /// same request had already started it.
    ///
    /// # Errors
    /// [`FaultError::TooMany`], [`FaultError::IdempotencyKeyReused`], [`FaultError::UnknownPeer`].
    pub fn inject(
        &self,
        kind: FaultKind,
        duration: Duration,
        idempotency: Option<Idempotency>,
    ) -> Result<(FaultStatus, bool), FaultError> {
        let duration = duration.min(FAULT_DURATION_MAX);
        let status = {
            let mut state = self.0.state.lock();
            if let Some(asked) = &idempotency
                && let Some((known, answer)) = state.by_key.iter().find(|(known, _)| known.key == asked.key)
            {
                let same = known.fingerprint == asked.fingerprint;
                return if same { Ok((answer.clone(), true)) } else { Err(FaultError::IdempotencyKeyReused) };
            }
            self.0.check_peers(&kind)?;
            if state.in_force.len() >= FAULTS_MAX {
                return Err(FaultError::TooMany);
            }
            state.last += 1;
            let status = FaultStatus { id: state.last, kind, duration_ms: millis(duration) };
            state.in_force.push(status.clone());
            if let Some(asked) = idempotency {
                state.by_key.truncate(KEYS_MAX - 1);
                state.by_key.push_front((asked, status.clone()));
            }
            self.0.take_effect(&state);
            self.0.report(|feed| feed.fault_began(Fault::Injected(status.clone())));
            status
        };
        if status.kind == FaultKind::FailedFsync {
            self.0.disk.fail_next("fdatasync failed: input/output error (an injected fault)");
        }
        tracing::warn!(fault = ?status.kind, id = status.id, duration_ms = status.duration_ms, "an injected fault begins");
        let (switch, id) = (self.clone(), status.id);
        supervision::spawn(async move {
            tokio::time::sleep(duration).await;
            // The fault may have been ended earlier.
            let _ = switch.end(id);
        });
        Ok((status, false))
    }

    /// Ends a fault.
    ///
    /// # Errors
    /// [`FaultError::NotFound`].
    pub fn end(&self, id: u64) -> Result<FaultStatus, FaultError> {
        let mut state = self.0.state.lock();
        let at = state.in_force.iter().position(|fault| fault.id == id).ok_or(FaultError::NotFound(id))?;
        let ended = state.in_force.remove(at);
        self.0.take_effect(&state);
        if !state.in_force.iter().any(|fault| fault.kind == FaultKind::FailedFsync) {
            self.0.disk.forgive();
        }
        self.0.report(|feed| feed.fault_ended(&ended));
        tracing::warn!(fault = ?ended.kind, id, "an injected fault ends");
        Ok(ended)
    }

    /// The active faults, oldest first.
    pub fn list(&self) -> Vec<FaultStatus> {
        self.0.state.lock().in_force.clone()
    }
}

impl Inner {
    /// Reports to the feed. Called under the lock, so that the end of a fault is never reported before its beginning.
    fn report(&self, news: impl FnOnce(&Feed)) {
        if let Some(node) = self.node.get() {
            news(&node.feed);
        }
    }

    fn check_peers(&self, kind: &FaultKind) -> Result<(), FaultError> {
        let mut known = Vec::new();
        if let Some(me) = self.node.get() {
            known.extend(me.view.members().into_iter().map(|member| member.name).filter(|name| *name != me.name));
        }
        let peers = kind.impairment().and_then(|impairment| impairment.peers).unwrap_or_default();
        match peers.into_iter().find(|peer| !known.contains(peer)) {
            Some(peer) => Err(FaultError::UnknownPeer { peer, known }),
            None => Ok(()),
        }
    }

    /// Combines the active faults: the slowest disk and the least free space count, and clock offsets are added.
    fn take_effect(&self, state: &State) {
        let (mut slow_ms, mut full, mut free_bytes, mut offset_ms) = (0, false, None, 0i64);
        for fault in &state.in_force {
            match &fault.kind {
                FaultKind::SlowDisk { delay_ms } => slow_ms = slow_ms.max(*delay_ms),
                FaultKind::FullDisk => full = true,
                FaultKind::NearlyFullDisk { free_bytes: free } => {
                    free_bytes = Some(free_bytes.map_or(*free, |least: u64| least.min(*free)));
                }
                FaultKind::ClockJump { offset_ms: by } => offset_ms = offset_ms.saturating_add(*by),
                // Failed syncs and network faults are handled elsewhere.
                _ => {}
            }
        }
        self.disk.slow_down(Duration::from_millis(slow_ms));
        self.disk.fill_up(full);
        self.disk.limit_free_space(free_bytes);
        self.clock.set_offset_ms(offset_ms);
        self.network.replace(state.in_force.iter().filter_map(|fault| fault.kind.impairment()).collect());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOW: FaultKind = FaultKind::SlowDisk { delay_ms: 1 };
    const LONG: Duration = Duration::from_secs(60);

    fn switch() -> FaultSwitch {
        FaultSwitch::new(storage::Faults::armed(), crate::clock::Clock::movable().1, Impairments::armed())
    }

    fn key(key: &str, fingerprint: u8) -> Option<Idempotency> {
        Some(Idempotency { key: key.into(), fingerprint: [fingerprint; 16] })
    }

    #[tokio::test]
    async fn a_fault_ends_by_itself_and_only_once() {
        let switch = switch();
        let (fault, _) = switch.inject(SLOW, Duration::from_millis(200), None).expect("on");
        assert_eq!(switch.list(), std::slice::from_ref(&fault));
        let ended = async {
            while !switch.list().is_empty() {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(LONG, ended).await.expect("it ends by itself");
        assert_eq!(switch.end(fault.id), Err(FaultError::NotFound(fault.id)));
    }

    #[tokio::test]
    async fn faults_of_the_network_are_in_force_as_long_as_they_are_listed() {
        let switch = switch();
        let network = switch.0.network.clone();
        let path = |direction| FaultPath { peers: None, direction };
        let (cut, _) = switch.inject(FaultKind::Cut(path(FaultDirection::Outgoing)), LONG, None).expect("on");
        let slow = FaultKind::Delay { path: path(FaultDirection::Both), delay_ms: 5 };
        let (slow, _) = switch.inject(slow, LONG, None).expect("on");
        let now = |direction| network.condition(Some("b"), direction);
        let delay = Duration::from_millis(5);
        assert_eq!(now(Direction::Outgoing), Condition { delay, ..Condition::cut() });
        assert_eq!(now(Direction::Incoming), Condition { delay, ..Condition::default() });
        switch.end(cut.id).expect("off");
        assert_eq!(now(Direction::Outgoing), Condition { delay, ..Condition::default() });
        switch.end(slow.id).expect("off");
        assert!(network.is_idle());
        let nobody = FaultKind::Cut(FaultPath { peers: Some(vec!["nobody".into()]), direction: FaultDirection::Both });
        let refused = switch.inject(nobody, LONG, None);
        assert!(matches!(refused, Err(FaultError::UnknownPeer { peer, .. }) if peer == "nobody"));
    }

    #[tokio::test]
    async fn the_longest_time_and_the_number_of_faults_are_bounded() {
        let switch = switch();
        let (fault, _) = switch.inject(SLOW, Duration::from_secs(1 << 40), None).expect("on");
        assert_eq!(u128::from(fault.duration_ms), FAULT_DURATION_MAX.as_millis());
        for _ in 1..FAULTS_MAX {
            switch.inject(SLOW, LONG, None).expect("on");
        }
        assert_eq!(switch.inject(SLOW, LONG, None), Err(FaultError::TooMany));
        switch.end(fault.id).expect("off");
        switch.inject(SLOW, LONG, None).expect("room again");
    }

    #[tokio::test]
    async fn a_request_with_a_key_takes_effect_once() {
        let switch = switch();
        let (first, replayed) = switch.inject(SLOW, LONG, key("a", 1)).expect("on");
        assert!(!replayed);
        assert_eq!(switch.inject(SLOW, LONG, key("a", 1)), Ok((first, true)));
        assert_eq!(switch.inject(SLOW, LONG, key("a", 2)), Err(FaultError::IdempotencyKeyReused));
        assert_eq!(switch.list().len(), 1);
        for number in 0..2 * KEYS_MAX {
            let (fault, _) = switch.inject(SLOW, LONG, key(&number.to_string(), 1)).expect("on");
            switch.end(fault.id).expect("off");
        }
        assert_eq!(switch.0.state.lock().by_key.len(), KEYS_MAX);
    }
}
