//! Tells admission the round trip to a quorum and the time of a sync, which it must not take for overload.

use crate::admission::Door;
use quorate_storage::DiskSpace;
use std::time::Duration;

pub struct Distance {
    door: Door,
    disk: DiskSpace,
    /// An idle node does not sync, so the last value stays.
    sync: Duration,
}

impl Distance {
    pub fn new(door: Door, disk: DiskSpace) -> Self {
        Self { door, disk, sync: Duration::ZERO }
    }

    /// Takes the round trip to each linked peer. The nearer half of them forms a quorum with this node.
    pub fn measure(&mut self, mut round_trips: Vec<Duration>) {
        round_trips.sort_unstable();
        let to_quorum = round_trips.get(round_trips.len().saturating_sub(1) / 2).copied().unwrap_or_default();
        self.sync = self.disk.take_quickest_sync().unwrap_or(self.sync);
        self.door.measure(to_quorum, self.sync);
    }
}
