//! The dispatcher's index of the tasks of its shard.

use super::{
    running::{Running, SeenLease},
    window::Window,
};
use crate::{
    queues::{Queue, Settings},
    tasks::{
        State, Task,
        id::queue_of,
        state::{DUE, READY, RUNNING},
    },
};
use quorate_entity::Place;
use quorate_runtime::cluster::{OwnedShard, Unavailable};
use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};
use tokio::{sync::Notify, time::Instant};

/// Maximum number of leased tasks per queue.
pub const LEASED_MAX: usize = 100_000;
/// Maximum number of queues in memory. Unused ones are dropped, and read again when they are needed.
const QUEUES_MAX: usize = 4096;
/// Maximum size of the payloads in one answer. The first one may be larger.
const LEASE_BYTES_MAX: usize = 512 << 10;
/// Maximum number of tasks past their deadline that are skipped while the index is locked.
const SKIP_STEP: usize = 256;
const READ_STEP: usize = 1024;

#[derive(Default)]
pub struct Index {
    due: Window,
    /// The queues that workers have asked for.
    queues: HashMap<Arc<str>, OpenQueue>,
}

#[derive(Default)]
pub struct OpenQueue {
    /// False until its rows are read, and after changes were missed.
    is_read: bool,
    pub settings: Settings,
    ready: Window,
    pub running: Running,
    /// Tasks that are being leased. Their rows do not show that yet.
    leasing: HashSet<Arc<str>>,
    rate: Rate,
    /// Notified once for each worker that may find a task.
    changed: Arc<Notify>,
}

/// The part of a task's state that matters here, as in its rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Seen {
    ready: Option<u64>,
    lease: Option<SeenLease>,
    due: Option<u64>,
}

impl Seen {
    pub fn of(id: &str, state: &State) -> Self {
        Self { ready: state.ready_place(), lease: SeenLease::of(id, state), due: state.due_at_ms() }
    }
}

pub enum Due {
    Now(Vec<Arc<str>>),
    /// The time of the next one, if there is one.
    At(Option<u64>),
}

/// The result of looking for tasks to lease.
pub enum Taken {
    /// Empty if the first tasks of the queue were all past their deadline: look again.
    Tasks(Vec<Arc<str>>),
    /// None now. If the rate is the reason, there may be one at this time.
    Nothing(Option<Instant>),
}

impl Index {
    /// Drops everything that was read from rows. It is read again when it is needed.
    pub fn forget(&mut self) {
        self.due = Window::default();
        for queue in self.queues.values_mut() {
            queue.is_read = false;
            queue.changed.notify_one();
        }
    }

    /// The leases of these tasks were committed, or refused.
    pub fn leased(&mut self, name: &str, ids: &[Arc<str>]) {
        if let Some(queue) = self.queues.get_mut(name) {
            ids.iter().for_each(|id| _ = queue.leasing.remove(id));
        }
    }

    /// The settings of a queue may have changed.
    pub fn configure(&mut self, shard: &OwnedShard, name: &str) -> Result<(), Unavailable> {
        self.queues.get_mut(name).map_or(Ok(()), |queue| queue.configure(shard, name))
    }

    /// Returns `true` if the next time to wake a task may have changed.
    pub fn update(&mut self, id: &Arc<str>, seen: Seen) -> bool {
        if let Some(queue) = queue_of(id).and_then(|queue| self.queues.get_mut(queue)) {
            queue.update(id, seen);
        }
        let next = self.due.lowest();
        self.due.set(id, seen.due);
        self.due.lowest() != next
    }

    /// Takes the tasks that are due.
    pub fn due(&mut self, shard: &OwnedShard, now_ms: u64, limit: usize) -> Result<Due, Unavailable> {
        let mut due = Vec::new();
        while due.len() < limit {
            match self.due.first(|after, limit| shard.places::<Task>((DUE, ""), Some(after), limit))? {
                Some((at_ms, id)) if at_ms <= now_ms => {
                    self.due.remove(&id);
                    due.push(id);
                }
                next if due.is_empty() => return Ok(Due::At(next.map(|(at_ms, _)| at_ms))),
                _ => break,
            }
        }
        Ok(Due::Now(due))
    }

    pub fn queue(&mut self, shard: &OwnedShard, name: &str) -> Result<&mut OpenQueue, Unavailable> {
        if self.queues.len() >= QUEUES_MAX && !self.queues.contains_key(name) {
            self.queues.retain(|_, queue| queue.is_in_use());
        }
        let queue = self.queues.entry(name.into()).or_default();
        if !queue.is_read {
            queue.read(shard, name)?;
        }
        Ok(queue)
    }
}

impl OpenQueue {
    fn read(&mut self, shard: &OwnedShard, name: &str) -> Result<(), Unavailable> {
        self.configure(shard, name)?;
        (self.ready, self.running) = (Window::default(), Running::default());
        let mut after: Option<Place> = None;
        loop {
            let found = shard.places::<Task>((RUNNING, name), after.as_ref(), READ_STEP)?;
            for Place { id, .. } in &found {
                let lease = shard.look::<Task, _>(id, |state| SeenLease::of(id, state))?;
                self.running.set(&id.as_str().into(), lease.flatten());
            }
            after = found.last().cloned();
            if found.len() < READ_STEP {
                break;
            }
        }
        self.is_read = true;
        Ok(())
    }

