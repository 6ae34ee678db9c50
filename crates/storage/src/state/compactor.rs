//! The thread that merges tiers ([`super::scheduler`]), and checks their files in between ([`super::scrub`]).

use super::{
    policy::rest_after,
    scheduler::{Did, Scheduler},
    scrub::Scrub,
    work::{Work, plain_sizes},
};
use crate::Error;
use crossbeam_channel::{Receiver, RecvTimeoutError};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::{Duration, Instant, SystemTime},
};

/// Time between two steps of the scrub.
const SCRUB_PAUSE: Duration = Duration::from_secs(1);
/// Interval at which a thread checks whether its rest must end.
const REST_STEP: Duration = Duration::from_millis(20);
/// A write of state waits for at most this many of those intervals while the merges are behind.
const BEHIND_STEPS_MAX: usize = 25;

/// A running compactor. Dropping it stops the merge in progress and waits for the thread.
pub(super) struct Compactor {
    wake: Option<crossbeam_channel::Sender<()>>,
    closing: Arc<AtomicBool>,
    is_behind: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Compactor {
    /// Starts the thread. It does nothing before the first [`Compactor::wake`].
    pub fn start(work: Work) -> Result<Self, Error> {
        let (wake, woken) = crossbeam_channel::bounded(1);
        let closing = work.closing.clone();
        let is_behind = Arc::new(AtomicBool::new(false));
        let theirs = is_behind.clone();
        let thread = std::thread::Builder::new().name("storage-merge".into()).spawn(move || {
            let mut scheduler = Scheduler::new(work);
            let ran = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| run(&mut scheduler, &woken, &theirs)));
            let panicked = |_| Err(Error::Poisoned { detail: "the thread that merges state has panicked".into() });
            if let Err(error) = ran.unwrap_or_else(panicked) {
                tracing::error!(%error, "merging or checking state failed; nothing is written any more");
                scheduler.work.poison.lock().get_or_insert(error);
            }
        });
        let thread =
            thread.map_err(|e| Error::Unusable { path: "the merging thread".into(), detail: e.to_string() })?;
        Ok(Self { wake: Some(wake), closing, is_behind, thread: Some(thread) })
    }

    /// Makes the thread look for tiers to merge.
    pub fn wake(&self) {
        // If the channel is full, the thread will look anyway.
        let _ = self.wake.as_ref().map(|wake| wake.try_send(()));
    }

    /// Slows down the writes that would otherwise fill the disk, or pile up tiers, faster than merges can follow.
    pub fn wait_while_behind(&self) {
        let steps = (0..BEHIND_STEPS_MAX).take_while(|_| self.is_behind.load(Ordering::Relaxed));
        steps.for_each(|_| std::thread::sleep(REST_STEP));
    }
}

impl Drop for Compactor {
    fn drop(&mut self) {
        self.closing.store(true, Ordering::Relaxed);
        self.wake = None;
        if self.thread.take().is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the thread that merges state panicked");
        }
    }
}

fn run(scheduler: &mut Scheduler, woken: &Receiver<()>, is_behind: &AtomicBool) -> Result<(), Error> {
    if woken.recv().is_err() {
        return Ok(());
    }
    let now_s = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let mut scrub = Scrub::after(now_s / SCRUB_PAUSE.as_secs(), &scheduler.work.store);
    let mut scrubbed = Instant::now();
    let mut is_idle = false;
    while !scheduler.work.closing.load(Ordering::Relaxed) {
        if is_idle && woken.recv_timeout(SCRUB_PAUSE) == Err(RecvTimeoutError::Disconnected) {
            break;
        }
        let began = Instant::now();
        let did = scheduler.step()?;
        is_behind.store(scheduler.is_behind, Ordering::Relaxed);
        is_idle = did == Did::Nothing;
        rest(&scheduler.work, did, began.elapsed());
        if scrubbed.elapsed() >= SCRUB_PAUSE {
            scrub.step(&scheduler.work.store)?;
            scrubbed = Instant::now();
        }
    }
    Ok(())
}

/// Leaves the processor and the disk to the clients' requests after a step. A request for the compactor ends the rest.
fn rest(work: &Work, did: Did, took: Duration) {
    let duration = || match did {
        Did::Nothing | Did::UrgentWork => Duration::ZERO,
        Did::LongPurge => took,
        Did::Merge => rest_after(took, &Vec::from_iter(work.store.lists().iter().map(|(_, list)| plain_sizes(list)))),
    };
    let mut rested = REST_STEP;
    while rested <= duration() && !work.closing.load(Ordering::Relaxed) && work.rewrites.is_empty() {
        std::thread::sleep(REST_STEP);
        rested += REST_STEP;
    }
}
