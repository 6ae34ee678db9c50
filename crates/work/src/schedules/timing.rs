//! The times at which a schedule runs.

use super::wrapping;
use croner::{
    Cron,
    parser::{CronParser, FixedTimeRule},
};
use jiff::{Timestamp, ZonedDateTime, tz::TimeZone};
use serde::{Deserialize, Serialize};

/// When a schedule runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Timing {
    /// A cron expression, in a time zone of the IANA database.
    Cron {
        /// The cron expression, such as `0 9 * * *`.
        expression: String,
        /// The name of the time zone, such as `Europe/Berlin`.
        timezone: String,
    },
    /// An interval. It counts from `from_ms`.
    Every {
        /// The time between two runs, in milliseconds.
        interval_ms: u64,
        /// The time at which this interval was first stored, in milliseconds since the epoch.
        from_ms: u64,
    },
    /// Once.
    At {
        /// The time of the run, in milliseconds since the epoch.
        at_ms: u64,
    },
}

/// The reason why a timing is wrong.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Wrong {
    #[error("is no cron expression: {0}")]
    Expression(String),
    #[error("is no time zone; write one such as \"Europe/Berlin\" or \"UTC\"")]
    TimeZone,
    #[error("never comes: no date has all of its fields")]
    Never,
}

impl Timing {
    /// Checks that there is a next time.
    ///
    /// # Errors
    /// The expression or the time zone is unknown, or no date matches the expression.
    pub fn check(&self, now_ms: u64) -> Result<(), Wrong> {
        if let Self::Cron { expression, timezone } = self {
            let cron = parse(expression)?;
            let now = zoned(now_ms, timezone)?;
            cron.find_next_occurrence(&now, false).map_err(|_| Wrong::Never)?;
        }
        Ok(())
    }

    /// An interval counts from the moment in which it is stored.
    pub(super) fn starting(&self, from_ms: u64) -> Self {
        match self {
            Self::Every { interval_ms, .. } => Self::Every { interval_ms: *interval_ms, from_ms },
            _ => self.clone(),
        }
    }

    /// True if a client has asked for the same times, whenever it did so.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.starting(0) == other.starting(0)
    }

    /// The first time after `after_ms`; `None` if there is no more.
    pub fn next(&self, after_ms: u64) -> Option<u64> {
        match self {
            Self::Cron { expression, timezone } => {
                let next = parse(expression).ok()?.find_next_occurrence(&zoned(after_ms, timezone).ok()?, false);
                next.ok().and_then(|next| ms(&next))
            }
            Self::Every { interval_ms, from_ms } => {
                let passed = after_ms.saturating_sub(*from_ms) / interval_ms;
                from_ms.checked_add(interval_ms.checked_mul(passed + 1)?)
            }
            Self::At { at_ms } => Some(*at_ms).filter(|at_ms| *at_ms > after_ms),
        }
    }

    /// The last time that is not after `now_ms`.
    pub fn last(&self, now_ms: u64) -> Option<u64> {
        match self {
            Self::Cron { expression, timezone } => {
                let last = parse(expression).ok()?.find_previous_occurrence(&zoned(now_ms, timezone).ok()?, true);
                last.ok().and_then(|last| ms(&last))
            }
            Self::Every { interval_ms, from_ms } => {
                let passed = now_ms.checked_sub(*from_ms)? / interval_ms;
                (passed > 0).then_some(from_ms + interval_ms * passed)
            }
            Self::At { at_ms } => Some(*at_ms).filter(|at_ms| *at_ms <= now_ms),
        }
    }
}

/// True for a name of the IANA database.
pub fn is_timezone(name: &str) -> bool {
    TimeZone::get(name).is_ok()
}

fn parse(expression: &str) -> Result<Cron, Wrong> {
    parse_plain(expression).or_else(|_| parse_plain(&wrapping::as_lists(expression)))
}

fn parse_plain(expression: &str) -> Result<Cron, Wrong> {
    // As in most crons: a job at a fixed time runs once on the days on which clocks change.
    let parser = CronParser::builder().fixed_time_rule(FixedTimeRule::NoWildcard);
    let parser = parser.dom_and_dow(has_starred_day(expression)).build();
    parser.parse(expression).map_err(|error| Wrong::Expression(error.to_string()))
}

/// As in Unix cron, a date must match both day fields if one of them begins with `*`.
fn has_starred_day(expression: &str) -> bool {
    let fields: Vec<&str> = expression.split_whitespace().collect();
    let day_of_month = if fields.len() == 5 { 2 } else { 3 };
    [day_of_month, day_of_month + 2].iter().any(|at| fields.get(*at).is_some_and(|field| field.starts_with('*')))
}

