//! Milliseconds since the Unix epoch as RFC 3339 UTC strings, and durations as people write them.

use std::time::{Duration, UNIX_EPOCH};

/// 9999-12-31T23:59:59.999Z: RFC 3339 has four digits for the year.
const LAST_MS: u64 = 253_402_300_799_999;

/// `2026-11-23T21:20:24.007Z`. Times past the year 9999 are shown as its last millisecond.
pub fn rfc3339(ms: u64) -> String {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms.min(LAST_MS))).to_string()
}

/// Parses an RFC 3339 time (`2026-11-23T21:20:24.0071Z`, `2026-11-23T22:20:24+01:00`) and rounds it up to
/// whole milliseconds. Times before 1970 are 0.
pub fn parse_rfc3339(text: &str) -> Option<u64> {
    // chrono also accepts a space instead of the `T`, and a minus sign outside ASCII.
    if !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return None;
    }
    let time = chrono::DateTime::parse_from_rfc3339(text).ok()?;
    // The fraction of a leap second is above one, so it counts as the second after it.
    let fraction_ms = time.timestamp_subsec_nanos().div_ceil(1_000_000);
    Some(u64::try_from(time.timestamp() * 1000 + i64::from(fraction_ms)).unwrap_or(0))
}

/// A duration in milliseconds: numbers with units, such as `"500ms"`, `"15m"` or `"1h 30m"`.
///
/// Every duration in a request has this grammar, which is also that of the configuration.
pub fn duration_ms(text: &str) -> Option<u64> {
    humantime::parse_duration(text).ok()?.as_millis().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    #[test]
    fn known_instants_are_written_as_rfc_3339() {
        for (ms, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (951_868_800_000, "2000-03-01T00:00:00.000Z"),
            (1_000_000_000_123, "2001-09-09T01:46:40.123Z"),
            (1_709_251_199_999, "2024-02-29T23:59:59.999Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
            (LAST_MS, "9999-12-31T23:59:59.999Z"),
            (u64::MAX, "9999-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(rfc3339(ms), text);
        }
    }

    #[test]
    fn what_is_written_is_read_back() {
        for ms in (0..LAST_MS).step_by(86_399_997_431).chain([LAST_MS, 951_782_400_000, 951_868_800_000]) {
            assert_eq!(parse_rfc3339(&rfc3339(ms)), Some(ms), "{}", rfc3339(ms));
        }
    }

    #[test]
    fn times_of_every_form_are_read() {
        for (text, ms) in [
            ("2001-09-09T01:46:40Z", 1_000_000_000_000),
            ("2001-09-09t01:46:40z", 1_000_000_000_000),
            ("2001-09-09T03:16:40+01:30", 1_000_000_000_000),
            ("2001-09-08T23:46:40.5-02:00", 1_000_000_000_500),
            ("2001-09-09T01:46:40.1234Z", 1_000_000_000_124),
            ("2001-09-09T01:46:40.123000Z", 1_000_000_000_123),
            ("2001-09-09T01:46:40.123000000000Z", 1_000_000_000_123),
            ("2001-09-09T01:46:40-00:00", 1_000_000_000_000),
            ("2001-09-10T01:45:40+23:59", 1_000_000_000_000),
            ("2001-09-09T01:46:60.5Z", 1_000_000_020_500),
            ("9999-12-31T23:59:59.999-23:59", LAST_MS + DAY_MS - 60_000),
            ("2016-12-31T23:59:60Z", 1_483_228_800_000),
            ("1969-12-31T23:59:59Z", 0),
            ("0000-02-29T00:00:00Z", 0),
        ] {
            assert_eq!(parse_rfc3339(text), Some(ms), "{text}");
        }
    }

    #[test]
    fn what_is_no_time_is_refused() {
        for bad in [
            "",
            "2001-09-09",
            "2001-09-09T01:46:40",
            "2001-09-09T01:46Z",
            "2001-09-09 01:46:40Z",
            "2001-09-09T01:46:40 01:00",
            "2001-09-09T01:46:40+0100",
            "2001-09-09T01:46:40+24:00",
            "2001-09-09T01:46:40.Z",
            "2001-02-29T01:46:40Z",
            "2001-13-01T01:46:40Z",
            "2001-00-01T01:46:40Z",
            "2001-09-31T01:46:40Z",
            "2001-09-09T24:00:00Z",
            "2001-09-09T01:60:00Z",
            "+001-09-09T01:46:40Z",
            "2001-09-09T01:46:40ZZ",
            "２001-09-09T01:46:40Z",
            "1000000000",
        ] {
            assert_eq!(parse_rfc3339(bad), None, "{bad}");
        }
    }

    #[test]
    fn durations_are_numbers_with_units() {
        let known = [("0s", 0), ("500ms", 500), ("90s", 90_000), ("15m", 900_000), ("24h", DAY_MS), ("1d", DAY_MS)];
        let longer = [
            ("1h 30m", 5_400_000),
            ("1h30m", 5_400_000),
            ("1.5h", 5_400_000),
            ("1 m", 60_000),
            ("007s", 7000),
            ("2days", 2 * DAY_MS),
            ("1M", 2_630_016_000),
        ];
        for (text, ms) in known.into_iter().chain(longer) {
            assert_eq!(duration_ms(text), Some(ms), "{text}");
        }
        for bad in ["", "15", "m", "-1m", "+1m", "1h 30", "soon", "99999999999999999999s", "18446744073709551615m"] {
            assert_eq!(duration_ms(bad), None, "{bad}");
        }
    }

    #[test]
    fn every_day_follows_the_one_before() {
        let date = |day: u64| {
            let text = rfc3339(day * DAY_MS);
            let number = |from: usize, to: usize| text[from..to].parse::<i64>().expect("a number");
            (number(0, 4), number(5, 7), number(8, 10))
        };
        let mut before = date(0);
        for day in 1..200_000 {
            let (year, month, dom) = date(day);
            let next_day = before == (year, month, dom - 1);
            let next_month = dom == 1 && (before.0, before.1 + 1) == (year, month) && before.2 >= 28;
            let next_year = (month, dom) == (1, 1) && before == (year - 1, 12, 31);
            assert!(next_day || next_month || next_year, "{before:?} then {:?}", (year, month, dom));
            before = (year, month, dom);
        }
    }
}
