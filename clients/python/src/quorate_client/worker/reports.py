"""`Reports` tells the cluster the outcomes of attempts."""

from __future__ import annotations

import asyncio
import functools
import logging
import time
import typing
from collections.abc import Coroutine
from typing import Any

from ..durable.errors import NOT_STORED
from ..errors import InvalidRequestError, QuorateError
from ..transport.batches import Batches
from .functions import Failed, HandedBack, Outcome, Succeeded
from .leased import Holdings, Leased
from .protocol import Completed, Protocol, completion

log = logging.getLogger("quorate.worker")

REPEAT_SECONDS = 10.0
"""The log names a task that is handed back at most once in this time."""

GATHER_SECONDS = 0.005
"""Time for which a result waits for those of the same lease. Each request costs the cluster a log entry."""


class Counts(typing.Protocol):
    done: int
    failed: int


class Reports:
    """A task leaves the holdings when the cluster has its outcome, or cannot be told."""

    def __init__(self, protocol: Protocol, holdings: Holdings, counts: Counts) -> None:
        self._counts = counts
        self._protocol = protocol
        self._holdings = holdings
        self._results = Batches[Completed](self._complete)
        self._requests: set[asyncio.Task[None]] = set()
        self._quiet_until = 0.0
        self._expected: set[Leased] = set()
        self._gathered: list[tuple[Leased, bytes]] = []
        self._timer: asyncio.TimerHandle | None = None

    def expect(self, tasks: list[Leased]) -> None:
        """These tasks were leased together, so their results may share a request."""
        self._expected = set(tasks)

    def report(self, task: Leased, outcome: Outcome) -> None:
        task.is_done = True
        if task.is_run and isinstance(outcome, Succeeded):
            # Its own last commit has ended the lease.
            self._holdings.remove(task)
        elif task.is_run and isinstance(outcome, Failed):
            self._start(self._retry(task, outcome))
        elif isinstance(outcome, Succeeded):
            self._gather(task, outcome.result)
        elif isinstance(outcome, HandedBack):
            # It takes no place from tasks that this worker can run.
            self._holdings.remove(task)
            self._start(self._hand_back(task, outcome.reason))
        else:
            self._start(self._fail(task, outcome))

    def release(self, task: Leased) -> None:
        """Returns a task that has not started. For a lost lease, it tells the cluster that the function has stopped."""
        task.is_done = True
        self._start(self._release(task))

    async def sent(self, timeout: float) -> None:
        """Waits for the reports. If the cluster does not take them in time, the leases run out."""
        end = time.monotonic() + timeout
        await self._holdings.wait_until_empty(timeout)
        if self._requests:
            await asyncio.wait(self._requests, timeout=max(end - time.monotonic(), 0.0))

    def _gather(self, task: Leased, result: bytes) -> None:
        self._gathered.append((task, result))
        has_company = task in self._expected and len(self._expected) > 1
        self._expected.discard(task)
        if not has_company:
            self._send_gathered()
        elif self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(GATHER_SECONDS, self._send_gathered)

    def _send_gathered(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        gathered, self._gathered, self._timer = self._gathered, [], None
        loop = asyncio.get_running_loop()
        for task, result in gathered:
            answer = self._results.add_in(loop, task.queue, completion(task, result))
            answer.add_done_callback(functools.partial(self._completed, task))

    def _start(self, request: Coroutine[Any, Any, None]) -> None:
        started = asyncio.create_task(request)
        self._requests.add(started)
        started.add_done_callback(self._requests.discard)

    async def _complete(self, queue: str, results: list[bytes]) -> list[Completed]:
        try:
            answers = await self._protocol.complete(queue, results)
        except InvalidRequestError:
            raise
        except QuorateError as error:
            log.warning("%s tasks of `%s` are done, but that cannot be reported: %s", len(results), queue, error)
            raise
        if refused := [answer for answer in answers if "code" in answer]:
            ids = [answer["id"] for answer in refused]
            log.warning("the result of %s is not needed any more: %s", several(ids), refused[0]["code"])
        return answers

    def _completed(self, task: Leased, answer: asyncio.Future[Completed]) -> None:
        """The cluster has a result, or has refused it."""
        error = None if answer.cancelled() else answer.exception()
        if isinstance(error, InvalidRequestError):
            # Another attempt would have the same result.
            self._start(self._fail(task, Failed(f"{NOT_STORED}: its result was refused: {error}", retry=False)))
            return
        self._holdings.remove(task)
        if not answer.cancelled() and error is None and "code" not in answer.result():
            self._counts.done += 1
            log.debug("%s %s is done", task.name, task.id)

    async def _fail(self, task: Leased, failed: Failed) -> None:
        try:
            retry = failed.retry and (task.attempts_max is None or task.attempt < task.attempts_max)
            after = await self._protocol.fail(task, failed.error, retry=retry, after=failed.after)
            self._counts.failed += 1
            log.warning(
                "%s %s is %s after attempt %s: %s", task.name, task.id, after["status"], task.attempt, failed.error
            )
        except QuorateError as error:
            log.warning("%s failed, but that cannot be reported: %s; its error: %s", task.id, error, failed.error)
        finally:
            self._holdings.remove(task)

    async def _retry(self, run: Leased, failed: Failed) -> None:
        try:
            await self._protocol.runs.retry(run, failed.error, failed.after)
            self._counts.failed += 1
            log.warning("%s was interrupted in attempt %s: %s", run.id, run.attempt, failed.error)
        except QuorateError as error:
            log.warning("%s failed, but that cannot be reported: %s; its error: %s", run.id, error, failed.error)
        finally:
            self._holdings.remove(run)

    async def _release(self, task: Leased) -> None:
        try:
            await self._protocol.release(task)
        except QuorateError as error:
            log.warning("%s was not started, but cannot be returned before its lease ends: %s", task.id, error)
        finally:
            self._holdings.remove(task)

    async def _hand_back(self, task: Leased, reason: str) -> None:
        if time.monotonic() >= self._quiet_until:
            self._quiet_until = time.monotonic() + REPEAT_SECONDS
            log.warning("%s is handed back: %s", task.id, reason)
        try:
            await self._protocol.hand_back(task, reason)
        except QuorateError as error:
            log.warning("%s cannot be handed back before its lease ends: %s", task.id, error)


def several(ids: list[str]) -> str:
    """Names the first task, so that a log has one line about many."""
    return ids[0] if len(ids) == 1 else f"{ids[0]} and {len(ids) - 1} other tasks"
