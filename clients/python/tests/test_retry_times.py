"""`Retry` takes a time as well as a duration."""

from datetime import datetime, timedelta, timezone

import pytest

from quorate_client import Quorate, Retry, current_task


async def test_the_next_attempt_waits_for_the_time(quorate_test):
    app, attempts = Quorate("http://127.0.0.1:1"), []

    @app.task
    async def fetch():
        attempts.append(current_task().attempt)
        if len(attempts) == 1:
            raise Retry(after=datetime.now(timezone(timedelta(hours=-5))) + timedelta(hours=2))

    async with quorate_test(app) as env:
        await fetch.delay()
        await env.advance("110m")
        assert attempts == [1]
        await env.advance("20m")
        assert attempts == [1, 2]


def test_a_past_time_counts_as_now_and_a_time_needs_a_zone():
    assert Retry(after=datetime(2020, 1, 1, tzinfo=timezone.utc)).after == 0
    with pytest.raises(ValueError, match="no time zone"):
        Retry(after=datetime(2999, 1, 1))
