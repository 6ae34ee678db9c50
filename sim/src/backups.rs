//! Takes backups during fault injection. At the end, restores one of them into a separate world and checks it.

use crate::{
    alarms, asks, check,
    loads::Loads,
    singleton, tell_order,
    world::{Role, World, until},
};
use futures::{StreamExt, TryStreamExt, stream};
use quorate::{
    Cluster,
    cluster::backup::{BackupReader, RestoredBackup, Section},
};
use quorate_chaos::{
    history::{History, Operation, Outcome},
    load::Workload,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

const PAUSE_MS: std::ops::RangeInclusive<u64> = 2_000..=30_000;
const PART_BYTES: usize = 10_000;
const READY_WITHIN: Duration = Duration::from_secs(60);

/// A complete backup.
struct Kept {
    file: Vec<u8>,
    /// The times of the history at which the backup was requested and was complete.
    requested_us: u64,
    completed_us: u64,
    /// The time of the request, for the loads that have no history.
    requested: tokio::time::Instant,
    /// True if it must keep an alarm stopped.
    has_stop: bool,
}

impl Kept {
    /// The history that the backup's data must fit. It has every write that was answered before the backup was
    /// requested, and may have any other that was sent before the backup was complete.
    ///
    /// Registers are left out: a restored world is not a later state of the same registers.
    fn history(&self, whole: &History) -> History {
        let sent = whole.operations.iter().filter(|operation| operation.invoked_us <= self.completed_us);
        let writes = sent.filter(|operation| operation.is_write() && operation.workload != Workload::Register);
        let operations = writes.zip(0..).map(|(operation, id)| {
            let outcome = match operation.returned_us < self.requested_us {
                true => operation.outcome.clone(),
                false => Outcome::Unknown { reason: "it was answered after the backup was requested".into() },
            };
            // A receipt names an entry of the original cluster's log.
            Operation { id, outcome, receipt: None, ..operation.clone() }
        });
        History { operations: operations.collect(), samples: Vec::new() }
    }
}

/// Takes backups until it is told to stop.
pub struct Backups {
    stop: CancellationToken,
    keeping: JoinHandle<(u64, Option<Kept>, Vec<String>)>,
}

impl Backups {
    /// `started` is the time from which the history's times count.
    pub fn start(world: &Arc<World>, started: Instant, seed: u64) -> Self {
        let stop = CancellationToken::new();
        let keeping = tokio::spawn(keep(world.clone(), started, seed, stop.clone()));
        Self { stop, keeping }
    }

    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// Returns the number of complete backups and the violations found in them.
    pub async fn check(self, world: &World, history: &History, loads: &Loads, seed: u64) -> (u64, Vec<String>) {
        self.stop();
        let (taken, kept, mut found) = self.keeping.await.unwrap_or_default();
        if let Some(kept) = kept {
            let began_ms = world.nodes().pop().map_or(u64::MAX, |up| up.cluster.now_ms());
            let restored = world.beside(seed);
            match put(&restored, &kept.file).await {
                Ok(_) => {
                    asks::check_restored(&restored, began_ms).await;
                    alarms::check_restored(&restored, kept.has_stop).await;
                    singleton::check_restored(world, &restored).await;
                    found.extend(check::check_restored(&restored, kept.history(history)).await);
                    found.extend(tell_order::check(&restored).await);
                    loads.check_restored(&restored, kept.requested).await;
                }
                Err(wrong) => found.push(format!("RESTORE: {wrong}")),
            }
            restored.set_role(0, Role::Spare);
        }
        (taken, found)
    }
}

async fn keep(
    world: Arc<World>,
    started: Instant,
    seed: u64,
    stop: CancellationToken,
) -> (u64, Option<Kept>, Vec<String>) {
    let mut random = StdRng::seed_from_u64(seed ^ 0xBAC0);
    let (mut taken, mut kept, mut wrong) = (0, None, Vec::new());
    let now_us = || u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
    loop {
        let pause = Duration::from_millis(random.random_range(PAUSE_MS));
        tokio::select! {
            biased;
            () = stop.cancelled() => return (taken, kept, wrong),
            () = tokio::time::sleep(pause) => {}
        }
        let Some(up) = world.node(random.random_range(0..world.size())) else { continue };
        let has_stop = up.gone.run_until_cancelled(alarms::stop_before_backup(&world, &up.cluster)).await == Some(true);
        let (requested_us, requested) = (now_us(), tokio::time::Instant::now());
        let file = tokio::select! {
            biased;
            () = up.gone.cancelled() => None,
            file = take(&up.cluster) => file,
        };
        let Some(file) = file else { continue };
        tracing::info!(bytes = file.len(), "a backup");
        taken += 1;
        wrong.extend(never_sent(&file));
        // Each backup has the same chance to be the one that is restored.
        if random.random_range(0..taken) == 0 {
            kept = Some(Kept { file, requested_us, completed_us: now_us(), requested, has_stop });
        }
    }
}

/// Finds effects that a shard received but their sender never sent, which means that the backup is inconsistent. This
/// check runs on every backup. Lost effects show only in the backup that is restored.
fn never_sent(file: &[u8]) -> Vec<String> {
    let (mut reader, mut sent, mut wrong) = (BackupReader::default(), Vec::new(), Vec::new());
    reader.feed(file);
    while let Ok(Some(section)) = reader.next_section() {
        match section {
            Section::Header(header) => sent = header.shards.iter().map(|head| head.effects).collect(),
            Section::Chunk { shard, pairs, .. } => {
                let received = pairs.iter().filter_map(|(key, _)| received(key));
                let too_early = received.filter(|(source, number)| sent.get(*source).is_none_or(|sent| number > sent));
                wrong.extend(too_early.map(|(source, number)| {
                    format!("CUT: shard {shard} has received {number} of shard {source}, which has sent {sent:?}")
                }));
            }
            _ => {}
        }
    }
    wrong
}

/// Parses the source shard and sequence number from the key of a received effect.
fn received(key: &[u8]) -> Option<(usize, u64)> {
    let (source, number) = key.strip_prefix(b"r")?.split_first_chunk::<2>()?;
    let number = u64::from_be_bytes(number.try_into().ok()?);
    Some((usize::from(u16::from_be_bytes(*source)), number))
}

/// Returns a complete backup, or `None`.
async fn take(cluster: &Cluster) -> Option<Vec<u8>> {
    let backup = cluster.backup().await.ok()?;
    let parts: Vec<_> = backup.into_stream().try_collect().await.ok()?;
    Some(parts.concat())
}

async fn put(world: &World, file: &[u8]) -> Result<RestoredBackup, String> {
    let is_ready = until(READY_WITHIN, || world.is_settled()).await;
    let up = world.node(0).filter(|_| is_ready).ok_or("the node does not start")?;
    let parts = stream::iter(file.chunks(PART_BYTES)).map(|part| Ok::<_, String>(part.to_vec().into()));
    up.cluster.restore(parts).await.map_err(|error| error.to_string())
}
