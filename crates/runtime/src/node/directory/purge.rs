//! Removes deleted data from the node's files within `storage.purge_after`.
//!
//! ```text
//! catch up with the owners ─▶ drop closed replicas and broken transfers ─▶ journal ─▶ state ─▶ note the time
//! ```
//!
//! A node purges every half of that time, in its own [slot](schedule) by the cluster's clock. The other half is for the
//! work, and for retries. The time is stored only after the last step, so an interrupted purge begins again.

mod schedule;

use crate::{
    clock::{ClusterClock, deadline_after, millis},
    comparison::requests::ReadStateHash,
    owner::ShardHost,
    probe::{self, Point},
    replica::{generations, rows::overlay::read_generation},
    replication::emptied,
    routing::InCluster,
};
use futures::future::join_all;
use quorate_entity::GroupId;
use quorate_storage::{Error, Options, PurgeStep, Storage, Write};
use quorate_telemetry::names::PURGES;
use schedule::Slot;
use std::{io, sync::Arc, time::Duration};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};

/// The key in the state store, beside those of the node's identity.
const KEY: &[u8] = b"identity:purged";
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Longest wait for other nodes. The next purge removes what comes later.
const PEER_WAIT_MAX: Duration = Duration::from_secs(5);
/// Longest wait for the next replica that drops its old entries, and shortest wait for the views of old files.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(150);
/// The transfer of a snapshot has broken off if no chunk came for a part of `storage.purge_after`, within these bounds.
const TRANSFER_SILENCE: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(120)];
/// Interval of the checks if the clock was set back, and if a resharding has retired a layout. A node that is low on
/// space checks more often.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Owners delete an answer within this time after its expiry.
const ANSWER_DELAY_MS: u64 = 120_000;
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(1);

/// The way in which rows were deleted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Deleted {
    /// Their space is free.
    Files,
    /// The files keep some of them until they are rewritten.
    RowByRow,
}

pub struct Purger {
    pub member: InCluster,
    pub storage: Arc<dyn Storage>,
    pub clock: ClusterClock,
    pub options: Options,
    /// No replica is opened or closed while this is locked.
    pub fitting: Arc<Mutex<()>>,
}

impl Purger {
    /// Runs until the node stops. A directory without a purge counts from `started_ms`.
    pub async fn run(self, started_ms: u64) {
        // An alert compares these with earlier values, so they must exist before the first purge.
        for outcome in ["done", "failed"] {
            metrics::counter!(PURGES, "outcome" => outcome).increment(0);
        }
        let mut last_ms = match self.stored_ms() {
            Some(stored_ms) => stored_ms,
            None => self.note(started_ms).await,
        };
        self.clock.compared().await;
        let (purge_after, mut pause) = (self.options.purge_after, RETRY_PAUSE_MIN);
        let mut layouts = self.member.router.layouts();
        let half_ms = millis(purge_after / 2);
        loop {
            while let Some(due_ms) = self.wait_until_ms(last_ms)
                && Box::pin(self.free_retired_rows()).await
            {
                let check_ms = due_ms.min(self.clock.now_ms().saturating_add(millis(CLOCK_CHECK_INTERVAL)));
                let interval = if self.storage.space().is_low() { RETRY_PAUSE_MIN } else { CLOCK_CHECK_INTERVAL };
                tokio::select! {
                    _ = timeout(interval, self.clock.sleep_until(check_ms)) => {}
                    Ok(()) = layouts.changed() => {}
                }
            }
            let (began_ms, began) = (self.clock.now_ms(), Instant::now());
            let hurry_ms = last_ms.min(began_ms).saturating_add(half_ms).saturating_add(half_ms / 2);
            match Box::pin(self.purge(began_ms, hurry_ms)).await {
                Ok(()) => {
                    (last_ms, pause) = (self.note(began_ms).await, RETRY_PAUSE_MIN);
                    metrics::counter!(PURGES, "outcome" => "done").increment(1);
                    tracing::info!(took = ?began.elapsed(), "purged deleted data from the data directory");
                }
                Err(error) => {
                    metrics::counter!(PURGES, "outcome" => "failed").increment(1);
                    tracing::error!(%error, retry_in = ?pause, "deleted data may stay longer than `storage.purge_after`");
                    _ = timeout(pause, self.clock.sleep_until(self.clock.now_ms().saturating_add(millis(pause)))).await;
                    pause = pause.saturating_mul(4).min(purge_after / 32).max(RETRY_PAUSE_MIN);
                }
            }
        }
    }

    /// The time of the next purge; `None` if it is due.
    fn wait_until_ms(&self, last_ms: u64) -> Option<u64> {
        let members = &self.member.view.get().members;
        let rank = members.iter().filter(|member| member.node < self.member.node).count();
        let slot =
            Slot { period_ms: millis(self.options.purge_after / 2), rank: rank as u64, members: members.len() as u64 };
        slot.wait_until_ms(last_ms, self.clock.now_ms())
    }

