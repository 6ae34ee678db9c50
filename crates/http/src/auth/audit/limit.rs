//! Limits the lines for refused requests, because anybody can cause those.

use parking_lot::Mutex;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

const WINDOW: Duration = Duration::from_secs(10);
/// Maximum number of lines in one window.
const LINES_MAX: u32 = 20;

/// Requests with a known token have a window of their own, so that strangers cannot hide them. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct RefusalLimit(Arc<Mutex<[Window; 2]>>);

#[derive(Default)]
struct Window {
    began: Option<Instant>,
    lines: u32,
    /// Number of refusals since the last line.
    skipped: u64,
}

impl RefusalLimit {
    /// `None` if the refusal gets no line. Otherwise the number of refusals that have got none since the last line.
    pub(super) fn admit(&self, has_known_token: bool, now: Instant) -> Option<u64> {
        let mut windows = self.0.lock();
        let window = &mut windows[usize::from(has_known_token)];
        if window.began.is_none_or(|began| now.duration_since(began) >= WINDOW) {
            window.began = Some(now);
            window.lines = 0;
        }
        if window.lines == LINES_MAX {
            window.skipped += 1;
            return None;
        }
        window.lines += 1;
        Some(std::mem::take(&mut window.skipped))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_window_counts_the_skipped_refusals() {
        let limit = RefusalLimit::default();
        let now = Instant::now();
        assert_eq!((0..1000).filter_map(|_| limit.admit(false, now)).count(), LINES_MAX as usize);
        assert_eq!(limit.admit(true, now), Some(0));
        assert_eq!(limit.admit(false, now + WINDOW), Some(1000 - u64::from(LINES_MAX)));
        assert_eq!(limit.admit(false, now + WINDOW), Some(0));
    }
}