    /// Reads the settings, and lets a worker look again.
    fn configure(&mut self, shard: &OwnedShard, name: &str) -> Result<(), Unavailable> {
        self.settings = shard.look::<Queue, _>(name, Settings::clone)?.unwrap_or_default();
        self.changed.notify_one();
        Ok(())
    }

    fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.changed) > 1 || !self.leasing.is_empty()
    }

    pub fn changed(&self) -> Arc<Notify> {
        self.changed.clone()
    }

    fn update(&mut self, id: &Arc<str>, seen: Seen) {
        if self.leasing.contains(id) {
            return;
        }
        let has_ended = self.running.set(id, seen.lease) && seen.lease.is_none();
        if self.ready.set(id, seen.ready) || has_ended {
            self.changed.notify_one();
        }
    }

    /// Takes up to `max` tasks in the order of the queue. Call [`Index::leased`] afterwards.
    pub fn take(&mut self, shard: &OwnedShard, name: &str, max: usize) -> Result<Taken, Unavailable> {
        let limit = self.settings.concurrency.map_or(LEASED_MAX, |limit| (limit as usize).min(LEASED_MAX));
        let free = limit.saturating_sub(self.running.count() + self.leasing.len());
        if self.settings.paused || free == 0 {
            return Ok(Taken::Nothing(None));
        }
        let wanted = max.min(free);
        let allowed = match self.settings.rate_per_second {
            Some(per_second) => self.rate.allowed(per_second, wanted, Instant::now()),
            None => Ok(wanted),
        };
        let allowed = match allowed {
            Ok(allowed) => allowed,
            Err(at) => return Ok(Taken::Nothing(Some(at))),
        };
        let (mut taken, mut bytes, mut skipped, now_ms) = (Vec::new(), 0, 0, shard.now_ms());
        while taken.len() < allowed && skipped < SKIP_STEP {
            let next = self.ready.first(|after, limit| shard.places::<Task>((READY, name), Some(after), limit))?;
            let Some((_, id)) = next else { break };
            let payload_in_time = |task: &State| {
                let spec = task.spec.as_ref().filter(|spec| spec.deadline_ms.is_none_or(|at_ms| now_ms < at_ms));
                spec.map(|spec| spec.payload.len())
            };
            let payload = shard.look::<Task, _>(&id, payload_in_time)?.flatten();
            skipped += usize::from(payload.is_none());
            bytes += payload.unwrap_or(0);
            if bytes > LEASE_BYTES_MAX && !taken.is_empty() {
                break;
            }
            self.ready.remove(&id);
            if payload.is_some() && self.leasing.insert(id.clone()) {
                taken.push(id);
            }
        }
        self.rate.spend(taken.len());
        if taken.is_empty() && skipped < SKIP_STEP {
            return Ok(Taken::Nothing(None));
        }
        // There may be something left for the next worker.
        self.changed.notify_one();
        Ok(Taken::Tasks(taken))
    }
}

/// Limits the number of leases per second. It allows small bursts, so that batches stay possible at high rates.
#[derive(Default)]
struct Rate {
    tokens: f64,
    at: Option<Instant>,
}

/// The longest burst, as a part of the leases of one second.
const BURST: f64 = 0.1;

impl Rate {
    /// The number of leases that may begin now, up to `wanted`. If it is none, the time of the next one.
    fn allowed(&mut self, per_second: f64, wanted: usize, now: Instant) -> Result<usize, Instant> {
        let burst = (per_second * BURST).max(1.0);
        let passed = self.at.map_or(f64::INFINITY, |at| now.duration_since(at).as_secs_f64());
        self.tokens = (self.tokens + passed * per_second).min(burst);
        self.at = Some(now);
        match self.tokens {
            tokens if tokens >= 1.0 => Ok(wanted.min(tokens as usize)),
            tokens => Err(now + Duration::from_secs_f64((1.0 - tokens) / per_second)),
        }
    }

    fn spend(&mut self, leases: usize) {
        self.tokens -= leases as f64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_kept_over_any_second() {
        let began = Instant::now();
        for (per_second, most) in [(0.5, 1), (1.0, 2), (20.0, 22), (1000.0, 1100)] {
            let (mut rate, mut now, mut leases) = (Rate::default(), began, Vec::new());
            while now < began + Duration::from_secs(5) {
                match rate.allowed(per_second, 50, now) {
                    Ok(count) => {
                        rate.spend(count);
                        leases.extend(std::iter::repeat_n(now, count));
                    }
                    Err(at) => now = at.max(now + Duration::from_micros(1)),
                }
            }
            let within = |from: &Instant| {
                leases.iter().filter(|at| (*from..*from + Duration::from_secs(1)).contains(at)).count()
            };
            let busiest = leases.iter().map(within).max().expect("some leases");
            assert!(busiest <= most, "{busiest} in one second at {per_second}");
            assert!(leases.len() as f64 >= 4.9 * per_second, "{} in 5 s at {per_second}", leases.len());
        }
    }
}
