//! Runs an app's code so that it may block.
//!
//! APP-CODE-NEVER-STALLS-RAFT: a call runs on its Tokio task's own thread, in one of two ways.
//!
//! | way | cost | used |
//! |---|---|---|
//! | in place: the thread stays a worker of the runtime | none | for code that was fast, on at most half of the workers |
//! | handed off: another thread takes over the worker's tasks | one wake-up | for rebuilds, and for code that is new or was slow |
//!
//! So some workers are always free. While the other half is busy, further fast calls wait. If a call blocks in place, a
//! watchdog thread wakes the free workers. They take the tasks of the blocked one, and hand the waiting calls off. The
//! watchdog also reports slow calls.
//!
//! A current-thread runtime has no other worker. Calls run in place there, and slow ones are reported when they end.
//!
//! Code that runs under the lock of a replica's state has its own rules: see [`under_lock`].
//!
//! A separate pool of threads for an app's code would add two wake-ups to each call.

pub mod under_lock;

use parking_lot::Mutex;
use quorate_entity::EntityKey;
use quorate_net::__private::supervision::wake_worker;
use quorate_telemetry::names;
use std::{
    pin::pin,
    sync::{Arc, Weak},
    task::Poll,
    time::{Duration, Instant},
};
use tokio::{
    runtime::{self, Handle, RuntimeFlavor},
    sync::{Notify, OwnedSemaphorePermit, Semaphore},
};

/// Interval of the watchdog.
const TICK: Duration = Duration::from_millis(50);
/// A call that the watchdog has seen this often blocks its thread.
const BLOCKING_TICKS: u32 = 2;
/// A call is reported after this number of further ticks: 250 ms.
const SLOW_TICKS: u32 = 5;
/// Number of calls that are handed off before code runs in place, and after a call that blocked but was not slow.
const TRIAL_CALLS: u32 = 100;
/// Number of calls that are handed off after a slow one has run in place.
const CALLS_AFTER_BLOCKING: u32 = 10_000;
/// Other calls should not wait for one that takes this long.
const LONG_CALL: Duration = Duration::from_millis(1);
/// Number of calls that are handed off for each long one. It is small, because a preempted call looks long, too.
const CALLS_AFTER_LONG: u32 = 4;
/// Maximum number of calls of the same code that are handed off at once. Each needs one of tokio's 512 blocking threads.
const HANDED_OFF_MAX: usize = 128;
/// Maximum number of log lines at once. One more is allowed each second.
const LINES_MAX: u32 = 32;
const TICKS_PER_LINE: u64 = 20;

/// Runs the code of apps on one tokio runtime. Cheap to clone.
#[derive(Clone)]
pub struct AppCode(Option<Arc<Shared>>);

/// A piece of an app's code, with the name of its entity type, handler, actor or consumer.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Code {
    Decide(Arc<str>),
    Rebuild(Arc<str>),
    Handler(Arc<str>),
    Evolve(Arc<str>),
    Rows(Arc<str>),
    Check(Arc<str>),
    Actor(Arc<str>),
    Consumer(Arc<str>),
}

/// A call in progress.
pub struct Call<'a>(Way<'a>);

