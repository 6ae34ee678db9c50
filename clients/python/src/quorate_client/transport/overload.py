"""Keeps the retries of a client from multiplying an overload, in which nodes refuse requests with 429.

The first attempt of a request never waits, so one flooded queue does not hold up other calls.

A retry waits for `Retry-After` and a random time of up to 2 seconds. A worker's renewals and results need no budget.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from contextvars import ContextVar

from ..current.running import running

OVERLOAD_SECONDS = 300.0
"""Time for which a request is repeated after `overloaded`, if giving up would waste work."""

RETRIES_PER_SECOND = 10.0
"""Retries that a client may send although none of its requests succeeds."""

RETRIES_IDLE = 20.0
"""Time alone fills the budget up to this many retries."""

RETRIES_PER_SUCCESS = 2.0
"""More than one, so that a backlog of refused requests drains faster and faster after an overload."""

RETRIES_MAX = 1000.0

_seconds: ContextVar[float | None] = ContextVar("quorate_overload_seconds", default=None)


class RetryBudget:
    """Limits the retries after 429 of all requests of a client together. Uses no clock and no I/O.

    It has no lock, because a fork could copy a held one. Threads that race miscount by a retry, which does no harm.
    """

    def __init__(self, now: float) -> None:
        self._retries = RETRIES_IDLE
        self._filled_at = now

    def succeeded(self) -> None:
        self._retries = min(self._retries + RETRIES_PER_SUCCESS, RETRIES_MAX)

    def take(self, now: float) -> bool:
        """True if one retry may be sent now."""
        filled = self._retries + (now - self._filled_at) * RETRIES_PER_SECOND
        self._retries = max(self._retries, min(filled, RETRIES_IDLE))
        self._filled_at = now
        if self._retries < 1:
            return False
        self._retries -= 1
        return True


@contextlib.contextmanager
def outlasting_overload(seconds: float = OVERLOAD_SECONDS) -> Iterator[None]:
    """Repeats the requests in this block after `overloaded` for `seconds`, if their own timeout is shorter."""
    token = _seconds.set(min(seconds, OVERLOAD_SECONDS))
    try:
        yield
    finally:
        _seconds.reset(token)


def overload_seconds(*, has_timeout: bool) -> float:
    """The time for which a request of the present code outlasts `overloaded`, or 0 if only its timeout counts.

    A task, a step or an actor waits, because an error would cost it an attempt, unless the call has a timeout.
    """
    if (seconds := _seconds.get()) is not None:
        return seconds
    return OVERLOAD_SECONDS if running.get(None) is not None and not has_timeout else 0.0
