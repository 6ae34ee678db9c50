"""Durations, times and rates, as Python programs write them and as the API reads them."""

from __future__ import annotations

import re
from datetime import datetime, timedelta, timezone

Span = float | timedelta | str
"""A duration: seconds, a `timedelta`, or a text such as `"1h 30m"`."""

_UNITS = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}
# The API writes long durations in these units.
_UNITS |= {"day": 86400.0, "month": 2_630_016.0, "year": 31_557_600.0}
_UNITS |= {f"{unit}s": _UNITS[unit] for unit in ("day", "month", "year")}
_SPAN = re.compile(r"\s*(\d+)\s*(years?|months?|days?|ms|s|m|h|d)\s*")


def seconds(span: Span) -> float:
    """The length of a duration in seconds."""
    if isinstance(span, timedelta):
        span = span.total_seconds()
    if isinstance(span, str):
        parts = _SPAN.findall(span)
        if not parts or _SPAN.sub("", span):
            raise ValueError(f'`{span}` is no duration; write seconds, or a text such as "30s" or "1h 30m"')
        return sum(int(number) * _UNITS[unit] for number, unit in parts)
    if not 0 <= span < float("inf"):
        raise ValueError(f"a duration must not be negative or infinite, is {span}")
    return float(span)


def span_text(span: Span) -> str:
    """A duration as the API reads it, in whole milliseconds."""
    return f"{round(seconds(span) * 1000)}ms"


def time_left(span: Span) -> float:
    """The seconds until a time. Code that computes `then - now` gets a negative duration if that time has passed."""
    if isinstance(span, timedelta):
        span = span.total_seconds()
    return 0.0 if not isinstance(span, str) and span < 0 else seconds(span)


def time_text(time: datetime) -> str:
    """A time as the API reads it."""
    if time.utcoffset() is None:
        raise ValueError(f"{time!r} has no time zone; use datetime.now(timezone.utc) instead of utcnow() or now()")
    return time.astimezone(timezone.utc).isoformat().replace("+00:00", "Z")


def per_second(rate: str | float) -> float:
    """A rate such as `"20/s"`, `"100/m"` or `"10/h"`; a number counts per second."""
    if isinstance(rate, str):
        match = re.fullmatch(r"\s*(\d+(?:\.\d+)?)\s*(?:/\s*([smh]))?\s*", rate)
        if match is None:
            raise ValueError(f'`{rate}` is no rate; write one such as "20/s", "100/m" or "10/h"')
        rate = float(match[1]) / _UNITS[match[2] or "s"]
    if rate <= 0:
        raise ValueError("a rate must be above zero; to stop a queue, pause it")
    return rate
