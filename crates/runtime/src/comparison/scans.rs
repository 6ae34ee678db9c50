//! Pins and scans the rows of a replica for a comparison.
//!
//! A pin keeps old files. So a node runs one routine scan at a time, and declines pins while a long one runs. Scans that
//! a resharding waits for need no turn. A scan has no timeout. If the store revokes its pin, it is repeated later.
//!
//! Comparing ranges of keys would make the pins shorter, but would need other messages.

use super::turn::{BUSY_PARTS, HURRIED_PARTS, IDLE_PARTS, ScanTurn};
use crate::{
    owner::ShardHost,
    replica::integrity::digest::{Digest, DigestScan},
    replication::Machine as _,
    routing::Router,
};
use parking_lot::Mutex;
use quorate_net::yielding::Pace;
use quorate_storage::Error;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Longest wait of a replica for the entry at which it is to pin its rows, and for the end of another scan.
pub const PIN_WAIT: Duration = Duration::from_secs(2);
/// A pin is dropped if its scan is not started within this time.
const PIN_KEPT: Duration = Duration::from_secs(5);
/// A routine scan puts shorter rests off, because each wake-up has a cost.
const REST_MIN: Duration = Duration::from_millis(100);
/// The work between two rests of a scan that a resharding waits for.
const AWAITED_WORK: Duration = Duration::from_millis(10);
/// A scan that rests checks this often whether it is still needed.
const REST_MAX: Duration = Duration::from_secs(1);

/// The scans of one replica.
#[derive(Default)]
pub struct Scans {
    is_node_stopping: AtomicBool,
    state: Mutex<ScanState>,
}

/// A scan that has ended.
#[derive(Debug, Clone, Copy)]
pub struct LastScan {
    pub ended: Instant,
    pub worked: Duration,
    /// Its duration, with its rests. It is at least that of a busy shard's scan without free work.
    pub took: Duration,
    /// True if its rows could not be read, for example because the store has revoked the pin.
    pub has_failed: bool,
}

#[derive(Default)]
struct ScanState {
    /// A scan that waits for its start.
    pinned: Option<Pinned>,
    is_running: bool,
    last: Option<LastScan>,
}

struct Pinned {
    scan: DigestScan,
    generation: u32,
    /// True if a resharding waits for the result.
    is_awaited: bool,
}

impl Scans {
    pub fn of(host: &ShardHost) -> Arc<Self> {
        host.parts.get_or(Self::default)
    }

