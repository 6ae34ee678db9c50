//! Watches the disk: reports low space early, and hands shards over while the node is read-only.

use super::{every_second::every_second, leadership};
use crate::routing::InCluster;
use bytesize::ByteSize;
use quorate_storage::{DiskSpace, DiskUsage, Storage};
use quorate_telemetry::names::{
    DISK_FREE_BYTES, DISK_FREE_RATIO, DISK_MISSING_BYTES, DISK_READ_ONLY, STATE_BYTES, STATE_TIERS,
};
use std::{
    io,
    sync::{Arc, OnceLock},
};

/// A warning is logged if the free part of the disk is below this ratio.
const LOW_RATIO: f64 = 0.1;

/// The last reported level of free space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Level {
    Enough,
    Low,
    ReadOnly,
}

impl Level {
    fn of(usage: &DiskUsage) -> Self {
        match usage.is_read_only {
            true => Self::ReadOnly,
            false if usage.free_ratio() < LOW_RATIO => Self::Low,
            false => Self::Enough,
        }
    }
}

/// Runs from the start of the node. `member` is set once the node has joined.
pub(super) async fn watch(storage: Arc<dyn Storage>, member: Arc<OnceLock<InCluster>>) {
    let mut tick = every_second();
    let mut logged = Level::Enough;
    let mut has_missed_room = false;
    loop {
        tick.tick().await;
        let usage = match check(&storage).await {
            Ok(usage) => usage,
            Err(error) => {
                tracing::error!(%error, "the free disk space cannot be read");
                continue;
            }
        };
        let level = Level::of(&usage);
        if level != logged {
            log_level(level, &usage);
            logged = level;
        }
        metrics::gauge!(DISK_READ_ONLY).set(f64::from(u8::from(usage.is_read_only)));
        if storage.space().is_on_disk() {
            metrics::gauge!(DISK_FREE_BYTES).set(usage.free_bytes as f64);
            metrics::gauge!(DISK_FREE_RATIO).set(usage.free_ratio());
            metrics::gauge!(DISK_MISSING_BYTES).set(storage.space().missing_room_bytes() as f64);
            metrics::gauge!(STATE_BYTES).set(storage.space().state_bytes() as f64);
            metrics::gauge!(STATE_TIERS).set(storage.space().state_tiers() as f64);
        }
        let missing_room = missing_room(storage.space());
        if !has_missed_room && let Some(warning) = &missing_room {
            tracing::error!("{warning}");
        }
        has_missed_room = missing_room.is_some();
        if let Some(member) = member.get().filter(|_| usage.is_read_only) {
            leadership::move_to_free_disks(member).await;
        }
    }
}

/// The warning of a node whose disk has no room for the merges that would free space.
pub(super) fn missing_room(space: &DiskSpace) -> Option<String> {
    let missing_mib = space.missing_room_bytes().div_ceil(1 << 20);
    (missing_mib > 0).then(|| {
        format!(
            "this node needs {missing_mib} MiB more disk space once, to free the space of deleted and overwritten data; \
             you can take that space back afterwards"
        )
    })
}

async fn check(storage: &Arc<dyn Storage>) -> io::Result<DiskUsage> {
    let space = storage.space().clone();
    if !space.is_on_disk() {
        return space.check();
    }
    // The check may write the reserve file, so it runs on a blocking thread.
    tokio::task::spawn_blocking(move || space.check()).await?
}

fn log_level(level: Level, usage: &DiskUsage) {
    let free = ByteSize::b(usage.free_bytes);
    let percent = (usage.free_ratio() * 100.0).round();
    match level {
        Level::Enough => tracing::info!(%free, percent, "there is enough disk space again"),
        Level::Low => {
            tracing::warn!(%free, percent, "disk space is running out: free some, or give this node a larger disk")
        }
        Level::ReadOnly => tracing::error!(
            %free,
            percent,
            "the disk is full: this node takes no writes until there is space again; it goes on serving reads"
        ),
    }
}
