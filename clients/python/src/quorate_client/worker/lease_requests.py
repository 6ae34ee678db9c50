"""`LeaseRequests` sends a worker's lease requests. A task that arrives for an abandoned one loses no attempt.

After SIGTERM, the worker waits for such tasks up to 5 s behind a proxy, and up to 10 s if its node is frozen.
"""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable, Coroutine
from typing import Any

from ..transport.long_poll import LongPoll
from .leased import Holdings, Leased
from .reports import Reports


class LeaseRequests:
    def __init__(self, reports: Reports, holdings: Holdings) -> None:
        self._reports = reports
        self._holdings = holdings
        self.ending: set[asyncio.Task[None]] = set()
        """One asyncio task for each abandoned request. It ends the request, and releases the tasks in its answer."""

    async def ask(self, lease: Callable[..., Coroutine[Any, Any, list[Leased]]], *, timeout: float) -> list[Leased]:
        """If this call is cancelled, the request gets `timeout` more seconds for its answer, and is then ended."""
        poll = LongPoll()
        request = asyncio.create_task(lease(poll=poll))
        try:
            await asyncio.wait([request])
        except asyncio.CancelledError:
            ending = asyncio.create_task(self._end(request, poll, timeout))
            self.ending.add(ending)
            ending.add_done_callback(functools.partial(self._ended, request))
            raise
        return request.result()

    async def _end(self, request: asyncio.Task[list[Leased]], poll: LongPoll, timeout: float) -> None:
        await asyncio.wait([request], timeout=timeout)
        poll.end()
        if poll.is_in_progress:
            await asyncio.wait([request])
        # It is cancelled at once. Otherwise a request that has just connected could be sent before `_ended` runs.
        request.cancel()
        for task in request.result() if request.done() and not request.exception() else ():
            self._reports.release(task)

    def _ended(self, request: asyncio.Task[list[Leased]], ending: asyncio.Task[None]) -> None:
        request.cancel()
        self.ending.remove(ending)
        self._holdings.notify()
