//! [`Uptime`]: the time since which a session has run without a break.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// The node was frozen if nothing has asked for this long.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// The time of the last question, and the answer to it.
pub struct Uptime(Mutex<(Instant, u64)>);

impl Uptime {
    pub fn new(now_ms: u64) -> Self {
        Self(Mutex::new((Instant::now(), now_ms)))
    }

    /// The beginning of the session, or the end of the last freeze. The session must call this every second.
    pub fn since_ms(&self, now_ms: u64) -> u64 {
        let mut last = self.0.lock();
        *last = (Instant::now(), if last.0.elapsed() > SILENCE_MAX { now_ms } else { last.1 });
        last.1
    }
}
