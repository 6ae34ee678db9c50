//! [`Refusal`]: the reason why an endpoint has not accepted an event, and the pause that it has asked for.

use hyper::{HeaderMap, StatusCode, header::RETRY_AFTER};
use parking_lot::Mutex;
use quorate_http::time::parse_rfc3339;
use quorate_runtime::cluster::TaskError;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// The longest pause that `Retry-After` can ask for, in seconds.
const RETRY_AFTER_MAX_S: u32 = 4 * 3600;
/// Maximum number of refusals that wait for their round.
const CARRIED_MAX: usize = 10_000;
/// A refusal without a longer pause waits this long for its round.
const CARRIED_TIME: Duration = Duration::from_secs(60);

pub struct Refusal {
    pub why: String,
    /// True if the endpoint has answered 410, and so wants no more events.
    pub is_gone: bool,
    /// 0 if the endpoint has asked for no pause.
    pause_s: u32,
}

/// Refusals that have ended a round after some progress, by endpoint and event.
///
/// The next round begins at once. It takes the refusal as the result of its first attempt, so the event gets its pause.
#[derive(Default)]
pub struct Carried(Mutex<BTreeMap<(String, String), (Refusal, Instant)>>);

impl Refusal {
    pub fn without_answer(why: String) -> Self {
        Self { why, is_gone: false, pause_s: 0 }
    }

    pub fn of_answer(status: StatusCode, headers: &HeaderMap, now_ms: u64) -> Self {
        let hint = if status.is_redirection() { "; redirects are not followed" } else { "" };
        let asked_s = headers.get(RETRY_AFTER).and_then(|value| retry_after_s(value.to_str().ok()?, now_ms));
        let pause_s = u32::try_from(asked_s.unwrap_or(0)).unwrap_or(u32::MAX).min(RETRY_AFTER_MAX_S);
        let why = format!("the endpoint answered {}{hint}", status.as_u16());
        Self { why, is_gone: status == StatusCode::GONE, pause_s }
    }

    /// The error of an attempt at the event with this number.
    pub fn into_error(self, sequence: u64) -> TaskError {
        let why = format!("event {sequence}: {}", self.why);
        match self.pause_s {
            0 => TaskError::Retry(why),
            pause_s => TaskError::retry_after(why, pause_s),
        }
    }

    fn is_recent(&self, at: Instant) -> bool {
        at.elapsed() < CARRIED_TIME.max(Duration::from_secs(self.pause_s.into()))
    }
}

impl Carried {
    pub fn put(&self, endpoint: &str, event: String, refusal: Refusal) {
        let mut carried = self.0.lock();
        if carried.len() >= CARRIED_MAX {
            carried.pop_first();
        }
        carried.insert((endpoint.to_owned(), event), (refusal, Instant::now()));
    }

    pub fn take(&self, endpoint: &str, event: &str) -> Option<Refusal> {
        let (refusal, at) = self.0.lock().remove(&(endpoint.to_owned(), event.to_owned()))?;
        refusal.is_recent(at).then_some(refusal)
    }
}

/// Reads a number of seconds, or a date such as `Sun, 06 Nov 1994 08:49:37 GMT`.
fn retry_after_s(value: &str, now_ms: u64) -> Option<u64> {
    const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    match value.split_whitespace().collect::<Vec<_>>()[..] {
        [digits] if digits.bytes().all(|byte| byte.is_ascii_digit()) => Some(digits.parse().unwrap_or(u64::MAX)),
        [_, day, month, year, time, "GMT"] => {
            let month = MONTHS.iter().position(|name| *name == month)? + 1;
            let at_ms = parse_rfc3339(&format!("{year}-{month:02}-{day:0>2}T{time}Z"))?;
            Some(at_ms.saturating_sub(now_ms).div_ceil(1000))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(retry_after: &'static str) -> Refusal {
        let now_ms = parse_rfc3339("2026-11-06T08:00:00.500Z").expect("a time");
        let headers = HeaderMap::from_iter([(RETRY_AFTER, hyper::header::HeaderValue::from_static(retry_after))]);
        Refusal::of_answer(StatusCode::TOO_MANY_REQUESTS, &headers, now_ms)
    }

    #[test]
    fn retry_after_is_seconds_or_a_date_within_the_limit() {
        for (value, seconds) in [
            ("120", 120),
            ("Fri, 06 Nov 2026 08:01:00 GMT", 60),
            ("Fri, 06 Nov 2026 07:00:00 GMT", 0),
            ("Sat, 06 Nov 2027 08:00:00 GMT", RETRY_AFTER_MAX_S),
            ("99999999999999999999999", RETRY_AFTER_MAX_S),
            ("-5", 0),
            ("soon", 0),
            ("", 0),
        ] {
            assert_eq!(refusal(value).into_error(1).pause_min_ms(), u64::from(seconds) * 1000, "{value}");
        }
    }

    #[tokio::test]
    async fn carried_refusal_is_taken_once_and_their_number_is_limited() {
        let carried = Carried::default();
        (0..=CARRIED_MAX).for_each(|number| carried.put("we_1", format!("evt_{number}"), refusal("1")));
        let has = |event| carried.take("we_1", event).is_some();
        assert_eq!([has("evt_0"), has("evt_1"), has("evt_1")], [false, true, false]);
    }
}