fn zoned(at_ms: u64, timezone: &str) -> Result<ZonedDateTime, Wrong> {
    let zone = TimeZone::get(timezone).map_err(|_| Wrong::TimeZone)?;
    let at = i64::try_from(at_ms).ok().and_then(|at_ms| Timestamp::from_millisecond(at_ms).ok());
    Ok(at.ok_or(Wrong::Never)?.to_zoned_datetime(zone))
}

fn ms(at: &ZonedDateTime) -> Option<u64> {
    u64::try_from(at.timestamp().as_millisecond()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_http::time::{parse_rfc3339, rfc3339};

    fn cron(expression: &str, timezone: &str) -> Timing {
        Timing::Cron { expression: expression.into(), timezone: timezone.into() }
    }

    /// The next times after `from`, in UTC.
    fn times(timing: &Timing, from: &str, count: usize) -> Vec<String> {
        let mut at_ms = parse_rfc3339(from).expect("a time");
        let mut times = Vec::new();
        while times.len() < count
            && let Some(next) = timing.next(at_ms)
        {
            assert_eq!(timing.last(next), Some(next));
            assert_eq!(timing.last(next + 1), Some(next));
            times.push(rfc3339(next).replace(":00.000Z", ""));
            at_ms = next;
        }
        times
    }

    #[test]
    fn a_cron_expression_follows_the_clocks_of_its_time_zone() {
        let daily = cron("30 2 * * *", "Europe/Berlin");
        let spring = times(&daily, "2026-03-27T12:00:00Z", 3);
        assert_eq!(
            spring,
            ["2026-03-28T01:30", "2026-03-29T01:00", "2026-03-30T00:30"],
            "02:30 does not exist on one day"
        );
        let autumn = times(&daily, "2026-10-24T12:00:00Z", 2);
        assert_eq!(autumn, ["2026-10-25T00:30", "2026-10-26T01:30"], "02:30 comes twice on one day, and counts once");
        let hourly = times(&cron("0 * * * *", "Europe/Berlin"), "2026-10-24T23:30:00Z", 3);
        assert_eq!(
            hourly,
            ["2026-10-25T00:00", "2026-10-25T01:00", "2026-10-25T02:00"],
            "every hour, whatever it is called"
        );
    }

    #[test]
    fn ranges_wrap_around_midnight_and_the_end_of_the_week() {
        let nights = times(&cron("0 23-1 * * SAT-MON", "UTC"), "2026-03-30T00:30:00Z", 4);
        assert_eq!(nights, ["2026-03-30T01:00", "2026-03-30T23:00", "2026-04-04T00:00", "2026-04-04T01:00"]);
        assert_eq!(
            ["0 0 * * FRI-MON", "0 0 * * FRI-SUN", "0 25-2 * * *"].map(|text| parse(text).is_ok()),
            [true, true, false]
        );
    }

    #[test]
    fn a_date_must_match_both_day_fields_only_if_one_begins_with_a_star() {
        let days = |expression| {
            let times = times(&cron(expression, "UTC"), "2026-03-01T12:00:00Z", 3);
            times.iter().map(|time| &time[5..10]).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(days("0 9 */2 * MON"), "03-09 03-23 04-13");
        assert_eq!(days("0 0 9 1-7 * */7"), "04-05 05-03 06-07");
        assert_eq!(days("0 9 */10 * SAT-MON"), "03-21 04-11 05-11");
        assert_eq!(days("0 9 1-31/2 * MON"), "03-02 03-03 03-05");
    }

    #[test]
    fn wrong_expressions_and_time_zones_are_told_apart() {
        let check = |expression, timezone| cron(expression, timezone).check(1_700_000_000_000);
        assert_eq!(check("0 3 * * MON-FRI", "Asia/Tokyo"), Ok(()));
        assert!(matches!(check("every day", "UTC"), Err(Wrong::Expression(_))));
        assert!(matches!(check("61 * * * *", "UTC"), Err(Wrong::Expression(_))));
        assert_eq!(check("0 3 * * *", "Europe/Atlantis"), Err(Wrong::TimeZone));
        assert_eq!(check("0 0 30 2 *", "UTC"), Err(Wrong::Never));
    }

    #[test]
    fn an_interval_counts_from_its_beginning() {
        let every = Timing::Every { interval_ms: 100, from_ms: 1000 };
        assert_eq!(
            [1000, 1099, 1100, 1250].map(|after| every.next(after)),
            [Some(1100), Some(1100), Some(1200), Some(1300)]
        );
        assert_eq!([900, 1099, 1100, 1250].map(|now| every.last(now)), [None, None, Some(1100), Some(1200)]);
        let once = Timing::At { at_ms: 7 };
        assert_eq!((once.next(6), once.next(7), once.last(6), once.last(7)), (Some(7), None, None, Some(7)));
    }
}
