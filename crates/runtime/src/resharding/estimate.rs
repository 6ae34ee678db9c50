//! Counts the rows that a parent has to send, ahead of the copy.

use crate::{owner::Session, replica::transfer::moving::RowCount};
use quorate_storage::Error;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The count rests this many times as long as it works.
const REST_FACTOR: u32 = 3;
/// The work between two rests.
const WORK: Duration = Duration::from_millis(10);
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// Returns the result of [`RowCount::step`]; `None` if the scan has ended. It tries again after an error, because the
/// store may revoke its pin.
pub(super) async fn count_rows(session: &Session) -> Option<i64> {
    loop {
        match try_to_count(session).await {
            Ok(counted) => return counted,
            Err(error) => tracing::warn!(shard = %session.shard, %error, "the rows to copy will be counted later"),
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn try_to_count(session: &Session) -> Result<Option<i64>, Error> {
    let Some(mut count) = session.machine.look_mut(RowCount::of)? else { return Ok(None) };
    let mut began = Instant::now();
    loop {
        if let Some(counted) = count.step()? {
            return Ok(Some(counted));
        }
        if began.elapsed() >= WORK {
            sleep(began.elapsed() * REST_FACTOR).await;
            began = Instant::now();
        }
    }
}