enum Way<'a> {
    InPlace(&'a Shared, u64),
    HandedOff { shared: &'a Shared, number: u64, _thread: OwnedSemaphorePermit },
    OnlyThread { code: &'a Code, entity: &'a EntityKey, began: Instant },
    Unwatched,
}

/// Shared by all nodes on a multi-thread runtime.
struct Shared {
    runtime: Handle,
    state: Mutex<State>,
    blocked: Notify,
    /// Wakes a call that waits for a worker. Each call passes it on.
    next_call: Notify,
}

#[derive(Default)]
struct State {
    /// Number of further calls that may run in place.
    free_workers: usize,
    busy_workers: usize,
    /// True if the watchdog saw a call block in place at its last tick.
    is_blocked: bool,
    last_number: u64,
    running: foldhash::HashMap<u64, Running>,
    records: foldhash::HashMap<Code, Record>,
}

/// The way in which a call may begin now.
enum Admission {
    InPlace(u64),
    /// With the limit of its threads.
    HandedOff(Arc<Semaphore>),
    Later,
}

struct Running {
    code: Code,
    entity: EntityKey,
    /// The number of times that the watchdog has seen the call.
    ticks: u32,
    is_in_place: bool,
}

/// The past behaviour of a piece of code.
struct Record {
    calls_to_hand_off: u32,
    threads: Arc<Semaphore>,
}

impl AppCode {
    /// The runner for the runtime of the caller.
    pub fn current() -> Self {
        static ALL: Mutex<Vec<(runtime::Id, Weak<Shared>)>> = Mutex::new(Vec::new());
        let Some(runtime) = multi_thread_runtime() else { return Self(None) };
        let mut all = ALL.lock();
        all.retain(|(_, shared)| shared.strong_count() > 0);
        let known = all.iter().filter(|(id, _)| *id == runtime.id()).find_map(|(_, shared)| shared.upgrade());
        Self(Some(known.unwrap_or_else(|| {
            let shared = Shared::start(runtime);
            all.push((shared.runtime.id(), Arc::downgrade(&shared)));
            shared
        })))
    }

    /// Begins a call for an entity. Use it only in spawned tasks, and await nothing else before [`Call::run`].
    pub async fn begin<'a>(&'a self, code: &'a Code, entity: &'a EntityKey) -> Call<'a> {
        let Some(shared) = self.0.as_deref() else {
            return Call(Way::OnlyThread { code, entity, began: Instant::now() });
        };
        let threads = loop {
            let admission = shared.state.lock().admit(code, entity);
            match admission {
                Admission::InPlace(number) => return Call(Way::InPlace(shared, number)),
                Admission::HandedOff(threads) => break threads,
                Admission::Later => shared.next_call.notified().await,
            }
        };
        shared.next_call.notify_one();
        let thread = threads.acquire_owned().await.expect("the semaphore is never closed");
        let number = shared.state.lock().add(code, entity, false);
        Call(Way::HandedOff { shared, number, _thread: thread })
    }

    /// False while calls of this code are handed off, because it is new or was slow.
    pub fn is_quick(&self, code: &Code) -> bool {
        let is_quick = |state: &State| state.records.get(code).is_some_and(|record| record.calls_to_hand_off == 0);
        self.0.as_ref().is_none_or(|shared| is_quick(&shared.state.lock()))
    }

    /// Awaits a future whose polls may block. It must be all that its task does.
    pub async fn drive<T>(&self, code: &Code, entity: &EntityKey, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        // An actor goes from one message to the next without a wait, so it may just have woken a task.
        let mut may_have_woken = matches!(code, Code::Actor(_));
        loop {
            let call = self.begin(code, entity).await;
            if std::mem::take(&mut may_have_woken) {
                call.release_woken_task();
            }
            let polled = std::future::poll_fn(|context| Poll::Ready(call.run(|| future.as_mut().poll(context)))).await;
            drop(call);
            match polled {
                Poll::Ready(output) => return output,
                Poll::Pending => futures::pending!(),
            }
        }
    }

    /// Resolves at the watchdog's next tick at which a call blocks.
    pub async fn blocked(&self) {
        match &self.0 {
            Some(shared) => shared.blocked.notified().await,
            None => std::future::pending().await,
        }
    }
}

impl Call<'_> {
    /// A call of Quorate's own code that is always short. It runs in place, and waits for no other call.
    pub fn unwatched() -> Self {
        Self(Way::Unwatched)
    }

    /// Lets other workers take a task that the caller has woken. Call it before [`Call::run`], unless the caller has
    /// woken no task since it last waited.
    pub fn release_woken_task(&self) {
        // Tokio keeps the task that was woken last in a slot from which no other worker can take it. An empty task
        // displaces it.
        if let Way::InPlace(shared, _) = &self.0 {
            wake_worker(&shared.runtime);
        }
    }

    pub fn run<R>(&self, code: impl FnOnce() -> R) -> R {
        match self.0 {
            Way::HandedOff { shared, number, .. } => tokio::task::block_in_place(|| shared.time(number, code)),
            Way::InPlace(shared, number) => shared.time(number, code),
            Way::OnlyThread { .. } | Way::Unwatched => code(),
        }
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        match &self.0 {
            Way::InPlace(shared, number) => {
                let mut state = shared.state.lock();
                state.running.remove(number);
                state.free_workers += 1;
                state.busy_workers -= 1;
                drop(state);
                shared.next_call.notify_one();
            }
            Way::HandedOff { shared, number, .. } => drop(shared.state.lock().running.remove(number)),
            Way::OnlyThread { code, entity, began } if began.elapsed() >= TICK * SLOW_TICKS => {
                code.count_slow(entity);
                code.log_slow(entity);
            }
            Way::OnlyThread { .. } | Way::Unwatched => {}
        }
    }
}

