//! The part of a shard's owner in a consistent backup of all shards. The owner holds its writes, pins the state, and
//! continues.
//!
//! ```text
//! all shards: hold ─▶ nothing is proposed, everything proposed before is applied
//!             pin  ─▶ still the owner? still at the same entry? ─▶ a reader of the state as it is ─▶ writes go on
//! ```
//!
//! A hold is a lease that expires. All shards are held before the first one is pinned. If a hold is still in force at
//! the pin, nothing was decided since, so the pin shows the shard at the moment when the last shard was held. No clocks
//! are compared. If an owner was replaced meanwhile, the attempt fails and is repeated.

use crate::{
    owner::{Pause, ShardHost},
    replica::{
        registry::app_code::hand_off,
        transfer::backup::{BackupId, Batches, Part, Pinned, ShardHead},
    },
    replication::{Machine as _, Position},
    request::Unavailable,
    routing::{Receiver, Refusal, Request, Tags},
};
use parking_lot::Mutex;
use quorate_entity::NodeId;
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Maximum time for which a shard's writes are held.
pub const HOLD_MAX: Duration = Duration::from_secs(2);
/// A pin that is not used for this long is dropped, because its coordinator is gone.
const PIN_IDLE_MAX: Duration = Duration::from_secs(60);
/// Maximum number of pins per shard. Each prevents the store from freeing disk space.
const PINS_MAX: usize = 8;
/// The same with `node.memory_max`, because each backup that is read takes about 30 MiB.
const PINS_MAX_IN_LIMITED_MEMORY: usize = 2;
/// Number of ended backups that are remembered.
const ENDED_KEPT: usize = 64;

/// A step of a backup in one shard.
#[derive(Clone, Serialize, Deserialize)]
pub struct Cut {
    pub backup: BackupId,
    pub ask: CutAsk,
}

/// The steps that the coordinator of a backup asks a shard for.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum CutAsk {
    /// To the owner: checks if it could hold its writes.
    Probe,
    /// To the owner: holds its writes.
    Hold,
    /// To the node that holds the writes, like all following requests: pins the state, and releases the writes.
    Pin,
    /// Reads the part after this place. The last part releases the pin. If the store has revoked the pin, the answer is
    /// [`Unavailable::Invalid`] with the cause.
    Read { after: Option<Vec<u8>> },
    /// Keeps the pin for some more time.
    Keep,
    /// Releases the hold and the pin.
    End,
    /// Like `Read`, for the batch of parts with this number, from 0 on. It needs `Feature::BackupBatches`.
    ReadBatch { number: u64, bytes_max: u32 },
    /// Like `Pin`, and the parts also name the stopped entities. It needs `Feature::BackupStops`.
    PinWithStops,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum CutAnswer {
    Held {
        by: NodeId,
    },
    Pinned(ShardHead),
    /// The hold has expired, or the pin no longer exists.
    Spoiled,
    /// The shard has the maximum number of pins.
    Full,
    /// The shard is held for another backup.
    Busy,
    /// A backup is being restored into the shard.
    Restoring,
    Part(Part),
    Done,
    /// Consecutive parts, at least one.
    Batch(Vec<Part>),
}

/// The hold on a shard's writes.
struct Hold {
    backup: BackupId,
    /// The last applied entry when the hold began; `None` before that.
    position: Option<Option<Position>>,
    until: Instant,
    released: CancellationToken,
    /// Cancelled when the session of the waiting proposer ends.
    session: CancellationToken,
}

impl Hold {
    /// True while the proposer waits: nothing was proposed since the hold began.
    fn is_in_force(&self) -> bool {
        Instant::now() < self.until && !self.released.is_cancelled() && !self.session.is_cancelled()
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.released.cancel();
    }
}

/// The hold and the pins of a shard.
#[derive(Default)]
pub struct Cuts {
    hold: Mutex<Option<Hold>>,
    pins: Mutex<HashMap<BackupId, Pin>>,
    /// The latest ended backups, newest last. Late requests for them are refused.
    ended: Mutex<VecDeque<BackupId>>,
}

#[derive(Clone)]
struct Pin {
    pinned: Arc<Pinned>,
    batches: Arc<Mutex<Batches>>,
    /// The time of the last request.
    used: Instant,
}

impl Cuts {
    pub fn of(host: &ShardHost) -> Arc<Self> {
        host.parts.get_or(Self::default)
    }

    /// True while a backup is being read from this replica.
    pub fn is_read(&self) -> bool {
        self.pins.lock().values().any(|pin| pin.used.elapsed() < PIN_IDLE_MAX)
    }