    /// Frees the space of the old or the unused copy of a resharding. Returns `false` if that takes a purge, which
    /// rewrites the other copy, too, and so slows the clients down.
    async fn free_retired_rows(&self) -> bool {
        if !self.has_retired_rows() {
            return true;
        }
        let deletion = async {
            self.empty_closed_replicas().await?;
            self.delete_unused_rows().await
        };
        match deletion.await {
            Ok(way) => way == Deleted::Files,
            Err(error) => {
                tracing::warn!(%error, "the shards of a retired layout cannot be deleted; a purge tries again");
                false
            }
        }
    }

    /// From `hurry_ms` on, it no longer waits for nodes that are away.
    async fn purge(&self, began_ms: u64, hurry_ms: u64) -> io::Result<()> {
        let hosts = self.member.router.hosts();
        join_all(hosts.iter().map(|host| self.catch_up(host, began_ms))).await;
        drop(hosts);
        tracing::info!("purging deleted data from the data directory");
        // A part that fails must not keep the others from being purged.
        let closed = self.empty_closed_replicas().await;
        let unused = self.delete_unused_rows().await;
        // A transfer or a scan ends by itself if it makes no progress, so it gets this time even in a late purge.
        let give_up_ms = began_ms.saturating_add(millis(self.options.purge_after / 4));
        let journal = self.purge_journal(hurry_ms, give_up_ms).await;
        let state = self.step(PurgeStep::RewriteState).await;
        let views = self.wait_for_views(give_up_ms).await;
        closed.and(unused).and(journal.and(state).map_err(io::Error::other)).and(views)
    }