    /// Keeps the next owner from handing the shard back. An owner compares a replica first, and this one now declines.
    pub fn note_node_stopping(&self) {
        self.is_node_stopping.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_node_stopping(&self) -> bool {
        self.is_node_stopping.load(Ordering::Relaxed)
    }

    pub fn is_running(&self) -> bool {
        self.state.lock().is_running
    }

    pub fn last(&self) -> Option<LastScan> {
        self.state.lock().last
    }

    /// Returns `false` if this replica does not reach the entry soon, or if its node goes on with another scan. The error
    /// is a later entry that it has applied.
    pub(super) async fn pin_rows(
        self: &Arc<Self>,
        host: &Arc<ShardHost>,
        router: &Router,
        index: u64,
    ) -> Result<bool, u64> {
        let (generation, deadline) = (host.machine().generation(), Instant::now() + PIN_WAIT);
        let Ok(Ok(mut scan)) = timeout_at(deadline, host.machine().scan_at(index)?).await else { return Ok(false) };
        scan.node = host.group().me();
        let is_awaited = parents_of_waiting_move(host).is_some();
        if !is_awaited && timeout_at(deadline, ScanTurn::of(router).take()).await.is_err() {
            return Ok(false);
        }
        self.state.lock().pinned = Some(Pinned { scan, generation, is_awaited });
        let scans = self.clone();
        host.spawn(async move {
            sleep(PIN_KEPT).await;
            scans.state.lock().pinned.take_if(|pinned| pinned.scan.index == index);
        });
        Ok(true)
    }

    pub(super) fn begin(self: &Arc<Self>, host: &Arc<ShardHost>, router: &Router, index: u64) -> bool {
        let mut state = self.state.lock();
        let Some(pinned) = state.pinned.take_if(|pinned| pinned.scan.index == index) else { return false };
        if std::mem::replace(&mut state.is_running, true) {
            return false;
        }
        host.spawn(self.clone().scan(host.clone(), ScanTurn::of(router), pinned));
        true
    }

    async fn scan(self: Arc<Self>, host: Arc<ShardHost>, turn: Arc<ScanTurn>, pinned: Pinned) {
        // The round of another shard may have begun at the same time.
        let taken = if pinned.is_awaited { None } else { timeout(PIN_KEPT, turn.take()).await.ok() };
        if taken.is_none() && !pinned.is_awaited {
            self.state.lock().is_running = false;
            return;
        }
        let (began, generation) = (Instant::now(), pinned.generation);
        let mut worked = Duration::ZERO;
        let result = digest(&host, &turn, pinned, &mut worked).await;
        if let Err(error) = &result {
            tracing::warn!(shard = %host.shard(), %error, "the rows of a replica will be compared later");
        }
        let took = began.elapsed().max(worked * BUSY_PARTS);
        let mut state = self.state.lock();
        state.last = Some(LastScan { ended: Instant::now(), worked, took, has_failed: result.is_err() });
        let digest = result.ok().flatten();
        host.machine().change_standing(generation, |standing| {
            standing.digest = digest.or(standing.digest);
            digest.is_some()
        });
        state.is_running = false;
    }
}

/// Returns `None` if the result is no longer needed. Adds the time of its steps to `worked`.
async fn digest(
    host: &ShardHost,
    turn: &ScanTurn,
    mut pinned: Pinned,
    worked: &mut Duration,
) -> Result<Option<Digest>, Error> {
    let mut applied = host.machine().progress();
    let mut rest = Duration::ZERO;
    let mut pace = Pace::default();
    loop {
        let parents = parents_of_waiting_move(host);
        // A resharding needs a scan that has begun after its copy.
        let is_outdated = host.machine().generation() != pinned.generation || parents.is_some() != pinned.is_awaited;
        if is_outdated || host.machine().is_barred() {
            return Ok(None);
        }
        let began = Instant::now();
        let digest = if rest > REST_MAX {
            None
        } else {
            work_on(&mut pinned.scan, if pinned.is_awaited { AWAITED_WORK } else { Duration::ZERO })?
        };
        let work = began.elapsed();
        *worked += work;
        let is_busy = applied.has_changed().unwrap_or(false);
        applied.mark_unchanged();
        rest = match parents {
            // The rests keep the scans of all parents below one core.
            Some(parents) => (work * u32::from(parents)).min(REST_MAX),
            None if host.group().has_pinned_garbage() => turn.rest_after(work, HURRIED_PARTS, Instant::now()),
            None => turn.rest_after(work, if is_busy { BUSY_PARTS } else { IDLE_PARTS }, Instant::now()),
        };
        if digest.is_some() {
            return Ok(digest);
        } else if rest < REST_MIN && !pinned.is_awaited {
            pace.step().await;
        } else {
            sleep(rest.min(REST_MAX)).await;
        }
    }
}

/// The number of old shards, if a resharding has copied this one.
fn parents_of_waiting_move(host: &ShardHost) -> Option<u16> {
    host.machine().look(|state| {
        let outflow = state.moving.outflow()?;
        outflow.position.is_catching_up().then_some(outflow.of.from.shards)
    })
}

/// Takes one step, and more until this time has passed. On a busy node, each yield takes far longer than a step.
fn work_on(scan: &mut DigestScan, time: Duration) -> Result<Option<Digest>, Error> {
    let began = Instant::now();
    loop {
        let digest = scan.step()?;
        if digest.is_some() || began.elapsed() >= time {
            return Ok(digest);
        }
    }
}