    /// The pin, if it exists. Also extends its time.
    fn pin(&self, backup: BackupId) -> Option<Pin> {
        let mut pins = self.pins.lock();
        let pin = pins.get_mut(&backup)?;
        pin.used = Instant::now();
        Some(pin.clone())
    }

    /// The time at which the pin will be dropped if it is not used until then. If that time has passed, drops the pin.
    fn idle_at(&self, backup: BackupId) -> Option<Instant> {
        let mut pins = self.pins.lock();
        let at = pins.get(&backup)?.used + PIN_IDLE_MAX;
        if at <= Instant::now() {
            pins.remove(&backup);
            return None;
        }
        Some(at)
    }

    fn put(&self, backup: BackupId, pinned: Pinned, pins_max: usize) -> bool {
        let mut pins = self.pins.lock();
        let has_room = pins.len() < pins_max && !self.has_ended(backup);
        if has_room {
            pins.insert(backup, Pin { pinned: Arc::new(pinned), batches: Arc::default(), used: Instant::now() });
        }
        has_room
    }

    /// Starts a hold if there is none. A second one would only wait for the end of the first, and delay writes for
    /// both.
    fn begin(&self, hold: Hold) -> bool {
        let mut present = self.hold.lock();
        let is_free = present.as_ref().is_none_or(|hold| !hold.is_in_force()) && !self.has_ended(hold.backup);
        if is_free {
            *present = Some(hold);
        }
        is_free
    }

    /// Records that the hold has begun. Returns `false` if it was released meanwhile.
    fn begun(&self, backup: BackupId, position: Option<Position>) -> bool {
        let mut hold = self.hold.lock();
        match hold.as_mut().filter(|hold| hold.backup == backup) {
            Some(hold) => {
                hold.position = Some(position);
                true
            }
            None => false,
        }
    }

    fn release(&self, backup: BackupId) {
        let mut hold = self.hold.lock();
        if hold.as_ref().is_some_and(|hold| hold.backup == backup) {
            *hold = None;
        }
    }

    /// Removes the backup's hold and pin, and refuses its later requests.
    fn end(&self, backup: BackupId) {
        {
            let mut ended = self.ended.lock();
            ended.push_back(backup);
            if ended.len() > ENDED_KEPT {
                ended.pop_front();
            }
        }
        self.release(backup);
        self.pins.lock().remove(&backup);
    }

    fn has_ended(&self, backup: BackupId) -> bool {
        self.ended.lock().contains(&backup)
    }

    fn take(&self, backup: BackupId) -> Option<Hold> {
        self.hold.lock().take_if(|hold| hold.backup == backup)
    }
}

impl Request for Cut {
    type Response = CutAnswer;
    const TAGS: Tags = Tags::new(&[5], &[9]);

    async fn answer(&self, at: &Receiver<'_>) -> Result<Self::Response, Refusal> {
        let host = at.host()?;
        let step = Step { host, cuts: Cuts::of(host), backup: self.backup };
        Ok(match &self.ask {
            CutAsk::Probe | CutAsk::Hold if host.machine().is_restoring() => CutAnswer::Restoring,
            CutAsk::Probe | CutAsk::Hold if host.is_serving() && !host.machine().may_send() => {
                return Err(Unavailable::ReplicasDiffer { shard: host.shard() }.into());
            }
            CutAsk::Read { .. } | CutAsk::ReadBatch { .. } if !host.machine().may_send() => CutAnswer::Spoiled,
            CutAsk::Probe if step.cuts.pins.lock().len() >= step.pins_max() => CutAnswer::Full,
            CutAsk::Probe => at.leading().await.map(|_| CutAnswer::Done)?,
            CutAsk::Hold => step.hold(at).await?,
            CutAsk::Pin => step.pin(false).await,
            CutAsk::PinWithStops => step.pin(true).await,
            CutAsk::Read { after } => step.read_part(after.as_deref())?,
            CutAsk::ReadBatch { number, bytes_max } => step.read_batch(*number, *bytes_max as usize)?,
            CutAsk::Keep => step.cuts.pin(self.backup).map_or(CutAnswer::Spoiled, |_| CutAnswer::Done),
            CutAsk::End => {
                step.cuts.end(self.backup);
                CutAnswer::Done
            }
        })
    }
}

/// Carries out one step of a backup.
struct Step<'a> {
    host: &'a ShardHost,
    cuts: Arc<Cuts>,
    backup: BackupId,
}

