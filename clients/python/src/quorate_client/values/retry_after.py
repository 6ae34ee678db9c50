"""Reads the header `Retry-After`, which has a number of seconds or a date (RFC 9110, 10.2.3)."""

from __future__ import annotations

import email.utils
import time
from collections.abc import Mapping
from datetime import timezone


def retry_after(headers: Mapping[str, str]) -> float:
    """The pause in seconds, or 0 if the answer asks for none.

    A date counts from the answer's own `Date`, because the clock of this machine may differ from the server's.
    """
    text = headers.get("retry-after", "")
    if text.isdecimal():
        return float(text)
    if (until := _timestamp(text)) is None:
        return 0.0
    return max(until - (_timestamp(headers.get("date", "")) or time.time()), 0.0)


def _timestamp(text: str) -> float | None:
    try:
        date = email.utils.parsedate_to_datetime(text)
    except (ValueError, OverflowError):
        return None
    # The oldest of HTTP's three forms names no zone.
    return date.replace(tzinfo=date.tzinfo or timezone.utc).timestamp()
