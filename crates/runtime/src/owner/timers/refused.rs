//! Puts off the timers that their entities refuse. They stay timers, so a later decision can still replace them.

use crate::{
    clock::millis,
    owner::{jobs, session::Session},
    replica::{applied::dead_letters::shorten, entry::Item},
};
use quorate_entity::codec::Tail;
use std::collections::BTreeMap;

/// Each attempt costs a write, so a pause is half of the wait so far, within these bounds.
const PAUSE_MIN_MS: u64 = 100;
const PAUSE_MAX_MS: u64 = 10_000;
/// Timers fire in order. One that is this far behind the others was replaced, or has taken effect.
const FORGOTTEN_MS: u64 = 60_000;

/// By due time and number. A new owner starts at 0.
#[derive(Default)]
pub struct RefusedTimers(BTreeMap<(u64, u64), Waiting>);

struct Waiting {
    since_ms: u64,
    refusals: u32,
}

impl RefusedTimers {
    /// `refusal` is `None` for a limit that passes by itself. The timer then waits as long as it takes.
    pub fn next_step(
        &mut self,
        at_ms: u64,
        number: u64,
        refusal: Option<(&'static str, String)>,
        session: &Session,
    ) -> Item {
        let now_ms = session.clock.now_ms();
        let options = &session.options;
        let mut waiting = self.0.remove(&(at_ms, number)).unwrap_or(Waiting { since_ms: now_ms, refusals: 0 });
        self.0 = self.0.split_off(&(at_ms.saturating_sub(FORGOTTEN_MS), 0));
        let waited_ms = now_ms.saturating_sub(waiting.since_ms);
        if let Some((reason, error)) = refusal {
            metrics::counter!("quorate_tells_refused_total", "reason" => reason).increment(1);
            waiting.refusals += 1;
            if waiting.refusals >= options.refusals_max && waited_ms >= millis(options.refusals_for) {
                tracing::warn!(error, "a timer is given up and becomes a dead letter");
                jobs::count_given_up("tell", "");
                return Item::TimerGivenUp { at_ms, number, error: shorten(error), pool: Tail(session.letter_pool()) };
            }
        }
        let until_ms = now_ms.max(at_ms).saturating_add((waited_ms / 2).clamp(PAUSE_MIN_MS, PAUSE_MAX_MS));
        self.0.insert((until_ms, number), waiting);
        Item::TimerPostponed { at_ms, number, until_ms }
    }
}