impl Step<'_> {
    fn read_part(&self, after: Option<&[u8]>) -> Result<CutAnswer, Refusal> {
        let Some(pin) = self.cuts.pin(self.backup) else { return Ok(CutAnswer::Spoiled) };
        let part = pin.pinned.part(after);
        let has_more = part.as_ref().is_ok_and(|part| part.next.is_some());
        self.answer_read(part.map(CutAnswer::Part), !has_more)
    }

    fn read_batch(&self, number: u64, bytes_max: usize) -> Result<CutAnswer, Refusal> {
        let Some(pin) = self.cuts.pin(self.backup) else { return Ok(CutAnswer::Spoiled) };
        // A batch takes too long for a thread that has heartbeats and commands to run.
        hand_off(|| {
            let mut batches = pin.batches.lock();
            let batch = batches.take(&pin.pinned, number, bytes_max);
            let answer = batch.map(|batch| batch.map_or(CutAnswer::Spoiled, CutAnswer::Batch));
            self.answer_read(answer, batches.is_done())
        })
    }

    fn answer_read(&self, read: Result<CutAnswer, Error>, is_last: bool) -> Result<CutAnswer, Refusal> {
        if is_last {
            // The store can free the old files of this shard while the other shards are read.
            self.cuts.end(self.backup);
        }
        match read {
            Ok(answer) => Ok(answer),
            Err(Error::Refused { detail }) => {
                tracing::warn!(shard = %self.host.shard(), detail, "the store has given up the data of a backup");
                Err(Unavailable::Invalid { detail }.into())
            }
            Err(error) => Ok(self.unreadable(&error)),
        }
    }

    async fn hold(&self, at: &Receiver<'_>) -> Result<CutAnswer, Refusal> {
        let until = Instant::now() + HOLD_MAX;
        let session = at.leading().await?.session.clone();
        let released = CancellationToken::new();
        let hold = Hold {
            backup: self.backup,
            position: None,
            until,
            released: released.clone(),
            session: session.stop.clone(),
        };
        if !self.cuts.begin(hold) {
            return Ok(CutAnswer::Busy);
        }
        let (began, begun) = tokio::sync::oneshot::channel();
        session.submitter.pause(Pause { until, began, released }).await;
        let is_held = matches!(tokio::time::timeout_at(until, begun).await, Ok(Ok(())))
            && self.cuts.begun(self.backup, self.host.machine().position());
        if is_held {
            return Ok(CutAnswer::Held { by: self.host.group().me() });
        }
        self.cuts.release(self.backup);
        Ok(CutAnswer::Spoiled)
    }

    /// Pins the state after all shards are held. The pin shows the moment when the last shard was held, if three
    /// conditions are true: no other node can have become the owner (a quorum confirms that, not a lease), nothing was
    /// applied since the hold began, and the hold is still in force.
    async fn pin(&self, has_stops: bool) -> CutAnswer {
        let Some(hold) = self.cuts.take(self.backup) else { return CutAnswer::Spoiled };
        let Some(position) = hold.position else { return CutAnswer::Spoiled };
        if self.host.group().confirm_leadership().await.is_err() {
            return CutAnswer::Spoiled;
        }
        let pinned = match self.host.machine().pin_at(position) {
            Ok(Some(pinned)) if has_stops => pinned,
            Ok(Some(pinned)) => pinned.without_stops(),
            Ok(None) => return CutAnswer::Spoiled,
            Err(error) => return self.unreadable(&error),
        };
        if !hold.is_in_force() {
            return CutAnswer::Spoiled;
        }
        let head = pinned.head().clone();
        if !self.cuts.put(self.backup, pinned, self.pins_max()) {
            return CutAnswer::Full;
        }
        self.drop_when_idle();
        CutAnswer::Pinned(head)
    }

    fn drop_when_idle(&self) {
        let (cuts, backup) = (self.cuts.clone(), self.backup);
        self.host.spawn(async move {
            while let Some(at) = cuts.idle_at(backup) {
                tokio::time::sleep_until(at).await;
            }
        });
    }

    fn pins_max(&self) -> usize {
        if self.host.setup.backlog_bytes_max.is_some() { PINS_MAX_IN_LIMITED_MEMORY } else { PINS_MAX }
    }

    fn unreadable(&self, error: &Error) -> CutAnswer {
        tracing::error!(shard = %self.host.shard(), %error, "a shard cannot be read for a backup");
        CutAnswer::Spoiled
    }
}