    /// Waits until the transfers and the scans have ended that still read the old files.
    async fn wait_for_views(&self, give_up_ms: u64) -> io::Result<()> {
        let views: Vec<_> = self.member.router.hosts().iter().flat_map(|host| host.machine().open_views()).collect();
        let deadline = Instant::now() + CHECKPOINT_TIMEOUT;
        while views.iter().any(|view| view.strong_count() > 0) {
            if Instant::now() >= deadline && self.clock.now_ms() >= give_up_ms {
                return Err(io::Error::other("the transfer of a snapshot or a comparison still reads old files"));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits until a replica has applied what its owner has, and what was due at `at_ms`. After a restart or a jump of
    /// the clock, these may be many deletions.
    async fn catch_up(&self, host: &ShardHost, at_ms: u64) {
        let (deadline, machine) = (Instant::now() + self.peer_timeout(), host.machine());
        let is_nothing_due = || {
            let has_answers = machine.has_expired_answers(at_ms.saturating_sub(ANSWER_DELAY_MS)).unwrap_or_default();
            !has_answers && machine.due_timers(at_ms, 1).unwrap_or_default().is_empty()
        };
        wait_until(deadline, || host.leadership().leader.is_some() && is_nothing_due()).await;
        let Some(owner) = host.leadership().leader.filter(|owner| *owner != self.member.node) else { return };
        let answer_by = deadline_after(self.peer_timeout());
        if let Ok(hash) = self.member.router.ask_node(owner, host.group().id(), ReadStateHash, answer_by).await {
            wait_until(deadline, || host.group().lag().applied_index >= hash.now.index).await;
        }
    }

    /// A closed replica gets no more deletions, so all of it must go.
    async fn empty_closed_replicas(&self) -> io::Result<()> {
        let _fitting = self.fitting.lock().await;
        let (view, mut closed) = (self.member.view.get(), Vec::new());
        for group in self.groups() {
            if view.may_hold(self.member.node, group) || self.member.router.host(group).is_some() {
                continue;
            }
            let has_rows = generations::has_rows(&*self.storage, group).map_err(io::Error::other)?;
            if has_rows || self.storage.group(group).entries.end > 0 {
                emptied::note_log_end(&self.storage, group).await?;
                closed.push(group);
            }
        }
        if closed.is_empty() {
            return Ok(());
        }
        // In this order: a replica can start with state and no log, but not with a purged log and no state.
        self.step(PurgeStep::ForgetLogs(closed.clone())).await.map_err(io::Error::other)?;
        for group in closed {
            probe::pause(Point::EmptiesReplica, self.member.node).await;
            generations::abandon_rows(&self.storage, group).await.map_err(io::Error::other)?;
            tracing::info!(group = group.0, "deleting the data of a replica that has moved");
        }
        Ok(())
    }

    /// Deletes the rows of emptied replicas, of replaced state, and of snapshots that did not arrive in full. The
    /// result is about the first two kinds.
    async fn delete_unused_rows(&self) -> io::Result<Deleted> {
        let [shortest, longest] = TRANSFER_SILENCE;
        let silence = (self.options.purge_after / 16).clamp(shortest, longest);
        let deadline = Instant::now() + self.peer_timeout().max(silence);
        let mut deleted = Deleted::Files;
        for group in self.groups() {
            let in_use = loop {
                let fitting = self.fitting.lock().await;
                let host = self.member.router.host(group);
                let is_receiving = match &host {
                    Some(host) => !host.group().delete_broken_transfer(silence).await?,
                    None => false,
                };
                if !is_receiving || Instant::now() >= deadline {
                    break match host {
                        Some(host) => host.machine().generation(),
                        None => read_generation(&*self.storage, group).map_err(io::Error::other)?,
                    };
                }
                drop(fitting);
                sleep(POLL_INTERVAL).await;
            };
            if self.delete_generations(group, in_use).await.map_err(io::Error::other)? == Deleted::RowByRow {
                deleted = Deleted::RowByRow;
            }
        }
        Ok(deleted)
    }

    /// Deletes the generations before `in_use`.
    async fn delete_generations(&self, group: GroupId, in_use: u32) -> Result<Deleted, Error> {
        if !generations::has_rows_in(&*self.storage, group, 0..in_use)? {
            return Ok(Deleted::Files);
        }
        probe::pause(Point::Purges, self.member.node).await;
        match generations::drop_files(&self.storage, group, 0..in_use).await {
            // Deleting single rows takes space before it frees any.
            Err(Error::Refused { .. }) if !self.storage.space().is_read_only() => {
                generations::delete_rows(&self.storage, group, 0..in_use).await.map(|()| Deleted::RowByRow)
            }
            deleted => deleted.map(|()| Deleted::Files),
        }
    }

    /// Deletes all segments that exist now. The replicas drop an entry only after a checkpoint, so the state store then
    /// has all their deletions.
    async fn purge_journal(&self, hurry_ms: u64, give_up_ms: u64) -> Result<(), Error> {
        self.step(PurgeStep::CloseSegment).await?;
        self.wait_for_followers(hurry_ms).await;
        self.step(PurgeStep::ExpireSegments).await?;
        let mut deadline = Instant::now() + CHECKPOINT_TIMEOUT;
        let mut fewest_left = usize::MAX;
        loop {
            let hosts = self.member.router.hosts();
            let left = hosts.iter().filter(|host| host.machine().outdated_log().is_some()).count();
            let is_filling = hosts.iter().any(|host| host.group().is_filling());
            drop(hosts);
            if left < fewest_left || is_filling && self.clock.now_ms() < give_up_ms {
                deadline = Instant::now() + CHECKPOINT_TIMEOUT;
            }
            fewest_left = fewest_left.min(left);
            match self.step(PurgeStep::DeleteSegments).await {
                Err(Error::Refused { .. }) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                outcome => return outcome,
            }
        }
    }

    /// A follower that lacks a dropped entry needs a snapshot, so it gets `storage.journal_kept_for` to return.
    async fn wait_for_followers(&self, hurry_ms: u64) {
        let until_ms = self.clock.now_ms().saturating_add(millis(self.options.journal_kept_for)).min(hurry_ms);
        let deadline = Instant::now() + self.peer_timeout();
        let router = &self.member.router;
        let ends: Vec<_> =
            router.hosts().iter().map(|host| (host.group().id(), host.group().lag().last_log_index)).collect();
        let lags = |(group, end): &(GroupId, u64)| {
            router.host(*group).is_some_and(|host| host.group().lag().matched.values().any(|matched| matched < end))
        };
        while ends.iter().any(&lags) && (Instant::now() < deadline || self.clock.now_ms() < until_ms) {
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn step(&self, step: PurgeStep) -> Result<(), Error> {
        if step != PurgeStep::DeleteSegments {
            probe::pause(Point::Purges, self.member.node).await;
        }
        generations::take_purge_step(&self.storage, step).await
    }

    fn groups(&self) -> Vec<GroupId> {
        self.member.view.get().groups().collect()
    }

    /// True if the disk has the old or the unused copy of a resharding. It is as large as all other data, so it goes at
    /// once.
    fn has_retired_rows(&self) -> bool {
        let view = self.member.view.get();
        let mut closed = view.later.layouts.retired_groups().filter(|group| self.member.router.host(*group).is_none());
        closed.any(|group| generations::has_rows(&*self.storage, group).unwrap_or_default())
    }

    fn peer_timeout(&self) -> Duration {
        PEER_WAIT_MAX.min(self.options.purge_after / 16)
    }

    fn stored_ms(&self) -> Option<u64> {
        let stored = self.storage.get(KEY).ok()??;
        <[u8; 8]>::try_from(&stored[..]).ok().map(u64::from_be_bytes)
    }

    /// Stores the beginning of the last purge, and returns it.
    async fn note(&self, began_ms: u64) -> u64 {
        let value = began_ms.to_be_bytes().to_vec().into();
        if let Err(error) = self.storage.write(Write::State(vec![(KEY.to_vec(), Some(value))])).await {
            tracing::debug!(%error, "the time of the last purge cannot be stored");
        }
        began_ms
    }
}

async fn wait_until(deadline: Instant, holds: impl Fn() -> bool) {
    while !holds() && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests;
