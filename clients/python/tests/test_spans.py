from datetime import datetime, timedelta, timezone

import pytest

from quorate_client.values.spans import per_second, seconds, span_text, time_text


@pytest.mark.parametrize(
    ("span", "expected"),
    [(60, 60.0), (0.25, 0.25), (timedelta(minutes=2), 120.0), ("500ms", 0.5), ("1h 30m", 5400.0), ("2d", 172800.0)],
)
def test_durations_are_read_in_all_their_forms(span, expected):
    assert seconds(span) == expected


@pytest.mark.parametrize("span", ["", "30", "soon", "30 s tomorrow", -1, float("inf"), float("nan"), "-5s"])
def test_other_durations_are_refused(span):
    with pytest.raises(ValueError, match="duration"):
        seconds(span)


def test_durations_are_sent_in_milliseconds():
    assert span_text(0.0015) == "2ms"
    assert span_text("1m") == "60000ms"


def test_times_are_sent_in_utc_and_need_a_time_zone():
    berlin = timezone(timedelta(hours=1))
    assert time_text(datetime(2026, 1, 2, 3, 4, 5, tzinfo=berlin)) == "2026-01-02T02:04:05Z"
    with pytest.raises(ValueError, match="has no time zone"):
        time_text(datetime(2026, 1, 2))


@pytest.mark.parametrize(("rate", "expected"), [("20/s", 20.0), ("90/m", 1.5), ("36/h", 0.01), ("5", 5.0), (2, 2.0)])
def test_rates_count_per_second(rate, expected):
    assert per_second(rate) == pytest.approx(expected)


@pytest.mark.parametrize("rate", ["fast", "20/day", "0/s", 0, -1])
def test_other_rates_are_refused(rate):
    with pytest.raises(ValueError, match="rate"):
        per_second(rate)
