//! Counts the rows that a parent has to send, ahead of the copy.

use crate::{
    owner::session::Session,
    replica::transfer::moving::{Position, Reader},
};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The count rests this many times as long as it works.
const REST_FACTOR: u32 = 3;
/// The work between two rests.
const WORK: Duration = Duration::from_millis(10);

/// Returns the number of rows that the scan will have found at its end; `None` if a row cannot be read.
pub(super) async fn count_rows(session: &Session, from: Position) -> Option<u64> {
    let mut reader = Reader::from(from);
    let mut worked = Duration::ZERO;
    while !reader.position().is_catching_up() {
        let began = Instant::now();
        session.machine.look_mut(|state| reader.skip(state)).ok()?;
        worked += began.elapsed();
        if worked >= WORK {
            sleep(std::mem::take(&mut worked) * REST_FACTOR).await;
        }
        quorate_net::yielding::yield_now().await;
    }
    Some(reader.position().rows)
}