impl Code {
    fn kind_and_name(&self) -> (&'static str, &str) {
        match self {
            Self::Decide(name) => ("decide", name),
            Self::Rebuild(name) => ("rebuild", name),
            Self::Handler(name) => ("job", name),
            Self::Evolve(name) => ("evolve", name),
            Self::Rows(name) => ("rows", name),
            Self::Check(name) => ("check", name),
            Self::Actor(name) => ("actor", name),
            Self::Consumer(name) => ("consumer", name),
        }
    }

    fn count_slow(&self, entity: &EntityKey) {
        let (kind, entity_type) = (self.kind_and_name().0, entity.entity_type.to_string());
        metrics::counter!(names::SLOW_CALLS, "kind" => kind, "type" => entity_type).increment(1);
    }

    fn log_slow(&self, entity: &EntityKey) {
        let (kind, name) = self.kind_and_name();
        let advice = match self {
            Self::Actor(_) | Self::Consumer(_) => {
                let advice = "use `tokio::task::spawn_blocking` in it";
                return tracing::warn!(actor = %entity, kind, name, "an app's {kind} blocks its thread; {advice}");
            }
            Self::Decide(_) => "`decide` and `evolve` must not wait; move slow work into a job",
            Self::Rebuild(_) => "its commands and reads wait until its state is rebuilt from its events",
            Self::Handler(_) => "the handler blocks its thread; use `tokio::task::spawn_blocking` in it",
            Self::Evolve(_) | Self::Rows(_) | Self::Check(_) => {
                "`evolve`, `rows` and `check` must be fast, because their whole shard waits for them"
            }
        };
        tracing::warn!(%entity, kind, name, "an entity is slow: {advice}");
    }
}

impl Shared {
    fn new(free_workers: usize, runtime: Handle) -> Arc<Self> {
        let state = Mutex::new(State { free_workers, ..State::default() });
        Arc::new(Self { runtime, state, blocked: Notify::new(), next_call: Notify::new() })
    }

    fn start(runtime: Handle) -> Arc<Self> {
        let shared = Self::new(runtime.metrics().num_workers() / 2, runtime);
        let watched = Arc::downgrade(&shared);
        if let Err(error) = std::thread::Builder::new().name("app-code-watch".into()).spawn(move || watch(&watched)) {
            tracing::error!(%error, "cannot start the thread that watches for slow entities");
        }
        shared
    }

    fn time<R>(&self, number: u64, code: impl FnOnce() -> R) -> R {
        let (began, result) = (Instant::now(), code());
        let took = began.elapsed();
        if took >= LONG_CALL {
            self.state.lock().note_long(number, took);
        }
        result
    }

    /// Lets the free workers continue the work of a blocked one.
    fn wake_others(&self) {
        // They may all sleep without waiting for sockets and timers, if the blocked one did that last.
        wake_worker(&self.runtime);
        quorate_net::yielding::wake_all();
        self.blocked.notify_waiters();
        self.next_call.notify_one();
    }
}

impl Running {
    /// Number of calls that are handed off because this one blocks.
    ///
    /// A handed-off call has just woken a thread, and may only be waiting for a processor. Many more hand-offs would start
    /// more threads, and so make more calls wait.
    fn hand_offs(&self) -> u32 {
        if self.is_in_place && self.ticks > SLOW_TICKS { CALLS_AFTER_BLOCKING } else { TRIAL_CALLS }
    }
}

