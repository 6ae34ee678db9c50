//! The timing of the node's background checks: every second, and for some of them also when a link changes.

use quorate_net::transport::LinkView;
use std::time::Duration;
use tokio::{
    sync::watch,
    time::{Interval, MissedTickBehavior},
};

pub(super) fn every_second() -> Interval {
    every(Duration::from_secs(1))
}

/// Ticks at once, then after each period. A late tick delays the following ones, so there are never two in a row.
pub(super) fn every(period: Duration) -> Interval {
    let mut tick = tokio::time::interval(period);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    tick
}

/// Waits for the next tick or the next change of a link. Returns `false` once the links are closed.
pub(super) async fn next_check(tick: &mut Interval, links: &mut watch::Receiver<LinkView>) -> bool {
    tokio::select! {
        _ = tick.tick() => true,
        changed = links.changed() => changed.is_ok(),
    }
}
