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
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn command_waits_until_merges_catch_up_and_never_beyond_the_limit() {
        for (behind_ms, timeout_ms, expected_ms) in
            [(0, 10_000, 0), (100, 10_000, 100), (9000, 10_000, 1000), (9000, 400, 100)]
        {
            let began = Instant::now();
            wait_for_merges(|| began.elapsed().as_millis() < behind_ms, Duration::from_millis(timeout_ms)).await;
            assert_eq!(began.elapsed().as_millis(), expected_ms);
        }
    }
}