impl State {
    fn admit(&mut self, code: &Code, entity: &EntityKey) -> Admission {
        let new = || Record { calls_to_hand_off: TRIAL_CALLS, threads: Arc::new(Semaphore::new(HANDED_OFF_MAX)) };
        let record = self.records.entry(code.clone()).or_insert_with(new);
        let is_fast = record.calls_to_hand_off == 0 && !matches!(code, Code::Rebuild(_));
        if is_fast && self.free_workers > 0 {
            self.free_workers -= 1;
            self.busy_workers += 1;
            return Admission::InPlace(self.add(code, entity, true));
        }
        if is_fast && self.busy_workers > 0 && !self.is_blocked {
            return Admission::Later;
        }
        record.calls_to_hand_off = record.calls_to_hand_off.saturating_sub(1);
        Admission::HandedOff(record.threads.clone())
    }

    fn note_long(&mut self, number: u64, took: Duration) {
        if let Some(record) = self.running.get(&number).and_then(|call| self.records.get_mut(&call.code)) {
            let calls_min = if took >= TICK * BLOCKING_TICKS { TRIAL_CALLS } else { 0 };
            record.calls_to_hand_off =
                (record.calls_to_hand_off + CALLS_AFTER_LONG).clamp(calls_min, CALLS_AFTER_BLOCKING);
        }
    }

    fn add(&mut self, code: &Code, entity: &EntityKey, is_in_place: bool) -> u64 {
        self.last_number += 1;
        let call = Running { code: code.clone(), entity: entity.clone(), ticks: 0, is_in_place };
        self.running.insert(self.last_number, call);
        self.last_number
    }

    /// Counts a tick. Returns `true` if a call blocks, and the calls that have become slow.
    /// Only a call in place causes hand-offs here. [`State::note_long`] judges the others by the time in their own code.
    fn tick(&mut self) -> (bool, Vec<(Code, EntityKey)>) {
        let (mut is_blocked, mut slow) = (false, Vec::new());
        self.is_blocked = false;
        for call in self.running.values_mut() {
            call.ticks = call.ticks.saturating_add(1);
            is_blocked |= call.ticks >= BLOCKING_TICKS;
            if call.is_in_place
                && call.ticks >= BLOCKING_TICKS
                && let Some(record) = self.records.get_mut(&call.code)
            {
                (self.is_blocked, record.calls_to_hand_off) = (true, call.hand_offs().max(record.calls_to_hand_off));
            }
            if call.ticks == 1 + SLOW_TICKS {
                slow.push((call.code.clone(), call.entity.clone()));
            }
        }
        (is_blocked, slow)
    }
}

/// Runs long work of a task that cannot await. Another thread takes over the worker's tasks, if the runtime allows that.
pub fn hand_off<R>(work: impl FnOnce() -> R) -> R {
    match runtime_of_worker() {
        Some(_) => tokio::task::block_in_place(work),
        None => work(),
    }
}

/// The multi-thread runtime whose tasks this thread runs. A thread in `block_on` or in a `LocalSet` runs none.
fn runtime_of_worker() -> Option<Handle> {
    runtime::worker_index().and_then(|_| multi_thread_runtime())
}

fn multi_thread_runtime() -> Option<Handle> {
    Handle::try_current().ok().filter(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// The watchdog. It counts ticks instead of time, so a process that was suspended has no slow calls.
fn watch(shared: &Weak<Shared>) {
    let mut lines_left = LINES_MAX;
    for tick in 0_u64.. {
        std::thread::sleep(TICK);
        let Some(shared) = shared.upgrade() else { return };
        let (is_blocked, mut slow) = shared.state.lock().tick();
        let is_blocked_under_lock = under_lock::tick(shared.runtime.id(), &mut slow);
        if is_blocked || is_blocked_under_lock {
            shared.wake_others();
        }
        lines_left = (lines_left + u32::from(tick.is_multiple_of(TICKS_PER_LINE))).min(LINES_MAX);
        for (code, entity) in slow {
            code.count_slow(&entity);
            if let Some(left) = lines_left.checked_sub(1) {
                lines_left = left;
                code.log_slow(&entity);
            }
        }
    }
}

#[cfg(test)]
mod tests;
