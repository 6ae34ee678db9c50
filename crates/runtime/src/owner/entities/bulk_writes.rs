//! Slows down clients that overwrite large values faster than merges can free the old ones.
//!
//! They wait before their commands begin. Checkpoints that waited instead would keep the changes in memory. A batch waits
//! once for all its commands. Single small commands never wait, because they cost the merges little.

use crate::request::{Cause, CommandRequest};
use std::time::Duration;

/// A client's command of at least this size may wait.
const BULK_BYTES: usize = 4 << 10;
/// A command goes on after this time in any case, so the wait fails no request,
const WAIT_MAX: Duration = Duration::from_secs(1);
/// or after 1/4 of `shard.command_timeout`.
const TIMEOUT_SHARE: u32 = 4;
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

pub fn is_bulk(request: &CommandRequest) -> bool {
    request.cause == Cause::Client && request.command.bytes.len() >= BULK_BYTES
}

pub async fn wait_for_merges(is_outgrowing_merges: impl Fn() -> bool, command_timeout: Duration) {
    let caught_up = async {
        while is_outgrowing_merges() {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    };
    _ = tokio::time::timeout(WAIT_MAX.min(command_timeout / TIMEOUT_SHARE), caught_up).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[tokio::test]
    async fn command_waits_until_the_merges_catch_up() {
        let checks = Cell::new(0);
        wait_for_merges(|| checks.replace(checks.get() + 1) == 0, Duration::MAX).await;
        assert_eq!(checks.get(), 2);
    }

    #[tokio::test]
    async fn command_goes_on_although_the_merges_never_catch_up() {
        let checks = Cell::new(0);
        // The command may wait for two intervals.
        wait_for_merges(|| checks.replace(checks.get() + 1) < 100, CHECK_INTERVAL * 2 * TIMEOUT_SHARE).await;
        assert!((1..=3).contains(&checks.get()), "{checks:?}");
    }
}
